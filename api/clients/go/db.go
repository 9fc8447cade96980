// SPDX-License-Identifier: Apache-2.0

// Package lightcone is the Go client of Lightcone, a sharded transactional database.
//
// A DB retries conflicts, fails over between nodes, and resolves commits whose response was lost.
// Keys are strings, which may hold any bytes. Values are byte slices.
//
// A call ends when its context does, or when it has made no progress for the DB's timeout. A failed
// commit was not applied unless the error is ErrUnknownOutcome. Test for that first, because such
// an error also wraps the context's error if the commit was canceled after it was sent.
package lightcone

import (
	"context"
	"log"
	"net"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

const warningsMax = 100 // distinct texts that are logged

// DB is a handle on one keyspace. It is safe for concurrent use, and one per keyspace is enough.
type DB struct {
	keyspace           string
	batching           string // $LIGHTCONE_BATCH
	timeout            time.Duration
	logf               func(format string, args ...any)
	pool               *pool
	renewals           *pool // for held locks, which must not wait behind streams or bulk data
	calls, txns, feeds *gate
	uploads            *gate                      // for large requests, of which a few fill a window
	home               atomic.Pointer[pb.HomeRef] // never changes once it is set
	latest             atomic.Uint64              // the highest commit or snapshot timestamp seen

	mu        sync.Mutex
	closing   bool
	consumers map[*Consumer]struct{}
	warned    map[string]bool
}

// An Option configures Open.
type Option func(*settings)

type settings struct {
	timeout      time.Duration
	certs, token string
	tokenFile    string
	logf         func(format string, args ...any)
}

// WithTimeout sets how long a call keeps retrying without progress. The default is 30 seconds.
// Resolving a lost commit can take as long again.
func WithTimeout(timeout time.Duration) Option { return func(s *settings) { s.timeout = timeout } }

// WithCerts sets the certificate directory, overriding the URL and $LIGHTCONE_CERTS. Rotated files
// are picked up automatically. The prefix "prefer:" allows nodes without TLS, and "off" uses none.
func WithCerts(dir string) Option { return func(s *settings) { s.certs = dir } }

// WithToken sets the access token, overriding $LIGHTCONE_TOKEN. It is sent only over TLS, and only
// if there is no client certificate.
func WithToken(token string) Option { return func(s *settings) { s.token = token } }

// WithTokenFile is like WithToken for a token in a file, which is reread as the token is renewed.
// It overrides $LIGHTCONE_TOKEN and $LIGHTCONE_TOKEN_FILE.
func WithTokenFile(path string) Option { return func(s *settings) { s.tokenFile = path } }

// WithLogger sends warnings to logf instead of log.Printf. It must be safe for concurrent use.
func WithLogger(logf func(format string, args ...any)) Option {
	return func(s *settings) { s.logf = logf }
}

type traceparentKey struct{}

var traceparentFormat = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`)

// ContextWithTraceparent attaches a W3C trace context to the calls that are made with the result. Their
// outbox messages get it as a header. A malformed one is ignored.
func ContextWithTraceparent(ctx context.Context, traceparent string) context.Context {
	if !traceparentFormat.MatchString(traceparent) {
		return ctx
	}
	return context.WithValue(ctx, traceparentKey{}, traceparent)
}

// Open validates a URL of the form lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR], or
// $LIGHTCONE_URL if it is empty. List the nearest node first. The first call connects, and from
// then on the DB uses only the cluster that it reached.
func Open(url string, options ...Option) (*DB, error) {
	t, err := parseURL(firstOf(url, os.Getenv("LIGHTCONE_URL")))
	if err != nil {
		return nil, err
	}
	s := settings{timeout: 30 * time.Second}
	for _, option := range options {
		option(&s)
	}
	if s.logf == nil {
		s.logf = log.Printf
	}
	s.timeout = shorter(s.timeout, forever)
	if _, err := millis("the timeout", s.timeout, forever); err != nil {
		return nil, err
	}
	batching := firstOf(os.Getenv("LIGHTCONE_BATCH"), "auto")
	if batching != "auto" && batching != "always" && batching != "never" {
		return nil, invalid("LIGHTCONE_BATCH must be auto, always or never, not %q", batching)
	}
	p := &pool{names: t.addresses, lookup: net.DefaultResolver.LookupHost, cluster: new(atomic.Pointer[string]), epoch: new(atomic.Uint64)}
	token, tokenFile := s.token, s.tokenFile
	if token != "" && tokenFile != "" {
		return nil, invalid("expected either WithToken or WithTokenFile, but got both")
	}
	if token == "" && tokenFile == "" {
		if token = os.Getenv("LIGHTCONE_TOKEN"); token == "" {
			tokenFile = os.Getenv("LIGHTCONE_TOKEN_FILE")
		}
	}
	if certs := firstOf(s.certs, t.certs, os.Getenv("LIGHTCONE_CERTS")); certs != "" && certs != "off" {
		if p.credentials, err = newCredentials(certs, token, tokenFile); err != nil {
			return nil, err
		}
	} else if s.token != "" || s.tokenFile != "" {
		return nil, invalid("a token requires TLS: specify a directory that contains ca.crt")
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return &DB{keyspace: t.keyspace, batching: batching, timeout: s.timeout, logf: s.logf, pool: p, renewals: p.twin(),
		calls: newGate(stalledMax), txns: newGate(stalledMax), feeds: newGate(stalledMax), uploads: newGate(gateSlots),
		consumers: map[*Consumer]struct{}{}, warned: map[string]bool{}}, nil
}

// firstOf returns the first value that is not zero.
func firstOf[T comparable](values ...T) (zero T) {
	for _, value := range values {
		if value != zero {
			return value
		}
	}
	return zero
}

// Close closes the consumers, fails the calls in progress, and waits for the DB's goroutines. Locks
// that are still held are lost and left to expire. The error is that of a consumer's Close.
func (db *DB) Close() error {
	db.mu.Lock()
	db.closing = true
	var consumers []*Consumer
	for c := range db.consumers {
		consumers = append(consumers, c)
	}
	db.mu.Unlock()
	for _, c := range consumers {
		c.leave()
	}
	var first error
	for _, c := range consumers {
		if err := c.Close(); first == nil {
			first = err
		}
	}
	db.pool.close()
	db.renewals.close()
	return first
}

// Ping checks that a node of the cluster responds.
func (db *DB) Ping(ctx context.Context) error {
	return public(db.newCall(ctx).ask("Data/Hello", new(pb.HelloRequest), new(pb.HelloResponse)))
}

// Keyspace returns the keyspace's name. In an active-active keyspace, the first read or write chooses
// a home, and from then on this is the home's full name, such as "carts@eu".
func (db *DB) Keyspace() string { return firstOf(db.home.Load().GetKeyspace(), db.keyspace) }

func needsFullName(what string) string {
	return what + " is valid in one home only, so use that home's full name"
}

func (db *DB) observe(timestamp uint64) {
	for seen := db.latest.Load(); seen < timestamp && !db.latest.CompareAndSwap(seen, timestamp); {
		seen = db.latest.Load()
	}
}

// note takes the timestamp and the warning from a response's header, if it has one.
func (db *DB) note(response proto.Message) {
	if r, ok := response.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		db.observe(r.GetHeader().GetCertificate().GetTimestamp())
		db.warn(r.GetHeader().GetWarning())
	}
}

func (db *DB) warn(text string) {
	if text == "" {
		return
	}
	db.mu.Lock()
	isNew := !db.warned[text] && len(db.warned) < warningsMax
	if isNew {
		db.warned[text] = true
	}
	db.mu.Unlock()
	if isNew {
		db.logf("lightcone: %s", text)
	}
}
