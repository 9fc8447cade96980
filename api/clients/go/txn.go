// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

const (
	pageRows          = 1000
	writeBytesMax     = 1 << 20     // per request
	writeMutationsMax = 1000        // per request
	txnBytesMax       = 64 << 20    // buffered between reads; more than a node accepts
	txnIdleMax        = time.Second // until a function that does not read gives up its slot
)

// Txn is one attempt of a transaction. Its reads see one snapshot plus its own writes. Goroutines
// may share it, but all must finish before the transaction function returns.
//
// Once any of its methods has failed, the attempt cannot commit, even if the error is ignored.
type Txn struct {
	id   TxnID
	idle *time.Timer // runs while the function is not waiting for a node

	turn sync.Mutex // of the callers of exclusively, and taken before the other two

	exchanging sync.Mutex // guards the next four fields, and is taken before mu
	call       *call
	roundTrip  roundTrip // nil until the first exchange
	retry      []byte    // the node's token for the next attempt
	commitSent bool

	mu         sync.Mutex
	writes     []*pb.Mutation // not sent yet
	guarded    []*pb.Mutation // all that can fail like a condition
	writeBytes int
	conditions []*pb.Condition
	written    string // any key written
	hasOps     bool
	pages      []*pb.ScanUse // one per scan request; nil once the page was read to its end
	active     int           // reads in progress
	ended      bool
	failure    *Error
}

// TransactContext runs fn in a serializable transaction, and returns the commit timestamp, or 0 if fn
// only read. After a conflict or a failover it runs fn again, so fn must have no other side effects.
// If fn returns an error, nothing is written and TransactContext returns that error.
//
// fn must use its Txn. A read or write on a DB fails with ErrFailedPrecondition if it is made on fn's
// goroutine or with fn's context, unless its context comes from OutsideTransaction.
func (db *DB) TransactContext(ctx context.Context, fn func(context.Context, *Txn) error) (Timestamp, error) {
	return db.transact(ctx, func(t *Txn) error { return runFunction(ctx, t, fn) })
}

// transact trusts fn to use only its Txn.
func (db *DB) transact(ctx context.Context, fn func(*Txn) error) (Timestamp, error) {
	if err := checkBypass(ctx); err != nil {
		return 0, err
	}
	c, id := db.newCall(ctx), NewTxnID()
	slots, refusal := db.txns.enter(c, 1, nil)
	if refusal != nil {
		return 0, refusal
	}
	var once sync.Once
	exit := func() { once.Do(func() { db.txns.exit(slots) }) }
	defer exit()
	var retry []byte
	for {
		if err := c.interrupted(); err != nil {
			return 0, c.withLastFailure(err)
		}
		// A function that hangs, or waits for another transaction, must not keep the queue from moving.
		t := &Txn{id: id, call: c, retry: retry, idle: time.AfterFunc(txnIdleMax, exit)}
		response, failure, err := t.run(fn)
		if failure != nil && t.commitSent && failure.inDoubt() {
			if response, failure = t.resolve(failure); failure != nil && failure.retryable() {
				id = NewTxnID()
			}
		}
		if failure == nil || err != nil && !failure.retryable() {
			db.txns.progress()
			if err == nil && response != nil {
				if err = public(db.outcome(response, len(t.conditions), t.guarded)); err == nil {
					return Timestamp(response.Timestamp), nil
				}
			}
			return 0, err
		}
		if !failure.retryable() {
			return 0, failure
		}
		if retry = t.retry; failure.action == pb.Action_ACTION_NEW_ID {
			id = NewTxnID()
		}
		if final := c.recover(withoutDoubt(failure)); final != nil {
			return 0, final
		}
	}
}

// run returns the commit's response, the attempt's own failure, and the function's error.
func (t *Txn) run(fn func(*Txn) error) (response *pb.CommitResponse, failure *Error, err error) {
	c, outer := t.call, t.call.ctx
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithCancel(outer)
	defer func() { // also if fn panics
		t.end()
		cancel()
		t.exchanging.Lock() // waits for a read that fn left behind
		defer t.exchanging.Unlock()
		c.ctx = outer
	}()
	err = fn(t)
	if failure = t.end(); failure == nil && err == nil && t.hasOps {
		t.exchanging.Lock()
		defer t.exchanging.Unlock()
		response, failure = t.commit()
	}
	return response, failure, err
}

// end refuses all later calls, and returns why the attempt must not commit.
func (t *Txn) end() *Error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.active > 0 && t.failure == nil {
		t.failure = errorf(ErrFailedPrecondition,
			"the transaction function returned while another goroutine was using the Txn, so nothing was committed; wait for your goroutines")
	}
	t.idle.Stop()
	t.ended = true
	return t.failure
}

// exclusively runs one operation of several steps at a time. Otherwise one could replace a document
// between another's check and its write.
func (t *Txn) exclusively(fn func(*Txn) error) error {
	count := func(change int) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.active += change
	}
	count(1)
	defer count(-1)
	t.turn.Lock()
	defer t.turn.Unlock()
	return fn(t)
}

// check needs mu.
func (t *Txn) check() *Error {
	if t.ended {
		return errorf(ErrFailedPrecondition, "transaction %v has ended: use a Txn only until its function returns", t.id)
	}
	return t.failure
}

func (t *Txn) fail(err *Error) *Error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failure = firstOf(t.failure, err)
	return err
}

func (t *Txn) commit() (*pb.CommitResponse, *Error) {
	// If the node is unreachable or rejects a bulk write, the outcome should not be in doubt.
	if t.roundTrip == nil || t.writeBytes > writeBytesMax {
		if _, err := t.exchange(t.call.ctx, nil); err != nil {
			return nil, err
		}
	}
	commit := &pb.TransactCommit{Conditions: t.conditions, Note: noteOf(t.call.ctx)}
	for _, page := range t.pages {
		if page != nil {
			commit.Used = append(commit.Used, page)
		}
	}
	response, err := t.exchange(t.call.ctx, &pb.TransactRequest{Request: &pb.TransactRequest_Commit{Commit: commit}})
	t.call.db.note(response.GetCommitted())
	return response.GetCommitted(), err
}

// resolve settles a commit whose response was lost. A retryable error means that it was aborted.
func (t *Txn) resolve(lost *Error) (*pb.CommitResponse, *Error) {
	db := t.call.db
	if t.call.interrupted() == nil && !lost.keepsNode {
		db.pool.leave(t.call.conn)
	}
	key := firstOf(lost.Key, settlingKey(t.written, t.conditions))
	status, err := db.newCall(t.call.ctx).settle(t.id, key)
	if err != nil {
		return nil, t.call.unknown(t.id, key, err)
	}
	if status.Result == pb.CommitResult_COMMIT_RESULT_ABORTED {
		return nil, lost
	}
	response := &pb.CommitResponse{Result: status.Result, Timestamp: status.Timestamp, FailedCondition: status.FailedCondition}
	if int(status.FailedCondition) < len(t.conditions) {
		response.FailedKey = t.conditions[status.FailedCondition].Key
	}
	return response, nil
}

// takeWrites returns the buffered writes as requests.
func (t *Txn) takeWrites() (requests []*pb.TransactRequest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var write *pb.TransactWrite
	size := 0
	for _, mutation := range t.writes {
		if write == nil || size >= writeBytesMax || len(write.Mutations) >= writeMutationsMax {
			write, size = new(pb.TransactWrite), 0
			requests = append(requests, &pb.TransactRequest{Request: &pb.TransactRequest_Write{Write: write}})
		}
		write.Mutations, size = append(write.Mutations, mutation), size+proto.Size(mutation)
	}
	t.writes, t.writeBytes = nil, 0
	return requests
}

// exchange sends the buffered writes and an optional request in one round trip, and returns the
// last response. It needs the exchanging mutex.
func (t *Txn) exchange(ctx context.Context, last *pb.TransactRequest) (response *pb.TransactResponse, err *Error) {
	c, requests := t.call, t.takeWrites()
	if err = contextError(ctx); err != nil {
		return nil, c.withLastFailure(err)
	}
	if time.Now().After(c.deadline) && !c.db.pool.busy() {
		err = errorf(ErrDeadlineExceeded, "the transaction took longer than its timeout of %v", c.timeout)
		if t.roundTrip == nil && c.bestError != nil { // The retry started too late, so recover reports what caused it.
			err = err.then(pb.Action_ACTION_SAME_NODE)
		}
		return nil, err
	}
	if last != nil {
		requests = append(requests, last)
	}
	if t.roundTrip == nil {
		begin := &pb.TransactBegin{TxnId: t.id[:], Retry: t.retry}
		c.address(begin)
		requests = append([]*pb.TransactRequest{{Request: &pb.TransactRequest_Begin{Begin: begin}}}, requests...)
		if t.roundTrip, err = t.open(requests); err != nil {
			return nil, err
		}
	}
	limits := c.limits()
	for limits.ctx = ctx; len(requests) > 0; {
		responses, err := t.roundTrip(requests, limits)
		requests = requests[len(responses):]
		for _, response = range responses {
			if response.GetError() != nil {
				err = c.conn.review(fromDetail(response.GetError(), c.conn.address))
			}
			if token := append(response.GetBegun().GetRetry(), response.GetError().GetRetry()...); len(token) > 0 {
				t.retry = token
			}
		}
		if err != nil {
			if canceled := contextError(ctx); canceled != nil && !t.commitSent {
				return nil, c.withLastFailure(canceled)
			}
			return nil, err
		}
	}
	c.db.observe(response.GetRows().GetSnapshot())
	return response, nil
}

// ask runs a get, a scan or a collection call. For a scan it also returns the page's usage, which
// starts at no rows.
func (t *Txn) ask(ctx context.Context, request *pb.TransactRequest) (*pb.TransactResponse, *pb.ScanUse, *Error) {
	t.mu.Lock()
	t.active++
	t.mu.Unlock()
	t.exchanging.Lock()
	defer t.exchanging.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	defer func() { t.active-- }()
	if err := t.check(); err != nil {
		return nil, nil, err
	}
	t.mu.Unlock()
	t.idle.Stop()
	response, err := t.exchange(ctx, request)
	t.mu.Lock()
	t.failure = firstOf(t.failure, err)
	if err := t.check(); err != nil {
		return nil, nil, err
	}
	t.idle.Reset(txnIdleMax)
	use := &pb.ScanUse{Scan: uint32(len(t.pages))}
	if request.GetScan() != nil {
		t.pages = append(t.pages, use)
	}
	if response.GetDocWrite().GetResult() == pb.CommitResult_COMMIT_RESULT_COMMITTED {
		if first := request.GetDocWrite().Writes[0]; t.written == "" {
			t.written = rowKey(first.Collection, first.Key)
		}
		t.hasOps = true
	}
	return response, use, nil
}
