package ringfort

// Listings: table scans, range queries and pagination.

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
)

const (
	pageMax    = 1000
	deletesMax = 250 // deletes in one batch of DeletePrefix
)

// ListOptions select the items of a listing. Within one key group, items are sorted by the bytes of their keys. Any
// other listing has no particular order, and fails with Start, End or Reverse.
type ListOptions struct {
	// Prefix lists only keys that begin with it.
	Prefix string
	// Start is the inclusive lower bound of the keys, also with Reverse.
	Start string
	// End is the exclusive upper bound of the keys.
	End     string
	Reverse bool
	// Values includes the values of the items.
	Values bool
	// Limit is the maximum number of items. Default: all items, or 100 for Page.
	Limit int
	// Cursor continues after the page that returned it.
	Cursor string
	// Consistency defaults to Strong, which WatchItems always uses. Eventual needs only one replica of each key, which may have missed writes.
	Consistency Consistency
}

// Page is a part of a listing or an index query. It may be short or empty, but only the last one has no Cursor.
type Page struct {
	Items []*Item
	// Cursor leads to the next page. It works in other processes too, and that of a listing never expires.
	Cursor string
}

type wirePage struct {
	Items           []wireItem
	Cursor, Version string
	Ordered         bool
}

func (w *wirePage) page() *Page {
	page := &Page{Cursor: w.Cursor}
	for i := range w.Items {
		page.Items = append(page.Items, w.Items[i].item())
	}
	return page
}

// sendToGroup sends a request to a replica of the key's group, or to any node if the key is empty.
func (c *Client) sendToGroup(ctx context.Context, key string, r request) (*response, error) {
	if key != "" {
		return c.sendToKey(ctx, key, r)
	}
	r.table = c.table
	if err := c.meetMembers(ctx, &r); err != nil {
		return nil, err
	}
	return c.send(ctx, r)
}

func (c *Client) tablePath() string { return "/api/v1/tables/" + url.PathEscape(c.table) }

// list builds a listing request, and sends it. The page is nil if a long poll ended without a change.
func (c *Client) list(ctx context.Context, o ListOptions, r request) (page *Page, version string, err error) {
	r.method, r.path = http.MethodGet, c.tablePath()+"/items"
	for name, value := range map[string]string{"prefix": o.Prefix, "start": o.Start, "end": o.End, "cursor": o.Cursor} {
		if value != "" {
			r.query.Set(name, value)
		}
	}
	r.query.Set("values", strconv.FormatBool(o.Values))
	if o.Reverse {
		r.query.Set("reverse", "true")
	}
	if o.Consistency != "" {
		r.query.Set("consistency", string(o.Consistency))
	}
	if o.Limit != 0 {
		r.query.Set("limit", strconv.Itoa(o.Limit))
	}
	answer, err := c.sendToGroup(ctx, cmp.Or(o.Start, o.Prefix), r) // this key is in the listing's key group, if it has one
	if err != nil || answer.isUnchanged() {
		return nil, "", err
	}
	body, err := decode[wirePage](answer, nil)
	if err != nil {
		return nil, "", err
	}
	if !body.Ordered && (o.Start != "" || o.End != "" || o.Reverse || (r.query.Has("wait") && o.Limit != 0)) {
		return nil, "", &Error{Status: 400, Code: "RF-BAD-QUERY", Detail: "the listing is not in order: that needs a table with key_groups, and keys of one group"}
	}
	return body.page(), body.Version, nil
}

// Page returns one page of a listing, with at most 1,000 items.
func (c *Client) Page(ctx context.Context, options *ListOptions) (*Page, error) {
	o := orZero(options)
	o.Limit = min(o.Limit, pageMax)
	page, _, err := c.list(ctx, o, request{operation: "list", query: url.Values{}})
	return page, err
}

// walkPages calls each for the pages from the cursor on. It never asks for more than the rest of the limit, which is 0 for all items.
func walkPages(limit int, cursor string, read func(size int, cursor string) (*Page, error), each func([]*Item) error) error {
	for left := limit; ; {
		page, err := read(cmp.Or(left, pageMax), cursor)
		if err == nil {
			err = each(page.Items)
		}
		if err != nil || page.Cursor == "" || (left != 0 && left <= len(page.Items)) {
			return err
		}
		if cursor = page.Cursor; left != 0 {
			left -= len(page.Items)
		}
	}
}

// itemByItem adapts a callback for items to walkPages.
func itemByItem(each func(*Item) error) func([]*Item) error {
	return func(items []*Item) error {
		for _, item := range items {
			if err := each(item); err != nil {
				return err
			}
		}
		return nil
	}
}

// pages calls each for the pages of a listing.
func (c *Client) pages(ctx context.Context, o ListOptions, each func([]*Item) error) error {
	return walkPages(o.Limit, o.Cursor, func(size int, cursor string) (*Page, error) {
		o.Limit, o.Cursor = size, cursor
		return c.Page(ctx, &o)
	}, each)
}

// Items calls each for the items of a listing, until that returns an error.
func (c *Client) Items(ctx context.Context, options *ListOptions, each func(*Item) error) error {
	return c.pages(ctx, orZero(options), itemByItem(each))
}

// WatchItems is like Watch for the result of Items, which may have at most 1,000 items and 1 MiB. With a
// Limit, which needs a key group, the group may have any size.
func (c *Client) WatchItems(ctx context.Context, options *ListOptions, each func([]*Item) error) error {
	for r := (request{operation: "watch", query: url.Values{"wait": {waitMax.String()}}, skipsQueue: true}); ; {
		page, version, err := c.list(ctx, orZero(options), r)
		if page != nil {
			r.query.Set("after", version)
			r.wait = waitMax
			err = each(page.Items)
		}
		if err != nil {
			return err
		}
	}
}

// DeletePrefix deletes the items whose keys begin with the prefix, and returns their number. It is not atomic: a new item may stay.
func (c *Client) DeletePrefix(ctx context.Context, prefix string) (count int, err error) {
	if prefix == "" {
		return 0, errors.New("ringfort: the prefix is empty, which would delete all items; DropTable does that")
	}
	err = c.pages(ctx, ListOptions{Prefix: prefix}, func(items []*Item) error {
		for len(items) != 0 {
			n := min(len(items), deletesMax)
			if err := c.deleteItems(ctx, items[:n]); err != nil {
				return err
			}
			count, items = count+n, items[n:]
		}
		return nil
	})
	return count, err
}

// deleteItems deletes items in a batch. Each delete that fails there is sent again as a request of its own, with full retries.
func (c *Client) deleteItems(ctx context.Context, items []*Item) error {
	var ops []Op
	for _, item := range items {
		ops = append(ops, DeleteOp(item.Key))
	}
	results, err := c.Batch(ctx, ops, nil)
	if err != nil && problemOf(err).Status != 413 {
		return err
	}
	for i, item := range items {
		if results == nil || results[i].Err != nil {
			if err := c.Delete(ctx, item.Key, nil); err != nil {
				return err
			}
		}
	}
	return nil
}
