package ringfort

// Tests of features that only the Go client has. They need a cluster in the CLI's environment
// variables, so tests/cluster/clients/test_js_and_go.py runs them.

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var (
	background = context.Background()
	slept      atomic.Int64 // simulated sleep, which only the wall clock sees
)

func init() {
	wallClock = func() time.Time { return time.Now().Round(0).Add(time.Duration(slept.Load())) }
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func needCluster(t *testing.T) {
	if os.Getenv("RINGFORT_TEST_DIR") == "" {
		t.Skip("there is no cluster for tests")
	}
}

// Certificates in Config.TLS override the environment variables, and a configuration made for HTTP/2 works and is not modified.
func TestTLSConfig(t *testing.T) {
	needCluster(t)
	file := func(name string) string { return filepath.Join(os.Getenv("RINGFORT_TEST_DIR"), name) }
	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2"},
		Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(file("role-admin.crt"), file("role-admin.key")))}}
	if _, err := must(New(Config{TLS: config, Tries: 1})).Get(background, "tls", nil); !errors.As(err, &x509.UnknownAuthorityError{}) {
		t.Errorf("without the cluster's authority: %v", err)
	}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(file("ca.crt"))))
	t.Setenv("RINGFORT_TOKEN", "wrong")
	must(must(New(Config{TLS: config})).Put(background, "tls", nil, nil))
	if len(config.NextProtos) != 1 || config.GetClientCertificate != nil {
		t.Error("the caller's configuration was changed")
	}
}

func TestJSONIsExact(t *testing.T) {
	needCluster(t)
	store := must(New(Config{}))
	var value any
	must(store.PutJSON(background, "json", int64(1800000000000000001), nil))
	if must(store.GetJSON(background, "json", &value, &GetOptions{Strong})); value != json.Number("1800000000000000001") {
		t.Errorf("got %v", value)
	}
	must(store.Put(background, "json", []byte("1 mug"), nil))
	if item, err := store.GetJSON(background, "json", &value, &GetOptions{Strong}); item == nil || err == nil {
		t.Errorf("got %v and %v", item, err)
	}
}

// After the machine sleeps, the work sees the loss both by polling and by waiting on its context. The lock stays lost if the clock is set back.
func TestSleepEndsALock(t *testing.T) {
	needCluster(t)
	for _, waits := range []bool{false, true} {
		err := must(New(Config{})).Lock(background, "sleep", &LockOptions{TTL: time.Hour}, func(ctx context.Context, _ uint64) error {
			done := ctx.Done()
			defer slept.Store(0)
			if slept.Store(int64(time.Hour)); waits {
				<-done
			}
			if ctx.Err() == nil {
				t.Error("the work goes on")
			}
			return nil
		})
		if !errors.Is(err, ErrLockLost) {
			t.Errorf("got %v", err)
		}
	}
}

func TestNoStampFromBeforeASleep(t *testing.T) {
	var times stamps
	times.note("table", "1000000", 0)
	before := times.next("table")
	defer slept.Store(0)
	if slept.Store(int64(12 * time.Second)); before == 0 || times.next("table") != 0 {
		t.Error("a TTL would count from before the sleep")
	}
}

// A call whose token function hangs takes the only place in the queue. A lock is renewed and released all the same.
func TestQueue(t *testing.T) {
	needCluster(t)
	blocking, unblock := context.WithCancel(background)
	defer unblock()
	isBlocked := make(chan struct{})
	other := must(New(Config{}))
	store := must(New(Config{MaxConnections: 1, TokenFunc: func(ctx context.Context) (string, error) {
		if ctx == blocking {
			close(isBlocked)
			<-ctx.Done()
		}
		return os.Getenv("RINGFORT_TOKEN"), ctx.Err()
	}}))
	version := func() string { return must(other.Get(background, "queue", &GetOptions{Strong})).Version }
	err := store.Lock(background, "queue", &LockOptions{TTL: 15 * time.Second}, func(ctx context.Context, _ uint64) error {
		first := version()
		go store.Get(blocking, "none", nil)
		<-isBlocked
		brief, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		if _, err := store.Put(brief, "queued", nil, nil); !errors.Is(err, context.DeadlineExceeded) || problemOf(err).WriteOutcome != "not_applied" {
			t.Errorf("a write whose deadline passes in the queue: %v", err)
		}
		for version() == first && sleep(ctx, 20*time.Millisecond) == nil {
		}
		return nil
	})
	if _, read := other.Get(background, "queue", &GetOptions{Strong}); err != nil || !errors.Is(read, ErrNotFound) {
		t.Errorf("got %v, and then %v", err, read)
	}
}

// With a limit below the number of nodes, each node keeps one idle connection, so that routing costs no handshakes.
func TestIdleLimit(t *testing.T) {
	needCluster(t)
	store := must(New(Config{MaxConnections: 1}))
	secure := store.credentials.current.Load().tls
	first, second := newName(os.Getenv("RINGFORT_URL")).nodes[0], newName(os.Getenv("RINGFORT_URL")).nodes[0]
	for _, one := range []*connection{must(connect(background, first, secure)), must(connect(background, first, secure)), must(connect(background, second, secure))} {
		store.pool.put(one)
	}
	if store.pool.take(first, secure) == nil || store.pool.take(second, secure) == nil || store.pool.take(first, secure) != nil {
		t.Error("the pool does not have one connection to each node")
	}
}

func TestTokenFuncThatFails(t *testing.T) {
	needCluster(t)
	sealed := errors.New("sealed")
	store := must(New(Config{TokenFunc: func(context.Context) (string, error) { return "", sealed }}))
	if _, err := store.Put(background, "k", nil, nil); !errors.Is(err, sealed) || problemOf(err).WriteOutcome != "not_applied" {
		t.Errorf("got %v", err)
	}
}

// An address that refuses or is silent costs no try, even without hedging, and a lookup that hangs does not hold up the other URLs.
func TestNames(t *testing.T) {
	needCluster(t)
	port := netip.MustParseAddrPort(strings.TrimPrefix(os.Getenv("RINGFORT_URL"), "https://")).Port()
	silent := must(net.Listen("tcp", fmt.Sprint("127.0.0.3:", port)))
	defer silent.Close()
	hangs, local := newName("https://hangs.test"), newName(fmt.Sprint("https://localhost:", port))
	hangs.isPending, hangs.began, local.due = true, time.Now(), time.Now().Add(time.Hour)
	local.take([]netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3")})
	slices.SortFunc(local.nodes, func(a, b *node) int { return b.ip.Compare(a.ip) })
	store := must(New(Config{Tries: 1, NoHedging: true, Timeout: time.Hour}))
	store.config.URLs, store.names.byURL = []string{hangs.url, local.url}, map[string]*name{hangs.url: hangs, local.url: local}
	must(store.DropTable(background, "none"))
}
