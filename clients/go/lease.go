package ringfort

// For how long a lock is certainly held.

import (
	"context"
	"sync"
	"time"
)

const (
	clocksApart = 500 * time.Millisecond // by which the clocks of the nodes may differ: the default of clock.max_ahead
	clockLook   = 100 * time.Millisecond // between looks at the clocks: timers stand still while the machine sleeps
)

// grant is a write of a lock that has succeeded.
type grant struct {
	sent moment
	life time.Duration // a table's max_ttl may be below the TTL that was asked for
}

func (g grant) left() time.Duration { return g.life - clocksApart - g.sent.age() }

// lease is the context of the work under a lock. Its methods look at the clocks, so they are right at once after a stall or a sleep.
type lease struct {
	context.Context
	cancel context.CancelFunc
	mu     sync.Mutex
	grant  grant
	lost   bool // for good, also if a late renewal succeeds, or a clock is set back
}

// left is 0 once the lock is lost.
func (l *lease) left() time.Duration {
	l.mu.Lock()
	left := l.grant.left()
	if l.lost || left <= 0 {
		l.lost, left = true, 0
	}
	l.mu.Unlock()
	return left
}

// renew with a grant without life ends the lease.
func (l *lease) renew(next grant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost, l.grant = l.lost || l.grant.left() <= 0, next
}

// guard returns when the lock is lost or the context ends, and ends the work.
func (l *lease) guard(ctx context.Context) {
	defer l.cancel()
	for l.left() > 0 && sleep(ctx, least(l.left(), clockLook)) == nil {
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

// endless has the values of a context, but does not end with it.
type endless struct{ context.Context }

func (endless) Deadline() (time.Time, bool) { return time.Time{}, false }
func (endless) Done() <-chan struct{}       { return nil }
func (endless) Err() error                  { return nil }
