package ringfort

// Sends a request, and repeats it where that is safe. docs/clients.md has the rules.

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	avoidFor   = 5 * time.Second // a node that did not answer is asked last for so long
	firstPause = 100 * time.Millisecond
)

type request struct {
	method, path  string
	query         url.Values
	body          []byte
	header        map[string]string
	nodes         []string      // URLs that are tried first
	wait          time.Duration // the answer may come so much later
	tries         int           // at most; 0: the client's
	timeout       time.Duration // likewise
	preparesWrite bool          // if it fails, that write has not been sent
	repeatable    bool          // it does no harm twice, whatever its method
	mayStamp      bool
}

// once tells a write without an idempotency key. If it may have succeeded, a second one would count twice, or fail its condition.
func (r *request) once() bool {
	return r.method != http.MethodGet && !r.repeatable && r.header["Idempotency-Key"] == ""
}

type response struct {
	status  int
	header  http.Header
	body    []byte
	problem *Error // nil: it is a success
	inDoubt bool   // an earlier try may have been applied
}

// failure adds what the earlier tries have shown.
func (r *response) failure(problem *Error) *Error {
	if r.inDoubt && problem.WriteOutcome != "" {
		problem.WriteOutcome = "unknown"
	}
	return problem
}

// decode takes the results of send, so that a call can be passed on whole.
func decode[T any](answer *response, err error) (T, error) {
	var body T
	if err == nil && answer.problem != nil {
		err = answer.failure(answer.problem)
	} else if err == nil {
		err = json.Unmarshal(answer.body, &body)
	}
	return body, err
}

// judge finds the problem of a response. What is no JSON comes from a proxy, which may have passed the request on.
func (r *response) judge(method string) {
	isRaw := method == http.MethodPatch && (r.status == 204 || (r.status == 200 && r.header.Get("Content-Type") == "application/octet-stream"))
	isObject := bytes.HasPrefix(bytes.TrimSpace(r.body), []byte("{")) && json.Valid(r.body)
	if isRaw || r.status == 304 || (isObject && r.status < 400 && method != http.MethodPatch) {
		return
	}
	r.problem = &Error{Status: r.status}
	if !isObject || json.Unmarshal(r.body, r.problem) != nil {
		r.problem = &Error{Status: r.status, Detail: either(string(r.body[:least(len(r.body), 200)]), "an empty answer"), WriteOutcome: "unknown",
			Retryable: r.status == 429 || (r.status >= 502 && r.status <= 504)}
	}
}

// rank says how much a failure explains: a proxy's page least, and then a node that is out of service.
func (r *response) rank() int {
	switch r.problem.Code {
	case "":
		return 0
	case "RF-STARTING", "RF-DRAINING", "RF-NODE-LEFT":
		return 1
	}
	return 2
}

func least[T int | int64 | time.Duration](a, b T) T {
	if a < b {
		return a
	}
	return b
}

// try sends the request once. Without a whole answer, sent says whether the node may have got it.
func (c *cluster) try(ctx context.Context, node string, r *request) (answer *response, sent bool, err error) {
	var connected atomic.Bool
	limited, cancel := context.WithTimeout(ctx, least(c.config.Timeout, either(r.timeout, c.config.Timeout))+r.wait)
	defer cancel()
	traced := httptrace.WithClientTrace(limited, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	target := node + r.path
	if len(r.query) != 0 {
		target += "?" + strings.ReplaceAll(r.query.Encode(), "+", "%20")
	}
	out, err := http.NewRequestWithContext(traced, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return nil, false, err
	}
	// With a body that it cannot rewind, net/http repeats nothing by itself, which would hide that a write is in doubt.
	if out.GetBody = nil; r.method == http.MethodGet {
		out.Body = io.NopCloser(bytes.NewReader(nil))
	}
	c.setHeaders(ctx, out.Header, r)
	in, err := c.transport.RoundTrip(out)
	if err != nil {
		return nil, connected.Load(), err
	}
	defer in.Body.Close()
	answer = &response{status: in.StatusCode, header: in.Header}
	if answer.body, err = io.ReadAll(in.Body); err != nil {
		return nil, true, err
	}
	answer.judge(r.method)
	return answer, true, nil
}

func (c *cluster) setHeaders(ctx context.Context, header http.Header, r *request) {
	header.Set("User-Agent", "ringfort-go")
	if c.config.Token != "" {
		header.Set("Authorization", "Bearer "+c.config.Token)
	}
	if r.body != nil {
		header.Set("Content-Type", "application/json")
	}
	if c.config.Traceparent != nil {
		if parent := c.config.Traceparent(ctx); parent != "" {
			header.Set("traceparent", parent)
		}
	}
	for name, value := range r.header {
		header.Set(name, value)
	}
}

// target is the first URL that has not just failed; else the one whose failure is longest ago.
func (c *cluster) target(first []string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, best := time.Now(), ""
	for _, list := range [][]string{first, c.config.URLs, c.members} {
		for _, node := range list {
			if !c.avoid[node].After(now) {
				return node
			}
			if best == "" || c.avoid[node].Before(c.avoid[best]) {
				best = node
			}
		}
	}
	return best
}

// rest says how long to wait before the next try. Another node gets it, unless this client has sent too many requests.
func (c *cluster) rest(node string, attempt int, answer *response) time.Duration {
	rest := randomBelow(firstPause << least(attempt-1, 7))
	if answer != nil && answer.status == 429 {
		seconds, _ := strconv.ParseUint(answer.header.Get("Retry-After"), 10, 16)
		return rest + least(time.Duration(seconds)*time.Second, c.config.Timeout)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.avoid[node] = time.Now().Add(avoidFor)
	return rest
}

func isFinal(r *request, answer *response, took time.Duration, isLast bool) bool {
	if answer.status == 304 { // if it comes early, the node stops, and so it does not wait
		return isLast || took >= r.wait/2
	}
	return answer.problem == nil || !answer.problem.Retryable
}

// send tries until a node has performed or refused the request. If none does, the result is the best answer of all tries.
func (c *cluster) send(ctx context.Context, r request) (*response, error) {
	var best *response
	var why error
	inDoubt, tries := false, least(c.config.Tries, either(r.tries, c.config.Tries))
	for attempt := 1; ctx.Err() == nil; attempt++ {
		if c.closed.Load() {
			return nil, noAnswer(&r, errClosed, inDoubt)
		}
		node, began := c.target(r.nodes), time.Now()
		answer, sent, err := c.try(ctx, node, &r)
		switch {
		case err != nil:
			if sent || !inDoubt {
				why = err
			}
			inDoubt = inDoubt || sent
		case isFinal(&r, answer, time.Since(began), attempt == tries):
			answer.inDoubt = inDoubt
			return answer, nil
		case answer.problem != nil:
			inDoubt = inDoubt || answer.problem.WriteOutcome == "unknown"
			if best == nil || answer.rank() >= best.rank() {
				best = answer
			}
		}
		if ctx.Err() != nil {
			break
		}
		if rest := c.rest(node, attempt, answer); attempt == tries || (inDoubt && r.once()) || sleep(ctx, rest) != nil {
			break
		}
	}
	if ctx.Err() != nil {
		return nil, noAnswer(&r, ctx.Err(), inDoubt)
	}
	if best == nil {
		return nil, noAnswer(&r, why, inDoubt)
	}
	best.inDoubt = inDoubt
	return best, nil
}

func noAnswer(r *request, why error, inDoubt bool) *Error {
	problem := &Error{Detail: "no node answers: " + why.Error(), cause: why}
	if isWrite := r.method != http.MethodGet; isWrite && inDoubt {
		problem.WriteOutcome = "unknown"
	} else if isWrite || r.preparesWrite {
		problem.WriteOutcome = "not_applied"
	}
	return problem
}
