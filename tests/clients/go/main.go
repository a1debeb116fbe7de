// Drives the Go client. See ../README.md.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"ringfort"
)

type object = map[string]any

type call struct {
	Call, Each, Key, Name, Prefix, Cursor, Path string
	Value                                       string          `json:"-"`
	JSON                                        json.RawMessage `json:"value"`
	IfExists                                    bool            `json:"if_exists"`
	IfVersion                                   *string         `json:"if_version"`
	By                                          int64
	Min                                         *int64
	N, W, Tries, Limit                          int
	TTL, Timeout                                float64
	Wait, Deadline                              *float64
	Once, Reverse, Values                       bool
	Index, Group                                string
	Where                                       json.RawMessage
	Consistency                                 ringfort.Consistency
	Settings                                    object
}

var input = bufio.NewScanner(os.Stdin)

func show(result object) error { return json.NewEncoder(os.Stdout).Encode(result) }

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

func textOf(item *ringfort.Item, err error) (any, error) {
	if item != nil {
		return string(item.Value), err
	}
	if errors.Is(err, ringfort.ErrNotFound) {
		return nil, nil
	}
	return nil, err
}

func codeOf(err error) (code, outcome string) {
	var problem *ringfort.Error
	switch {
	case err == nil:
		return "", ""
	case errors.As(err, &problem):
		return problem.Code, problem.WriteOutcome
	case errors.Is(err, ringfort.ErrLocked):
		return "RF-LOCKED", ""
	case errors.Is(err, ringfort.ErrLockLost):
		return "RF-LOCK-LOST", ""
	}
	return "usage", ""
}

func showChange(change ringfort.Change) error {
	line := object{"key": change.Key}
	if !utf8.ValidString(change.Key) {
		line = object{"key_b64": []byte(change.Key)}
	}
	switch {
	case change.Kind == ringfort.ChangeCursor:
		line = object{"cursor": change.Cursor, "time": change.Time.UnixMilli()}
	case change.Kind == ringfort.ChangeDeleted:
		line["deleted"] = true
	case change.Kind != ringfort.ChangeItem:
		line = object{"listing": change.Kind}
	case change.Item.Siblings == nil:
		line["value"], line["version"] = change.Item.Value, change.Item.Version
	default:
		var siblings []object
		for _, value := range change.Item.Siblings {
			siblings = append(siblings, object{"value": value})
		}
		line["siblings"] = siblings
	}
	return show(line)
}

func lock(ctx context.Context, store *ringfort.Client, c call) error {
	options := ringfort.LockOptions{TTL: duration(c.TTL)}
	if c.Wait != nil {
		if options.Wait = duration(*c.Wait); options.Wait == 0 {
			options.Wait = ringfort.NoWait
		}
	}
	return store.Lock(ctx, c.Key, &options, func(_ context.Context, fence uint64) error {
		defer input.Scan()
		return show(object{"fence": strconv.FormatUint(fence, 10)})
	})
}

func watch(ctx context.Context, store *ringfort.Client, c call) (seen []any, err error) {
	if c.Deadline == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, duration(c.Timeout))
		defer cancel()
	}
	if c.Call == "watch" {
		err = store.Watch(ctx, c.Key, func(item *ringfort.Item) error {
			text, _ := textOf(item, nil)
			seen = append(seen, text)
			return nil
		})
	} else {
		err = store.WatchItems(ctx, &ringfort.ListOptions{Prefix: c.Prefix}, func(items []*ringfort.Item) error {
			seen = append(seen, len(items))
			return nil
		})
	}
	if c.Deadline == nil && errors.Is(err, context.DeadlineExceeded) {
		err = nil
	}
	return seen, err
}

func list(ctx context.Context, store *ringfort.Client, c call) (any, error) {
	options, keys := &ringfort.ListOptions{Prefix: c.Prefix, Limit: c.Limit, Cursor: c.Cursor, Reverse: c.Reverse, Consistency: c.Consistency}, []string{}
	if c.Call == "items" {
		err := store.Items(ctx, options, func(item *ringfort.Item) error { keys = append(keys, item.Key); return nil })
		return keys, err
	}
	return keysOf(store.Page(ctx, options))
}

func query(ctx context.Context, store *ringfort.Client, c call) (any, error) {
	options := &ringfort.QueryOptions{Group: c.Group, Values: c.Values, Limit: c.Limit, Cursor: c.Cursor, Reverse: c.Reverse, Consistency: c.Consistency}
	if c.Call == "query_page" {
		return keysOf(store.QueryPage(ctx, c.Index, c.Where, options))
	}
	found := []string{}
	err := store.Query(ctx, c.Index, c.Where, options, func(item *ringfort.Item) error {
		if c.Values {
			found = append(found, string(item.Value))
		} else {
			found = append(found, item.Key)
		}
		return nil
	})
	return found, err
}

func keysOf(page *ringfort.Page, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	keys := []string{}
	for _, item := range page.Items {
		keys = append(keys, item.Key)
	}
	return object{"keys": keys, "cursor": page.Cursor}, nil
}

// batch returns the code of each operation.
func batch(ctx context.Context, store *ringfort.Client, ops []ringfort.Op) ([]string, error) {
	results, err := store.Batch(ctx, ops, nil)
	codes := []string{}
	for _, result := range results {
		code, _ := codeOf(result.Err)
		codes = append(codes, code)
	}
	return codes, err
}

// together makes N calls at once, and returns their results or codes.
func together(ctx context.Context, store *ringfort.Client, c call) []any {
	var all sync.WaitGroup
	results := make([]any, c.N)
	c.Call = c.Each
	for i := range results {
		all.Go(func() {
			var err error
			if results[i], err = perform(ctx, store, c); err != nil && errors.Is(err, ctx.Err()) {
				results[i] = "deadline"
			} else if err != nil {
				results[i], _ = codeOf(err)
			}
		})
	}
	all.Wait()
	return results
}

func perform(ctx context.Context, store *ringfort.Client, c call) (any, error) {
	options := ringfort.WriteOptions{W: c.W, IfExists: c.IfExists, TTL: duration(c.TTL)}
	if c.IfVersion != nil {
		options.IfVersion, options.IfAbsent = *c.IfVersion, *c.IfVersion == ""
	}
	switch c.Call {
	case "together":
		return together(ctx, store, c), nil
	case "put_json":
		_, err := store.PutJSON(ctx, c.Key, c.JSON, &options)
		return nil, err
	case "get_json":
		var value any
		_, err := textOf(store.GetJSON(ctx, c.Key, &value, &ringfort.GetOptions{Consistency: ringfort.Strong}))
		return value, err
	case "put":
		return textOf(store.Put(ctx, c.Key, []byte(c.Value), &options))
	case "get":
		return textOf(store.Get(ctx, c.Key, &ringfort.GetOptions{Consistency: ringfort.Strong}))
	case "get_eventual":
		return textOf(store.Get(ctx, c.Key, nil))
	case "delete":
		return nil, store.Delete(ctx, c.Key, &options)
	case "incr":
		return store.Incr(ctx, c.Key, c.By, &ringfort.IncrOptions{Path: c.Path, Min: c.Min})
	case "touch":
		err := store.Touch(ctx, c.Key, duration(c.TTL))
		if errors.Is(err, ringfort.ErrNotFound) {
			return false, nil
		}
		return true, err
	case "append":
		change := func(old []byte) ([]byte, error) { return append(old, c.Value...), nil }
		return textOf(store.Update(ctx, c.Key, change, &ringfort.UpdateOptions{Tries: c.Tries}))
	case "batch":
		return batch(ctx, store, []ringfort.Op{ringfort.PutOp(c.Key, []byte(c.Value), 0), ringfort.GetOp("none")})
	case "puts":
		var ops []ringfort.Op
		for i := range c.N {
			ops = append(ops, ringfort.PutOp(c.Prefix+strconv.Itoa(i), []byte(c.Value), 0))
		}
		return batch(ctx, store, ops)
	case "merge_patch":
		value, err := store.MergePatch(ctx, c.Key, c.JSON, nil)
		return string(value), err
	case "spans":
		return spans.take(), nil
	case "start_watches":
		for i := range c.N {
			go store.Watch(context.Background(), c.Prefix+strconv.Itoa(i), func(*ringfort.Item) error { return nil })
		}
		return nil, nil
	case "items", "page":
		return list(ctx, store, c)
	case "query", "query_page":
		return query(ctx, store, c)
	case "watch", "watch_items":
		return watch(ctx, store, c)
	case "delete_prefix":
		return store.DeletePrefix(ctx, c.Prefix)
	case "create_table":
		return store.CreateTable(ctx, c.Name, c.Settings)
	case "drop_table":
		return store.DropTable(ctx, c.Name)
	case "changes":
		return nil, store.Changes(ctx, &ringfort.ChangesOptions{Cursor: c.Cursor, Prefix: c.Prefix, Once: c.Once}, showChange)
	}
	return nil, lock(ctx, store, c)
}

func answer(store *ringfort.Client, c call) object {
	ctx := context.Background()
	if c.Deadline != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, duration(*c.Deadline))
		defer cancel()
	}
	_ = json.Unmarshal(c.JSON, &c.Value) // only put_json and merge_patch have other values than strings
	result, err := perform(ctx, store, c)
	if err == nil {
		return object{"result": result}
	}
	code, outcome := codeOf(err)
	if errors.Is(err, ctx.Err()) {
		code = "deadline"
	}
	return object{"error": code, "outcome": outcome, "text": err.Error()}
}

func main() {
	given := struct {
		URLs                          []string
		Token, CA, Table, Traceparent string
		Tries                         int
		Timeout                       float64
		Route, Hedging, Trace         bool
		TokenFile                     string `json:"token_file"`
		TokenFrom                     string `json:"token_from"`
		ClientCert                    string `json:"client_cert"`
		ClientKey                     string `json:"client_key"`
		MaxConnections                int    `json:"max_connections"`
		Keys                          bool   `json:"idempotency_keys"`
	}{Keys: true, Hedging: true}
	if err := json.Unmarshal([]byte(os.Args[1]), &given); err != nil {
		log.Fatal(err)
	}
	config := ringfort.Config{URLs: given.URLs, Token: given.Token, CAFile: given.CA, Table: given.Table, Tries: given.Tries,
		Timeout: duration(given.Timeout), Route: given.Route, NoIdempotencyKeys: !given.Keys, NoHedging: !given.Hedging,
		TokenFile: given.TokenFile, CertFile: given.ClientCert, KeyFile: given.ClientKey, MaxConnections: given.MaxConnections,
		Traceparent: func(context.Context) string { return given.Traceparent }}
	if given.TokenFrom != "" {
		config.TokenFunc = func(context.Context) (string, error) {
			token, err := os.ReadFile(given.TokenFrom)
			return string(token), err
		}
	}
	if given.Trace {
		config.Tracer = &spans
	}
	store, err := ringfort.New(config)
	for err == nil && input.Scan() {
		var c call
		if err := json.Unmarshal(input.Bytes(), &c); err != nil {
			log.Fatal(err)
		}
		err = show(answer(store, c))
	}
	if err != nil {
		log.Fatal(err)
	}
}
