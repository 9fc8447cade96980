// SPDX-License-Identifier: Apache-2.0

// Collections, and their reads. The node maintains the indexes, so the client only builds requests
// and loops over pages.

package lightcone

import (
	"context"
	"strings"
	"sync/atomic"

	"lightcone/internal/pb"
)

// Collection holds JSON documents of type T under primary keys, with the indexes that the database
// lists for them. A key is a tuple element, such as a string or an integer, or a Tuple of them.
//
// It is safe for concurrent use.
type Collection[T any] struct {
	db           *DB
	name, prefix string
	txn          *Txn
	inserting    *atomic.Bool // the last Put found no document
}

// Query selects the documents whose first indexed fields equal Values, and whose next one lies in
// [Start, End). Values are compared in their JSON form, and nil also matches a missing field.
// Without an index, Start and End are keys.
type Query struct {
	Values     []any
	Start, End any // nil = unbounded
	Reverse    bool
	Limit      int        // 0 = none
	After      string     // the Cursor of the previous page's last document
	Snapshot   ReadOption // At or MaxStaleness; the default is the latest state
}

// Document is a document with its key.
type Document[T any] struct {
	Key       any
	Value     T
	Cursor    string    // set only by Find
	Version   Timestamp // when it was committed; 0 for a transaction's own write
	ExpiresAt Timestamp // 0 = never
}

// NewCollection returns a handle on a collection, which needs no creation. It panics if the name is
// not UTF-8.
func NewCollection[T any](db *DB, name string) *Collection[T] {
	return &Collection[T]{db: db, name: name, prefix: MustPack(name, "doc"), inserting: new(atomic.Bool)}
}

// Within returns the same collection as part of a transaction. A rejected write does not fail the
// transaction, so check every error.
func (c *Collection[T]) Within(txn *Txn) *Collection[T] {
	bound := *c
	bound.txn = txn
	return &bound
}

// Range returns the rows of the documents, for scans and watches.
func (c *Collection[T]) Range() Range { return TuplePrefix(c.prefix) }

// KeyOf returns the primary key of a row in Range.
func (c *Collection[T]) KeyOf(row string) any { return fromPrimary(strings.TrimPrefix(row, c.prefix)) }

func (c *Collection[T]) snapshot(ctx context.Context, options ...ReadOption) (ReadOption, *Error) {
	if c.txn == nil {
		return chooseSnapshot(ctx, options)
	} else if firstOf(options...) != (ReadOption{}) {
		return ReadOption{}, invalid("a read in a transaction uses the transaction's snapshot, and takes no ReadOption")
	}
	return ReadOption{}, nil
}

// get returns one document per key, which may not exist.
func (c *Collection[T]) get(ctx context.Context, keys []any, options ...ReadOption) ([]*pb.Document, *Error) {
	s, err := c.snapshot(ctx, options...)
	request := &pb.DocGetRequest{Collection: c.name, Keys: make([]*pb.DocKey, len(keys)), Consistency: s.level, At: s.at, MaxStalenessUs: s.staleness}
	for i := 0; i < len(keys) && err == nil; i++ {
		request.Keys[i], err = toDocKey(keys[i])
	}
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	response := new(pb.DocGetResponse)
	if c.txn == nil {
		err = c.db.newCall(ctx).ask("Data/DocGet", request, response)
	} else {
		var r *pb.TransactResponse
		r, _, err = c.txn.ask(ctx, &pb.TransactRequest{Request: &pb.TransactRequest_DocGet{DocGet: request}})
		response = r.GetDocGet()
	}
	if err == nil && len(response.GetDocuments()) != len(keys) {
		err = errorf(ErrUnavailable, "the node's reply is malformed")
	}
	return response.GetDocuments(), err
}

// Get returns a document, or nil if there is none.
func (c *Collection[T]) Get(ctx context.Context, key any) (*T, error) {
	document, err := c.GetDocument(ctx, key)
	if document == nil {
		return nil, err
	}
	return &document.Value, err
}

// GetDocument is like Get, but includes the version and the expiry time.
func (c *Collection[T]) GetDocument(ctx context.Context, key any, options ...ReadOption) (*Document[T], error) {
	found, err := c.get(ctx, []any{key}, options...)
	if err != nil || !exists(found[0]) {
		return nil, public(err)
	}
	document, err := toDocument[T](c.name, found[0])
	return &document, public(err)
}

// GetMany is like Get, for up to 1000 keys at one snapshot.
func (c *Collection[T]) GetMany(ctx context.Context, keys []any, options ...ReadOption) ([]*T, error) {
	found, err := c.get(ctx, keys, options...)
	values := make([]*T, len(found))
	for i := 0; i < len(found) && err == nil; i++ {
		if exists(found[i]) {
			values[i] = new(T)
			err = decodeDocument(c.name, found[i], values[i])
		}
	}
	if err != nil {
		return nil, err
	}
	return values, nil
}

// Find returns the documents that match a query, from one snapshot. They are in the order of the
// index or, if its name is empty, of their keys.
func (c *Collection[T]) Find(ctx context.Context, index string, q Query) ([]Document[T], error) {
	found := []Document[T]{}
	err := c.eachPage(ctx, index, q, false, func(page *pb.DocFindResponse) *Error {
		for _, d := range page.GetDocuments() {
			document, err := toDocument[T](c.name, d)
			if err != nil {
				return err
			}
			found = append(found, document)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// Count returns the number of documents that Find would return, without transferring them.
func (c *Collection[T]) Count(ctx context.Context, index string, q Query) (count int64, _ error) {
	err := c.eachPage(ctx, index, q, true, func(page *pb.DocFindResponse) *Error {
		count += int64(page.GetCount())
		return nil
	})
	if err != nil {
		return 0, err
	}
	return count, nil
}

// toBound takes a value whose JSON is null, such as a nil pointer, for no bound.
func toBound(index string, value any, exclusive bool) (*pb.DocBound, *Error) {
	if value == nil {
		return nil, nil
	} else if index == "" {
		key, err := toDocKey(value)
		return &pb.DocBound{Value: &pb.DocBound_Key{Key: key}, Exclusive: exclusive}, err
	}
	text, err := toJSON(value)
	if text == "null" {
		return nil, err
	}
	return &pb.DocBound{Value: &pb.DocBound_Json{Json: text}, Exclusive: exclusive}, err
}

func (c *Collection[T]) toRequest(ctx context.Context, index string, q Query) (*pb.DocFindRequest, *Error) {
	s, badSnapshot := c.snapshot(ctx, q.Snapshot)
	lower, badStart := toBound(index, q.Start, false)
	upper, badEnd := toBound(index, q.End, true)
	values, err := make([]string, len(q.Values)), firstOf(badSnapshot, badStart, badEnd)
	for i := 0; i < len(values) && err == nil; i++ {
		values[i], err = toJSON(q.Values[i])
	}
	if q.Limit < 0 {
		err = invalid("the limit must not be negative")
	}
	return &pb.DocFindRequest{Collection: c.name, Index: index, Values: values, Lower: lower, Upper: upper, Reverse: q.Reverse, After: q.After,
		Consistency: s.level, At: s.at, MaxStalenessUs: s.staleness}, err
}

// eachPage reads all pages at the snapshot of the first.
func (c *Collection[T]) eachPage(ctx context.Context, index string, q Query, countOnly bool, visit func(*pb.DocFindResponse) *Error) *Error {
	request, err := c.toRequest(ctx, index, q)
	request.CountOnly = countOnly
	for left := q.Limit; err == nil; {
		if request.Limit = uint32(left); left > pageRows {
			request.Limit = pageRows
		}
		page := new(pb.DocFindResponse)
		if c.txn == nil {
			err = c.db.newCall(ctx).ask("Data/DocFind", request, page)
			request.Consistency, request.At, request.MaxStalenessUs = pb.Consistency_CONSISTENCY_AT, page.Snapshot, 0
		} else {
			var r *pb.TransactResponse
			r, _, err = c.txn.ask(ctx, &pb.TransactRequest{Request: &pb.TransactRequest_DocFind{DocFind: request}})
			page = r.GetDocFind()
		}
		if err == nil {
			err = visit(page)
		}
		if q.Limit > 0 {
			left -= int(page.GetCount())
		}
		if request.After = page.GetResume(); request.After == "" || q.Limit > 0 && left <= 0 {
			break
		}
	}
	return err
}
