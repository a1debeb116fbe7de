package ringfort

// The attempts of one request, and its retries after a failure. hedge.go adds attempts when one is slow. docs/clients.md has the rules.

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"
)

const (
	firstPause = 100 * time.Millisecond
	// After this long, nodes may have forgotten an idempotency key, so a write in doubt is not retried. A machine can sleep that long.
	doubtMax = 5 * time.Minute
	never    = time.Duration(math.MaxInt64)
)

var errNoURL = errors.New("none of the URLs is in the table's region")

// call is the state of one request. Only the caller's goroutine uses it.
type call struct {
	*cluster
	ctx         context.Context
	r           *request
	began       moment
	delay       time.Duration // an attempt counts as slow after this time
	open        []*try        // running attempts: at most two, the older one first
	newest      *try          // the attempt that was started last, which may have ended
	ended       chan *try
	over        chan struct{}
	triesLeft   int
	failures    int
	nAttempts   int
	isTraced    bool
	nExtra      int       // attempts that were started because another one was late
	nTokens     int       // what those have cost of the hedge budget
	retryDue    time.Time // when the next retry starts; zero: none is pending
	mayReuse    bool      // the next attempt may use an idle connection
	hasRenewed  bool      // the credential has been replaced once
	unreachable []*node   // nodes to which an attempt could not connect
	passedOver  []*node   // nodes that were so slow to connect that another address of their name was tried
	inDoubt     bool      // an attempt that has ended may have been applied
	best        *response // the most informative failure so far
	refused     bool      // that failure is not retryable
	why         error
}

// send retries until a node has performed or rejected the request. If none does, it returns the most informative response of all attempts.
func (c *cluster) send(ctx context.Context, r request) (answer *response, err error) {
	one := &call{cluster: c, ctx: ctx, r: &r, triesLeft: c.config.Tries, mayReuse: true, why: errNoURL}
	if c.config.Traceparent != nil {
		r.traceparent = c.config.Traceparent(ctx)
	}
	if span := one.startSpan(); span != nil {
		defer func() { one.endSpan(span, answer, err) }()
	}
	if !r.skipsQueue {
		select {
		case c.queue <- struct{}{}:
			defer func() { <-c.queue }()
		case <-ctx.Done():
			return nil, one.noAnswer(ctx.Err())
		}
	}
	if r.credential, err = c.credentials.forCall(ctx); err != nil {
		return nil, one.failure("cannot get the token: ", err)
	}
	c.stamp(&r)
	if answer, err = one.run(); err == nil && r.isAboutItems {
		c.noteTime(r.table, answer, one.began.age())
	}
	return answer, err
}

func (c *call) run() (*response, error) {
	c.hedges.add(0.01)
	c.retries.add(0.1)
	c.began, c.delay, c.ended, c.over = thisMoment(), pollDelay, make(chan *try, 2), make(chan struct{})
	defer close(c.over)
	if c.r.wait == 0 {
		c.delay = c.latencies.delay(kindOf(c.r))
	}
	for c.ctx.Err() == nil {
		rest := never
		if !c.closed.Load() {
			rest = c.advance()
		} else if len(c.open) == 0 {
			return nil, c.noAnswer(errClosed)
		}
		if len(c.open) == 0 && rest == never {
			if c.best == nil {
				return nil, c.noAnswer(c.why)
			}
			return c.result(c.best), nil
		}
		if ended := c.await(rest); ended != nil && (ended.err == nil || c.ctx.Err() == nil) && c.remove(ended, true) && c.take(ended) {
			return c.result(ended.answer), nil
		}
	}
	for _, one := range c.open {
		if !c.config.NoHedging && !c.r.isLong() && time.Since(one.began) >= c.delay {
			c.blame(one.node)
		} else if c.r.wait == 0 {
			c.check(one.node)
		}
	}
	return nil, c.noAnswer(c.ctx.Err())
}

// await waits at most limit, and returns an attempt that has ended, or nil.
func (c *call) await(limit time.Duration) *try {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case ended := <-c.ended:
		return ended
	case <-timer.C:
	case <-c.ctx.Done():
	}
	if len(c.ended) != 0 {
		return <-c.ended
	}
	return nil
}

// ---- Starting attempts

func (c *call) mayTry() bool {
	mayRepeat := (c.r.isSafe() || c.r.repeatable) && !(c.r.isWrite() && c.began.age() > doubtMax)
	return c.triesLeft > 0 && (mayRepeat || !(c.inDoubt || slices.ContainsFunc(c.open, (*try).isSent)))
}

// advance starts an attempt if one is due, and returns how long to wait before the next call.
func (c *call) advance() time.Duration {
	c.dropOutrun()
	if rest := time.Until(c.retryDue); !c.retryDue.IsZero() && rest > 0 && c.mayTry() {
		return rest
	}
	if len(c.open) == 0 {
		if !c.mayTry() {
			return never
		}
		if err := c.names.await(c.ctx, c.config.URLs); err != nil {
			c.triesLeft, c.why, c.retryDue = c.triesLeft-1, err, time.Now().Add(c.backOff())
			return 0
		}
	}
	nodes, prompt := c.nodesFor(c.r), promptProbe
	if !c.r.isLong() {
		prompt = max(prompt, c.delay)
	}
	c.breaker.revive(nodes, c.r, prompt)
	switch {
	case len(nodes) == 0:
		return never
	case len(c.open) == 0:
		return c.start(c.breaker.choose(nodes, nil), nil)
	}
	return c.speculate(nodes)
}

// start begins an attempt, and returns the time after which it counts as slow. If it joins the
// race of another attempt, only one of the two is sent, so they count as one try.
func (c *call) start(to *node, joins *race) time.Duration {
	one := &try{node: to, race: joins, isHedge: len(c.open) != 0, mayReuse: c.mayReuse}
	if joins == nil {
		one.race = &race{}
		c.triesLeft--
	}
	c.nAttempts++
	c.startAttemptSpan(one)
	perform := c.prepare(c.ctx, one, c.r)
	c.open, c.newest, c.retryDue, c.mayReuse = append(c.open, one), one, time.Time{}, false
	go func() {
		perform()
		select {
		case c.ended <- one:
		case <-c.over:
		}
	}()
	return min(c.delay, fallbackDelay)
}

// remove takes an attempt off the list of running ones, and reports whether it was there.
func (c *call) remove(one *try, hasEnded bool) bool {
	at := slices.Index(c.open, one)
	if at >= 0 {
		c.open = slices.Delete(c.open, at, at+1)
		endAttemptSpan(one, hasEnded)
	}
	return at >= 0
}

// drop aborts a running attempt. If it has been sent, the request is in doubt.
func (c *call) drop(one *try) {
	c.inDoubt = !one.withdraw() || c.inDoubt
	one.cancel()
	c.remove(one, false)
}

// ---- Finished attempts

// take handles a finished attempt, and reports whether its response ends the call.
func (c *call) take(ended *try) bool {
	answer := ended.answer
	if ended.err == errWithdrawn || c.renewCredential(ended) {
		return false
	}
	if answer == nil || !c.isFinal(answer, time.Since(ended.began)) {
		c.fail(ended)
		return false
	}
	if answer.rank() != ofGateway {
		c.learn(ended)
		if answer.problem == nil || !c.r.isWrite() || answer.settles(c.r) || c.withdrawAll() {
			return true
		}
	}
	// The other running attempt may still succeed. If it is rejected too, the outcome is certain.
	c.best, c.refused, c.triesLeft = answer, true, 0
	c.inDoubt = c.inDoubt || answer.problem.WriteOutcome == "unknown"
	return len(c.open) == 0
}

// withdrawAll reports whether none of the running attempts has been sent, and then makes sure that none will be.
func (c *call) withdrawAll() bool {
	return !slices.ContainsFunc(c.open, (*try).isSent) && !slices.ContainsFunc(c.open, func(one *try) bool { return !one.withdraw() })
}

// renewCredential reads the credential again after a 401 or a TLS failure, and reports whether the call makes another attempt with a new one.
// An idempotency key holds for only one token or certificate, so a write that may have been applied must keep its own.
func (c *call) renewCredential(ended *try) bool {
	answer := orZero(ended.answer)
	if c.hasRenewed || (answer.status != http.StatusUnauthorized && !isTLSFailure(ended.err)) {
		return false
	}
	fresh, err := c.credentials.renew(c.ctx)
	if err != nil || fresh == c.r.credential {
		return false
	}
	leavesDoubt := answer.trouble().WriteOutcome == "unknown" || (ended.err != nil && ended.isSent())
	if c.r.isWrite() && (leavesDoubt || !(fresh.isSameClient(c.r.credential) || (!c.inDoubt && c.withdrawAll()))) {
		return false
	}
	c.abandon()
	c.r.credential, c.hasRenewed, c.best, c.refused, c.retryDue = fresh, true, ended.answer, false, time.Time{}
	c.triesLeft++
	return true
}

func (c *call) isFinal(answer *response, took time.Duration) bool {
	switch {
	case answer.isUnchanged(): // an early 304 means that the node is shutting down
		return c.triesLeft == 0 || took >= c.r.wait/2
	case answer.problem == nil:
		return answer.outage == nil
	}
	return !answer.problem.Retryable
}

// blame makes all calls avoid a node. Its idle connections are closed, because behind a load balancer they may lead to the faulty node.
func (c *call) blame(n *node) {
	c.breaker.avoid(n)
	c.pool.closeIdle(n, time.Now())
	if c.breaker.areAllAvoided(c.names.appendNodes(nil, []string{n.url})) {
		c.names.expire(n.url)
	}
}

// backOff counts a failure, and returns the pause before the next attempt: exponential backoff with full jitter.
func (c *call) backOff() time.Duration {
	c.failures++
	return randomBelow(firstPause << min(c.failures-1, 7))
}

// fail schedules the next attempt. It goes to another node, unless this client has hit a rate limit.
func (c *call) fail(failed *try) {
	answer := cmp.Or(failed.answer, &response{})
	if failed.err != nil {
		if failed.isSent() || !c.inDoubt {
			c.why = failed.err
		}
		c.inDoubt = c.inDoubt || failed.isSent()
	} else if !answer.isUnchanged() && !c.refused && (c.best == nil || answer.rank() >= c.best.rank()) {
		c.best = answer
	}
	c.inDoubt = c.inDoubt || answer.trouble().WriteOutcome == "unknown"
	if c.mayReuse = answer.status == http.StatusTooManyRequests; c.mayReuse {
		seconds, _ := strconv.ParseUint(answer.header.Get("Retry-After"), 10, 16)
		c.retryDue = time.Now().Add(c.backOff() + min(time.Duration(seconds)*time.Second, c.config.Timeout))
		return
	}
	isOverloaded := answer.trouble().Code == "RF-OVERLOADED"
	if isOverloaded { // the idle connections stay, since handshakes would add to the load
		c.breaker.avoid(failed.node)
	} else {
		c.blame(failed.node)
	}
	nodes := c.nodesFor(c.r)
	if !failed.isSent() && c.continuesTry(failed, nodes) {
		return
	}
	rest, areAllAvoided := c.backOff(), c.breaker.areAllAvoided(nodes)
	if !areAllAvoided && c.failures == 1 {
		rest = 0
	}
	if areAllAvoided && isOverloaded && c.triesLeft > 0 && !c.retries.take() {
		c.triesLeft = 0
	}
	c.retryDue = time.Now().Add(rest)
}

// continuesTry reports whether the try of an attempt that could not connect goes on without a pause: in the
// rest of its race, or at another address of the same name. So an unusable address family costs no tries.
func (c *call) continuesTry(failed *try, nodes []*node) bool {
	c.unreachable = append(c.unreachable, failed.node)
	if failed.race.leader() != nil {
		return slices.ContainsFunc(c.open, func(one *try) bool { return one.race == failed.race && one.isSent() })
	}
	if slices.ContainsFunc(c.open, func(one *try) bool { return one.race == failed.race }) {
		return true
	}
	if c.refused || c.otherAddress(failed.node, nodes) == nil {
		return false
	}
	c.triesLeft, c.retryDue = c.triesLeft+1, time.Now()
	return true
}

// otherAddress returns another node with the same URL that this call has not found unreachable and is not using, or nil.
// One that was passed over may only be slow, so it gets another attempt as soon as that replaces no running one.
func (c *call) otherAddress(of *node, nodes []*node) *node {
	return c.breaker.choose(slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool {
		return n.url != of.url || slices.Contains(c.unreachable, n) || (len(c.open) == 2 && slices.Contains(c.passedOver, n)) ||
			slices.ContainsFunc(c.open, func(one *try) bool { return one.node == n })
	}), nil)
}

// ---- The end

// abandon aborts the running attempts, and reports whether any attempt may have been applied.
func (c *call) abandon() bool {
	for len(c.open) != 0 {
		c.drop(c.open[0])
	}
	return c.inDoubt
}

func (c *call) result(answer *response) *response {
	answer.inDoubt = c.abandon() && !answer.settles(c.r)
	if answer.inDoubt && answer.problem != nil && c.r.isWrite() {
		answer.problem.WriteOutcome = "unknown"
	}
	return answer
}

func (c *call) noAnswer(why error) *Error { return c.failure("no node responds: ", why) }

func (c *call) failure(what string, why error) *Error {
	problem := &Error{Detail: what + why.Error(), cause: why}
	if c.abandon() && c.r.isWrite() {
		problem.WriteOutcome = "unknown"
	} else if c.r.isWrite() || c.r.preparesWrite {
		problem.WriteOutcome = "not_applied"
	}
	return problem
}
