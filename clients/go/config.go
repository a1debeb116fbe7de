package ringfort

// The client's settings, and their defaults from the environment.

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Config describes how a client reaches a cluster. The zero value uses the same environment variables as the CLI.
type Config struct {
	// URLs are nodes of the cluster, or a load balancer. Each address of a DNS name counts as a node.
	// Default: $RINGFORT_URL and $RINGFORT_URLS, or https://127.0.0.1:7443.
	URLs []string
	// Token is the bearer token. Default: $RINGFORT_TOKEN, unless another credential is given.
	Token string
	// TokenFile is a file with the token, instead of Token. Like CAFile, CertFile and KeyFile, it may be replaced while the client runs.
	TokenFile string
	// TokenFunc returns the token, instead of Token. It is called before each request and again after a 401, possibly from several
	// goroutines at once, so it should cache the token.
	TokenFunc func(context.Context) (string, error)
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
	// MaxConnections limits the requests in flight, over all nodes. Further requests wait in order, until their context ends.
	// Watches, change feeds and the renewal and release of locks do not count. Default: 64.
	MaxConnections int
	// Route also uses the addresses that the cluster advertises, so that requests always go directly to the key's replicas, and the client
	// keeps working even if the nodes in URLs are gone. By default, the client prefers a replica among URLs.
	Route bool
	// NoIdempotencyKeys disables idempotency keys. A write that may have been applied then fails instead of being retried.
	NoIdempotencyKeys bool
	// NoStamps disables client timestamps, so that the replicas agree on each write by its idempotency key alone. That costs twice as
	// much, but a write to a busy item then learns its outcome even if a replica fails during it.
	NoStamps bool
	// NoHedging disables hedged requests. A call then waits for its node until Timeout before it tries another one.
	NoHedging bool
	// Traceparent returns the header of W3C Trace Context for a call, or "". Nodes put its trace id into their errors and logs.
	// It takes precedence over the span of the Tracer.
	Traceparent func(context.Context) string
	// Tracer receives a span for each request, with a child for each attempt. The README has an adapter for OpenTelemetry.
	Tracer Tracer
}

func (c *Config) complete() error {
	if c.Token != "" && c.TokenFile != "" {
		return errors.New("give a Token or a TokenFile, not both")
	}
	if c.TokenFunc != nil && c.Token+c.TokenFile != "" {
		return errors.New("give a TokenFunc without a Token or a TokenFile")
	}
	if c.Tries < 0 || c.Timeout < 0 || c.MaxConnections < 0 {
		return errors.New("Tries, Timeout and MaxConnections must not be negative")
	}
	c.TLS = cmp.Or(c.TLS, &tls.Config{})
	if c.Token+c.TokenFile+c.CertFile == "" && c.TokenFunc == nil && len(c.TLS.Certificates) == 0 && c.TLS.GetClientCertificate == nil {
		c.Token, c.CertFile = os.Getenv("RINGFORT_TOKEN"), os.Getenv("RINGFORT_CLIENT_CERT")
		c.KeyFile = cmp.Or(c.KeyFile, os.Getenv("RINGFORT_CLIENT_KEY"))
	}
	if c.CertFile == "" && c.KeyFile != "" {
		return errors.New("there is a client key, but no client certificate")
	}
	if c.TLS.RootCAs == nil {
		c.CAFile = cmp.Or(c.CAFile, os.Getenv("RINGFORT_CA"))
	}
	c.Table, c.Tries, c.Timeout = cmp.Or(c.Table, "default"), cmp.Or(c.Tries, 5), cmp.Or(c.Timeout, 10*time.Second)
	c.MaxConnections = cmp.Or(c.MaxConnections, 64)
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
	first := splitURLs(cmp.Or(os.Getenv("RINGFORT_URL"), cmp.Or(strings.Join(all, ","), "https://127.0.0.1:7443")))
	if len(without(first, all)) != 0 {
		return first
	}
	return append(first, without(all, first)...)
}

func without(list, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(one string) bool { return slices.Contains(unwanted, one) })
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
		valid = valid && err == nil && parsed.Scheme == "https" && parsed.Hostname() != ""
	}
	if !valid {
		return errors.New("the URLs of nodes look like https://host:7443") // the URL is not quoted, since it may be a misplaced token
	}
	return nil
}
