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

// Page is a part of a listing. It may be short or empty, but only the last one has no Cursor.
type Page struct {
	Items []*Item
	// Cursor leads to the next page. It never expires, and works in other processes too.
	Cursor string
}

type wirePage struct {
	Items           []wireItem
	Cursor, Version string
	Ordered         bool
}

func (c *Client) tablePath() string { return "/api/v1/tables/" + url.PathEscape(c.table) }

// list builds a listing request, and sends it. The page is nil if a long poll ended without a change.
func (c *Client) list(ctx context.Context, o ListOptions, r request) (page *Page, version string, err error) {
	r.table, r.method, r.path = c.table, http.MethodGet, c.tablePath()+"/items"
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
	var answer *response
	if lowest := cmp.Or(o.Start, o.Prefix); lowest != "" { // this key is in the listing's key group, if it has one
		answer, err = c.sendToKey(ctx, lowest, r)
	} else if err = c.meetMembers(ctx, &r); err == nil {
		answer, err = c.send(ctx, r)
	}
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
	page = &Page{Cursor: body.Cursor}
	for i := range body.Items {
		page.Items = append(page.Items, body.Items[i].item())
	}
	return page, body.Version, nil
}

// Page returns one page of a listing, with at most 1,000 items.
func (c *Client) Page(ctx context.Context, options *ListOptions) (*Page, error) {
	o := orZero(options)
	o.Limit = min(o.Limit, pageMax)
	page, _, err := c.list(ctx, o, request{operation: "list", query: url.Values{}})
	return page, err
}

// pages calls each for the pages of a listing.
func (c *Client) pages(ctx context.Context, o ListOptions, each func([]*Item) error) error {
	for left := o.Limit; ; {
		next := o
		next.Limit = cmp.Or(left, pageMax)
		page, err := c.Page(ctx, &next)
		if err == nil {
			err = each(page.Items)
		}
		if err != nil || page.Cursor == "" || (left != 0 && left <= len(page.Items)) {
			return err
		}
		if o.Cursor = page.Cursor; left != 0 {
			left -= len(page.Items)
		}
	}
}

// Items calls each for the items of a listing, until that returns an error.
func (c *Client) Items(ctx context.Context, options *ListOptions, each func(*Item) error) error {
	return c.pages(ctx, orZero(options), func(items []*Item) error {
		for _, item := range items {
			if err := each(item); err != nil {
				return err
			}
		}
		return nil
	})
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
