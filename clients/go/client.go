// Package ringfort is a client for the Ringfort key-value store.
//
// Keys are strings, which may hold any bytes. A failed request is repeated on another node where that is safe. Each method ends when its
// context does, and takes nil for its options.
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
	// Nodes and proxies close idle connections later. A write that crossed their close would have an unknown outcome.
	idleTimeout = 5 * time.Second
)

// Config says how a client reaches a cluster. The zero value uses the variables of the command line.
type Config struct {
	// URLs are nodes of the cluster. Default: $RINGFORT_URL, or https://127.0.0.1:7443.
	URLs []string
	// Token is the bearer token. Default: $RINGFORT_TOKEN, unless another credential is given.
	Token string
	// TokenFile has the token, in place of Token.
	TokenFile string
	// CAFile has the cluster's authority. Default: $RINGFORT_CA, or the authorities of the system.
	CAFile string
	// CertFile has a certificate that gives a role. Default: $RINGFORT_CLIENT_CERT, unless another credential is given.
	CertFile string
	// KeyFile has its key, unless that is in the same file. Default: $RINGFORT_CLIENT_KEY.
	KeyFile string
	// Table is the table of the client. Default: "default".
	Table string
	// Tries is how often a request is sent at most. Default: 5.
	Tries int
	// Timeout is for each try. Default: 10 seconds.
	Timeout time.Duration
	// Route sends requests to the nodes that have the key, at the addresses that the cluster names. The client then outlives the nodes of URLs.
	Route bool
	// NoIdempotencyKeys makes a write fail that may have been applied, in place of repeating it.
	NoIdempotencyKeys bool
	// NoStamps lets the replicas agree on each write by its key alone. That costs twice as much, and a write to a busy item then learns
	// its outcome even if a replica fails during it.
	NoStamps bool
	// Traceparent returns the header of W3C Trace Context for a call, or "". Nodes put its trace id into their errors and logs.
	Traceparent func(context.Context) string
}

// Client is safe for concurrent use. Make one, and share it.
type Client struct {
	*cluster
	table string
	hurry time.Duration // a shorter timeout, for the renewals of a lock; 0: none
}

// cluster is what the clients of all tables share.
type cluster struct {
	config    Config
	transport *http.Transport
	closed    atomic.Bool
	stamps    stamps

	mu      sync.Mutex
	avoid   map[string]time.Time // by URL: until when it is asked last
	rings   map[string]*ring     // by table
	ringDue map[string]time.Time // by table; "" stands for the members alone
	members []string             // URLs, from the last ring
}

// New checks the configuration. The client connects with its first request.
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
	shared := &cluster{config: config, transport: transport,
		avoid: map[string]time.Time{}, rings: map[string]*ring{}, ringDue: map[string]time.Time{}}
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
	if c.Token+c.TokenFile+c.CertFile == "" {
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
	c.CAFile = either(c.CAFile, os.Getenv("RINGFORT_CA"))
	c.Table, c.Tries, c.Timeout = either(c.Table, "default"), either(c.Tries, 5), either(c.Timeout, 10*time.Second)
	return c.completeURLs()
}

func (c *Config) completeURLs() error {
	list := either(strings.Join(c.URLs, ","), either(os.Getenv("RINGFORT_URL"), "https://127.0.0.1:7443"))
	c.URLs = strings.FieldsFunc(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	valid := len(c.URLs) != 0
	for i, text := range c.URLs {
		parsed, err := url.Parse(text)
		valid = valid && err == nil && parsed.Scheme == "https" && parsed.Host != ""
		c.URLs[i] = strings.TrimRight(text, "/")
	}
	if !valid {
		return errors.New("the URLs of nodes look like https://host:7443") // not quoted: it may be a token in the wrong place
	}
	shuffle(c.URLs)
	return nil
}

func (c *Config) tls() (*tls.Config, error) {
	config := &tls.Config{}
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
		// Go would not offer a certificate whose issuer the node does not name.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return config, nil
}

// either returns the first value, unless that is zero.
func either[T comparable](given, otherwise T) T {
	var zero T
	if given == zero {
		return otherwise
	}
	return given
}

// orZero lets callers pass nil for their options.
func orZero[T any](options *T) T {
	if options == nil {
		options = new(T)
	}
	return *options
}

// randomBytes does not use math/rand, which before Go 1.20 gives all processes the same numbers.
func randomBytes(n int) []byte {
	bytes := make([]byte, n)
	if _, err := rand.Read(bytes); err != nil {
		panic(err)
	}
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

// aliveFirst returns the URLs of the members that have not left, in a random order but for the dead ones.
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
