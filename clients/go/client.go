// Package ringfort is a client for the Ringfort key-value store.
//
// Keys are strings, which may hold any bytes. A request that fails or is slow is also sent to another node where that is
// safe. Each method returns when its context ends, and accepts nil for its options.
package ringfort

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"
)

const (
	connectTimeout = 3 * time.Second
	// Close idle connections before nodes and proxies do. A write that raced with their close would have an unknown outcome.
	idleTimeout = 5 * time.Second
)

// Config describes how a client reaches a cluster. The zero value uses the same environment variables as the CLI.
type Config struct {
	// URLs are nodes of the cluster. Default: $RINGFORT_URL and $RINGFORT_URLS, or https://127.0.0.1:7443.
	URLs []string
	// Token is the bearer token. Default: $RINGFORT_TOKEN, unless another credential is given.
	Token string
	// TokenFile is a file with the token, instead of Token.
	TokenFile string
	// CAFile is a file with the cluster's CA certificate. Default: $RINGFORT_CA, or the system's CAs.
	CAFile string
	// CertFile is a client certificate that grants a role. Default: $RINGFORT_CLIENT_CERT, unless another credential is given.
	CertFile string
	// KeyFile is the certificate's private key, unless that is in CertFile. Default: $RINGFORT_CLIENT_KEY.
	KeyFile string
	// TLS is for certificates that are not in files, and for other settings of TLS. The client uses a copy, without NextProtos.
	// Its RootCAs and its certificate override the environment variables, and CAFile and CertFile override them in turn.
	TLS *tls.Config
	// Table is the table that the client uses. Default: "default".
	Table string
	// Tries is the maximum number of attempts of a request. Default: 5.
	Tries int
	// Timeout limits each attempt. Default: 10 seconds.
	Timeout time.Duration
	// Route enables token-aware routing: requests go directly to the key's replicas, at the addresses that the cluster
	// advertises. The client then keeps working even if the nodes in URLs are gone.
	Route bool
	// NoIdempotencyKeys disables idempotency keys. A write that may have been applied then fails instead of being retried.
	NoIdempotencyKeys bool
	// NoStamps disables client timestamps, so that the replicas agree on each write by its idempotency key alone. That costs twice as
	// much, but a write to a busy item then learns its outcome even if a replica fails during it.
	NoStamps bool
	// NoHedging disables hedged requests. A call then waits for its node until Timeout before it tries another one.
	NoHedging bool
	// Traceparent returns the header of W3C Trace Context for a call, or "". Nodes put its trace id into their errors and logs.
	Traceparent func(context.Context) string
}

// Client is safe for concurrent use. Create one, and share it.
type Client struct {
	*cluster
	table string
	hurry time.Duration // a shorter timeout, for the renewals of a lock; 0: none
}

// cluster is the state shared by the clients of all tables.
type cluster struct {
	config    Config
	transport *http.Transport
	closed    atomic.Bool
	stamps    stamps
	nodes     nodes
	latencies latencies
	hedges    budget
	retries   budget // limits retries while all nodes are overloaded

	mu         sync.Mutex
	regions    regions
	firstRings map[string]chan struct{} // by table, until its ring has been read once; closed when the latest read ends
	rings      map[string]*ring         // by table
	ringDue    map[string]time.Time     // when to reread, by table; "" is the list of members
	members    []string                 // URLs, from the last ring
}

// New validates the configuration, and returns a client, which connects on its first request.
func New(config Config) (*Client, error) {
	if err := config.complete(); err != nil {
		return nil, fmt.Errorf("ringfort: %w", err)
	}
	secure, err := config.tls()
	if err != nil {
		return nil, fmt.Errorf("ringfort: %w", err)
	}
	transport := &http.Transport{
		DialContext:         (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig:     secure,
		TLSHandshakeTimeout: connectTimeout,
		IdleConnTimeout:     idleTimeout,
		MaxIdleConnsPerHost: 1024,
		DisableCompression:  true,
	}
	shared := &cluster{config: config, transport: transport, hedges: budget{size: 10}, retries: budget{size: 100},
		nodes: nodes{byURL: map[string]health{}}, latencies: latencies{usual: map[kind]latency{}},
		regions:    regions{map[string]string{}, map[string]string{}, map[string]time.Time{}},
		firstRings: map[string]chan struct{}{}, rings: map[string]*ring{}, ringDue: map[string]time.Time{}}
	shared.nodes.probe = shared.probe
	return &Client{cluster: shared, table: config.Table}, nil
}

// Table returns a client for another table. It shares the connections of this one.
func (c *Client) Table(name string) *Client {
	return &Client{cluster: c.cluster, table: name}
}

// Close ends the idle connections of this client and of those that Table has returned. Later requests fail.
func (c *Client) Close() error {
	c.closed.Store(true)
	c.transport.CloseIdleConnections()
	return nil
}

// Format keeps the token out of logs.
func (c Client) Format(state fmt.State, _ rune) {
	fmt.Fprintf(state, "ringfort.Client{table: %q}", c.table)
}

func (c *Config) complete() error {
	if c.Token != "" && c.TokenFile != "" {
		return errors.New("give a Token or a TokenFile, not both")
	}
	if c.Tries < 0 || c.Timeout < 0 {
		return errors.New("Tries and Timeout must not be negative")
	}
	c.TLS = either(c.TLS, &tls.Config{})
	if c.Token+c.TokenFile+c.CertFile == "" && len(c.TLS.Certificates) == 0 && c.TLS.GetClientCertificate == nil {
		c.Token, c.CertFile = os.Getenv("RINGFORT_TOKEN"), os.Getenv("RINGFORT_CLIENT_CERT")
		c.KeyFile = either(c.KeyFile, os.Getenv("RINGFORT_CLIENT_KEY"))
	}
	if c.TokenFile != "" {
		content, err := os.ReadFile(c.TokenFile)
		if err != nil {
			return err
		}
		c.Token = string(content)
	}
	c.Token = strings.Trim(c.Token, "\ufeff \t\r\n")
	if strings.IndexFunc(c.Token, func(r rune) bool { return r < ' ' || r > '~' }) >= 0 {
		return errors.New("the token has a line break or another character that no token has")
	}
	if c.TLS.RootCAs == nil {
		c.CAFile = either(c.CAFile, os.Getenv("RINGFORT_CA"))
	}
	c.Table, c.Tries, c.Timeout = either(c.Table, "default"), either(c.Tries, 5), either(c.Timeout, 10*time.Second)
	return c.completeURLs()
}

// splitURLs splits a list at commas and white space, removes trailing slashes, and shuffles the result.
func splitURLs(list string) []string {
	urls := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	for i := range urls {
		urls[i] = strings.TrimRight(urls[i], "/")
	}
	shuffle(urls)
	return urls
}

// urlsOfEnvironment ignores a RINGFORT_URLS that lacks RINGFORT_URL, since it is left over from another cluster.
func urlsOfEnvironment() []string {
	all := splitURLs(os.Getenv("RINGFORT_URLS"))
	first := splitURLs(either(os.Getenv("RINGFORT_URL"), either(strings.Join(all, ","), "https://127.0.0.1:7443")))
	if len(without(first, all)) != 0 {
		return first
	}
	return append(first, without(all, first)...)
}

func without(list, unwanted []string) (kept []string) {
	isUnwanted := map[string]bool{}
	for _, one := range unwanted {
		isUnwanted[one] = true
	}
	for _, one := range list {
		if !isUnwanted[one] {
			kept = append(kept, one)
		}
	}
	return kept
}

func (c *Config) completeURLs() error {
	if list := strings.Join(c.URLs, ","); list != "" {
		c.URLs = splitURLs(list)
	} else {
		c.URLs = urlsOfEnvironment()
	}
	valid := len(c.URLs) != 0
	for _, text := range c.URLs {
		parsed, err := url.Parse(text)
		valid = valid && err == nil && parsed.Scheme == "https" && parsed.Host != ""
	}
	if !valid {
		return errors.New("the URLs of nodes look like https://host:7443") // the URL is not quoted, since it may be a misplaced token
	}
	return nil
}

func (c *Config) tls() (*tls.Config, error) {
	config := c.TLS.Clone()
	config.NextProtos = nil // a node would choose HTTP/2, which this transport does not speak
	if c.CAFile != "" {
		pem, err := os.ReadFile(c.CAFile)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(strings.TrimPrefix(string(pem), "\ufeff"))) {
			return nil, fmt.Errorf("%s has no certificate", c.CAFile)
		}
	}
	if c.CertFile == "" && c.KeyFile != "" {
		return nil, errors.New("there is a client key, but no client certificate")
	}
	if c.CertFile != "" {
		pair, err := tls.LoadX509KeyPair(c.CertFile, either(c.KeyFile, c.CertFile))
		if err != nil {
			return nil, err
		}
		config.Certificates, config.GetClientCertificate = []tls.Certificate{pair}, nil
	}
	if len(config.Certificates) == 1 && config.GetClientCertificate == nil {
		// Go would not offer a certificate whose issuer the node does not name.
		pair := config.Certificates[0]
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return config, nil
}

// either returns given, or otherwise if given is the zero value.
func either[T comparable](given, otherwise T) T {
	var zero T
	if given == zero {
		return otherwise
	}
	return given
}

func least[T int | int64 | time.Duration](a, b T) T {
	if a < b {
		return a
	}
	return b
}

func greatest[T float64 | time.Duration](a, b T) T {
	if a > b {
		return a
	}
	return b
}

// orZero lets callers pass nil for their options.
func orZero[T any](options *T) T {
	if options == nil {
		options = new(T)
	}
	return *options
}

func randomBytes(n int) []byte {
	bytes := make([]byte, n)
	rand.Read(bytes) // never fails
	return bytes
}

func randomID() string {
	return hex.EncodeToString(randomBytes(16))
}

func randomBelow(bound time.Duration) time.Duration {
	return time.Duration(binary.LittleEndian.Uint64(randomBytes(8)) % uint64(bound))
}

func shuffle[T any](list []T) {
	for i := len(list) - 1; i > 0; i-- {
		other := int(randomBelow(time.Duration(i + 1)))
		list[i], list[other] = list[other], list[i]
	}
}

// aliveFirst returns the URLs of the members that have not left, in random order but with the dead ones last.
func aliveFirst(members []member) []string {
	members = append([]member(nil), members...)
	shuffle(members)
	sort.SliceStable(members, func(i, j int) bool { return members[i].Alive && !members[j].Alive })
	var urls []string
	for _, one := range members {
		if one.State != "left" {
			urls = append(urls, "https://"+one.Client)
		}
	}
	return urls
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
