// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"bytes"
	"context"
	"encoding/hex"
	"strings"
	"unicode/utf8"
)

// Collection holds JSON documents of type T under primary keys, with the indexes that the database
// lists for them. A key is a tuple element, such as a string or an integer, or a Tuple of them.
//
// It is safe for concurrent use. Keep it, because it caches the index definitions.
type Collection[T any] struct {
	documents *documents
	txn       *Txn
}

// Query selects the documents whose first indexed fields equal Values, and whose next one lies in
// [Start, End). Values are compared in their JSON form, and nil also matches a missing field.
type Query struct {
	Values     []any
	Start, End any // nil = unbounded
	Reverse    bool
	Limit      int    // 0 = none
	After      string // the Cursor of the previous page's last document
}

// Document is a result of Find.
type Document[T any] struct {
	Key    any
	Value  T
	Cursor string
}

// NewCollection returns a handle on a collection, which needs no creation. It panics if the name is
// not UTF-8.
func NewCollection[T any](db *DB, name string) *Collection[T] {
	d := &documents{db: db, name: name, prefix: MustPack(name, "doc"), schemaKey: MustPack(name, "schema"), checkLossless: checkLossless[T]}
	empty, _ := parseSchema(name, nil)
	d.schema.Store(empty)
	return &Collection[T]{documents: d}
}

// Within returns the same collection as part of a transaction. A document that an index rejects
// does not fail the transaction, so check every error.
func (c *Collection[T]) Within(txn *Txn) *Collection[T] { return &Collection[T]{c.documents, txn} }

// Range returns the rows of the documents, for scans, counts and watches. Raw writes to them bypass
// the indexes.
func (c *Collection[T]) Range() Range { return TuplePrefix(c.documents.prefix) }

// KeyOf returns the primary key of a row in Range.
func (c *Collection[T]) KeyOf(row string) any {
	return fromPrimary(strings.TrimPrefix(row, c.documents.prefix))
}

func (c *Collection[T]) transact(ctx context.Context, fn func(*Txn) error) error {
	if c.txn == nil {
		_, err := c.documents.db.transact(ctx, fn)
		return err
	}
	return c.txn.exclusively(fn)
}

// Get returns a document, or nil if there is none.
func (c *Collection[T]) Get(ctx context.Context, key any) (*T, error) {
	primary, err := toPrimary(key)
	var row *Row
	if err == nil && c.txn == nil {
		row, err = c.documents.db.GetRow(ctx, c.documents.prefix+primary)
	} else if err == nil {
		row, err = c.txn.GetRow(ctx, c.documents.prefix+primary)
	}
	if row == nil {
		return nil, err
	}
	document := new(T)
	return document, row.JSON(document)
}

// Put creates or replaces a document. It fails with ErrDuplicate or ErrInvalidArgument, and writes
// nothing, if an index rejects it. It fails with ErrFailedPrecondition if the stored document has a
// field that T lacks, or a number that T rounds, because Get followed by Put would lose that.
func (c *Collection[T]) Put(ctx context.Context, key any, document T, options ...PutOption) error {
	primary, err := toPrimary(key)
	if err != nil {
		return err
	}
	value, err := encodeJSON(document)
	if err != nil {
		return err
	} else if value[0] != '{' || !utf8.Valid(value) {
		return invalid("a document must be a JSON object in UTF-8, not %.60s", value)
	} else if bytes.Count(value, []byte("{"))+bytes.Count(value, []byte("[")) > depthMax && deeperThan(parseJSON(value), depthMax) {
		return invalid("a document must not be nested more than %d levels deep", depthMax)
	}
	if c.txn == nil && c.documents.inserting.Load() {
		if done, err := c.documents.insert(ctx, primary, value, options); done {
			return err
		}
	}
	return c.transact(ctx, func(txn *Txn) error {
		existed, err := c.documents.replace(ctx, txn, primary, value, options)
		c.documents.inserting.Store(!existed)
		return err
	})
}

// Delete deletes a document, and reports whether it existed.
func (c *Collection[T]) Delete(ctx context.Context, key any) (existed bool, _ error) {
	primary, err := toPrimary(key)
	if err != nil {
		return false, err
	}
	err = c.transact(ctx, func(txn *Txn) (err error) {
		existed, err = c.documents.replace(ctx, txn, primary, nil, nil)
		return err
	})
	return existed && err == nil, err
}

// Find returns the documents that match a query, in the order of an index.
func (c *Collection[T]) Find(ctx context.Context, index string, q Query) ([]Document[T], error) {
	text, err := encodeJSON(append([]any{q.Start, q.End}, q.Values...))
	values, ok := parseJSON(text).([]any)
	if err != nil {
		return nil, err
	} else if !ok || q.Limit < 0 {
		return nil, invalid("a query needs values in UTF-8, and a limit that is not negative")
	}
	q.Start, q.End, q.Values = values[0], values[1], values[2:]
	hits, done := []hit(nil), false
	if c.txn == nil && q.Start == nil && q.End == nil && q.After == "" {
		hits, done, err = c.documents.lookUp(ctx, index, q.Values)
	}
	if !done {
		err = c.transact(ctx, func(txn *Txn) (err error) {
			hits, err = c.documents.search(ctx, txn, index, q)
			return err
		})
	}
	found := make([]Document[T], len(hits))
	for i := 0; i < len(hits) && err == nil; i++ {
		found[i].Key, found[i].Cursor = c.KeyOf(hits[i].Key), hex.EncodeToString([]byte(hits[i].entry))
		err = hits[i].JSON(&found[i].Value)
	}
	if err != nil {
		return nil, err
	}
	return found, nil
}
