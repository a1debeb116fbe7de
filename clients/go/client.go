// Package ringfort is a client for the Ringfort key-value store.
//
// Keys are strings, which may hold any bytes. A request that fails or is slow is also sent to another node where that is
// safe. Each method returns when its context ends, and accepts nil for its options.
package ringfort

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	mathrand "math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Client is safe for concurrent use. Create one, and share it.
type Client struct {
	*cluster
	table      string
	hurry      time.Duration // a shorter timeout, for the renewals of a lock; 0: none
	skipsQueue bool          // for the renewals and the release of a lock
}

// cluster is the state shared by the clients of all tables.
type cluster struct {
	config      Config
	credentials *credentials
	queue       chan struct{} // has an element for each request in flight; the runtime serves blocked senders in order
	pool        pool
	names       names
	closed      atomic.Bool
	stamps      stamps
	breaker     breaker
	latencies   latencies
	hedges      budget
	retries     budget // limits retries while all nodes are overloaded

	mu         sync.Mutex
	regions    regions
	firstRings map[string]chan struct{} // by table, until its ring has been read once; closed when the latest read ends
	rings      map[string]*ring         // by table
	ringDue    map[string]time.Time     // when to reread, by table; "" is the list of members
	members    []string                 // URLs from the last ring, with Config.Route
}

// New validates the configuration, and returns a client, which connects on its first request.
func New(config Config) (*Client, error) {
	if err := config.complete(); err != nil {
		return nil, fmt.Errorf("ringfort: %w", err)
	}
	shared := &cluster{config: config, queue: make(chan struct{}, config.MaxConnections), pool: pool{idleMax: config.MaxConnections},
		names:  names{byURL: map[string]*name{}, changed: make(chan struct{})},
		hedges: budget{size: 10}, retries: budget{size: 100}, latencies: latencies{usual: map[kind]latency{}},
		regions:    regions{ofTable: map[string]string{}, ofMember: map[string]string{}},
		firstRings: map[string]chan struct{}{}, rings: map[string]*ring{}, ringDue: map[string]time.Time{}}
	var err error
	if shared.credentials, err = loadCredentials(config, shared.pool.retire); err != nil {
		return nil, fmt.Errorf("ringfort: %w", err)
	}
	shared.breaker.probe = shared.probe
	return &Client{cluster: shared, table: config.Table}, nil
}

// Table returns a client for another table. It shares the connections of this one.
func (c *Client) Table(name string) *Client {
	return &Client{cluster: c.cluster, table: name}
}

// Close ends the idle connections of this client and of those that Table has returned. Later requests fail.
func (c *Client) Close() error {
	c.closed.Store(true)
	c.pool.retire(nil)
	return nil
}

// Format keeps the token out of logs.
func (c Client) Format(state fmt.State, _ rune) {
	fmt.Fprintf(state, "ringfort.Client{table: %q}", c.table)
}

// orZero lets callers pass nil for their options.
func orZero[T any](options *T) T {
	if options == nil {
		options = new(T)
	}
	return *options
}

// randomID returns 32 hex digits, for idempotency keys and lock tokens.
func randomID() string {
	var bytes [16]byte
	rand.Read(bytes[:]) // never fails
	return hex.EncodeToString(bytes[:])
}

func randomBelow(bound time.Duration) time.Duration { return mathrand.N(bound) }

func shuffle[T any](list []T) {
	mathrand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}

func sleep(ctx context.Context, duration time.Duration) error {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err()
}
