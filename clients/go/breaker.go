package ringfort

// A circuit breaker: which nodes the client avoids, and the probes that decide it. Only calls start probes, so an idle client sends nothing.

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	probeTimeout = time.Second
	probeEvery   = time.Second             // interval between probes of an avoided node
	checkEvery   = 1500 * time.Millisecond // interval between probes of a node for which calls are waiting
	// The minimum time for which a node is avoided doubles from avoidFirst up to avoidLast, while it keeps failing.
	avoidFirst, avoidLast = time.Second, 30 * time.Second
)

type health struct {
	avoided            bool
	failedAt           time.Time
	hungAt             time.Time // when it last failed a probe that another node passed
	revivedAt          time.Time
	avoidFor           time.Duration
	probeDue, checkDue time.Time
}

type breaker struct {
	probe func(n *node, like *request) bool
	mu    sync.Mutex // guards the health of all nodes
}

func (b *breaker) at(n *node) health {
	b.mu.Lock()
	defer b.mu.Unlock()
	return n.health
}

func (b *breaker) change(n *node, change func(*health)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change(&n.health)
}

// choose returns the first node that is not avoided, or else the one whose last failure is oldest, or nil if there is none. A twin
// of except is chosen only if no other node is healthy, and never if it is avoided, because its address family may not work at all.
func (b *breaker) choose(nodes []*node, except *node) *node {
	b.mu.Lock()
	defer b.mu.Unlock()
	var twin, oldest *node
	for _, n := range nodes {
		switch {
		case n == except:
		case except != nil && n.isTwinOf(except):
			if twin == nil && !n.health.avoided {
				twin = n
			}
		case !n.health.avoided:
			return n
		case oldest == nil || n.health.failedAt.Before(oldest.health.failedAt):
			oldest = n
		}
	}
	return cmp.Or(twin, oldest)
}

func (b *breaker) areAllAvoided(nodes []*node) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !slices.ContainsFunc(nodes, func(n *node) bool { return !n.health.avoided })
}

func (b *breaker) avoid(n *node) {
	b.change(n, func(h *health) {
		if h.failedAt = time.Now(); h.avoided {
			return
		}
		if h.avoidFor = min(2*h.avoidFor, avoidLast); time.Since(h.revivedAt) >= avoidLast {
			h.avoidFor = avoidFirst
		}
		h.avoided, h.probeDue = true, h.failedAt.Add(h.avoidFor)
	})
}

// revive probes the avoided nodes that are due, in the background. A node that takes longer than prompt still counts as slow.
func (b *breaker) revive(nodes []*node, like *request, prompt time.Duration) {
	if !slices.ContainsFunc(nodes, func(n *node) bool { return n != nodes[0] }) { // a lone node gets all calls anyway
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range nodes {
		if n.health.avoided && !time.Now().Before(n.health.probeDue) {
			n.health.probeDue = time.Now().Add(probeEvery)
			go b.probeAvoided(n, like.forProbe(), prompt)
		}
	}
}

func (b *breaker) probeAvoided(n *node, like *request, prompt time.Duration) {
	began := time.Now()
	passed := b.probe(n, like)
	b.change(n, func(h *health) {
		if !passed {
			h.failedAt = time.Now()
		} else if time.Since(began) <= prompt {
			h.avoided, h.revivedAt = false, time.Now()
		}
	})
}

// claimCheck returns true at most once in checkEvery for each node.
func (b *breaker) claimCheck(n *node) (isDue bool) {
	b.change(n, func(h *health) {
		if isDue = !time.Now().Before(h.checkDue); isDue {
			h.checkDue = time.Now().Add(checkEvery)
		}
	})
	return isDue
}

// check probes in the background whether a node hangs, for calls such as long polls whose own slowness does not show that.
func (b *breaker) check(n, other *node, like *request, patience time.Duration) {
	if other != nil && b.claimCheck(n) {
		go b.compare(n, other, like.forProbe(), patience)
	}
}

// compare probes both nodes, and blames the first only if the other does better. If all nodes are slow, moving only adds load.
func (b *breaker) compare(n, other *node, like *request, patience time.Duration) {
	verdict := make(chan bool, 1)
	go func() {
		verdict <- b.probe(n, like)
		close(verdict)
	}()
	passesWithin := func(limit time.Duration) bool {
		select {
		case passed := <-verdict:
			return passed
		case <-time.After(limit):
			return false
		}
	}
	if passesWithin(patience) {
		return
	}
	if began := time.Now(); b.probe(other, like) && !passesWithin(time.Since(began)) {
		b.avoid(n)
		b.change(n, func(h *health) { h.hungAt = time.Now() })
	}
}
