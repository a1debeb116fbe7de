package ringfort

// The connection pool. The pool of net/http cannot open a new connection on demand, keep addresses of one name apart, or be kept from retrying.

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	connectTimeout = 3 * time.Second
	// Close idle connections before nodes and proxies do. A write that raced with their close would have an unknown outcome.
	idleTimeout = 5 * time.Second
)

type connection struct {
	*http.ClientConn
	node      *node
	tls       *tlsSetup
	idleSince moment
}

func (c *connection) isNew() bool { return c.idleSince.monotonic.IsZero() }

// connect opens a connection to the node's address, and verifies the certificate for the host of its URL.
func connect(ctx context.Context, to *node, secure *tlsSetup) (*connection, error) {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, to.address)
	}
	transport := &http.Transport{DialContext: dial, TLSClientConfig: secure.config, TLSHandshakeTimeout: connectTimeout, DisableCompression: true}
	opened, err := transport.NewClientConn(ctx, "https", to.authority)
	if err != nil {
		return nil, err
	}
	return &connection{ClientConn: opened, node: to, tls: secure}, nil
}

// isCertificateAlert reports whether the node has rejected the client's certificate. crypto/tls does not export the alerts that it receives.
func isCertificateAlert(err error) bool {
	alert, ok := errors.AsType[*net.OpError](err)
	return ok && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate")
}

// isTLSFailure reports whether either side has rejected the other's certificate.
func isTLSFailure(err error) bool {
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return isUntrusted || isCertificateAlert(err)
}

// pool holds the idle connections to all nodes.
type pool struct {
	idleMax int

	mu       sync.Mutex
	tls      *tlsSetup     // only connections with this setup are kept
	idle     []*connection // the one that has been idle longest comes first
	sweeper  *time.Timer   // set while there may be idle connections
	isClosed bool
}

// take returns the most recently used idle connection to the node, or nil.
func (p *pool) take(to *node, secure *tlsSetup) *connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := len(p.idle) - 1; i >= 0 && secure == p.tls; i-- {
		if one := p.idle[i]; one.node == to {
			p.idle = slices.Delete(p.idle, i, i+1)
			if one.Available() != 0 && one.idleSince.age() < idleTimeout {
				return one
			}
			go one.Close()
		}
	}
	return nil
}

// put keeps a connection for reuse, or closes it. Closing writes a TLS alert, which can block, so the pool does it in the background.
func (p *pool) put(one *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if one.tls != p.tls || one.Available() == 0 {
		go one.Close()
		return
	}
	one.idleSince = thisMoment()
	if p.idle = append(p.idle, one); len(p.idle) > p.idleMax {
		p.evict()
	}
	if p.sweeper == nil {
		p.sweeper = time.AfterFunc(idleTimeout, p.sweep)
	}
}

// evict closes the oldest idle connection that is not the only one to its node. Otherwise, with
// a limit below the number of nodes, most routed calls would need a handshake. The caller holds the mutex.
func (p *pool) evict() {
	for i, old := range p.idle {
		if slices.ContainsFunc(p.idle[i+1:], func(other *connection) bool { return other.node == old.node }) {
			go old.Close()
			p.idle = slices.Delete(p.idle, i, i+1)
			return
		}
	}
}

// closeIf closes some of the idle connections. The caller holds the mutex.
func (p *pool) closeIf(isUnwanted func(*connection) bool) {
	p.idle = slices.DeleteFunc(p.idle, func(one *connection) bool {
		if !isUnwanted(one) {
			return false
		}
		go one.Close()
		return true
	})
}

func (p *pool) sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeIf(func(one *connection) bool { return one.idleSince.age() >= idleTimeout })
	if len(p.idle) == 0 {
		p.sweeper = nil
	} else {
		p.sweeper.Reset(idleTimeout - p.idle[0].idleSince.age())
	}
}

// closeIdle closes the connections to a node that have been idle since before this time.
func (p *pool) closeIdle(to *node, before time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeIf(func(one *connection) bool { return one.node == to && !one.idleSince.monotonic.After(before) })
}

// retire closes all idle connections, and from then on keeps only those with the new TLS setup. With nil, it never keeps any again.
func (p *pool) retire(next *tlsSetup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed = p.isClosed || next == nil; p.isClosed {
		next = nil
	}
	p.tls = next
	p.closeIf(func(*connection) bool { return true })
}
