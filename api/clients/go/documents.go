// SPDX-License-Identifier: Apache-2.0

// Reads and writes the documents of a collection, together with their index entries.

package lightcone

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"unicode/utf8"
)

const (
	readDocuments = 15  // of up to 1 MiB each, which fit in one response
	depthMax      = 256 // The parser of every client can read this many levels.
)

type documents struct {
	db                      *DB
	name, prefix, schemaKey string
	schema                  atomic.Pointer[schema]    // the latest one seen, which each call validates
	checkLossless           func(stored []byte) error // for the collection's type
	inserting               atomic.Bool               // the last put found no document
}

// A hit is the row of a document, and the key of its entry.
type hit struct {
	*Row
	entry string
}

func stored(row *Row) []byte {
	value, _ := valueOf(row, nil)
	return value
}

func readRows(ctx context.Context, txn *Txn, keys []string) ([]*Row, error) {
	var all []*Row
	for len(keys) > 0 {
		chunk := keys
		if len(chunk) > readDocuments {
			chunk = chunk[:readDocuments]
		}
		rows, err := txn.GetRows(ctx, chunk)
		if err != nil {
			return nil, err
		}
		all, keys = append(all, rows...), keys[len(chunk):]
	}
	return all, nil
}

// read returns the schema, and the rows of the keys, in one round trip.
func (d *documents) read(ctx context.Context, txn *Txn, keys ...string) (*schema, []*Row, error) {
	rows, err := txn.GetRows(ctx, append([]string{d.schemaKey}, keys...))
	if err != nil {
		return nil, nil, err
	}
	s := d.schema.Load()
	if !bytes.Equal(s.stored, stored(rows[0])) {
		if s, err = parseSchema(d.name, stored(rows[0])); err == nil {
			d.schema.Store(s)
		}
	}
	return s, rows[1:], err
}

// matches is false if a raw write has changed or deleted the entry's document. It fails if that cannot be determined.
func (x *index) matches(entry Row, row *Row) (bool, error) {
	document := parseDocument(stored(row))
	if document == nil && row != nil && !(utf8.Valid(row.Value) && json.Valid(row.Value)) {
		return false, x.errorf(ErrInvalidArgument, "UNREADABLE_DOCUMENT", "document %v is not JSON", fromPrimary(string(entry.Value)))
	}
	expected, err := x.entry(document, string(entry.Value))
	if reasonOf(err) == "INEXACT_NUMBER" { // Release 0.5 indexed the rounded number.
		return false, err
	}
	return expected.key == entry.Key, nil
}

// readIndexed returns the rows of the entries' documents.
func (d *documents) readIndexed(ctx context.Context, txn *Txn, entries []Row) ([]*Row, error) {
	keys := make([]string, len(entries))
	for i, e := range entries {
		keys[i] = d.prefix + string(e.Value)
	}
	return readRows(ctx, txn, keys)
}

func (d *documents) resolve(ctx context.Context, txn *Txn, x *index, entries []Row) (hits []hit, _ error) {
	rows, err := d.readIndexed(ctx, txn, entries)
	for i := 0; i < len(rows) && err == nil; i++ {
		var matches bool
		if matches, err = x.matches(entries[i], rows[i]); matches {
			hits = append(hits, hit{rows[i], entries[i].Key})
		}
	}
	return hits, err
}

// holders returns the values of those entries that are unique and exist.
func holders(ctx context.Context, txn *Txn, entries []entry) (map[string]string, error) {
	var keys []string
	for _, e := range entries {
		if e.unique {
			keys = append(keys, e.key)
		}
	}
	rows, err := txn.GetRows(ctx, keys)
	held := map[string]string{}
	for _, row := range rows {
		if row != nil {
			held[row.Key] = string(row.Value)
		}
	}
	return held, err
}

func (d *documents) checkUnique(ctx context.Context, txn *Txn, entries []entry, held map[string]string) error {
	for _, e := range entries {
		if holder, ok := held[e.key]; ok && e.unique && holder != e.primary {
			hits, err := d.resolve(ctx, txn, e.index, []Row{{Key: e.key, Value: []byte(holder)}})
			if err != nil {
				return err
			} else if len(hits) > 0 {
				return e.index.errorf(ErrDuplicate, "DUPLICATE", "documents %v and %v cannot both have %v",
					fromPrimary(holder), fromPrimary(e.primary), fromPrimary(e.key[len(e.index.prefix):]))
			}
		}
		held[e.key] = e.primary
	}
	return nil
}

// insert writes a new document in one round trip. It returns false if that takes a transaction after all.
func (d *documents) insert(ctx context.Context, primary string, value []byte, options []PutOption) (bool, error) {
	s := d.schema.Load()
	entries, err := s.entries(parseDocument(value), primary)
	if err != nil {
		return false, nil
	}
	ops := []Op{Put(d.prefix+primary, value, options...), IfAbsent(d.prefix + primary), IfEquals(d.schemaKey, s.stored)}
	for _, e := range entries {
		if ops = append(ops, Put(e.key, []byte(primary), options...)); e.unique {
			ops = append(ops, IfAbsent(e.key))
		}
	}
	if _, err = d.db.Commit(ctx, ops...); errors.Is(err, ErrConditionFailed) {
		return false, nil
	}
	return true, err
}

// replace deletes the document if value is nil. Unchanged entries are written too, so that they get
// its new expiry time.
func (d *documents) replace(ctx context.Context, txn *Txn, primary string, value []byte, options []PutOption) (existed bool, _ error) {
	s, rows, err := d.read(ctx, txn, d.prefix+primary)
	if err != nil {
		return false, err
	}
	entries, err := s.entries(parseDocument(value), primary)
	if err != nil {
		return false, err
	}
	if value != nil && rows[0] != nil {
		if loss := d.checkLossless(rows[0].Value); loss != nil {
			e := errorf(ErrFailedPrecondition, "collection %q: the Go type cannot hold all of the stored document %v (%v), so Put would lose that part; "+
				"extend the type, or Delete the document first", d.name, fromPrimary(primary), loss)
			e.Key, e.Reason = rows[0].Key, "LOSSY_TYPE"
			return true, e
		}
	}
	old, _ := s.entries(parseDocument(stored(rows[0])), primary)
	held, err := holders(ctx, txn, append(old, entries...))
	if err != nil {
		return false, err
	}
	ops := []Op{Delete(d.prefix + primary)}
	if value != nil {
		ops[0] = Put(d.prefix+primary, value, options...)
	}
	for i, e := range entries {
		// Before its backfill, or after a raw write, a document may have a unique value whose entry belongs to another.
		if was := old[i]; was.key != "" && was.key != e.key && (!was.unique || held[was.key] == primary) {
			ops = append(ops, Delete(was.key))
		}
		if value != nil {
			ops = append(ops, Put(e.key, []byte(primary), options...))
		}
	}
	if err := d.checkUnique(ctx, txn, entries, held); err != nil {
		return false, err
	}
	return rows[0] != nil, txn.Write(ops...)
}

// lookUp finds a unique value with two plain reads, unless that takes a transaction after all. A
// document that has the value is the only one at that moment.
func (d *documents) lookUp(ctx context.Context, name string, values []any) (_ []hit, done bool, _ error) {
	s := d.schema.Load()
	x := s.named(name)
	if x == nil || !x.Ready {
		return nil, false, nil
	}
	key, unique, _ := x.key(values, "")
	if !unique || len(key) >= keyBytesMax {
		return nil, false, nil
	}
	rows, err := d.db.GetRows(ctx, []string{d.schemaKey, key})
	if err != nil {
		return nil, true, err
	} else if current := bytes.Equal(stored(rows[0]), s.stored); !current || rows[1] == nil {
		return nil, current, nil
	}
	row, err := d.db.GetRow(ctx, d.prefix+string(rows[1].Value))
	if err == nil {
		done, err = x.matches(*rows[1], row)
	}
	return []hit{{row, key}}, done || err != nil, err
}

func (d *documents) search(ctx context.Context, txn *Txn, name string, q Query) (all []hit, _ error) {
	s, _, err := d.read(ctx, txn)
	if err != nil {
		return nil, err
	}
	x, err := s.usable(name)
	if err != nil {
		return nil, err
	}
	low, high, err := x.bounds(q)
	for err == nil && low < high && (q.Limit == 0 || len(all) < q.Limit) {
		size, order := pageRows, scanOption(func(s *scanOptions) { s.reverse = q.Reverse })
		if q.Limit != 0 && q.Limit-len(all) < size {
			size = q.Limit - len(all)
		}
		var entries []Row
		var hits []hit
		if entries, err = txn.Scan(ctx, Between(low, high), Limit(size), order).All(); err == nil {
			hits, err = d.resolve(ctx, txn, x, entries)
		}
		if all = append(all, hits...); len(entries) < size {
			break
		} else if last := entries[size-1].Key; q.Reverse {
			high = last
		} else {
			low = successor(last)
		}
	}
	return all, err
}
