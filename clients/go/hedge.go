package ringfort

// Hedged requests: the further attempts that a call starts while one is late. docs/clients.md has the rules.

import (
	"slices"
	"time"
)

const (
	promptProbe  = 100 * time.Millisecond // time limit of a probe, which may have to connect first
	pollPatience = 500 * time.Millisecond // the limit for a node with watches or feeds, which are expensive to move
	pollDelay    = time.Second            // the wait before such a node is first probed
	// A slow call checks the state of its node at intervals that grow from lookFirst to lookLast.
	lookFirst, lookLast = 10 * time.Millisecond, 250 * time.Millisecond
	fallbackDelay       = 250 * time.Millisecond // the wait for a connection before another address of the name is tried too (RFC 8305)
	longDelay           = 250 * time.Millisecond // the shortest wait before a batch or a listing is hedged to the same address
)

func nextLook(waited time.Duration) time.Duration { return min(max(lookFirst, waited/8), lookLast) }

// speculate starts another attempt if the running ones are late, and returns how long to wait before the next call.
func (c *call) speculate(nodes []*node) time.Duration {
	last, rest := c.open[len(c.open)-1], never
	switch next := c.breaker.choose(nodes, last.node); {
	case c.config.NoHedging:
	case next == nil:
		rest = c.hedgeInPlace(last)
	case len(c.open) == 1:
		rest = c.hedge(last, next)
	case c.open[0].node == last.node && (last.race != c.open[0].race || last.withdraw()):
		// It went to the same node only because no other one was known yet, so it costs no try.
		if last.race != c.open[0].race {
			c.triesLeft++
		}
		c.drop(last)
		rest = c.hedge(c.open[0], next)
	}
	return min(rest, c.fallBack(nodes))
}

// hedge decides whether to start a second attempt at another node while the first is still running.
func (c *call) hedge(first *try, next *node) time.Duration {
	waited := time.Since(first.began)
	if waited < c.delay {
		return c.delay - waited
	}
	late, other := c.breaker.at(first.node), c.breaker.at(next)
	// Leave the node only if another call or a probe has shown it to be faulty. One slow response must not move all watches.
	isAtFault := late.hungAt.After(first.began) || (c.r.wait == 0 && late.avoided && !other.avoided)
	if isAtFault && c.mayTry() && (first.withdraw() || c.r.isSafe()) {
		if c.r.wait != 0 || !first.isSent() {
			c.drop(first)
		}
		return c.start(next, nil)
	}
	hasJustFailed := other.avoided && other.failedAt.After(c.began.monotonic)
	if c.r.isSafe() && c.mayTry() && !hasJustFailed {
		if !c.retryDue.IsZero() {
			return c.start(next, nil)
		}
		if !c.r.isLong() && !first.isAnswering() && c.hedges.take() {
			c.nTokens++
			return c.start(next, nil)
		}
	}
	c.check(first.node)
	return nextLook(waited)
}

// hedgeInPlace hedges on a new connection to the only address, which a load balancer may forward to another node. That may also be the
// faulty node again, so late attempts are replaced. The patience doubles each time, so that a node that is merely slow can respond.
func (c *call) hedgeInPlace(last *try) time.Duration {
	isSent := last.isSent()
	mayOverlap := c.r.isSafe() && c.mayTry() && c.r.wait == 0 && !slices.ContainsFunc(c.open, (*try).isAnswering)
	if isSent && mayOverlap && len(c.open) == 1 && !c.retryDue.IsZero() { // the hedge has failed, and its retry is due
		return c.start(last.node, nil)
	}
	waited, patience := time.Since(c.newest.began), c.delay<<min(max(c.nExtra-1, 0), 10)
	if isSent && c.r.isLong() {
		patience, mayOverlap = max(patience, longDelay), mayOverlap && len(c.r.body) <= largeBody
	}
	switch {
	case waited < patience:
		return patience - waited
	case isSent && !mayOverlap:
		return waited / 2 // the client may still discover another node
	case (isSent || c.nTokens == 0) && !c.payInPlace(last.node):
		return nextLook(waited)
	}
	c.nExtra++
	if !isSent {
		return c.raceAgainst(last, last.node)
	}
	if len(c.open) == 2 {
		c.drop(c.open[0])
	}
	return c.start(last.node, nil)
}

// payInPlace takes a token for a hedge to the same address. A probe cannot tell the nodes behind one address
// apart, so when the budget is empty, a hedge takes the place of each probe. If it wins, its token frees the next call.
func (c *call) payInPlace(to *node) bool {
	isPaid := c.hedges.take() || c.breaker.claimCheck(to)
	if isPaid {
		c.nTokens++
	}
	return isPaid
}

// fallBack tries another address of the same name while an attempt cannot connect (Happy Eyeballs). This is not a hedge, so it needs no token.
func (c *call) fallBack(nodes []*node) time.Duration {
	last := c.open[len(c.open)-1]
	if last.isSent() {
		return never
	}
	other := c.otherAddress(last.node, nodes)
	if other == nil {
		return never
	}
	if rest := fallbackDelay - time.Since(c.newest.began); rest > 0 {
		return rest
	}
	c.passedOver = append(c.passedOver, last.node)
	return c.raceAgainst(last, other)
}

// raceAgainst starts an attempt that competes with one that is still connecting. If two attempts are running,
// the new one replaces the last. The oldest goes on, because its handshake may only be slow.
func (c *call) raceAgainst(last *try, to *node) time.Duration {
	if len(c.open) == 2 {
		if !last.withdraw() {
			return 0
		}
		c.drop(last)
	}
	return c.start(to, last.race)
}

// dropOutrun aborts the attempts that will never be sent, because another one of their race has connected first.
func (c *call) dropOutrun() {
	for i := len(c.open) - 1; i >= 0; i-- {
		if one, winner := c.open[i], c.open[i].race.leader(); winner != nil && winner != one {
			c.noteLoss(one, winner)
			c.drop(one)
		}
	}
}

// check has the node probed, if there is another one to compare it with.
func (c *call) check(n *node) {
	if c.config.NoHedging {
		return
	}
	patience := promptProbe
	if c.r.wait != 0 {
		patience = pollPatience
	}
	c.breaker.check(n, c.breaker.choose(c.nodesFor(c.r), n), c.r, patience)
}

// learn updates the latency, the health of the nodes and the hedge budget after a node's final response.
func (c *call) learn(winner *try) {
	state := c.breaker.at(winner.node)
	// Do not learn latencies from a node known to be slow, and cap single stalls, or slowness would come to count as normal.
	if c.r.wait == 0 && state.failedAt.Before(winner.began) {
		c.latencies.note(kindOf(c.r), min(time.Since(winner.began), 2*c.delay))
	}
	for _, one := range c.open {
		c.noteLoss(one, winner)
	}
	// There is no refund among avoided nodes, or hedging between them could go on forever. An only address is never probed, so it stays avoided.
	if winner.isHedge && winner == c.newest && (!state.avoided || c.nExtra != 0) {
		c.hedges.add(float64(c.nTokens))
	}
}

// noteLoss handles an attempt that a later one has overtaken. At the same address, only the connections that have not worked since are suspect.
func (c *call) noteLoss(loser, winner *try) {
	switch {
	case !loser.began.Before(winner.began):
	case loser.node == winner.node:
		c.pool.closeIdle(loser.node, winner.began)
	default:
		c.blame(loser.node)
	}
}
