package ringfort

// Sends a single attempt of a request.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

const largeBody = 64 << 10 // a larger body may take long to send

var errWithdrawn = errors.New("the attempt was withdrawn before it was sent")

type request struct {
	operation     string // for its span; the client's own requests have none
	batchSize     int
	method, path  string
	table         string // the table whose items it concerns, if any
	changedTable  string // the table that it creates or drops
	query         url.Values
	body          []byte
	header        map[string]string
	traceparent   string
	credential    credential
	nodes         []*node       // they are tried first
	wait          time.Duration // long-poll time, by which the response may be delayed
	timeout       time.Duration // a shorter timeout; 0: the client's
	preparesWrite bool          // it precedes a write, which is not sent if this fails
	repeatable    bool          // safe to send twice in a row, even without an idempotency key
	agreed        bool          // an update or a conditional write, which needs Paxos
	readOnly      bool          // a POST that changes nothing: a change feed request or an index query
	skipsQueue    bool          // it does not count towards MaxConnections
	isAboutItems  bool          // its response says whether the table accepts client timestamps
	mayStamp      bool
}

// forProbe copies what a probe needs, since the probe runs in another goroutine.
func (r *request) forProbe() *request { return &request{table: r.table, credential: r.credential} }

func (r *request) isWrite() bool { return r.method != http.MethodGet && !r.readOnly }

// isSafe reports whether two attempts may run concurrently. Without an idempotency key, a second write would count twice, or fail its condition.
func (r *request) isSafe() bool { return !r.isWrite() || r.header["Idempotency-Key"] != "" }

// isLong reports whether the request may be slow even on a healthy node.
func (r *request) isLong() bool {
	return r.wait != 0 || (r.path != itemPath && r.path != ringPath) || len(r.body) > largeBody
}

// The stages of an attempt.
const (
	withdrawn int32 = iota - 1
	connecting
	sent
	answering
)

type try struct {
	node     *node
	race     *race
	began    time.Time
	stage    atomic.Int32
	cancel   context.CancelFunc
	isHedge  bool // it was started while another attempt was running
	mayReuse bool // it may use an idle connection
	span     Span
	answer   *response // this or err is set once the attempt has ended
	err      error
}

// isSent reports whether the node may have received the request.
func (t *try) isSent() bool { return t.stage.Load() >= sent }

// isAnswering reports whether the response has begun to arrive.
func (t *try) isAnswering() bool { return t.stage.Load() == answering }

// withdraw makes sure that nothing of the request will be sent, and returns false if it is too late for that.
func (t *try) withdraw() bool {
	t.stage.CompareAndSwap(connecting, withdrawn)
	return !t.isSent()
}

// race is shared by attempts of which only the first to connect is sent. Most attempts have a race of their own.
type race struct {
	mu     sync.Mutex
	winner *try
}

// win reports whether the attempt may be sent, and then marks it as sent.
func (r *race) win(t *try) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.winner == nil && t.stage.CompareAndSwap(connecting, sent) {
		r.winner = t
	}
	return r.winner == t
}

// leader returns the attempt that has been sent, or nil.
func (r *race) leader() *try {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.winner
}

// prepare returns the function that performs an attempt. That function may run in another goroutine, and uses only the request's fixed fields.
func (c *cluster) prepare(caller context.Context, t *try, r *request) func() {
	var ctx context.Context
	t.began = time.Now()
	ctx, t.cancel = context.WithTimeout(caller, min(c.config.Timeout, cmp.Or(r.timeout, c.config.Timeout))+r.wait)
	out, err := httpRequest(ctx, t.node, r)
	secure := r.credential.tls
	return func() {
		defer t.cancel()
		var over *connection
		if err == nil && t.mayReuse {
			over = c.pool.take(t.node, secure)
		}
		if err == nil && over == nil {
			over, err = connectFor(ctx, caller, t.node, secure)
		}
		if t.err = err; err == nil {
			t.answer, t.err = c.roundTrip(t, over, out, r)
		}
	}
}

// connectFor opens a connection for an attempt. The handshake outlasts the caller's context and then
// serves a later call. Otherwise, calls whose deadlines are shorter than a handshake would never succeed.
func connectFor(attempt, caller context.Context, to *node, secure *tlsSetup) (*connection, error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(attempt))
	defer cancel()
	defer context.AfterFunc(attempt, func() {
		if caller.Err() == nil {
			cancel()
		}
	})()
	over, err := connect(ctx, to, secure)
	if err != nil && attempt.Err() != nil {
		err = attempt.Err()
	}
	return over, err
}

// roundTrip sends the request, and then returns the connection to the pool or closes it.
func (c *cluster) roundTrip(t *try, over *connection, out *http.Request, r *request) (*response, error) {
	if err := out.Context().Err(); err != nil || !t.race.win(t) {
		c.pool.put(over)
		return nil, cmp.Or(err, errWithdrawn)
	}
	in, err := over.RoundTrip(out)
	if err != nil {
		if over.isNew() && isCertificateAlert(err) { // with TLS 1.3, the node rejects a certificate after the client's handshake has ended
			t.stage.Store(withdrawn)
		}
		over.Close()
		return nil, err
	}
	t.stage.Store(answering)
	answer := &response{node: t.node, status: in.StatusCode, header: in.Header}
	answer.body, err = io.ReadAll(in.Body)
	if in.Body.Close(); err != nil {
		over.Close()
		return nil, err
	}
	if answer.judge(r); answer.trouble().Retryable && answer.status != http.StatusTooManyRequests {
		over.Close()
	} else {
		c.pool.put(over)
	}
	return answer, nil
}

func httpRequest(ctx context.Context, to *node, r *request) (*http.Request, error) {
	target := to.url + r.path
	if len(r.query) != 0 {
		target += "?" + strings.ReplaceAll(r.query.Encode(), "+", "%20")
	}
	out, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	out.Header.Set("User-Agent", "ringfort-go")
	if r.credential.token != "" {
		out.Header.Set("Authorization", "Bearer "+r.credential.token)
	}
	if r.body != nil {
		out.Header.Set("Content-Type", "application/json")
	}
	if r.traceparent != "" {
		out.Header.Set("traceparent", r.traceparent)
	}
	for name, value := range r.header {
		// net/http would reject such a value only after the attempt counts as sent.
		if strings.ContainsFunc(value, func(c rune) bool { return c != '\t' && unicode.IsControl(c) }) {
			return nil, fmt.Errorf("the header %s has a control character", name)
		}
		out.Header.Set(name, value)
	}
	return out, nil
}

// ask sends a background read for the client's own use. No call waits for it.
func (c *cluster) ask(to *node, as credential, path string, query url.Values) (*response, error) {
	if c.closed.Load() {
		return nil, errClosed
	}
	t := &try{node: to, race: &race{}, mayReuse: true}
	c.prepare(context.Background(), t, &request{method: http.MethodGet, path: path, query: query, credential: as, timeout: probeTimeout})()
	return t.answer, t.err
}

// probe makes a node perform a strong read, which fails as soon as the node is partitioned from its peers, long before its health routes show that.
func (c *cluster) probe(to *node, like *request) bool {
	answer, err := c.ask(to, like.credential, "/api/v1/probe", url.Values{"table": {cmp.Or(like.table, c.config.Table)}})
	return err == nil && answer.rank() != ofGateway && (!answer.trouble().Retryable || answer.status == http.StatusTooManyRequests)
}
