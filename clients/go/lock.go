package ringfort

// A distributed lock: an item with a TTL that is written only if it does not exist. Its value is
// random, so a read can resolve a write whose outcome is unknown.

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"time"
)

const (
	cancelGrace = time.Second // how long a cancelled call waits to release a lock that it may have taken
	settleTries = 3           // attempts to resolve an unknown outcome, if the caller does not want to wait
	// The longest remaining TTL of an item that counts as a lock whatever its value is, such as one taken with the CLI.
	foreignLockMax = time.Hour
)

// lockToken matches the value of a client's lock. The JavaScript client of 0.4.0 writes a UUID with hyphens.
var lockToken = regexp.MustCompile(`^([0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$`)

// LockOptions are the options of Lock.
type LockOptions struct {
	// TTL is how long the lock stays taken after this process dies: at least 2 seconds, and by default 30.
	// A table's max_ttl shortens it.
	TTL time.Duration
	// Wait is how long to wait for the lock before returning ErrLocked. Default: until the context ends. NoWait returns immediately.
	Wait time.Duration
}

// NoWait, as LockOptions.Wait, makes Lock fail immediately if the lock is taken.
const NoWait time.Duration = -1

type lock struct {
	client     *Client
	key, token string
	ttl        time.Duration
	version    string // the item's version, if it is known to be this holder's
	mayExist   bool   // a write may have taken effect
	grant      grant
}

// Lock holds a lock while work runs, and renews it. If that fails, the context of work ends, and the error is ErrLockLost.
// If the key has an ordinary item, the error is ErrNotALock. If work succeeds but the release is rejected, as for a role without
// the permission to delete, Lock returns that rejection.
//
// A process can stall at any moment, even just after checking its context. So pass fence, a fencing token, to the protected resource, and make that
// reject tokens below the highest that it has seen. Each holder of the key gets a higher token than all before it.
func (c *Client) Lock(ctx context.Context, key string, options *LockOptions, work func(ctx context.Context, fence uint64) error) error {
	o := orZero(options)
	l := &lock{client: c, key: key, token: randomID(), ttl: time.Duration(seconds(cmp.Or(o.TTL, 30*time.Second))) * time.Second}
	if l.ttl < 2*time.Second {
		return errors.New("ringfort: the TTL of a lock is at least 2 seconds")
	}
	if err := l.acquireOrUndo(ctx, o.Wait); err != nil {
		return err
	}
	return l.hold(ctx, work)
}

// acquireOrUndo takes the lock, and leaves no lock behind if it fails. After the context ends, the cleanup may continue in the background.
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
		_, _ = l.release(ctx) // the reason for not acquiring the lock is more important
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
	clock, _, _ := strings.Cut(l.version, "-") // the version's timestamp, which exceeds that of every earlier version
	held := &lease{grant: l.grant}
	held.Context, held.cancel = context.WithCancel(ctx)
	renewing, stopRenewing := context.WithCancel(context.WithoutCancel(ctx)) // work may continue for a while after ctx has ended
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
		wasTaken, rejection := l.release(ctx)
		if (wasLost || wasTaken) && (err == nil || errors.Is(err, context.Canceled)) {
			err = ErrLockLost
		} else if err == nil {
			err = rejection
		}
	}()
	return work(held, hex64(clock))
}

// write takes or renews the lock. It returns false if the item has a different version, or may have one now.
func (l *lock) write(ctx context.Context) (bool, error) {
	sent := thisMoment()
	item, err := l.client.Put(ctx, l.key, []byte(l.token), &WriteOptions{TTL: l.ttl, IfVersion: l.version, IfAbsent: l.version == ""})
	l.mayExist = l.mayExist || err == nil || errors.Is(err, ErrUnknownOutcome)
	if err == nil {
		l.version, l.grant = item.Version, grant{sent, l.ttl}
		if !item.ExpiresAt.IsZero() {
			l.grant.life = min(l.ttl, item.ExpiresAt.Sub(item.Timestamp))
		}
	} else if errors.Is(err, ErrConflict) || errors.Is(err, ErrUnknownOutcome) {
		return false, nil
	}
	return err == nil, err
}

// read reads the lock's item, and returns it if it belongs to another holder.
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

// canBeLock reports whether waiting for another holder's item makes sense.
func canBeLock(item *Item) bool {
	return !item.ExpiresAt.IsZero() && (time.Until(item.ExpiresAt) <= foreignLockMax || lockToken.Match(item.Value))
}

// acquire takes the lock. If an unknown outcome turns out to be a success, the item is written again, because only then is its expiry
// known. The context never cancels a write, which could otherwise take effect after the release.
func (l *lock) acquire(ctx context.Context, wait time.Duration) error {
	waiting := ctx
	if wait != 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	for lateTries := settleTries; ; {
		if written, err := l.write(context.WithoutCancel(ctx)); err != nil || (written && l.grant.left() > 0) {
			return err
		}
		other, err := l.read(ctx)
		for other != nil && canBeLock(other) && waiting.Err() == nil {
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
		if other != nil && !canBeLock(other) {
			return &Error{Status: http.StatusConflict, Code: "RF-NOT-A-LOCK",
				Detail: "the key has an item that is not a lock, because it expires late or never: use another key for the lock"}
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
	hurry := max(time.Second, l.grant.life/4) // so that a hung node leaves time to try another
	l.client = &Client{cluster: patient.cluster, table: patient.table, hurry: hurry, skipsQueue: true}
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

// release deletes the lock's item, even if the context has ended. If that fails, the item expires. It reports whether somebody else
// removed or replaced the item before its expiry, and returns the error if a node has rejected the release. An outage is no error.
func (l *lock) release(ctx context.Context) (wasTaken bool, rejection error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(l.ttl, l.client.config.Timeout))
	defer cancel()
	l.client = &Client{cluster: l.client.cluster, table: l.client.table, skipsQueue: true}
	// Allow one extra attempt, because a renewal that is still in flight may make one fail.
	for left, inDoubt := settleTries+1, false; l.mayExist && left > 0; left-- {
		if l.version == "" {
			if _, err := l.read(ctx); err != nil || l.version == "" {
				return err == nil && !inDoubt && l.grant.life != 0 && l.grant.left() > 0, rejectionOf(err)
			}
		}
		err := l.client.Delete(ctx, l.key, &WriteOptions{IfVersion: l.version})
		if !errors.Is(err, ErrConflict) && !errors.Is(err, ErrUnknownOutcome) {
			return false, rejectionOf(err)
		}
		l.version, inDoubt = "", inDoubt || errors.Is(err, ErrUnknownOutcome)
	}
	return false, nil
}

// rejectionOf returns err if it is a node's permanent error, and otherwise nil.
func rejectionOf(err error) error {
	if problem := problemOf(err); problem.Code != "" && !problem.Retryable && problem.WriteOutcome != "applied" {
		return err
	}
	return nil
}
