package ringfort

// The change feed consumer. The node assembles the feed, so the client only repeats one long-polling request.

import (
	"context"
	"errors"
	"log"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	feedWait    = 15 * time.Second // long-poll time: how long a node may delay an empty response
	outagePause = time.Second      // longest pause between requests during an outage
)

// ChangeKind is the type of an event in the change feed.
type ChangeKind string

const (
	// ChangeItem means that Key now has the value Item.
	ChangeItem ChangeKind = "item"
	// ChangeDeleted means that Key no longer has an item.
	ChangeDeleted ChangeKind = "deleted"
	// ChangeBegin starts a full listing. The items up to ChangeEnd are all that exist, so discard any other keys.
	ChangeBegin ChangeKind = "begin"
	// ChangeEnd ends a listing.
	ChangeEnd ChangeKind = "end"
	// ChangeCursor carries a Cursor, which should be saved together with the changes before it. All changes up to Time have been delivered.
	ChangeCursor ChangeKind = "cursor"
)

// Change is one event of the change feed.
type Change struct {
	Kind   ChangeKind
	Key    string
	Item   *Item
	Cursor string
	Time   time.Time
}

// ChangesOptions are the options of Changes.
type ChangesOptions struct {
	// Cursor resumes after an earlier Change. Without it, or if the nodes' logs no longer reach back to it, the feed starts with a full listing.
	Cursor string
	// Prefix restricts the feed to keys that begin with it.
	Prefix string
	// Once ends the feed with a cursor as soon as it has caught up, or with an error during an outage.
	Once bool
}

type feedPage struct {
	Changes []struct {
		wireItem
		Listing ChangeKind
		Deleted bool
	}
	Cursor, Warning string
	Time            int64
	InListing       bool `json:"in_listing"`
	CaughtUp        bool `json:"caught_up"`
	Stalled         bool
}

// Changes follows the table's change feed. It calls each at least once with the latest state of every key that changes, until each returns an error
// or the context ends. Once started, it waits out any outage, and logs the reason to the standard logger.
func (c *Client) Changes(ctx context.Context, options *ChangesOptions, each func(Change) error) error {
	o := orZero(options)
	r := request{operation: "changes", method: http.MethodPost, path: c.tablePath() + "/changes", query: url.Values{"prefix": {o.Prefix}},
		table: c.table, readOnly: true, skipsQueue: true}
	for cursor, warning := strings.TrimSpace(o.Cursor), ""; ; {
		if r.body = []byte("{}"); cursor != "" {
			r.body = marshal(map[string]string{"cursor": cursor})
		}
		page, err := c.nextChanges(ctx, &r, o.Once)
		if err != nil {
			return err
		}
		if page.Stalled && o.Once {
			return &Error{Status: http.StatusServiceUnavailable, Code: "RF-QUORUM-UNAVAILABLE", Detail: page.Warning, Retryable: true}
		}
		if page.Warning != "" && page.Warning != warning {
			log.Printf("ringfort: %q", page.Warning)
		}
		if err := page.give(each); err != nil || (page.CaughtUp && o.Once) {
			return err
		}
		if cursor, warning = page.Cursor, page.Warning; page.CaughtUp {
			r.wait, r.query["wait"] = feedWait, []string{feedWait.String()}
		}
	}
}

// nextChanges fetches the next page. It retries during an outage, and makes later requests prefer the node that responded.
func (c *Client) nextChanges(ctx context.Context, r *request, once bool) (*feedPage, error) {
	for inOutage := false; ; inOutage = true {
		var answer *response
		err := c.meetMembers(ctx, r)
		if err == nil {
			answer, err = c.send(ctx, *r)
		}
		page, err := decode[feedPage](answer, err)
		// Until a node has responded once, a failure may mean wrong URLs, so it does not count as an outage.
		problem := problemOf(err)
		isOutage := passes(err) && (r.nodes != nil || problem.Code != "")
		switch {
		case err == nil:
			r.nodes = []*node{answer.node}
			return &page, nil
		case problem.Code == "RF-INVALID-VALUE" && strings.Contains(problem.Detail, "cursor"):
			return nil, errors.New("ringfort: the cursor is not one that Changes has returned")
		}
		if ctx.Err() != nil && r.nodes != nil {
			return nil, ctx.Err()
		}
		if !isOutage || (once && problem.Status != 429) {
			return nil, err
		}
		if !inOutage {
			log.Printf("the feed of %s waits: %v", c.table, err)
		}
		if err := sleep(ctx, randomBelow(outagePause)); err != nil {
			return nil, err
		}
	}
}

func (p *feedPage) give(each func(Change) error) error {
	for _, line := range p.Changes {
		change := Change{Kind: line.Listing, Key: line.key()}
		if line.Deleted {
			change.Kind = ChangeDeleted
		} else if line.Listing == "" {
			change.Kind, change.Item = ChangeItem, line.item()
		}
		if err := each(change); err != nil {
			return err
		}
	}
	if p.InListing {
		return nil
	}
	return each(Change{Kind: ChangeCursor, Cursor: p.Cursor, Time: timeOf(p.Time)})
}
