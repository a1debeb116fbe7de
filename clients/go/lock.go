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
	cancelGrace = time.Second // for which a cancelled call waits to give back what it may have taken
	settleTries = 3           // for an unknown outcome, when nobody wants to wait
)

// LockOptions are those of Lock.
type LockOptions struct {
	// TTL is after how long the lock is free again when this process dies: at least 2 seconds, and by default 30.
	// A table's max_ttl shortens it.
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
	version    string // of the item, as far as it is known to be this lock's
	mayExist   bool   // a write may have taken effect
	grant      grant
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
	if err := l.acquireOrUndo(ctx, o.Wait); err != nil {
		return err
	}
	return l.hold(ctx, work)
}

// acquireOrUndo leaves no lock behind if it fails. After the end of the context, that may go on in the background.
func (l *lock) acquireOrUndo(ctx context.Context, wait time.Duration) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var err error
	acquired, undone := make(chan struct{}), make(chan struct{})
	go func() {
		if err = l.acquire(ctx, wait); err == nil && ctx.Err() == nil {
			select {
			case acquired <- struct{}{}:
				return
			case <-ctx.Done():
			}
		}
		l.release(ctx)
		close(undone)
	}()
	select {
	case <-acquired:
		return nil
	case <-undone:
	case <-ctx.Done():
		select {
		case <-undone:
		case <-time.After(cancelGrace):
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (l *lock) hold(ctx context.Context, work func(context.Context, uint64) error) (err error) {
	clock, _, _ := strings.Cut(l.version, "-") // the time of the version, which is above that of every earlier one
	held := &lease{grant: l.grant}
	held.Context, held.cancel = context.WithCancel(ctx)
	renewing, stopRenewing := context.WithCancel(endless{ctx}) // work may go on for a while when ctx has ended
	kept := make(chan struct{})
	go func() {
		held.guard(renewing)
		stopRenewing()
	}()
	go func() {
		l.keep(renewing, held)
		close(kept)
	}()
	defer func() { // also after a panic
		wasLost := held.left() == 0
		held.cancel()
		stopRenewing()
		<-kept
		if wasTaken := l.release(ctx); (wasLost || wasTaken) && (err == nil || errors.Is(err, context.Canceled)) {
			err = ErrLockLost
		}
	}()
	return work(held, hex64(clock))
}

// write returns false if the item has another version, or may have now.
func (l *lock) write(ctx context.Context) (bool, error) {
	sent := thisMoment()
	item, err := l.client.Put(ctx, l.key, []byte(l.token), &WriteOptions{TTL: l.ttl, IfVersion: l.version, IfAbsent: l.version == ""})
	l.mayExist = l.mayExist || err == nil || errors.Is(err, ErrUnknownOutcome)
	if err == nil {
		l.version, l.grant = item.Version, grant{sent, l.ttl}
		if !item.ExpiresAt.IsZero() {
			l.grant.life = least(l.ttl, item.ExpiresAt.Sub(item.Timestamp))
		}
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
// The context ends no write, which could else take effect after the release.
func (l *lock) acquire(ctx context.Context, wait time.Duration) error {
	waiting := ctx
	if wait != 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	for lateTries := settleTries; ; {
		if written, err := l.write(endless{ctx}); err != nil || (written && l.grant.left() > 0) {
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
func (l *lock) keep(ctx context.Context, held *lease) {
	patient := l.client
	defer func() { l.client = patient }()
	l.client = &Client{patient.cluster, patient.table, greatest(time.Second, l.grant.life/4)} // a node that hangs must leave time to ask another one
	for sleep(ctx, clockLook) == nil && held.left() > 0 {
		if l.grant.sent.age() < l.grant.life/3-clockLook {
			continue
		}
		if written, err := l.write(ctx); written {
			held.renew(l.grant)
		} else if err == nil {
			if _, err := l.read(ctx); err == nil && l.version == "" {
				held.renew(grant{sent: thisMoment()})
			}
		}
	}
}

// release does not end with the context. If it fails, the item expires. It returns whether somebody else has removed or replaced the
// item before its time.
func (l *lock) release(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(endless{ctx}, least(l.ttl, l.client.config.Timeout))
	defer cancel()
	// One more try, since a renewal that is still on its way may fail one.
	for left, inDoubt := settleTries+1, false; l.mayExist && left > 0; left-- {
		if l.version == "" {
			if _, err := l.read(ctx); err != nil || l.version == "" {
				return err == nil && !inDoubt && l.grant.life != 0 && l.grant.left() > 0
			}
		}
		err := l.client.Delete(ctx, l.key, &WriteOptions{IfVersion: l.version})
		if !errors.Is(err, ErrConflict) && !errors.Is(err, ErrUnknownOutcome) {
			break
		}
		l.version, inDoubt = "", inDoubt || errors.Is(err, ErrUnknownOutcome)
	}
	return false
}
