package ringfort

// When an answer is late, and how many further requests the client may send because of that.

import (
	"sync"
	"time"
)

const (
	firstDelay = 100 * time.Millisecond // before the first answer of a kind
	leastDelay = 50 * time.Millisecond
)

// kind tells requests apart that take different numbers of round trips, which matters across regions.
type kind struct {
	table, path, consistency     string
	write, agreed, stamped, long bool
}

func kindOf(r *request) kind {
	return kind{r.table, r.path, r.query.Get("consistency"), r.isWrite(), r.agreed, r.header["Ringfort-Stamp"] != "", r.isLong()}
}

type latency struct{ mean, deviation time.Duration }

// latencies has the usual time of each kind of answer, smoothed as in TCP (RFC 6298).
type latencies struct {
	mu    sync.Mutex
	usual map[kind]latency
}

// delay is after how long an answer is unusually late.
func (l *latencies) delay(of kind) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if usual, ok := l.usual[of]; ok {
		return greatest(leastDelay, usual.mean+4*usual.deviation)
	}
	return firstDelay
}

func (l *latencies) note(of kind, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	usual := either(l.usual[of], latency{took, took / 2})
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
	b.spent = greatest(0, b.spent-tokens)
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
