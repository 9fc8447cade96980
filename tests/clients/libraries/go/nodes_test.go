// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/h2c"

	"lightcone"
)

const proxyStreams = 128 // per connection, as in nginx

// proxy forwards the calls that intercept does not handle, and returns its address.
func proxy(t *testing.T, intercept func(http.ResponseWriter, *http.Request) bool) string {
	return proxyWith(t, proxyStreams, intercept)
}

func proxyWith(t *testing.T, streams uint32, intercept func(http.ResponseWriter, *http.Request) bool) string {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node})
	forward.Transport = &http2.Transport{AllowHTTP: true, DialTLS: func(network, address string, _ *tls.Config) (net.Conn, error) {
		return net.Dial(network, address)
	}}
	server := httptest.NewServer(h2c.NewHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !intercept(w, r) {
			forward.ServeHTTP(w, r)
		}
	}), &http2.Server{MaxConcurrentStreams: streams}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// refuse responds with an encoded ErrorDetail, and returns true.
func refuse(w http.ResponseWriter, detail string) bool {
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Grpc-Status", "1")
	w.Header().Set("Lightcone-Error-Bin", base64.RawStdEncoding.EncodeToString([]byte(detail)))
	return true
}

func TestAProxysSizeLimitIsReportedAtOnce(t *testing.T) {
	fresh(t)
	var commits atomic.Int32
	db := open(t, proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/Commit") {
			return false
		}
		commits.Add(1)
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		return true
	}))
	fails(t, failure(db.Put(ctx, "k", make([]byte, 1<<20))), lightcone.ErrResourceExhausted, "413")
	equal(t, commits.Load(), int32(1))
}

func TestANodeWithoutHelloIsSkipped(t *testing.T) {
	fresh(t)
	old := proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/Hello") {
			t.Errorf("the old node got %s", r.URL.Path)
		}
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Grpc-Status", "12")
		return true
	})
	fails(t, failure(open(t, old).Put(ctx, "k", nil)), lightcone.ErrNotSupported, "upgrade")
	must(open(t, old+","+node).Put(ctx, "k", nil))
}

func TestTLSFaultsAreNamed(t *testing.T) {
	fresh(t)
	secure, certs := os.Getenv("SECURE_NODE"), os.Getenv("CERTS")
	fails(t, open(t, secure).Ping(ctx), lightcone.ErrUnauthenticated, "requires TLS")
	fails(t, open(t, secure, lightcone.WithCerts(os.Getenv("EXPIRED_CERTS"))).Ping(ctx), lightcone.ErrUnauthenticated, "rejected the certificate")
	fails(t, open(t, node, lightcone.WithCerts(certs)).Ping(ctx), lightcone.ErrUnauthenticated, "does not use TLS")
	for _, address := range []string{secure, node} {
		equal(t, open(t, address, lightcone.WithCerts("prefer:"+certs)).Ping(ctx), nil)
	}
}

func TestAnExpiredCertificateDoesNotReplaceAValidOne(t *testing.T) {
	fresh(t)
	link := t.TempDir() + "/certs"
	equal(t, os.Symlink(os.Getenv("CERTS"), link), nil)
	db := open(t, os.Getenv("SECURE_NODE"), lightcone.WithCerts(link))
	equal(t, os.Remove(link), nil)
	equal(t, os.Symlink(os.Getenv("EXPIRED_CERTS"), link), nil)
	equal(t, db.Ping(ctx), nil)
}

func TestAHomeIsChosenOnce(t *testing.T) {
	db := must(lightcone.Open("lightcone://" + node + "/carts"))
	defer db.Close()
	fails(t, failure(db.CommitWithID(ctx, lightcone.NewTxnID(), lightcone.Add("n", 1))), lightcone.ErrInvalidArgument, "full name")
	must(db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error { return txn.Write(lightcone.Add("n", 1)) }))
	must(db.Commit(ctx, lightcone.Add("n", 1)))
	equal(t, []any{db.Keyspace(), string(must(db.Get(ctx, "n"))), keysOf(db)}, []any{"carts@region1", "2", []string{"n"}})
	fails(t, failure(db.Lock(ctx, "lock", lightcone.LockOptions{})), lightcone.ErrInvalidArgument, "ordinary keyspace")
}

// Regression: the tail of a burst moves few bytes, so its calls were abandoned while others completed.
func TestCallsBehindASlowQueueAreNotResent(t *testing.T) {
	t.Setenv("LIGHTCONE_BATCH", "never")
	fresh(t)
	const count = 50
	var commits atomic.Int32
	db := open(t, proxy(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/Commit") {
			time.Sleep(time.Duration(commits.Add(1)) * 100 * time.Millisecond)
		}
		return false
	}))
	results := make(chan error)
	for i := 0; i < count; i++ {
		go func() { results <- failure(db.Commit(ctx, lightcone.Add("n", 1))) }()
	}
	for i := 0; i < count; i++ {
		equal(t, <-results, nil)
	}
	equal(t, commits.Load(), int32(count))
}

// Regression: the application got CANCELLED when the cluster had aborted an attempt.
func TestACommitOutlivesAnAbortedID(t *testing.T) {
	fresh(t)
	var commits atomic.Int32
	db := open(t, proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/Commit") || commits.Add(1) > 2 {
			return false
		}
		return refuse(w, "\x0a\x09CANCELLED\x68\x06") // ACTION_NEW_ID
	}))
	fails(t, failure(db.CommitWithID(ctx, lightcone.NewTxnID(), lightcone.Add("n", 1))), lightcone.ErrCanceled, "")
	value, err := db.Increment(ctx, "n", 1)
	equal(t, []any{value, err, commits.Load()}, []any{int64(1), nil, int32(3)})
}

// Regression: other nodes were tried only once, and then the upload was awaited for half a minute.
func TestAFrozenNodeIsLeftOnceAnotherResponds(t *testing.T) {
	fresh(t)
	frozen, other := newTunnel(t), newTunnel(t)
	db := open(t, frozen.address+","+other.address)
	other.refusals.Store(1 << 30)
	must(db.Put(ctx, "k", make([]byte, 1<<20)))
	other.refusals.Store(2) // one dial, with its test for TLS
	frozen.mute.Store(true)
	short, cancel := context.WithTimeout(ctx, 25*time.Second)
	defer cancel()
	equal(t, failure(db.Put(short, "k", make([]byte, 1<<20))), nil)
}

// Regression: once watches had all streams of a busy connection, every call waited for a minute.
func TestCallsContinueWhenAConnectionIsFull(t *testing.T) {
	direct, db := fresh(t), open(t, proxy(t, func(http.ResponseWriter, *http.Request) bool { return false }))
	short, cancel := context.WithTimeout(ctx, 45*time.Second)
	defer cancel()
	for i := 0; i < proxyStreams; i++ {
		w := must(db.Watch(short, lightcone.Key("k"), lightcone.WatchOptions{}))
		go w.All()
	}
	result := make(chan error, 1)
	go func() { result <- failure(db.Get(short, "k")) }()
	eventually(t, "the read", func() bool { return must(direct.Put(ctx, "k", make([]byte, 100))) != 0 && len(result) > 0 })
	equal(t, <-result, nil)
}

// Regression: renewals competed with the watches for the streams of each new connection.
func TestALockIsRenewedWhileWatchesFillTheConnections(t *testing.T) {
	fresh(t)
	var watched sync.Map // by connection
	var renewals, shared atomic.Int32
	db := open(t, proxy(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/Watch") {
			watched.Store(r.RemoteAddr, true)
		} else if strings.HasSuffix(r.URL.Path, "/Commit") {
			if _, ok := watched.Load(r.RemoteAddr); ok {
				shared.Add(1)
			}
			renewals.Add(1)
		}
		return false
	}))
	lock := must(db.Lock(ctx, "lock", lightcone.LockOptions{}))
	for i := 0; i < 6*proxyStreams; i++ {
		go func() {
			if w, err := db.Watch(ctx, lightcone.Key("k"), lightcone.WatchOptions{}); err == nil {
				w.All()
			}
		}()
	}
	eventually(t, "the renewals", func() bool { return renewals.Load() > 1 || !lock.Held() })
	equal(t, []any{lock.Held(), shared.Load()}, []any{true, int32(0)})
}

// Regression: the error said both "was aborted" and "may have been committed".
func TestALockIsGivenUpIfItsFirstRenewalIsLost(t *testing.T) {
	fresh(t)
	db := open(t, proxy(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/Acquire") {
			time.Sleep(400 * time.Millisecond) // A renewal is due after a third of the TTL.
		} else if strings.HasSuffix(r.URL.Path, "/Commit") {
			panic(http.ErrAbortHandler)
		}
		return false
	}), lightcone.WithTimeout(4*time.Second))
	err := failure(db.TryLock(ctx, "lock", lightcone.LockOptions{TTL: time.Second}))
	fails(t, err, lightcone.ErrDeadlineExceeded, "first renewal")
	equal(t, strings.Contains(err.Error(), "commit"), false)
}

// Regression: the traffic of other calls kept an attempt waiting for 20 times its timeout.
func TestAStuckCallTimesOutOnABusyConnection(t *testing.T) {
	t.Setenv("LIGHTCONE_BATCH", "never")
	fresh(t)
	db := open(t, proxy(t, func(_ http.ResponseWriter, r *http.Request) bool {
		stuck := strings.HasSuffix(r.URL.Path, "/Read")
		if stuck {
			<-r.Context().Done()
		}
		return stuck
	}), lightcone.WithTimeout(6*time.Second))
	short, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- failure(db.Get(short, "k")) }()
	eventually(t, "the read", func() bool { db.Put(ctx, "k", make([]byte, 4000)); return len(result) > 0 })
	fails(t, <-result, lightcone.ErrDeadlineExceeded, "gave up after 6s")
}

// Regression: calls that waited for one key or shard filled the queue, and stopped all others.
func TestStalledCallsDoNotHoldUpTheRest(t *testing.T) {
	fresh(t)
	count := func(ctx context.Context, db *lightcone.DB, key string) error {
		return failure(db.Count(ctx, lightcone.Prefix(key)))
	}
	transact := func(ctx context.Context, db *lightcone.DB, key string) error {
		return failure(db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error { return failure(txn.Get(ctx, key)) }))
	}
	for name, burst := range map[string]struct {
		calls, keySize int
		call           func(context.Context, *lightcone.DB, string) error
	}{"small": {256, 1, count}, "large": {8, 520000, count}, "transactions": {256, 1, transact}} {
		t.Run(name, func(t *testing.T) {
			var stalled atomic.Int32
			db := open(t, proxyWith(t, 4096, func(_ http.ResponseWriter, r *http.Request) bool {
				if r.Header.Get("traceparent") == "" {
					return false
				}
				stalled.Add(1)
				io.Copy(io.Discard, r.Body)
				<-r.Context().Done()
				return true
			}))
			marked, stop := context.WithCancel(lightcone.ContextWithTraceparent(ctx, fmt.Sprintf("00-%032d-%016d-00", 1, 1)))
			defer stop()
			for i := 0; i < burst.calls; i++ {
				go burst.call(marked, db, strings.Repeat("k", burst.keySize))
			}
			eventually(t, "a full window", func() bool { return int(stalled.Load()) >= burst.calls })
			short, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			equal(t, burst.call(short, db, "cold"), nil)
		})
	}
}

// Regression: these idempotent calls failed during an election, because a node cannot advise repeating them.
func TestAdministrativeCallsAreRetried(t *testing.T) {
	emit(fresh(t), "a")
	var seen sync.Map
	db := open(t, proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		_, isRetry := seen.LoadOrStore(r.URL.Path, true)
		if isRetry || !strings.Contains(r.URL.Path, ".Admin/") && !strings.HasSuffix(r.URL.Path, "/Amend") {
			return false
		}
		return refuse(w, "\x0a\x0bUNAVAILABLE\x68\x01") // ACTION_GIVE_UP
	}))
	equal(t, []error{
		failure(db.CreateKeyspace(ctx, lightcone.KeyspaceOptions{})),
		failure(db.CreateTopic(ctx, "mails", lightcone.TopicOptions{MaxDeliveries: 3})),
		failure(db.CancelMessages(ctx, "jobs", "a")),
	}, make([]error, 3))
}

// Regression: one step touched more shards than a commit may, so the range could never be cleared.
func TestARangeOfManySparseShardsIsCleared(t *testing.T) {
	db := must(lightcone.Open("lightcone://"+node+"/wide", lightcone.WithTimeout(patience)))
	defer db.Close()
	for i := 0; i < 260; i++ {
		if i != 100 { // An empty shard is not the end.
			must(db.Put(ctx, fmt.Sprintf("k%03d", i), nil))
		}
	}
	deleted, err := db.Clear(ctx, lightcone.Prefix("k"))
	equal(t, []any{deleted, err, len(keysOf(db))}, []any{int64(259), nil, 0})
}

func TestAnInterruptedTransactionNamesTheRateLimit(t *testing.T) {
	db := fresh(t)
	must(exec.Command(os.Getenv("LIGHTCONE"), "--address", node, "keyspace", "alter", keyspace(), "--max-bandwidth", "2KiB").Output())
	must(db.Commit(ctx, lightcone.Put("debt", make([]byte, 200000))))
	for _, inPause := range []bool{false, true} {
		limited, cancel := context.WithCancel(ctx)
		attempts := 0
		_, err := db.TransactContext(limited, func(_ context.Context, txn *lightcone.Txn) error {
			if attempts++; attempts > 1 {
				cancel()
			}
			if inPause {
				defer time.AfterFunc(100*time.Millisecond, cancel)
			}
			return failure(txn.Get(limited, "a"))
		})
		cancel()
		fails(t, err, context.Canceled, "--max-bandwidth")
	}
}
