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
	"time"
	"unicode/utf8"

	"ringfort"
)

type object = map[string]any

type call struct {
	Call, Key, Value, Name, Prefix, Cursor, Path string
	IfVersion                                    *string `json:"if_version"`
	By                                           int64
	Min                                          *int64
	W, Tries, Limit                              int
	TTL, Timeout                                 float64
	Wait                                         *float64
	Once, Reverse                                bool
	Settings                                     object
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
	ctx, cancel := context.WithTimeout(ctx, duration(c.Timeout))
	defer cancel()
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
	if errors.Is(err, context.DeadlineExceeded) {
		err = nil
	}
	return seen, err
}

func list(ctx context.Context, store *ringfort.Client, c call) (any, error) {
	options, keys := &ringfort.ListOptions{Prefix: c.Prefix, Limit: c.Limit, Cursor: c.Cursor, Reverse: c.Reverse}, []string{}
	if c.Call == "items" {
		err := store.Items(ctx, options, func(item *ringfort.Item) error { keys = append(keys, item.Key); return nil })
		return keys, err
	}
	page, err := store.Page(ctx, options)
	if err != nil {
		return nil, err
	}
	for _, item := range page.Items {
		keys = append(keys, item.Key)
	}
	return object{"keys": keys, "cursor": page.Cursor}, nil
}

func perform(ctx context.Context, store *ringfort.Client, c call) (any, error) {
	switch c.Call {
	case "put":
		options := ringfort.WriteOptions{W: c.W}
		if c.IfVersion != nil {
			options.IfVersion, options.IfAbsent = *c.IfVersion, *c.IfVersion == ""
		}
		return textOf(store.Put(ctx, c.Key, []byte(c.Value), &options))
	case "get":
		return textOf(store.Get(ctx, c.Key, &ringfort.GetOptions{Consistency: ringfort.Strong}))
	case "get_eventual":
		return textOf(store.Get(ctx, c.Key, nil))
	case "delete":
		return nil, store.Delete(ctx, c.Key, nil)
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
		results, err := store.Batch(ctx, []ringfort.Op{ringfort.PutOp(c.Key, []byte(c.Value), 0), ringfort.GetOp("none")}, nil)
		var codes []string
		for _, result := range results {
			code, _ := codeOf(result.Err)
			codes = append(codes, code)
		}
		return codes, err
	case "items", "page":
		return list(ctx, store, c)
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

func main() {
	given := struct {
		URLs                          []string
		Token, CA, Table, Traceparent string
		Tries                         int
		Timeout                       float64
		Route                         bool
		Keys                          bool `json:"idempotency_keys"`
	}{Keys: true}
	if err := json.Unmarshal([]byte(os.Args[1]), &given); err != nil {
		log.Fatal(err)
	}
	store, err := ringfort.New(ringfort.Config{URLs: given.URLs, Token: given.Token, CAFile: given.CA, Table: given.Table, Tries: given.Tries,
		Timeout: duration(given.Timeout), Route: given.Route, NoIdempotencyKeys: !given.Keys,
		Traceparent: func(context.Context) string { return given.Traceparent }})
	for err == nil && input.Scan() {
		var c call
		if err := json.Unmarshal(input.Bytes(), &c); err != nil {
			log.Fatal(err)
		}
		if result, failure := perform(context.Background(), store, c); failure == nil {
			err = show(object{"result": result})
		} else {
			code, outcome := codeOf(failure)
			err = show(object{"error": code, "outcome": outcome, "text": failure.Error()})
		}
	}
	if err != nil {
		log.Fatal(err)
	}
}
