package ringfort

// Queries of secondary indexes.

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

// QueryOptions are the options of Query and QueryPage.
type QueryOptions struct {
	// Group is the key group to query, for an index with `scope: group`.
	Group string
	// Reverse sorts in descending order.
	Reverse bool
	// Values includes the values of the items.
	Values bool
	// Limit is the maximum number of items. Default: all items, or 100 for QueryPage. Set it if you need only the first few,
	// because each item of a page costs a read.
	Limit int
	// Cursor continues after the page that returned it. It needs the same conditions, Group and Reverse.
	Cursor string
	// Consistency defaults to Strong. Eventual needs only one replica of each key, which may have missed writes.
	Consistency Consistency
}

type wireQuery struct {
	Where       any         `json:"where,omitempty"`
	Group       string      `json:"group,omitempty"`
	GroupBytes  []byte      `json:"group_b64,omitempty"`
	Reverse     bool        `json:"reverse,omitempty"`
	Values      bool        `json:"values,omitempty"`
	Limit       int         `json:"limit,omitempty"`
	Cursor      string      `json:"cursor,omitempty"`
	Consistency Consistency `json:"consistency,omitempty"`
}

// Query calls each for the items that match in a secondary index, sorted by the indexed fields, until that returns an error.
// The conditions in where are encoded with json.Marshal, as in map[string]any{"/status": "open"}. With nil, all items in the index match.
func (c *Client) Query(ctx context.Context, index string, where any, options *QueryOptions, each func(*Item) error) error {
	o := orZero(options)
	return walkPages(o.Limit, o.Cursor, func(size int, cursor string) (*Page, error) {
		o.Limit, o.Cursor = size, cursor
		return c.QueryPage(ctx, index, where, &o)
	}, itemByItem(each))
}

// QueryPage returns one page of the result of Query, with at most 1,000 items.
func (c *Client) QueryPage(ctx context.Context, index string, where any, options *QueryOptions) (*Page, error) {
	o := orZero(options)
	group := keyOf(o.Group)
	text, err := json.Marshal(wireQuery{Where: where, Group: group.Text, GroupBytes: group.Bytes, Reverse: o.Reverse, Values: o.Values,
		Limit: min(o.Limit, pageMax), Cursor: o.Cursor, Consistency: o.Consistency})
	if err != nil {
		return nil, fmt.Errorf("ringfort: %w", err)
	}
	r := request{operation: "query", method: http.MethodPost, path: c.tablePath() + "/indexes/" + url.PathEscape(index) + "/query", body: text, readOnly: true}
	body, err := decode[wirePage](c.sendToGroup(ctx, o.Group, r))
	if err != nil {
		return nil, err
	}
	return body.page(), nil
}
