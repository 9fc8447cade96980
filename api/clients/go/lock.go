// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"strings"
	"sync"
	"time"

	"lightcone/internal/pb"
)

const (
	acquireWaitMax = 10 * time.Second // per request
	undoTimeout    = 2 * time.Second
	renewalPause   = 100 * time.Millisecond
	noLocks        = "locks and elections need an ordinary keyspace, because each region would have its own owner"
)

// LockOptions configures DB.Lock and DB.TryLock.
type LockOptions struct {
	// TTL is how long the lock outlives an owner that has crashed: 100ms to 24h. The default is 15s.
	TTL time.Duration
	// Text describes the owner to observers, in up to 1024 bytes. In an election, it is typically
	// the candidate's address.
	Text string
	// Wait makes Lock fail with ErrLockBusy after this long. By default it waits until ctx ends.
	Wait time.Duration
}

// Lock is an acquired lock, which is renewed in the background. It is safe for concurrent use.
//
// A lock can be lost at any time. To prevent stale writes, add Condition to your commits, or have
// other systems check Token.
type Lock struct {
	db    *DB
	key   string
	value []byte
	token Timestamp
	ttl   time.Duration

	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex
	renewed time.Time // when the last successful renewal was first sent
}

// Lock waits for a lock and acquires it. To run an election, have each candidate call Lock, and
// follow the winner with Observe. Once the lock is held, ctx has no effect on it.
func (db *DB) Lock(ctx context.Context, key string, options LockOptions) (*Lock, error) {
	options.Wait = shorter(firstOf(options.Wait, forever), forever)
	if _, err := millis("Wait", options.Wait, forever); err != nil {
		return nil, err
	}
	return db.lock(ctx, key, options)
}

// TryLock acquires a lock, or fails with ErrLockBusy if it has an owner.
func (db *DB) TryLock(ctx context.Context, key string, options LockOptions) (*Lock, error) {
	if options.Wait != 0 {
		return nil, invalid("TryLock does not wait; use Lock")
	}
	return db.lock(ctx, key, options)
}

func (db *DB) newLockCall(ctx context.Context) (*call, *Error) {
	c := db.newCall(ctx)
	if c.urgent, c.noHome = true, noLocks; strings.Contains(db.keyspace, "@") {
		return c, invalid("keyspace %q is active-active: %s", db.keyspace, noLocks)
	}
	return c, nil
}

func (db *DB) lock(ctx context.Context, key string, options LockOptions) (*Lock, error) {
	options.TTL = firstOf(options.TTL, 15*time.Second)
	ttl, err := millis("the TTL", options.TTL, 24*time.Hour)
	if err = firstOf(err, checkBypass(ctx)); err != nil {
		return nil, err
	}
	for end := time.Now().Add(options.Wait); ; {
		request := &pb.AcquireRequest{Key: []byte(key), Owner: random(10), Text: []byte(options.Text), TtlMs: ttl}
		if wait := shorter(time.Until(end), acquireWaitMax); wait > 0 {
			request.WaitMs = uint32(wait.Milliseconds()) + 1
		}
		l := &Lock{db: db, key: key, ttl: options.TTL}
		if err = l.acquire(ctx, request); err == nil {
			return l, nil
		}
		if err.Status != ErrLockBusy && !err.retryable() || !time.Now().Before(end) {
			return nil, withoutDoubt(err)
		}
		if err.Status != ErrLockBusy || l.token != 0 { // After a lost race, the node's queue waits for this call.
			sleep(ctx.Done(), jitter(4))
		}
	}
}

// acquire makes one attempt, and starts the renewals if it succeeds.
func (l *Lock) acquire(ctx context.Context, request *pb.AcquireRequest) *Error {
	c, err := l.db.newLockCall(ctx)
	if err != nil {
		return err
	}
	id, response := NewTxnID(), new(pb.AcquireResponse)
	request.TxnId, c.hold, l.renewed = id[:], time.Duration(request.WaitMs)*time.Millisecond, time.Now()
	if err := c.restart(c.timeout).ask("Data/Acquire", request, response); err != nil {
		if c.inDoubt {
			l.undo(ctx, id)
		}
		return err
	}
	busy := errorf(ErrLockBusy, "lock %q is held by %s", l.key, strings.TrimSpace(
		firstOf(response.Holder.GetOwner(), "another owner")+" "+string(response.Holder.GetText())))
	if busy.Key = l.key; response.Token == 0 {
		return busy
	}
	l.token, l.value = Timestamp(response.Token), response.Value
	l.db.observe(response.Token)
	l.db.renewals.warm(l.db.pool)
	if l.remaining() < l.ttl*2/3 { // The TTL started at an unknown time during the wait.
		l.renewed = time.Now()
		if err := l.commit(ctx, l.db.timeout, Put(l.key, l.value, TTL(l.ttl))); err != nil && err.Status != ErrConditionFailed {
			_ = l.commit(detached{ctx}, undoTimeout, Delete(l.key))
			if err.Status == ErrUnknownOutcome {
				_, last, _ := strings.Cut(err.Message, ": ") // The renewal's outcome does not matter to the caller.
				err = nodeError(ErrDeadlineExceeded, err.Address, "lock %q was given up because its first renewal was not confirmed, "+
					"and may stay taken until its TTL ends; last error: %s", l.key, last)
			}
			return err
		} else if err != nil || l.remaining() <= 0 {
			busy.Message = "the lock expired before the node responded; its TTL is too short"
			return busy
		}
	}
	l.ctx, l.cancel = context.WithCancel(l.db.pool.ctx)
	if !l.db.pool.spawn(l.renew) {
		return errClosed()
	}
	return nil
}

// undo frees the lock if an interrupted request took it. If that fails, the lock expires.
func (l *Lock) undo(ctx context.Context, id TxnID) {
	c, _ := l.db.newLockCall(detached{ctx})
	if status, _ := c.restart(undoTimeout).settle(id, l.key); status.GetResult() == pb.CommitResult_COMMIT_RESULT_COMMITTED {
		_, _ = c.commit(nil, []Op{IfVersion(l.key, Timestamp(status.Timestamp)), Delete(l.key)}, false)
	}
}

func (l *Lock) commit(ctx context.Context, timeout time.Duration, op Op) *Error {
	c, _ := l.db.newLockCall(ctx)
	c.pool = l.db.renewals
	_, err := c.restart(timeout).commit(nil, []Op{l.Condition(), op}, false)
	return err
}

// remaining also consults the wall clock, because the monotonic one stops while the machine sleeps.
func (l *Lock) remaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return shorter(l.ttl-time.Since(l.renewed), l.ttl-time.Since(l.renewed.Round(0)))
}

func (l *Lock) renew() {
	defer l.cancel()
	for l.Held() {
		sent, left := time.Now(), l.remaining()
		if due := left - l.ttl*2/3; due > 0 {
			sleep(l.ctx.Done(), shorter(due, time.Second))
			continue
		}
		ctx, cancel := context.WithTimeout(l.ctx, left)
		err := l.commit(ctx, left, Put(l.key, l.value, TTL(l.ttl)))
		cancel()
		switch {
		case err == nil && l.Held(): // A response after the deadline revives nothing.
			l.mu.Lock()
			l.renewed = sent
			l.mu.Unlock()
		case err == nil || err.Status == ErrConditionFailed || err.Status == ErrNotFound:
			return
		default:
			sleep(l.ctx.Done(), shorter(renewalPause, l.remaining()))
		}
	}
}

// Token returns the fencing token, which is greater than that of any previous owner.
func (l *Lock) Token() uint64 { return uint64(l.token) }

// Condition returns a condition that holds while this owner has the lock.
func (l *Lock) Condition() Op { return IfEquals(l.key, l.value) }

// Held reports whether the lock is neither lost nor released. It is checked locally.
func (l *Lock) Held() bool {
	if l.remaining() <= 0 {
		l.cancel()
	}
	return l.ctx.Err() == nil
}

// Context returns a context that ends when the lock is lost or released. Run the guarded work in it.
func (l *Lock) Context() context.Context { return l.ctx }

// Unlock releases the lock, even if ctx has ended, so it can be deferred. It fails with
// ErrConditionFailed if the lock was already gone. After any other error, the lock expires.
func (l *Lock) Unlock(ctx context.Context) error {
	l.cancel()
	err := l.commit(detached{ctx}, shorter(l.ttl+undoTimeout, l.db.timeout), Delete(l.key))
	if err != nil && err.Status == ErrConditionFailed {
		err.Message = "the lock was already lost or released"
	}
	return public(err)
}

// Holder is the owner of a lock, or the leader of an election.
type Holder struct {
	Owner string // unique to each acquisition
	Text  string
}

// Observe follows a lock or an election. It yields the current holder at once, and then each new
// one, or nil while the lock is free. A holder that lasts only briefly may be skipped.
func (db *DB) Observe(ctx context.Context, key string) *Iterator[*Holder] {
	c, err := db.newLockCall(ctx)
	if err != nil {
		return noItems[*Holder](err)
	}
	c.hold = heartbeat
	f, owner, started := newFeed(c, "Data/Observe", &pb.ObserveRequest{Key: []byte(key)}), "", false
	return iterate(f.close, func(holder **Holder) (bool, *Error) {
		for response := new(pb.ObserveResponse); f.next(response); {
			if h := response.Holder; !started || h.GetOwner() != owner {
				if started, owner, *holder = true, h.GetOwner(), nil; h != nil {
					*holder = &Holder{h.Owner, string(h.Text)}
				}
				return true, nil
			}
		}
		return false, f.err
	})
}
