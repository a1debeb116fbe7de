package ringfort

// Atomic updates, which the nodes perform.

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"
)

// Returns says which value Patch returns.
type Returns string

// The values of Returns.
const (
	ReturnsNew  Returns = "new"
	ReturnsOld  Returns = "old"
	ReturnsNone Returns = "none"
	// ReturnsNumber returns only the result of an "incr" that ends the patch.
	ReturnsNumber Returns = "number"
)

// PatchOptions are the options of Patch and MergePatch.
type PatchOptions struct {
	// TTL replaces the item's expiry. Default: the expiry is unchanged.
	TTL time.Duration
	// NewTTL applies only if this call creates the item. Default: the table's.
	NewTTL time.Duration
	// IfVersion, IfAbsent and IfExists are as for Put.
	IfVersion string
	IfAbsent  bool
	IfExists  bool
	// Returns selects the value to return. Default: the new value.
	Returns Returns
	// IdempotencyKey is as for Put. All calls with it get the result of the first.
	IdempotencyKey string
}

// patch sends an update. An empty contentType stands for a JSON Patch.
func (c *Client) patch(ctx context.Context, key string, patch []byte, contentType string, o PatchOptions) ([]byte, error) {
	query := c.itemQuery(key)
	for name, ttl := range map[string]time.Duration{"ttl": o.TTL, "new_ttl": o.NewTTL} {
		if ttl != 0 {
			query.Set(name, strconv.FormatInt(seconds(ttl), 10))
		}
	}
	if o.Returns != "" {
		query.Set("return", string(o.Returns))
	}
	header, err := condition(o.IfVersion, o.IfAbsent, o.IfExists)
	if err != nil {
		return nil, err
	}
	if contentType != "" {
		header["Content-Type"] = contentType
	}
	r := request{operation: "patch", method: http.MethodPatch, path: itemPath, query: query, header: header, agreed: true, repeatable: len(patch) == 0,
		body: append([]byte{}, patch...)} // copied, because a losing attempt may still read it after the call returns
	answer, err := c.sendAgreed(ctx, key, r, o.IdempotencyKey)
	switch {
	case err != nil:
		return nil, err
	case answer.problem != nil:
		return nil, answer.problem
	case answer.status == 204:
		return nil, nil
	}
	return answer.body, nil
}

// Patch updates the item atomically with a JSON Patch, which may also use "incr", "init" and "absent". It returns the new value, or nil if
// there is none. A patch that cannot be applied fails with ErrRefused. Retries never apply it twice.
func (c *Client) Patch(ctx context.Context, key string, patch []byte, options *PatchOptions) ([]byte, error) {
	if len(patch) == 0 {
		return nil, errors.New("ringfort: the patch is empty; Touch changes only the expiry")
	}
	return c.patch(ctx, key, patch, "", orZero(options))
}

// MergePatch updates the item atomically with a JSON Merge Patch (RFC 7386): objects are merged, null removes a member, and any
// other value replaces the old one. Its options and its result are those of Patch.
func (c *Client) MergePatch(ctx context.Context, key string, document []byte, options *PatchOptions) ([]byte, error) {
	if len(document) == 0 {
		return nil, errors.New("ringfort: the merge patch is empty; Touch changes only the expiry")
	}
	return c.patch(ctx, key, document, "application/merge-patch+json", orZero(options))
}

// IncrOptions are the options of Incr.
type IncrOptions struct {
	// Path is a JSON Pointer to the number, such as "/stock". Default: the whole value.
	Path string
	// Min and Max bound the result. Beyond them nothing changes, and the error is ErrRefused. Set them with Bound.
	Min, Max *int64
	// TTL, NewTTL and IdempotencyKey are as for Patch.
	TTL, NewTTL    time.Duration
	IdempotencyKey string
}

// Bound returns a pointer to n, for IncrOptions.Min and Max.
func Bound(n int64) *int64 { return new(n) }

// Incr adds to a number atomically, as Patch does, and returns the result. A missing number counts as 0.
func (c *Client) Incr(ctx context.Context, key string, by int64, options *IncrOptions) (int64, error) {
	type operation struct {
		Op    string `json:"op"`
		Path  string `json:"path"`
		Value int64  `json:"value"`
		Min   *int64 `json:"min,omitempty"`
		Max   *int64 `json:"max,omitempty"`
	}
	o := orZero(options)
	value, err := c.patch(ctx, key, marshal([]operation{{"incr", o.Path, by, o.Min, o.Max}}), "",
		PatchOptions{TTL: o.TTL, NewTTL: o.NewTTL, Returns: ReturnsNumber, IdempotencyKey: o.IdempotencyKey})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(value), 10, 64)
}

// Touch gives the item a new time to live, and keeps its value. Without an item the error is ErrNotFound.
func (c *Client) Touch(ctx context.Context, key string, ttl time.Duration) error {
	_, err := c.patch(ctx, key, []byte{}, "", PatchOptions{TTL: ttl})
	return err
}
