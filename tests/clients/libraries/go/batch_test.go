// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"lightcone"
)

func batched(t *testing.T) *lightcone.DB {
	t.Setenv("LIGHTCONE_BATCH", "always")
	return fresh(t)
}

func hasBatch() bool { return strings.Contains(stacks(), "lightcone.(*batch)") }

func TestIdiomsOnASharedStream(t *testing.T) {
	t.Setenv("LIGHTCONE_BATCH", "always")
	t.Run("values", TestValuesAndRanges)
	t.Run("pages", TestATransactionScansSeveralPagesAndIsSharedByGoroutines)
	t.Run("goroutine", TestAGoroutineThatOutlivesItsTransaction)
	t.Run("doubt", TestACommitThatIsCanceledAfterItWasSentIsInDoubt)
	t.Run("close", TestCloseEndsEverything)
	t.Run("panic", TestAPanicRollsBack)
	t.Run("outcomes", TestOutcomesAreHonestWhileCallsAreCanceledAndTheDBCloses)
	t.Run("traces", TestTracesAndTopicOptionsReachTheNode)
}

func TestEachCallerGetsItsOwnReply(t *testing.T) {
	db, results := batched(t), make(chan bool)
	for g := 0; g < 32; g++ {
		go func(key string, size int) {
			value, ok := strings.Repeat(key, size), true
			must(db.Put(ctx, key, []byte(value)))
			for i := 0; i < 10; i++ {
				short, cancel := context.WithTimeout(ctx, 20*time.Microsecond<<i)
				missing, _ := db.Get(short, "missing")
				cancel()
				ok = ok && missing == nil && string(must(db.Get(ctx, key))) == value
			}
			results <- ok
		}(fmt.Sprint(g), 1<<(g%18))
	}
	for g := 0; g < 32; g++ {
		equal(t, <-results, true)
	}
}

func TestAStreamIsOpenOnlyWhileTheClientIsBusy(t *testing.T) {
	db := fresh(t)
	must(db.Get(ctx, "k"))
	equal(t, hasBatch(), false)
	eventually(t, "a stream", func() bool {
		for i := 0; i < 50; i++ {
			go db.Get(ctx, "k")
		}
		return must(db.Get(ctx, "k")) == nil && hasBatch()
	})
	eventually(t, "its end", func() bool { return !hasBatch() })
}

func TestACanceledTransactionUnlocksWhileItsFunctionRuns(t *testing.T) {
	db := batched(t)
	canceled, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	lock := func(_ context.Context, txn *lightcone.Txn) error {
		return failure(txn.Get(ctx, "k", lightcone.ForUpdate()))
	}
	fails(t, failure(db.TransactContext(canceled, func(_ context.Context, txn *lightcone.Txn) error {
		equal(t, lock(ctx, txn), nil)
		cancel()
		must(db.TransactContext(lightcone.OutsideTransaction(ctx), lock))
		return txn.Put("k", nil)
	})), lightcone.ErrCanceled, "")
	equal(t, len(keysOf(db)), 0)
}

func TestATransactionOutgrowsItsSharedStream(t *testing.T) {
	db := batched(t)
	must(db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error {
		_, err := txn.Get(ctx, "k")
		for i := 0; i < 5; i++ {
			txn.Put(fmt.Sprint(i), make([]byte, 1<<20))
		}
		return err
	}))
	equal(t, must(db.Count(ctx, lightcone.Range{})), int64(5))
}

func TestAStreamThatAProxyHoldsOrCutsIsReplaced(t *testing.T) {
	batched(t)
	var streams atomic.Int32
	db := open(t, proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/Batch") || streams.Add(1) > 2 {
			return false
		}
		if r.Body.Read(make([]byte, 1)); streams.Load() == 1 {
			io.Copy(io.Discard, r.Body)
		}
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		return true
	}))
	equal(t, []any{must(db.Increment(ctx, "n", 1)), streams.Load() > 2}, []any{int64(1), true})
}

// Regression: a stream took any number of calls, but a node stops reading one that has too many.
func TestStalledCallsDoNotPileUpOnOneStream(t *testing.T) {
	batched(t)
	var total atomic.Int32
	var overfull atomic.Bool
	db := open(t, proxy(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/Batch") {
			return false
		}
		for calls, header := 0, make([]byte, 5); failure(io.ReadFull(r.Body, header)) == nil; {
			message, _ := io.ReadAll(io.LimitReader(r.Body, int64(binary.BigEndian.Uint32(header[1:]))))
			added := strings.Count(string(message), "stalled")
			if calls += added; calls > 1024 {
				overfull.Store(true)
			}
			total.Add(int32(added))
		}
		return true
	}))
	for i := 0; i < 400; i++ { // Each kind has its own queue.
		go db.Get(ctx, "stalled")
		go db.Scan(ctx, lightcone.Prefix("stalled"), lightcone.Limit(1)).All()
		go db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error { return failure(txn.Get(ctx, "stalled")) })
	}
	eventually(t, "all calls", func() bool { return total.Load() >= 1200 })
	equal(t, overfull.Load(), false)
}

// Regression: each retry opened another Batch stream.
func TestAProxyWithoutBatchGetsSeparateCalls(t *testing.T) {
	direct := batched(t)
	var streams atomic.Int32
	address := proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/Batch") || streams.Add(1) > 3 {
			return false
		}
		r.Body.Read(make([]byte, 1))
		http.NotFound(w, r) // gRPC reports UNIMPLEMENTED.
		return true
	})
	must(open(t, address).Increment(ctx, "n", 1))
	must(open(t, address).TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error { return txn.Put("k", nil) }))
	equal(t, []any{streams.Load(), keysOf(direct)}, []any{int32(2), []string{"k", "n"}})
}

// Regression: the end of the stream counted as a failure, so each such scan moved to another node.
func TestAScanEndsAtItsLimit(t *testing.T) {
	must(fresh(t).Commit(ctx, lightcone.Put("a", nil), lightcone.Put("b", nil)))
	var scans atomic.Int32
	db := open(t, proxy(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/Scan") {
			scans.Add(1)
		}
		return false
	}))
	equal(t, []any{len(must(db.Scan(ctx, lightcone.Range{}, lightcone.Limit(1)).All())), scans.Load()}, []any{1, int32(1)})
}

// spread makes enough calls for the client to look for another node, and waits for its choice.
func spread(t *testing.T, db *lightcone.DB) {
	results := make(chan error)
	for i := 0; i < 1100; i++ {
		go func() { results <- failure(db.Get(ctx, "k")) }()
	}
	for i := 0; i < 1100; i++ {
		equal(t, <-results, nil)
	}
	eventually(t, "its choice", func() bool { return !strings.Contains(stacks(), "considerMove") })
}

const fleetingName = "nodes.test."

var lookups atomic.Int32 // of fleetingName

// Replaces DNS with a fake in which only the first lookup of fleetingName finds an address.
func init() {
	answer := func(server net.Conn) {
		defer server.Close()
		var m dnsmessage.Message
		query := make([]byte, 512)
		if size, err := server.Read(query); err != nil || m.Unpack(query[2:size]) != nil {
			return
		}
		m.Response, m.Authoritative = true, true
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA && q.Name.String() == fleetingName && lookups.Add(1) == 1 {
			header := dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}
			m.Answers = []dnsmessage.Resource{{Header: header, Body: &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}}}}
		}
		reply := must(m.Pack())
		server.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go answer(server)
		return client, nil
	}}
}

// Regression: a search that found nothing was repeated every 1,000 calls.
func TestAClientLooksForAPeerOnlyOnce(t *testing.T) {
	fresh(t)
	lookups.Store(0)
	db := open(t, strings.Replace(newTunnel(t).address, "127.0.0.1", fleetingName, 1))
	spread(t, db)
	eventually(t, "a search", func() bool { return lookups.Load() > 1 })
	before := lookups.Load()
	spread(t, db)
	equal(t, lookups.Load(), before)
}

func TestAClientReturnsToTheNodeThatItSpreadTo(t *testing.T) {
	fresh(t)
	var latest atomic.Value
	var down atomic.Bool
	route := func(name string) string {
		return proxy(t, func(w http.ResponseWriter, r *http.Request) bool {
			if name == "peer" && down.Load() {
				return refuse(w, "\x0a\x0bUNAVAILABLE\x68\x03") // ACTION_NEXT_NODE
			} else if strings.HasSuffix(r.URL.Path, "/Count") {
				latest.Store(name)
			}
			return false
		})
	}
	addresses := route("first") + "," + route("peer") + "," + route("peer") + "," + route("peer")
	var db *lightcone.DB
	uses := func(name string) bool { must(db.Count(ctx, lightcone.Range{})); return latest.Load() == name }
	eventually(t, "a client that moves", func() bool {
		down.Store(true)
		db = open(t, addresses)
		equal(t, uses("first"), true)
		down.Store(false)
		spread(t, db)
		return uses("peer")
	})
	down.Store(true)
	equal(t, uses("first"), true)
	down.Store(false)
	eventually(t, "the return", func() bool { return uses("peer") })
}
