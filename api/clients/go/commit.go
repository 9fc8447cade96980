// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// TxnID identifies a transaction. A commit is applied at most once under its ID.
type TxnID [16]byte

// entropy saves system calls. It lasts for one millisecond, so that clones of a virtual machine do
// not share it.
var entropy struct {
	sync.Mutex
	milli  int64
	unused []byte
}

// generatedMark follows the time in a generated ID.
const generatedMark = 0x0c1d

// NewTxnID returns a unique ID, which only one request may use. It starts with the time, because
// ascending IDs are cheaper to store.
func NewTxnID() (id TxnID) {
	milli := time.Now().UnixMilli()
	binary.BigEndian.PutUint64(id[:], uint64(milli)<<16|generatedMark)
	entropy.Lock()
	defer entropy.Unlock()
	if entropy.milli != milli || len(entropy.unused) == 0 {
		entropy.milli, entropy.unused = milli, random(16*len(id[8:]))
	}
	entropy.unused = entropy.unused[copy(id[8:], entropy.unused):]
	return id
}

// isLateRetry reports whether the ID was generated over a day ago, so that its commit may only be
// settled.
func (id TxnID) isLateRetry() bool {
	head := binary.BigEndian.Uint64(id[:])
	return uint16(head) == generatedMark && time.Since(time.UnixMilli(int64(head>>16))) > 24*time.Hour
}

func random(size int) []byte {
	data := make([]byte, size)
	if _, err := rand.Read(data); err != nil {
		panic("lightcone: the system has no random numbers: " + err.Error())
	}
	return data
}

// String returns the ID in hex, as the lightcone command takes it.
func (id TxnID) String() string { return hex.EncodeToString(id[:]) }

// Commit applies the mutations among ops atomically if all the conditions among them hold, and
// returns the commit timestamp. Without ops it does nothing and returns 0.
func (db *DB) Commit(ctx context.Context, ops ...Op) (Timestamp, error) {
	response, err := db.newWrite(ctx).commit(nil, ops, true)
	return Timestamp(response.GetTimestamp()), public(err)
}

// CommitWithID is Commit under an ID of your own. Repeating the call, even from another process,
// returns the original outcome. After ErrUnknownOutcome, repeat it or call Settle.
func (db *DB) CommitWithID(ctx context.Context, id TxnID, ops ...Op) (Timestamp, error) {
	c := db.newWrite(ctx)
	c.noHome = needsFullName("a transaction ID")
	response, err := c.commit(&id, ops, false)
	return Timestamp(response.GetTimestamp()), public(err)
}

// Put commits one Put.
func (db *DB) Put(ctx context.Context, key string, value []byte, options ...PutOption) (Timestamp, error) {
	return db.Commit(ctx, Put(key, value, options...))
}

// PutJSON commits one PutJSON.
func (db *DB) PutJSON(ctx context.Context, key string, v any, options ...PutOption) (Timestamp, error) {
	return db.Commit(ctx, PutJSON(key, v, options...))
}

// Delete commits one Delete.
func (db *DB) Delete(ctx context.Context, key string) (Timestamp, error) {
	return db.Commit(ctx, Delete(key))
}

// Increment adds to a counter and returns its new value. If you do not need that, Add is cheaper.
func (db *DB) Increment(ctx context.Context, key string, amount int64, options ...CounterOption) (int64, error) {
	c := db.newWrite(ctx)
	response, err := c.commit(nil, []Op{increment(key, amount, true, options)}, true)
	if err != nil {
		return 0, err
	}
	if len(response.Counters) == 0 {
		return 0, c.unknown(c.txnID, key, errorf(ErrUnavailable, "it was, but the counter's value was lost"))
	}
	return response.Counters[0].Value, nil
}

// Settle resolves an ErrUnknownOutcome, given the error's TxnID and Key. It returns the commit
// timestamp, or 0 if the transaction was not applied and now never will be.
func (db *DB) Settle(ctx context.Context, id TxnID, key string) (Timestamp, error) {
	c := db.newCall(ctx)
	c.noHome = needsFullName("a transaction ID")
	status, err := c.settle(id, key)
	if status.GetResult() != pb.CommitResult_COMMIT_RESULT_COMMITTED {
		return 0, public(err)
	}
	return Timestamp(status.Timestamp), nil
}

// commit applies ops once.
func (c *call) commit(id *TxnID, ops []Op, maySettle bool) (*pb.CommitResponse, *Error) {
	if c.mayBypass {
		if err := checkBypass(c.ctx); err != nil {
			return nil, err
		}
	}
	request, written := &pb.CommitRequest{InOrder: true, Note: c.note}, ""
	for _, op := range ops {
		if err := op.check(); err != nil {
			return nil, err
		} else if op.mutation != nil {
			request.Mutations, written = append(request.Mutations, op.mutation), firstOf(written, op.key)
		} else {
			request.Conditions = append(request.Conditions, op.condition)
		}
	}
	if len(ops) == 0 {
		return nil, nil
	}
	response := new(pb.CommitResponse)
	err := c.submit(submission{"Data/Commit", request, response, &request.TxnId, &request.Settle, settlingKey(written, request.Conditions)}, id, maySettle)
	if err == nil {
		err = c.db.outcome(response, len(request.Conditions), request.Mutations)
	}
	if err != nil {
		return nil, err
	}
	return response, nil
}

// A submission is a request that commits: Commit or DocWrite.
type submission struct {
	method   string
	request  proto.Message
	response interface {
		proto.Message
		GetResult() pb.CommitResult
	}
	txnID  *[]byte // the request's fields
	settle *bool
	key    string // for Settle
}

// submit returns nil once the response has the outcome. Without an ID from the caller, it replaces an
// ID that the cluster has aborted, as after the loss of a coordinator.
func (c *call) submit(s submission, id *TxnID, maySettle bool) *Error {
	for {
		if c.txnID, c.inDoubt = NewTxnID(), false; id != nil {
			c.txnID, *s.settle = *id, id.isLateRetry()
		}
		*s.txnID = c.txnID[:]
		err := c.ask(s.method, s.request, s.response)
		aborted := err != nil && err.action == pb.Action_ACTION_NEW_ID
		if aborted && id == nil {
			if err = c.recover(err); err == nil {
				continue
			}
		} else if err != nil && c.inDoubt && !aborted {
			err = c.resolve(s, err, maySettle)
		}
		return err
	}
}

// resolve handles a commit whose retries ended in doubt, and returns nil if the response has its
// outcome. Settling spends the ID, so it is the last resort.
func (c *call) resolve(s submission, failure *Error, maySettle bool) *Error {
	if !maySettle {
		return c.unknown(c.txnID, s.key, failure)
	}
	*s.settle = true
	err := c.restart(c.timeout).ask(s.method, s.request, s.response)
	if err != nil && err.action != pb.Action_ACTION_NEW_ID {
		return c.unknown(c.txnID, s.key, err)
	}
	if err != nil || s.response.GetResult() == pb.CommitResult_COMMIT_RESULT_ABORTED {
		return withoutDoubt(failure)
	}
	return nil
}

// settlingKey prefers a written key to a tested one, because settling needs a write grant for it.
func settlingKey(written string, conditions []*pb.Condition) string {
	if written == "" && len(conditions) > 0 {
		return string(conditions[0].Key)
	}
	return written
}

// guardedKey returns the key of a mutation that can fail like a condition, or else "".
func guardedKey(m *pb.Mutation) string {
	return string(m.GetMerge().GetKey()) + string(m.GetIncrement().GetKey()) + string(m.GetConsume().GetKey())
}

// failedMutation explains why a mutation of key failed. If the key is unknown, any may have.
func failedMutation(key string, mutations []*pb.Mutation) string {
	const outOfBounds, gone = "the counter would go out of bounds", "the outbox message was already consumed"
	counts, consumes := false, false
	for _, m := range mutations {
		if k := guardedKey(m); k != "" && (k == key || key == "") {
			counts, consumes = counts || m.GetConsume() == nil, consumes || m.GetConsume() != nil
		}
	}
	if counts && consumes {
		return outOfBounds + ", or " + gone
	} else if consumes {
		return gone
	}
	return outOfBounds
}

// shown returns a key for a message, as a tuple if it is one and is not readable text.
func shown(key string) string {
	isText := utf8.ValidString(key) && strings.IndexFunc(key, unicode.IsControl) < 0
	if tuple, err := Unpack(key); err == nil && !isText && key[0] != 0 {
		return fmt.Sprint([]any(tuple))
	}
	return strconv.Quote(key)
}

// outcome returns why a commit was not applied, or nil if it was.
func (db *DB) outcome(r *pb.CommitResponse, conditions int, mutations []*pb.Mutation) *Error {
	db.observe(r.Timestamp)
	switch r.Result {
	case pb.CommitResult_COMMIT_RESULT_COMMITTED:
		return nil
	case pb.CommitResult_COMMIT_RESULT_CONDITION_FAILED:
		e := errorf(ErrConditionFailed, "the condition does not hold")
		if int(r.FailedCondition) >= conditions {
			e.Message = failedMutation(string(r.FailedKey), mutations)
		}
		if e.Key, e.StockElsewhere = string(r.FailedKey), r.StockElsewhere; e.StockElsewhere > 0 {
			e.Message = fmt.Sprintf("this home could not get enough of the stock; other homes hold %d", e.StockElsewhere)
		}
		if e.Key != "" {
			e.Message = shown(e.Key) + ": " + e.Message
		}
		return e
	}
	return errorf(ErrFailedPrecondition, "the commit was rejected: a key holds a value of another type, or a range deletion covers too many keys")
}

// settle returns a transaction's outcome, and permanently aborts it if it has none.
func (c *call) settle(id TxnID, key string) (*pb.TxnStatusResponse, *Error) {
	request, response := &pb.TxnStatusRequest{TxnId: id[:], Key: []byte(key), Settle: true}, new(pb.TxnStatusResponse)
	for {
		if err := c.ask("Data/TxnStatus", request, response); err != nil {
			return nil, err
		}
		if response.Known {
			c.db.observe(response.Timestamp)
			return response, nil
		}
		if err := c.recover(nodeError(ErrUnavailable, c.conn.address, "the transaction is prepared but not decided yet")); err != nil {
			return nil, err
		}
	}
}

// unknown does not wrap the failure itself, whose status would suggest that nothing was applied.
func (c *call) unknown(id TxnID, key string, failure *Error) *Error {
	e := errorf(ErrUnknownOutcome, "transaction %v may have been committed in %s: %s", id, c.db.Keyspace(), failure.Message)
	e.Address, e.TxnID, e.Key, e.Keyspace, e.cause = failure.Address, id, key, c.db.Keyspace(), failure.cause
	return e
}

// withoutDoubt returns the error to report for a commit that was settled as aborted.
func withoutDoubt(err *Error) *Error {
	if err.Status == ErrUnknownOutcome {
		return nodeError(ErrDeadlineExceeded, err.Address, "the commit timed out and was aborted; last error: %s", err.Message)
	}
	return err
}
