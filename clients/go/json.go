package ringfort

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// PutJSON is Put for what json.Marshal makes of the value.
func (c *Client) PutJSON(ctx context.Context, key string, value any, options *WriteOptions) (*Item, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return nil, fmt.Errorf("ringfort: %w", err)
	}
	return c.Put(ctx, key, text, options)
}

// GetJSON is Get, and decodes the item's value into what into points to. In an interface, a number becomes a json.Number, since a
// float64 would round a large one. If the value does not fit, the item comes together with the error.
func (c *Client) GetJSON(ctx context.Context, key string, into any, options *GetOptions) (*Item, error) {
	item, err := c.Get(ctx, key, options)
	if err != nil {
		return item, err
	}
	return item, decodeExactly(item.Value, into)
}

func decodeExactly(text []byte, into any) error {
	if !json.Valid(text) { // a decoder ignores what follows the first value
		return errors.New("ringfort: the item's value is not JSON")
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("ringfort: %w", err)
	}
	return nil
}
