// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"

	"lightcone/internal/pb"
)

// This file notices writes that a transaction function makes on the DB instead of on its Txn.

const (
	bypassesMax  = 1000
	bypassAdvice = "write through the transaction, or after it"
)

type txnKey struct{}

// span is a range of keys. An empty end is unbounded, and a closed span includes its end.
type span struct {
	start, end string
	closed     bool
}

func (s span) reaches(key string) bool { return s.end == "" || key < s.end || s.closed && key == s.end }

// enclosing returns the transactions whose functions made the context and are still running.
func enclosing(ctx context.Context) (running []*Txn) {
	t, _ := ctx.Value(txnKey{}).(*Txn)
	if t == nil {
		return nil
	}
	for _, it := range append([]*Txn{t}, t.outer...) {
		it.mu.Lock()
		if !it.ended {
			running = append(running, it)
		}
		it.mu.Unlock()
	}
	return running
}

// noticeBypass warns if a transaction function is about to commit mutations. Call the result once they are committed.
func (db *DB) noticeBypass(bypassed []*Txn, ops []Op) (record func()) {
	var writes []span
	for i := 0; i < len(ops) && len(bypassed) > 0; i++ {
		switch kind := ops[i].mutation.GetKind().(type) {
		case nil:
			continue
		case *pb.Mutation_Emit, *pb.Mutation_Consume:
		case *pb.Mutation_DeleteRange:
			writes = append(writes, span{ops[i].key, string(kind.DeleteRange.End), false})
		default:
			writes = append(writes, span{ops[i].key, ops[i].key, true})
		}
		db.warn("a write bypasses the enclosing transaction, so it is not rolled back, and a retry repeats it: " + bypassAdvice)
	}
	return func() {
		for _, t := range bypassed {
			t.recordBypass(db, writes)
		}
	}
}

// recordBypass ignores writes before the first read, which are part of the snapshot.
func (t *Txn) recordBypass(db *DB, writes []span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ours, theirs := t.call.db.pool.cluster.Load(), db.pool.cluster.Load()
	if len(t.reads) == 0 || ours == nil || theirs == nil || *ours != *theirs || db.Keyspace() != t.call.db.Keyspace() {
		return
	}
	for i := 0; i < len(writes) && len(t.bypasses) < bypassesMax; i++ {
		t.bypasses = append(t.bypasses, writes[i])
	}
}

// checkBypasses returns an error if the function itself has changed what it read.
func (t *Txn) checkBypasses() *Error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, write := range t.bypasses {
		for _, read := range t.reads {
			if read.reaches(write.start) && write.reaches(read.start) {
				e := errorf(ErrFailedPrecondition, "%s: the transaction conflicts with a write that its own function made outside it; "+
					"that write was committed, and the transaction was rolled back: %s", shown(write.start), bypassAdvice)
				e.Key, e.Reason = write.start, "WRITE_OUTSIDE_TRANSACTION"
				return e
			}
		}
	}
	return nil
}
