// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"lightcone"
)

func TestValuesAndRanges(t *testing.T) {
	db, key := fresh(t), lightcone.MustPack
	buffer := []byte("old")
	put := lightcone.Put(key("a", 1), buffer)
	copy(buffer, "new")
	at := must(db.Commit(ctx, put, lightcone.Put(key("a", 2), nil), lightcone.PutJSON(key("a\x00"), []int{7}), lightcone.AddElement("set", "x")))
	equal(t, [][]byte{must(db.Get(ctx, key("a", 1))), must(db.Get(ctx, key("a", 2))), must(db.Get(ctx, "none"))}, [][]byte{[]byte("old"), {}, nil})
	equal(t, must(lightcone.Elements(must(db.Get(ctx, "set")))), []string{"x"})
	for _, option := range []lightcone.ReadOption{lightcone.Session(), lightcone.Strict(), lightcone.ReadIndex(), lightcone.At(at), lightcone.AtLeast(at)} {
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
	fails(t, failure(db.CreateKeyspace(ctx, lightcone.KeyspaceOptions{TTL: time.Hour})), lightcone.ErrFailedPrecondition, "exists")
	equal(t, []bool{must(db.DeleteTopic(ctx, "jobs", false)), must(db.DeleteTopic(ctx, "jobs", false))}, []bool{true, false})
}

func TestATransactionScansSeveralPagesAndIsSharedByGoroutines(t *testing.T) {
	db := fresh(t)
	must(db.Transact(ctx, func(txn *lightcone.Txn) error {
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
	must(db.Transact(ctx, func(txn *lightcone.Txn) error {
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
		"limit":    func(txn *lightcone.Txn) { txn.Scan(ctx, lightcone.Range{}, lightcone.Limit(0)) },
	} {
		_, err := db.Transact(ctx, func(txn *lightcone.Txn) error {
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
	_, err := remote.Transact(ctx, func(txn *lightcone.Txn) error {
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
			return failure(db.Transact(ctx, func(txn *lightcone.Txn) error {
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
	equal(t, []any{w.Next(), w.Batch().Reset, w.Batch().Changes}, []any{true, true, []lightcone.Change{{Key: "a", Value: []byte("1"), Timestamp: first}}})
	equal(t, []any{w.Next(), w.Batch().Reset, w.Batch().Changes}, []any{true, false, []lightcone.Change{{Key: "a", OldValue: []byte("1"), Timestamp: second}}})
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
	equal(t, []any{lock.Held(), must(db.Leader(ctx, "lock")).Text}, []any{true, "first"})
	must(db.Commit(ctx, lock.Condition(), lightcone.Delete("guarded")))
	equal(t, lock.Unlock(acquiring), nil)
	equal(t, []any{lock.Context().Err(), must(db.Leader(ctx, "lock")) == nil}, []any{context.Canceled, true})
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
