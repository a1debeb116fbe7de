package ringfort

// A lock: an item with a time to live, which is written only while there is none. Its value is random, so that a read settles a write
// whose outcome is unknown.

import (
	"context"
	"errors"
	"strings"
	"time"
)

const (
	clocksApart = 500 * time.Millisecond // by which the clocks of the nodes may differ: the default of clock.max_ahead
	lockRetry   = 100 * time.Millisecond // after a write that has failed
	settleTries = 3                      // for an unknown outcome, when nobody wants to wait
)

// LockOptions are those of Lock.
type LockOptions struct {
	// TTL is after how long the lock is free again when this process dies: at least 2 seconds, and by default 30.
	TTL time.Duration
	// Wait is after how long without the lock the error is ErrLocked. Default: until the context ends. With NoWait, it is at once.
	Wait time.Duration
}

// NoWait is for LockOptions.Wait.
const NoWait time.Duration = -1

type lock struct {
	client     *Client
	key, token string
	ttl        time.Duration
	version    string    // of the item, as far as it is known to be this lock's
	mayExist   bool      // a write may have taken effect
	sent       time.Time // of the last write that has succeeded
}

// Lock holds a lock while work runs, and renews it. If that fails, the context of work ends, and the error is ErrLockLost.
//
// A process can stall at any moment, also right behind a look at its context. So pass fence to what the lock protects, and let that
// refuse numbers below the highest that it has seen: each holder of the key has a higher one than all before it.
func (c *Client) Lock(ctx context.Context, key string, options *LockOptions, work func(ctx context.Context, fence uint64) error) error {
	o := orZero(options)
	l := &lock{client: c, key: key, token: randomID(), ttl: time.Duration(seconds(either(o.TTL, 30*time.Second))) * time.Second}
	if l.ttl < 2*time.Second {
		return errors.New("ringfort: the TTL of a lock is at least 2 seconds")
	}
	defer l.release()
	if err := l.acquire(ctx, o.Wait); err != nil {
		return err
	}
	clock, _, _ := strings.Cut(l.version, "-") // the time of the version, which is above that of every earlier one
	working, stopWork := context.WithCancel(ctx)
	renewing, stopRenewing := context.WithCancel(context.Background()) // work may go on for a while when ctx has ended
	kept := make(chan struct{})
	go func() {
		l.keep(renewing)
		stopWork()
		close(kept)
	}()
	stop := func() {
		stopRenewing()
		<-kept
	}
	defer stop() // also after a panic
	err := work(working, hex64(clock))
	ended := time.Now()
	stop()
	if !ended.Before(l.until()) && (err == nil || errors.Is(err, context.Canceled)) {
		return ErrLockLost
	}
	return err
}

// until is up to when nobody else can have the lock.
func (l *lock) until() time.Time { return l.sent.Add(l.ttl - clocksApart) }

// write returns false if the item has another version, or may have now.
func (l *lock) write(ctx context.Context) (bool, error) {
	sent := time.Now()
	item, err := l.client.Put(ctx, l.key, []byte(l.token), &WriteOptions{TTL: l.ttl, IfVersion: l.version, IfAbsent: l.version == ""})
	l.mayExist = l.mayExist || err == nil || errors.Is(err, ErrUnknownOutcome)
	if err == nil {
		l.version, l.sent = item.Version, sent
	} else if errors.Is(err, ErrConflict) || errors.Is(err, ErrUnknownOutcome) {
		return false, nil
	}
	return err == nil, err
}

// read returns the item of another holder.
func (l *lock) read(ctx context.Context) (*Item, error) {
	item, err := l.client.Get(ctx, l.key, &GetOptions{Strong})
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	if l.version = ""; item != nil && string(item.Value) == l.token {
		l.version, item = item.Version, nil
	}
	return item, nil
}

// acquire writes an item again that turns out to be this lock's after an unknown outcome: only then its expiry is known.
func (l *lock) acquire(ctx context.Context, wait time.Duration) error {
	waiting := ctx
	if wait != 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	for lateTries := settleTries; ; {
		if written, err := l.write(ctx); err != nil || (written && time.Now().Before(l.until())) {
			return err
		}
		other, err := l.read(ctx)
		for other != nil && waiting.Err() == nil {
			if _, err := l.client.waitFor(waiting, l.key, other.Version); err != nil && waiting.Err() == nil {
				return err
			}
			other, err = l.read(ctx)
		}
		if waiting.Err() != nil {
			lateTries--
		}
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if other != nil || lateTries == 0 {
			return ErrLocked
		}
	}
}

// keep renews the lock until it is lost, or the context ends.
func (l *lock) keep(ctx context.Context) {
	patient := l.client
	defer func() { l.client = patient }()
	l.client = &Client{patient.cluster, patient.table, l.ttl / 4} // a node that hangs must leave time to ask another one
	if l.client.hurry < time.Second {
		l.client.hurry = time.Second
	}
	for ctx.Err() == nil && time.Now().Before(l.until()) {
		held, cancel := context.WithDeadline(ctx, l.until())
		l.renew(held)
		cancel()
	}
}

func (l *lock) renew(held context.Context) {
	rest := time.Until(l.sent.Add(l.ttl / 3))
	if rest < lockRetry {
		rest = lockRetry
	}
	if sleep(held, rest) != nil {
		return
	}
	if written, err := l.write(held); !written && err == nil {
		if _, err := l.read(held); err == nil && l.version == "" {
			l.sent = time.Time{}
		}
	}
}

// release does not end with the caller's context. If it fails, the item expires.
func (l *lock) release() {
	ctx, cancel := context.WithTimeout(context.Background(), least(l.ttl, l.client.config.Timeout))
	defer cancel()
	// One more try, since a renewal that is still on its way may fail one.
	for left := settleTries + 1; l.mayExist && left > 0; left-- {
		if l.version == "" {
			if _, err := l.read(ctx); err != nil || l.version == "" {
				return
			}
		}
		err := l.client.Delete(ctx, l.key, &WriteOptions{IfVersion: l.version})
		if !errors.Is(err, ErrConflict) && !errors.Is(err, ErrUnknownOutcome) {
			return
		}
		l.version = ""
	}
}
