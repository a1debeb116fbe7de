package ringfort

// Tracks how long a lock is certain to be held.

import (
	"context"
	"sync"
	"time"
)

const (
	clocksApart = 500 * time.Millisecond // tolerated clock skew between nodes: the default of clock.max_ahead
	clockLook   = 100 * time.Millisecond // interval between clock checks, since timers stop while the machine sleeps
)

// grant records a successful write of a lock's item.
type grant struct {
	sent moment
	life time.Duration // the granted TTL, which a table's max_ttl may have shortened
}

func (g grant) left() time.Duration { return g.life - clocksApart - g.sent.age() }

// lease is the context of the work under a lock. Its methods read the clocks, so they are correct immediately after a stall or a sleep.
type lease struct {
	context.Context
	cancel context.CancelFunc
	mu     sync.Mutex
	grant  grant
	lost   bool // permanent, even if a late renewal succeeds or a clock is set back
}

// left returns how long the lock is still held, or 0 once it is lost.
func (l *lease) left() time.Duration {
	l.mu.Lock()
	left := l.grant.left()
	if l.lost || left <= 0 {
		l.lost, left = true, 0
	}
	l.mu.Unlock()
	return left
}

// renew extends the lease. A grant with zero life ends it instead.
func (l *lease) renew(next grant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost, l.grant = l.lost || l.grant.left() <= 0, next
}

// guard waits until the lock is lost or the context ends, and then cancels the work.
func (l *lease) guard(ctx context.Context) {
	defer l.cancel()
	for l.left() > 0 && sleep(ctx, min(l.left(), clockLook)) == nil {
	}
}

func (l *lease) Done() <-chan struct{} {
	if l.left() == 0 {
		l.cancel()
	}
	return l.Context.Done()
}

func (l *lease) Err() error {
	l.Done()
	return l.Context.Err()
}
