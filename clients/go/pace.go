package ringfort

// Decides when a response counts as slow, and how many hedged requests and retries the client may send.

import (
	"cmp"
	"sync"
	"time"
)

const (
	firstDelay = 100 * time.Millisecond // hedging delay until a latency has been measured
	leastDelay = 50 * time.Millisecond
)

// kind separates requests that take different numbers of round trips, because their latencies differ greatly across regions.
type kind struct {
	table, path, consistency     string
	write, agreed, stamped, long bool
}

func kindOf(r *request) kind {
	return kind{r.table, r.path, r.query.Get("consistency"), r.isWrite(), r.agreed, r.header["Ringfort-Stamp"] != "", r.isLong()}
}

type latency struct{ mean, deviation time.Duration }

// latencies tracks the typical latency of each kind of request, smoothed as in TCP (RFC 6298).
type latencies struct {
	mu    sync.Mutex
	usual map[kind]latency
}

// delay returns the time after which a response counts as unusually slow.
func (l *latencies) delay(of kind) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if usual, ok := l.usual[of]; ok {
		return max(leastDelay, usual.mean+4*usual.deviation)
	}
	return firstDelay
}

func (l *latencies) note(of kind, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	usual := cmp.Or(l.usual[of], latency{took, took / 2})
	usual.deviation += ((took - usual.mean).Abs() - usual.deviation) / 4
	usual.mean += (took - usual.mean) / 8
	l.usual[of] = usual
}

// budget is a token bucket, which begins full.
type budget struct {
	mu          sync.Mutex
	size, spent float64
}

func (b *budget) add(tokens float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent = max(0, b.spent-tokens)
}

func (b *budget) take() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.spent+1 > b.size {
		return false
	}
	b.spent++
	return true
}
