// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// ID returns the transaction's ID, which `lightcone trace` takes. A retry may have another.
func (t *Txn) ID() TxnID { return t.id }

// Write buffers mutations, and adds conditions to the commit. The node's objections surface at the
// next read or the commit. A write after the transaction has ended fails, and is also logged.
func (t *Txn) Write(ops ...Op) error {
	t.mu.Lock()
	err, late := t.check(), t.ended
	for i := 0; i < len(ops) && err == nil; i++ {
		op := ops[i]
		t.writeBytes += proto.Size(op.mutation) + proto.Size(op.condition)
		if err = op.check(); err == nil && t.writeBytes > txnBytesMax {
			err = errorf(ErrResourceExhausted, "the transaction writes more than %d bytes; split it", txnBytesMax)
		}
		if t.failure = err; op.mutation != nil {
			t.writes, t.written = append(t.writes, op.mutation), firstOf(t.written, op.key)
			if guardedKey(op.mutation) != "" {
				t.guarded = append(t.guarded, op.mutation)
			}
		} else if op.condition != nil {
			t.conditions = append(t.conditions, op.condition)
		}
		t.hasOps = true
	}
	t.mu.Unlock()
	if late {
		t.call.db.logf("%v; this write was not applied", err)
	}
	return public(err)
}

// Put writes one Put.
func (t *Txn) Put(key string, value []byte, options ...PutOption) error {
	return t.Write(Put(key, value, options...))
}

// PutJSON writes one PutJSON.
func (t *Txn) PutJSON(key string, v any, options ...PutOption) error {
	return t.Write(PutJSON(key, v, options...))
}

// Delete writes one Delete.
func (t *Txn) Delete(key string) error { return t.Write(Delete(key)) }

// A GetOption modifies a read in a transaction.
type GetOption struct{ forUpdate bool }

// ForUpdate locks the keys until the transaction ends, which reduces retries on hot keys.
func ForUpdate() GetOption { return GetOption{forUpdate: true} }

// Get is like DB.Get.
func (t *Txn) Get(ctx context.Context, key string, options ...GetOption) ([]byte, error) {
	return valueOf(t.GetRow(ctx, key, options...))
}

// GetJSON is like DB.GetJSON. To recover from a value that cannot be decoded, use Row.JSON instead.
func (t *Txn) GetJSON(ctx context.Context, key string, v any, options ...GetOption) (found bool, err error) {
	row, err := t.GetRow(ctx, key, options...)
	if row == nil {
		return false, err
	}
	return true, public(t.fail(row.decode(v)))
}

// GetRow is like DB.GetRow.
func (t *Txn) GetRow(ctx context.Context, key string, options ...GetOption) (*Row, error) {
	return firstRow(t.GetRows(ctx, []string{key}, options...))
}

// GetRows is like DB.GetRows, and takes one round trip.
func (t *Txn) GetRows(ctx context.Context, keys []string, options ...GetOption) ([]*Row, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	get := &pb.TransactGet{Keys: toBytes(keys)}
	for _, option := range options {
		get.ForUpdate = get.ForUpdate || option.forUpdate
	}
	response, _, err := t.ask(ctx, &pb.TransactRequest{Request: &pb.TransactRequest_Get{Get: get}})
	if err != nil {
		return nil, err
	}
	return toRows(keys, response.GetRows().GetRows()), nil
}

// Scan is like DB.Scan. Only the part of the range that you iterate over can cause a conflict.
func (t *Txn) Scan(ctx context.Context, r Range, options ...ScanOption) *Iterator[Row] {
	o := parseScan(r, options)
	if o.err == nil && len(o.read) > 0 {
		o.err = invalid("a scan in a transaction uses the transaction's snapshot, and takes no ReadOption")
	}
	if o.err != nil || r.empty {
		return noItems[Row](t.fail(o.err))
	}
	s := &txnScan{txn: t, ctx: ctx, rest: r, reverse: o.reverse, left: o.limit, more: true}
	if o.limit == 0 {
		s.left = 1 << 63
	}
	return iterate(nil, s.fetch)
}

type txnScan struct {
	txn           *Txn
	ctx           context.Context
	rest          Range
	reverse, more bool
	left          uint64 // rows not yet requested
	page          []*pb.ScanRow
	use           *pb.ScanUse
}

func (s *txnScan) fetch(row *Row) (bool, *Error) {
	for {
		if ok, err := s.advance(row); ok || err != nil || !s.more {
			return ok, err
		}
		scan := &pb.TransactScan{Start: []byte(s.rest.start), End: []byte(s.rest.end), Reverse: s.reverse, Limit: pageRows}
		if s.left < pageRows {
			scan.Limit = uint32(s.left)
		}
		response, use, err := s.txn.ask(s.ctx, &pb.TransactRequest{Request: &pb.TransactRequest_Scan{Scan: scan}})
		if err != nil {
			return false, err
		}
		rows := response.GetRows()
		s.page, s.use, s.left = rows.GetScanned(), use, s.left-uint64(len(rows.GetScanned()))
		if s.reverse {
			s.rest.end = string(rows.GetResume())
		} else {
			s.rest.start = string(rows.GetResume())
		}
		s.more = rows.GetMore() && s.left > 0 && (s.rest.end == "" || s.rest.start < s.rest.end)
	}
}

// advance takes the page's next row, and records how much of the page the application has seen.
func (s *txnScan) advance(row *Row) (bool, *Error) {
	s.txn.mu.Lock()
	defer s.txn.mu.Unlock()
	if err := s.txn.check(); err != nil || s.use == nil {
		return false, err
	}
	if int(s.use.Rows) == len(s.page) {
		s.txn.pages[s.use.Scan] = nil
		return false, nil
	}
	*row = toRow(string(s.page[s.use.Rows].Key), s.page[s.use.Rows])
	s.use.Rows++
	return true, nil
}
