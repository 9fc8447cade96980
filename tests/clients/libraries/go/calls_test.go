// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lightcone"
)

func TestValuesAndRanges(t *testing.T) {
	db, key := fresh(t), lightcone.MustPack
	buffer := []byte("old")
	put := lightcone.Put(key("a", 1), buffer)
	copy(buffer, "new")
	at := must(db.Commit(ctx, put, lightcone.Put(key("a", 2), nil), lightcone.PutJSON(key("a\x00"), []int{7})))
	equal(t, [][]byte{must(db.Get(ctx, key("a", 1))), must(db.Get(ctx, key("a", 2))), must(db.Get(ctx, "none"))}, [][]byte{[]byte("old"), {}, nil})
	for _, option := range []lightcone.ReadOption{{}, lightcone.At(at)} {
		var numbers []int
		equal(t, []any{must(db.GetJSON(ctx, key("a\x00"), &numbers, option)), numbers}, []any{true, []int{7}})
	}
	equal(t, must(db.GetJSON(ctx, "none", new(int), lightcone.MaxStaleness(time.Second))), false)
	fails(t, failure(db.GetJSON(ctx, key("a", 1), new(int))), lightcone.ErrInvalidArgument, "as JSON")
	tuples := lightcone.TuplePrefix(key("a"))
	for want, r := range []lightcone.Range{tuples.Before(key("a")), tuples.After(key("a", 1)), tuples, lightcone.Prefix(key("a"))} {
		equal(t, []int{int(must(db.Count(ctx, r))), len(must(db.Scan(ctx, r).All()))}, []int{want, want})
	}
	fails(t, failure(db.Scan(ctx, tuples.From(key(1))).All()), lightcone.ErrInvalidArgument, "outside")
	fails(t, failure(db.Clear(ctx, lightcone.Prefix(""))), lightcone.ErrInvalidArgument, "unbounded")
	equal(t, []bool{must(db.CreateKeyspace(ctx, lightcone.KeyspaceOptions{})), must(db.CreateTopic(ctx, "jobs", lightcone.TopicOptions{}))}, []bool{false, false})
	fails(t, failure(db.Increment(ctx, "n", 2, lightcone.Min(0), lightcone.Max(1))), lightcone.ErrConditionFailed, `"n": the counter would go out of bounds`)
	sell := func(_ context.Context, txn *lightcone.Txn) error {
		return txn.Write(lightcone.Add(key("stock", 7), -1, lightcone.Min(0)))
	}
	fails(t, failure(db.TransactContext(ctx, sell)), lightcone.ErrConditionFailed, "[stock 7]: the counter would go out of bounds")
	fails(t, failure(db.Increment(ctx, "n", 2, lightcone.Min(3), lightcone.Max(1))), lightcone.ErrInvalidArgument, "")
}

func TestATransactionScansSeveralPagesAndIsSharedByGoroutines(t *testing.T) {
	db := fresh(t)
	must(db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error {
		var writers sync.WaitGroup
		for g := 0; g < 5; g++ {
			writers.Add(1)
			go func(g int) {
				defer writers.Done()
				must(txn.Get(ctx, "other"))
				for i := 0; i < 500; i++ {
					txn.Put(fmt.Sprintf("%d/%03d", g, i), nil)
				}
			}(g)
		}
		writers.Wait()
		return nil
	}))
	must(db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error {
		equal(t, len(must(txn.Scan(ctx, lightcone.Range{}).All())), 2500)
		rows := must(txn.Scan(ctx, lightcone.Range{}, lightcone.Reverse(), lightcone.Limit(1500)).All())
		equal(t, []any{len(rows), rows[1499].Key}, []any{1500, "2/000"})
		return nil
	}))
}

func TestAnIgnoredErrorFailsTheTransaction(t *testing.T) {
	db := fresh(t)
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	for want, ignored := range map[string]func(*lightcone.Txn){
		"chan":     func(txn *lightcone.Txn) { txn.PutJSON("credit", make(chan int)) },
		"4096":     func(txn *lightcone.Txn) { txn.Get(ctx, strings.Repeat("k", 4097)) },
		"canceled": func(txn *lightcone.Txn) { txn.Get(canceled, "credit") },
		"as JSON":  func(txn *lightcone.Txn) { txn.GetJSON(ctx, "debit", new(int)) },
		"limit":    func(txn *lightcone.Txn) { txn.Scan(ctx, lightcone.Range{}, lightcone.Limit(0)) },
	} {
		_, err := db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error {
			txn.Put("debit", nil)
			ignored(txn)
			return nil
		})
		equal(t, []any{strings.Contains(fmt.Sprint(err), want), keysOf(db)}, []any{true, []string(nil)})
	}
}

func TestAGoroutineThatOutlivesItsTransaction(t *testing.T) {
	logged := make(chan string, 9)
	db, tunnel := fresh(t), newTunnel(t)
	remote := open(t, tunnel.address, lightcone.WithLogger(func(format string, args ...any) { logged <- fmt.Sprintf(format, args...) }))
	late := make(chan error, 2)
	_, err := remote.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error {
		must(txn.Get(ctx, "debit"))
		tunnel.mute.Store(true)
		go func() {
			late <- failure(txn.Get(ctx, "credit"))
			late <- txn.Put("credit", nil)
		}()
		eventually(t, "the read", func() bool { return strings.Contains(stacks(), "(*Txn).exchange") })
		return txn.Put("debit", nil)
	})
	fails(t, err, lightcone.ErrFailedPrecondition, "goroutine")
	fails(t, <-late, lightcone.ErrFailedPrecondition, "has ended")
	fails(t, <-late, lightcone.ErrFailedPrecondition, "has ended")
	equal(t, []any{strings.Contains(<-logged, "not applied"), keysOf(db)}, []any{true, []string(nil)})
}

func TestACommitThatIsCanceledAfterItWasSentIsInDoubt(t *testing.T) {
	db := fresh(t)
	for key, commit := range map[string]func(context.Context, *lightcone.DB, *tunnel) error{
		"commit": func(ctx context.Context, db *lightcone.DB, tunnel *tunnel) error {
			tunnel.mute.Store(true)
			return failure(db.Put(ctx, "commit", nil))
		},
		"transact": func(ctx context.Context, db *lightcone.DB, tunnel *tunnel) error {
			return failure(db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error {
				must(txn.Get(ctx, "transact"))
				tunnel.mute.Store(true)
				return txn.Put("transact", nil)
			}))
		},
	} {
		tunnel, result := newTunnel(t), make(chan error)
		remote := open(t, tunnel.address)
		equal(t, remote.Ping(ctx), nil)
		canceled, cancel := context.WithCancel(ctx)
		go func() { result <- commit(canceled, remote, tunnel) }()
		eventually(t, "the commit", func() bool { return must(db.Get(ctx, key)) != nil })
		cancel()
		var unknown *lightcone.Error
		equal(t, errors.As(<-result, &unknown), true)
		fails(t, unknown, lightcone.ErrUnknownOutcome, "")
		equal(t, []bool{errors.Is(unknown, context.Canceled), errors.Is(unknown, lightcone.ErrCanceled)}, []bool{true, false})
		equal(t, must(db.Settle(ctx, unknown.TxnID, unknown.Key)), must(db.GetRow(ctx, key)).Version)
		fails(t, failure(db.Put(canceled, "unsent", nil)), lightcone.ErrCanceled, "")
	}
	equal(t, keysOf(db), []string{"commit", "transact"})
}

func TestAWatchStartsWithTheRowsAndEndsWithItsContext(t *testing.T) {
	db := fresh(t)
	first := must(db.Put(ctx, "a", []byte("1")))
	watching, cancel := context.WithCancel(ctx)
	w := must(db.Watch(watching, lightcone.Range{}, lightcone.WatchOptions{Initial: true, OldValues: true}))
	second := must(db.Delete(ctx, "a"))
	equal(t, []any{w.Next(), w.Item().Reset, w.Item().Changes}, []any{true, true, []lightcone.Change{{Key: "a", Value: []byte("1"), Timestamp: first}}})
	equal(t, []any{w.Next(), w.Item().Reset, w.Item().Changes}, []any{true, false, []lightcone.Change{{Key: "a", OldValue: []byte("1"), Timestamp: second}}})
	go cancel()
	equal(t, w.Next(), false)
	fails(t, w.Err(), context.Canceled, "")
	w = must(db.Watch(ctx, lightcone.Key("a"), lightcone.WatchOptions{}))
	go w.Close()
	equal(t, []any{w.Next(), w.Err()}, []any{false, nil})
}

func TestALockAndItsContexts(t *testing.T) {
	db := fresh(t)
	acquiring, cancel := context.WithCancel(ctx)
	lock := must(db.Lock(acquiring, "lock", lightcone.LockOptions{Text: "first", TTL: time.Hour}))
	cancel()
	waiting, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	err := failure(db.Lock(waiting, "lock", lightcone.LockOptions{}))
	fails(t, err, context.DeadlineExceeded, "")
	fails(t, failure(db.TryLock(ctx, "lock", lightcone.LockOptions{})), lightcone.ErrConditionFailed, "first")
	holders := db.Observe(ctx, "lock")
	equal(t, []any{lock.Held(), holders.Next(), holders.Item().Text}, []any{true, true, "first"})
	must(db.Commit(ctx, lock.Condition(), lightcone.Delete("guarded")))
	equal(t, lock.Unlock(acquiring), nil)
	equal(t, []any{lock.Context().Err(), holders.Next(), holders.Item() == nil}, []any{context.Canceled, true, true})
	fails(t, failure(db.Commit(ctx, lock.Condition(), lightcone.Delete("guarded"))), lightcone.ErrConditionFailed, "lock")
}

func TestCloseEndsEverything(t *testing.T) {
	db := fresh(t)
	must(db.Commit(ctx, lightcone.Emit("jobs", "k", nil)))
	lock := must(db.Lock(ctx, "lock", lightcone.LockOptions{TTL: time.Hour}))
	watcher, observer := must(db.Watch(ctx, lightcone.Key("k"), lightcone.WatchOptions{})), db.Observe(ctx, "lock")
	consumer := must(db.Consume(ctx, "jobs", lightcone.ConsumeOptions{}))
	equal(t, []any{observer.Next(), consumer.Next(), consumer.Message().Ack()}, []any{true, true, nil})
	results := make(chan error)
	go func() { watcher.Next(); results <- watcher.Err() }()
	go func() { observer.Next(); results <- observer.Err() }()
	go func() { results <- failure(db.Lock(ctx, "lock", lightcone.LockOptions{})) }()
	go func() { results <- db.Work(ctx, "jobs", lightcone.WorkOptions{}, idle) }()
	equal(t, db.Close(), nil)
	for i := 0; i < 4; i++ {
		fails(t, <-results, lightcone.ErrCanceled, "closed")
	}
	fails(t, failure(db.Get(ctx, "k")), lightcone.ErrCanceled, "closed")
	fails(t, consumer.Message().Ack(), lightcone.ErrFailedPrecondition, "closed")
	equal(t, []any{lock.Held(), consumer.Next(), must(open(t, node).Backlog(ctx, "jobs")).Pending}, []any{false, false, int64(0)})
}

func TestAForgottenIteratorEndsItsStream(t *testing.T) {
	db := fresh(t)
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		must(db.Put(ctx, key, make([]byte, 1<<20)))
	}
	streams := func() int { return strings.Count(stacks(), "lightcone.(*call).open.func") }
	rows, watcher, observer := db.Scan(ctx, lightcone.Range{}), must(db.Watch(ctx, lightcone.Key("k"), lightcone.WatchOptions{})), db.Observe(ctx, "lock")
	equal(t, []bool{rows.Next(), observer.Next()}, []bool{true, true})
	eventually(t, "the streams", func() bool { return streams() == 3 })
	runtime.KeepAlive([]any{rows, watcher, observer})
	eventually(t, "the streams to end", func() bool { runtime.GC(); return streams() == 0 })
}

// Regression: the error named the first key, even if it was only tested. Settle needs a write grant for it.
func TestAnUnknownOutcomeNamesAWrittenKey(t *testing.T) {
	db, tunnel, result := fresh(t), newTunnel(t), make(chan error)
	remote := open(t, tunnel.address)
	equal(t, remote.Ping(ctx), nil)
	canceled, cancel := context.WithCancel(ctx)
	tunnel.mute.Store(true)
	go func() {
		result <- failure(remote.Commit(canceled, lightcone.IfAbsent("tested"), lightcone.Put("written", nil)))
	}()
	eventually(t, "the commit", func() bool { return must(db.Get(ctx, "written")) != nil })
	cancel()
	equal(t, (<-result).(*lightcone.Error).Key, "written")
}

// Regression: the outer transactions took all slots of the queue, and the inner ones waited for them.
func TestNestedTransactionsDoNotDeadlock(t *testing.T) {
	const count = 256
	db, results := fresh(t), make(chan error)
	var started sync.WaitGroup
	started.Add(count)
	for i := 0; i < count; i++ {
		go func() {
			results <- failure(db.TransactContext(ctx, func(_ context.Context, _ *lightcone.Txn) error {
				started.Done()
				started.Wait()
				read := func(ctx context.Context, txn *lightcone.Txn) error { return failure(txn.Get(ctx, "k")) }
				return failure(db.TransactContext(lightcone.OutsideTransaction(ctx), read))
			}))
		}()
	}
	for i := 0; i < count; i++ {
		equal(t, <-results, nil)
	}
}

func TestAPanicRollsBack(t *testing.T) {
	db := fresh(t)
	defer func() {
		equal(t, recover(), "bad luck")
		must(db.Put(ctx, "locked", nil))
		equal(t, keysOf(db), []string{"locked"})
	}()
	db.TransactContext(ctx, func(_ context.Context, txn *lightcone.Txn) error {
		txn.Put("debit", nil)
		must(txn.Get(ctx, "locked", lightcone.ForUpdate()))
		panic("bad luck")
	})
}

func TestOutcomesAreHonestWhileCallsAreCanceledAndTheDBCloses(t *testing.T) {
	db, remote := fresh(t), open(t, node)
	var applied, calls atomic.Int64
	var callers sync.WaitGroup
	call := func(i int64) (err error) {
		short, cancel := context.WithTimeout(ctx, 50*time.Microsecond<<(i%13))
		defer cancel()
		if i%2 == 0 {
			return failure(remote.Commit(short, lightcone.Add("n", 1)))
		}
		return failure(remote.TransactContext(short, func(_ context.Context, txn *lightcone.Txn) error {
			txn.Get(short, "other")
			return txn.Write(lightcone.Add("n", 1))
		}))
	}
	for g := 0; g < 8; g++ {
		callers.Add(1)
		go func() {
			defer callers.Done()
			for i := calls.Add(1); i < 650 || applied.Load() == 0; i = calls.Add(1) {
				if i > 600 && applied.Load() > 0 {
					remote.Close()
				}
				var e *lightcone.Error
				if err := call(i); !errors.As(err, &e) || e.Status == lightcone.ErrUnknownOutcome && must(db.Settle(ctx, e.TxnID, e.Key)) != 0 {
					applied.Add(1)
				}
			}
		}()
	}
	callers.Wait()
	equal(t, must(db.Increment(ctx, "n", 0)), applied.Load())
}

func TestTracesAndTopicOptionsReachTheNode(t *testing.T) {
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	db := fresh(t)
	equal(t, db.Ping(lightcone.ContextWithTraceparent(ctx, "bad\n")), nil)
	equal(t, must(db.CreateTopic(ctx, "mails", lightcone.TopicOptions{MaxDeliveries: 1, Visibility: time.Minute})), true)
	var id lightcone.TxnID
	committed := must(db.TransactContext(lightcone.ContextWithTraceparent(ctx, parent), func(_ context.Context, txn *lightcone.Txn) error {
		id = txn.ID()
		return txn.Write(lightcone.Emit("mails", "k", nil))
	}))
	equal(t, must(db.Settle(ctx, id, "k")), committed)
	consumer := must(db.Consume(ctx, "mails", lightcone.ConsumeOptions{}))
	equal(t, []any{consumer.Next(), consumer.Message().Headers["traceparent"], consumer.Message().Retry(0)}, []any{true, parent, nil})
	eventually(t, "the dead letter", func() bool { return must(db.Backlog(ctx, "mails")).Dead == 1 })
}
