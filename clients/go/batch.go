package ringfort

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"
)

// Op is an operation of a batch.
type Op struct{ wire wireOp }

// PutOp is a write for Batch. A ttl of 0 uses the table's default.
func PutOp(key string, value []byte, ttl time.Duration) Op {
	return Op{wireOp{wireKey: keyOf(key), Op: "put", Value: valueOf(value), TTL: seconds(ttl)}}
}

// GetOp is a read for Batch.
func GetOp(key string) Op { return Op{wireOp{wireKey: keyOf(key), Op: "get"}} }

// DeleteOp is a delete for Batch.
func DeleteOp(key string) Op { return Op{wireOp{wireKey: keyOf(key), Op: "delete"}} }

// Result is what Get, Put or Delete would have returned.
type Result struct {
	Item *Item
	Err  error
}

// BatchOptions are the options of Batch.
type BatchOptions struct {
	// Consistency is the consistency level of the reads. Default: the table's.
	Consistency Consistency
	// IdempotencyKey is as for Put.
	IdempotencyKey string
}

// Batch performs up to 1,000 operations, and returns a result for each. It is not atomic: one that fails does not stop the others.
// A batch that exceeds a rate limit is retried as a whole.
func (c *Client) Batch(ctx context.Context, ops []Op, options *BatchOptions) ([]Result, error) {
	if len(ops) == 0 {
		return []Result{}, nil
	}
	o, keys := orZero(options), map[string]bool{}
	for _, op := range ops {
		keys[op.wire.key()] = true
	}
	r := request{header: map[string]string{}}
	if o.IdempotencyKey != "" {
		r.header["Idempotency-Key"] = o.IdempotencyKey
	} else if !c.config.NoIdempotencyKeys { // a batch has one client timestamp, which cannot order two operations on one item
		r.header["Idempotency-Key"], r.mayStamp = randomID(), len(keys) == len(ops)
	}
	results, inDoubt, err := c.batch(ctx, r, ops, o.Consistency)
	var passed []Op
	var places []int
	for i, result := range results {
		if r.mayStamp && mayFallBack(problemOf(result.Err), inDoubt) {
			passed, places = append(passed, ops[i]), append(places, i)
		}
	}
	// These operations change their positions, and so their idempotency keys. That is safe only because none of them has taken effect.
	if len(passed) != 0 {
		again, _, err := c.batch(ctx, request{header: r.header}, passed, "")
		for i, place := range places {
			if results[place] = (Result{Err: err}); err == nil { // one failure does not affect the other results
				results[place] = again[i]
			}
		}
	}
	return results, err
}

// batch builds the body of a batch request, and sends it.
func (c *Client) batch(ctx context.Context, r request, ops []Op, consistency Consistency) (results []Result, inDoubt bool, err error) {
	body := struct {
		Operations  []wireOp    `json:"operations"`
		Table       string      `json:"table"`
		Consistency Consistency `json:"consistency,omitempty"`
	}{[]wireOp{}, c.table, consistency}
	for _, op := range ops {
		body.Operations = append(body.Operations, op.wire)
	}
	r.operation, r.batchSize, r.isAboutItems = "batch", len(ops), true
	r.table, r.method, r.path, r.body = c.table, http.MethodPost, "/api/v1/batch", marshal(body)
	if err := c.meetMembers(ctx, &r); err != nil {
		return nil, false, err
	}
	answer, err := c.send(ctx, r)
	all, err := decode[struct{ Results []wireResult }](answer, err)
	if err != nil {
		return nil, false, err
	}
	if len(all.Results) != len(ops) {
		return nil, false, errors.New("ringfort: the response does not match the batch")
	}
	for i, one := range all.Results {
		results = append(results, one.result(answer, ops[i].wire))
	}
	return results, answer.inDoubt, nil
}

type wireResult struct {
	Status int
	Body   json.RawMessage
}

func (w wireResult) result(answer *response, op wireOp) Result {
	if w.Status >= 400 {
		problem := &Error{Status: w.Status}
		if err := json.Unmarshal(w.Body, problem); err != nil {
			return Result{Err: err}
		}
		return Result{Err: answer.failure(problem)}
	}
	var body wireItem
	if err := json.Unmarshal(w.Body, &body); err != nil {
		return Result{Err: err}
	}
	if op.Op != "get" {
		return Result{Item: body.written(op.key(), orZero(op.Value))}
	}
	item := body.item()
	if item.Siblings != nil {
		return Result{item, ErrSiblings}
	}
	return Result{Item: item}
}
