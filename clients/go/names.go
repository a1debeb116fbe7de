package ringfort

// Resolves the host names of URLs. Each address counts as a node, so one DNS name can stand for a whole cluster.

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	lookupEvery   = 30 * time.Second
	lookupRetry   = time.Second // the interval while a name has no working address
	lookupTimeout = 30 * time.Second
	// How long the first calls wait for the name of the first URL although another one is resolved. The first node to respond decides the region.
	headStart = 100 * time.Millisecond
)

var errSlowLookup = errors.New("the DNS lookup has timed out")

// node is one address of a URL.
type node struct {
	url       string
	host      string // as in the URL, for TLS
	port      int
	authority string // host and port
	ip        netip.Addr
	address   string // ip and port

	health health // guarded by the breaker's mutex

	// The region that the node has reported, and when it may be asked again. The cluster's mutex guards both.
	region    string
	regionDue time.Time
}

// isTwinOf reports whether the nodes are an IPv4 and an IPv6 address of one name, and so may be the same machine.
func (n *node) isTwinOf(other *node) bool { return n.url == other.url && n.ip.Is4() != other.ip.Is4() }

// name is what is known about the host of one URL.
type name struct {
	url, host    string
	port         int
	nodes        []*node
	err          error // of the last lookup
	isPending    bool
	began, ended time.Time // of the last lookup
	due          time.Time // of the next lookup; zero for an IP address
}

// take replaces the addresses. Those that remain keep their state and their order, and new ones are shuffled. The family that the
// resolver prefers comes first, so that neighbours in the list are different machines.
func (n *name) take(ips []netip.Addr) {
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	prefersIPv4 := ips[0].Is4()
	shuffle(ips)
	n.nodes = slices.DeleteFunc(n.nodes, func(old *node) bool { return !slices.Contains(ips, old.ip) })
	for _, ip := range ips {
		if !slices.ContainsFunc(n.nodes, func(old *node) bool { return old.ip == ip }) {
			host, port := strings.TrimSuffix(n.host, "."), strconv.Itoa(n.port)
			n.nodes = append(n.nodes, &node{url: n.url, host: host, port: n.port, authority: net.JoinHostPort(host, port),
				ip: ip, address: net.JoinHostPort(ip.String(), port)})
		}
	}
	rank := func(one *node) int {
		if one.ip.Is4() == prefersIPv4 {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(n.nodes, func(a, b *node) int { return rank(a) - rank(b) })
}

// names caches the addresses of URLs. Lookups run in the background, and only calls start them.
type names struct {
	mu      sync.Mutex
	byURL   map[string]*name
	changed chan struct{} // closed and replaced whenever a lookup ends
}

// use returns the entry of a URL, and starts its lookup if one is due. The caller holds the mutex.
func (n *names) use(text string) *name {
	one := n.byURL[text]
	if one == nil {
		one = newName(text)
		n.byURL[text] = one
	}
	if !one.due.IsZero() && !one.isPending && !time.Now().Before(one.due) {
		one.isPending, one.began = true, time.Now()
		go n.lookUp(one)
	}
	return one
}

func newName(text string) *name {
	parsed, err := url.Parse(text)
	if err != nil {
		return &name{url: text, err: err}
	}
	one := &name{url: text, host: parsed.Hostname()}
	one.port, _ = strconv.Atoi(cmp.Or(parsed.Port(), "443"))
	if ip, err := netip.ParseAddr(one.host); err == nil {
		one.take([]netip.Addr{ip})
	} else {
		one.due = time.Now()
	}
	return one
}

// lookUp resolves a name. If that fails, the name keeps its last addresses.
func (n *names) lookUp(one *name) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", one.host)
	n.mu.Lock()
	defer n.mu.Unlock()
	one.isPending, one.err, one.ended, one.due = false, err, time.Now(), time.Now().Add(lookupRetry)
	if len(ips) != 0 {
		one.take(ips)
		one.due = time.Now().Add(lookupEvery)
	}
	close(n.changed)
	n.changed = make(chan struct{})
}

// appendNodes appends the known addresses of the URLs to the list, without waiting for a lookup.
func (n *names) appendNodes(list []*node, urls []string) []*node {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, text := range urls {
		list = append(list, n.use(text).nodes...)
	}
	return list
}

// expire makes the next call resolve the name again, unless that has just been done.
func (n *names) expire(text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if one := n.byURL[text]; !one.due.IsZero() {
		one.due = one.began.Add(lookupRetry)
	}
}

// await waits until one of the URLs has an address. It returns an error if all lookups fail, or take too long.
func (n *names) await(ctx context.Context, urls []string) error {
	for began := time.Now(); ; {
		changed, limit, err := n.progress(urls, began)
		if changed == nil {
			return err
		}
		select {
		case <-changed:
		case <-time.After(limit):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// progress returns the channel for which await must wait at most limit, or else nil and the result of await.
func (n *names) progress(urls []string, began time.Time) (changed chan struct{}, limit time.Duration, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	first := n.use(urls[0])
	if len(first.nodes) != 0 {
		return nil, 0, nil
	}
	if slices.ContainsFunc(urls, func(text string) bool { return len(n.use(text).nodes) != 0 }) {
		if limit = time.Until(first.began.Add(headStart)); first.isPending && first.err == nil && limit > 0 {
			return n.changed, limit, nil
		}
		return nil, 0, nil
	}
	isPending := false
	for _, text := range urls {
		if one := n.byURL[text]; !one.isPending && one.ended.Before(began) {
			one.due = began // each try of a call gets a new lookup
		}
		isPending = n.use(text).isPending || isPending
	}
	if !isPending {
		return nil, 0, first.err
	}
	if limit = time.Until(began.Add(connectTimeout)); limit <= 0 {
		return nil, 0, errSlowLookup
	}
	return n.changed, limit, nil
}

// isOneHost reports whether the URLs offer no choice of nodes: there is one, with at most one address of each family.
func (n *names) isOneHost(ctx context.Context, urls []string) bool {
	if len(urls) != 1 || n.await(ctx, urls) != nil {
		return false
	}
	nodes := n.appendNodes(make([]*node, 0, 2), urls)
	return len(nodes) == 1 || (len(nodes) == 2 && nodes[0].isTwinOf(nodes[1]))
}
