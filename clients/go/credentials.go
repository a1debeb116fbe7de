package ringfort

// The token and the certificates. Their files are read again while the client runs, so that they can be rotated.

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const rereadEvery = time.Second

// credential is what a call presents in all its attempts.
type credential struct {
	token string
	tls   *tlsSetup
}

// isSameClient reports whether the nodes take both credentials for the same client. They may still trust different CAs.
func (c credential) isSameClient(other credential) bool {
	return c.token == other.token && c.tls.cert == other.tls.cert
}

// tlsSetup is the TLS configuration for one state of the files.
type tlsSetup struct {
	pems
	config *tls.Config
}

type pems struct{ ca, cert, key string }

// file remembers the last content of a credential's file.
type file struct{ path, content string }

// openFile reads a file for the first time. An empty path stands for no file.
func openFile(path string) (file, error) {
	if path == "" {
		return file{}, nil
	}
	content, err := os.ReadFile(path)
	if absolute, err := filepath.Abs(path); err == nil { // the program may change its working directory
		path = absolute
	}
	return file{path, string(content)}, err
}

// reread returns the file's content, or the last one if the file is missing or empty. A pipe is read only once, since that could block.
func (f *file) reread() string {
	if f.path == "" {
		return ""
	}
	if info, err := os.Stat(f.path); err == nil && info.Mode().IsRegular() {
		if content, err := os.ReadFile(f.path); err == nil && len(content) != 0 {
			f.content = string(content)
		}
	}
	return f.content
}

type credentials struct {
	base      *tls.Config
	tokenFunc func(context.Context) (string, error)
	onNewTLS  func(*tlsSetup)
	current   atomic.Pointer[credential]

	mu                   sync.Mutex // held while the files are read
	token, ca, cert, key file
	due                  time.Time
}

// loadCredentials reads the credentials for the first time, when any fault is an error. onNewTLS receives the first TLS setup, and each later one.
func loadCredentials(config Config, onNewTLS func(*tlsSetup)) (*credentials, error) {
	c := &credentials{base: config.TLS.Clone(), tokenFunc: config.TokenFunc, onNewTLS: onNewTLS, due: time.Now().Add(rereadEvery)}
	var errs [4]error
	c.token, errs[0] = openFile(config.TokenFile)
	c.ca, errs[1] = openFile(config.CAFile)
	c.cert, errs[2] = openFile(config.CertFile)
	c.key, errs[3] = openFile(config.KeyFile)
	token, tokenErr := cleanToken(config.Token + c.token.content)
	secure, tlsErr := c.setUpTLS(pems{c.ca.content, c.cert.content, c.key.content})
	if err := cmp.Or(cmp.Or(errs[:]...), tokenErr, tlsErr); err != nil {
		return nil, err
	}
	onNewTLS(secure)
	c.current.Store(&credential{token, secure})
	return c, nil
}

// cleanToken removes white space and a byte order mark around a token.
func cleanToken(text string) (string, error) {
	token := strings.Trim(text, "\ufeff \t\r\n")
	if strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", errors.New("the token has a line break or another character that no token has")
	}
	return token, nil
}

func (c *credentials) setUpTLS(read pems) (*tlsSetup, error) {
	config := c.base.Clone()
	config.NextProtos = nil // a node would choose HTTP/2, but the pool is made for one request on each connection
	if c.ca.path != "" {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(strings.TrimPrefix(read.ca, "\ufeff"))) {
			return nil, fmt.Errorf("%s has no certificate", c.ca.path)
		}
	}
	if c.cert.path != "" {
		pair, err := tls.X509KeyPair([]byte(read.cert), []byte(cmp.Or(read.key, read.cert)))
		if err != nil {
			return nil, err
		}
		config.Certificates, config.GetClientCertificate = []tls.Certificate{pair}, nil
		config.ClientSessionCache = nil // a resumed session would keep the role of the previous certificate
	}
	if len(config.Certificates) == 1 && config.GetClientCertificate == nil {
		// Go would not offer a certificate whose issuer the node does not name.
		pair := config.Certificates[0]
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return &tlsSetup{read, config}, nil
}

// reread takes over what has changed in the files. A file that is invalid may be half written, and a certificate that does not match
// its key half replaced, so both leave the previous credential in place. The caller holds the mutex.
func (c *credentials) reread() {
	next := *c.current.Load()
	if token, _ := cleanToken(c.token.reread()); token != "" {
		next.token = token
	}
	if read := (pems{c.ca.reread(), c.cert.reread(), c.key.reread()}); read != next.tls.pems {
		if secure, err := c.setUpTLS(read); err == nil {
			next.tls = secure
			c.onNewTLS(secure)
		}
	}
	c.current.Store(&next)
	c.due = time.Now().Add(rereadEvery)
}

// forCall returns the credential for a new call. While one call reads the files, the others go on with the previous credential.
func (c *credentials) forCall(ctx context.Context) (credential, error) {
	if c.mu.TryLock() {
		if !time.Now().Before(c.due) {
			c.reread()
		}
		c.mu.Unlock()
	}
	return c.withToken(ctx)
}

// renew reads the files at once, after the credential has failed, and returns the current one.
func (c *credentials) renew(ctx context.Context) (credential, error) {
	c.mu.Lock()
	c.reread()
	c.mu.Unlock()
	return c.withToken(ctx)
}

func (c *credentials) withToken(ctx context.Context) (credential, error) {
	current := *c.current.Load()
	if c.tokenFunc == nil {
		return current, nil
	}
	token, err := c.tokenFunc(ctx)
	if err == nil {
		current.token, err = cleanToken(token)
	}
	return current, err
}
