package ringfort

// Reads and writes of one item.

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"
	"unicode/utf8"
)

const (
	itemPath = "/api/v1/item"
	waitMax  = 30 * time.Second // long-poll time of a watch
)

// Item is an item as it was read or written.
type Item struct {
	Key string
	// Value is nil when the item has Siblings. After a Put to a table whose plugin merges writes it is nil, too: Get reads it.
	Value []byte
	// Version identifies this state of the item, for conditional writes with IfVersion.
	Version   string
	Timestamp time.Time
	// ExpiresAt is zero for an item that does not expire.
	ExpiresAt time.Time
	// Context is set in a table with siblings. A write that passes it replaces the values of this item.
	Context string
	// Siblings has all values, when there are several.
	Siblings [][]byte
}

// wireKey is the JSON form of a key. JSON strings hold only UTF-8, so other keys are sent as base64.
type wireKey struct {
	Text  string `json:"key,omitempty"`
	Bytes []byte `json:"key_b64,omitempty"`
}

func keyOf(key string) wireKey {
	if utf8.ValidString(key) {
		return wireKey{Text: key}
	}
	return wireKey{Bytes: []byte(key)}
}

func (k wireKey) key() string { return cmp.Or(k.Text, string(k.Bytes)) }

type wireItem struct {
	wireKey
	Value            []byte
	Version, Context string
	Timestamp        int64
	ExpiresAt        int64 `json:"expires_at"`
	Merged           bool
	Siblings         json.RawMessage // only their number after a write, and in a listing without values
}

func timeOf(milliseconds int64) time.Time {
	if milliseconds == 0 {
		return time.Time{}
	}
	return time.UnixMilli(milliseconds)
}

func (w *wireItem) item() *Item {
	item := &Item{Key: w.key(), Value: w.Value, Version: w.Version, Context: w.Context,
		Timestamp: timeOf(w.Timestamp), ExpiresAt: timeOf(w.ExpiresAt)}
	var siblings []struct{ Value []byte }
	if json.Unmarshal(w.Siblings, &siblings) == nil {
		for _, one := range siblings {
			item.Siblings = append(item.Siblings, one.Value)
		}
	}
	return item
}

// written builds the item from the response to a write, which does not repeat the value.
func (w *wireItem) written(key string, value []byte) *Item {
	item := w.item()
	item.Key = key
	if !w.Merged {
		item.Value = value
	}
	return item
}

// wireOp is the body of a write, or an operation of a batch.
type wireOp struct {
	wireKey
	Op      string  `json:"op,omitempty"`
	Table   string  `json:"table,omitempty"`
	Value   *[]byte `json:"value,omitempty"`
	TTL     int64   `json:"ttl,omitempty"`
	Context string  `json:"context,omitempty"`
	W       int     `json:"w,omitempty"`
}

// valueOf returns the value for a request body, with nil as an empty value instead of JSON null.
func valueOf(value []byte) *[]byte {
	if value == nil {
		value = []byte{}
	}
	return &value
}

// seconds converts a TTL to whole seconds. It rounds away from 0, so that an item lives at least as long as requested, and a negative TTL is rejected.
func seconds(ttl time.Duration) int64 {
	whole := int64(ttl / time.Second)
	if rest := ttl % time.Second; rest > 0 {
		whole++
	} else if rest < 0 {
		whole--
	}
	return whole
}

// marshal encodes this package's own types as JSON, which cannot fail.
func marshal(body any) []byte {
	text, _ := json.Marshal(body)
	return text
}

func (c *Client) itemQuery(key string) url.Values {
	if utf8.ValidString(key) {
		return url.Values{"table": {c.table}, "key": {key}}
	}
	return url.Values{"table": {c.table}, "key_b64": {base64.StdEncoding.EncodeToString([]byte(key))}}
}

// Consistency is the consistency level of a read.
type Consistency string

const (
	// Strong is a strongly consistent read, which sees every acknowledged write.
	Strong Consistency = "strong"
	// Eventual is an eventually consistent read, which asks one replica.
	Eventual Consistency = "eventual"
)

// GetOptions are the options of Get.
type GetOptions struct {
	// Consistency defaults to the table's.
	Consistency Consistency
}

// Get returns the item, or ErrNotFound. An item with several values comes together with ErrSiblings.
func (c *Client) Get(ctx context.Context, key string, options *GetOptions) (*Item, error) {
	query := c.itemQuery(key)
	if consistency := orZero(options).Consistency; consistency != "" {
		query.Set("consistency", string(consistency))
	}
	body, err := decode[wireItem](c.sendToKey(ctx, key, request{operation: "get", method: http.MethodGet, path: itemPath, query: query}))
	if err != nil {
		return nil, err
	}
	item := body.item()
	if item.Siblings != nil {
		return item, ErrSiblings
	}
	return item, nil
}

// WriteOptions are the options of Put and Delete. A write whose condition does not hold fails with ErrConflict.
type WriteOptions struct {
	// TTL is how long the item lives, in whole seconds. Default: the table's. A delete takes none.
	TTL time.Duration
	// IfVersion writes only if the item has this version (compare-and-set).
	IfVersion string
	// IfAbsent writes only if the item does not exist.
	IfAbsent bool
	// IfExists writes only if the item exists.
	IfExists bool
	// Context is used in a table with siblings. It is the Context of the item whose values this write replaces.
	Context string
	// W is how many replicas must acknowledge. Default: the table's quorum. A write with W is not retried if its outcome is unknown.
	W int
	// IdempotencyKey makes all calls with the same key count as one write, even across processes, within limits.idempotency_window.
	IdempotencyKey string
}

func condition(ifVersion string, ifAbsent, ifExists bool) (map[string]string, error) {
	if ifExists && (ifVersion != "" || ifAbsent) {
		return nil, errors.New("ringfort: IfExists cannot be combined with IfVersion or IfAbsent")
	}
	header := map[string]string{}
	if ifExists {
		header["If-Match"] = "*"
	}
	if ifVersion != "" {
		header["If-Match"] = `"` + ifVersion + `"`
	}
	if ifAbsent {
		header["If-None-Match"] = "*"
	}
	return header, nil
}

// sendAgreed sends an update or a conditional write.
func (c *Client) sendAgreed(ctx context.Context, key string, r request, ownKey string) (*response, error) {
	if ownKey != "" {
		r.header["Idempotency-Key"] = ownKey
	} else if !c.config.NoIdempotencyKeys {
		r.header["Idempotency-Key"] = randomID()
	}
	return c.sendToKey(ctx, key, r)
}

// write sends a put or a delete with an idempotency key, so that its attempts count as one write. That needs
// a majority of the replicas, so a write with its own W gets no key.
func (c *Client) write(ctx context.Context, operation, method, key string, value *[]byte, o WriteOptions) (wireItem, error) {
	header, err := condition(o.IfVersion, o.IfAbsent, o.IfExists)
	if err != nil {
		return wireItem{}, err
	}
	r := request{operation: operation, method: method, path: itemPath, header: header, agreed: len(header) != 0,
		body: marshal(wireOp{wireKey: keyOf(key), Table: c.table, Value: value, TTL: seconds(o.TTL), Context: o.Context, W: o.W})}
	if r.agreed && o.W == 0 {
		return decode[wireItem](c.sendAgreed(ctx, key, r, o.IdempotencyKey))
	}
	if o.IdempotencyKey != "" {
		r.header["Idempotency-Key"] = o.IdempotencyKey
	} else if o.W == 0 && !c.config.NoIdempotencyKeys {
		r.header["Idempotency-Key"], r.mayStamp = randomID(), true
	}
	answer, err := c.sendToKey(ctx, key, r)
	if err == nil && mayFallBack(answer.problem, answer.inDoubt) {
		r.mayStamp = false
		answer, err = c.sendToKey(ctx, key, r)
	}
	return decode[wireItem](answer, err)
}

// Put stores a value, and returns the item with its new version.
func (c *Client) Put(ctx context.Context, key string, value []byte, options *WriteOptions) (*Item, error) {
	body, err := c.write(ctx, "put", http.MethodPost, key, valueOf(value), orZero(options))
	if err != nil {
		return nil, err
	}
	return body.written(key, value), nil
}

// Delete deletes the item, if there is one.
func (c *Client) Delete(ctx context.Context, key string, options *WriteOptions) error {
	_, err := c.write(ctx, "delete", http.MethodDelete, key, nil, orZero(options))
	return err
}

// UpdateOptions are the options of Update.
type UpdateOptions struct {
	// TTL defaults to the table's, and not to the old item's remaining time.
	TTL time.Duration
	// Tries is the maximum number of attempts, with random pauses between them, before ErrConflict is returned. Default: 100.
	Tries int
}

// Update performs a read-modify-write with optimistic locking: it stores what change returns, and starts again
// if another client wrote first. change gets nil if there is no item.
func (c *Client) Update(ctx context.Context, key string, change func(old []byte) ([]byte, error), options *UpdateOptions) (*Item, error) {
	o, bound := orZero(options), 4*time.Millisecond
	for attempt := 1; ; attempt++ {
		old, err := c.Get(ctx, key, &GetOptions{Strong})
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		value, err := change(orZero(old).Value)
		if err != nil {
			return nil, err
		}
		item, err := c.Put(ctx, key, value, &WriteOptions{TTL: o.TTL, IfVersion: orZero(old).Version, IfAbsent: old == nil})
		if !errors.Is(err, ErrConflict) || attempt >= cmp.Or(o.Tries, 100) {
			return item, err
		}
		if err := sleep(ctx, randomBelow(bound)); err != nil {
			return nil, err
		}
		bound = min(2*bound, 250*time.Millisecond)
	}
}

// waitFor long-polls for a version other than after. If after is empty, it is a plain read. The status is 304 if nothing has changed.
func (c *Client) waitFor(ctx context.Context, key, after string) (*response, error) {
	r := request{operation: "watch", method: http.MethodGet, path: itemPath, query: c.itemQuery(key), skipsQueue: true}
	r.query.Set("consistency", string(Strong))
	r.query.Set("wait", waitMax.String())
	if after != "" {
		r.query.Set("after", after)
		r.wait = waitMax
	}
	return c.sendToKey(ctx, key, r)
}

// Watch calls each with the item, and again whenever the item changes. It passes nil while the item does not exist. Of changes in quick succession,
// only the last may be seen. Watch returns the first error from each, from the context or from a request.
func (c *Client) Watch(ctx context.Context, key string, each func(*Item) error) error {
	for after := ""; ; {
		answer, err := c.waitFor(ctx, key, after)
		if err == nil && answer.isUnchanged() {
			continue
		}
		body, err := decode[wireItem](answer, err)
		if errors.Is(err, ErrNotFound) {
			after, err = "none", each(nil)
		} else if err == nil {
			after, err = answer.header.Get("ETag"), each(body.item())
		}
		if err != nil {
			return err
		}
	}
}
