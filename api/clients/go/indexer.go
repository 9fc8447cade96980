// SPDX-License-Identifier: Apache-2.0

// Builds, drops and verifies the indexes of a collection, in short transactions beside its writers.

package lightcone

import (
	"context"
	"reflect"
	"strings"

	"lightcone/internal/pb"
)

const (
	stepRows    = 100
	problemsMax = 1000
	afterTuples = "\xff"
)

// misfits are the reasons for which a document keeps an index from being built.
var misfits = map[string]bool{"DUPLICATE": true, "WRONG_TYPE": true, "TOO_LONG": true, "INEXACT_NUMBER": true, "UNREADABLE_DOCUMENT": true}

// Index declares an index of a Collection.
type Index struct {
	Name   string
	Fields []Field
	Unique bool
}

// Field is an indexed field. Its path may have dots, as in "address.city".
type Field struct {
	Path string
	Type FieldType
}

// Problem is a result of Verify.
type Problem struct {
	Kind  string // "invalid", "missing", "duplicate", "expiry" or "stale"
	Index string // empty if the value is not a JSON object
	Key   any    // of the document
}

func errWithin() error {
	return errorf(ErrFailedPrecondition, "indexes cannot be created, dropped or verified within a transaction")
}

// CreateIndex creates an index and waits until it is complete. It returns false if the index
// existed. After an interruption, call it again. If a document does not fit, the index is dropped again.
func (c *Collection[T]) CreateIndex(ctx context.Context, declared Index) (created bool, _ error) {
	wanted, valid := index{Name: declared.Name, Unique: declared.Unique}, len(declared.Fields) > 0
	for _, field := range declared.Fields {
		wanted.Fields = append(wanted.Fields, [2]string{field.Path, string(field.Type)})
		valid = valid && expectedTypes[field.Type] != "" && !strings.Contains("."+field.Path+".", "..")
	}
	if c.txn != nil {
		return false, errWithin()
	} else if !valid {
		return false, invalid("an index needs one or more fields, each with a path and a FieldType")
	}
	s, err := c.documents.alter(ctx, func(s *schema) (bool, error) {
		if strings.Contains(c.documents.db.Keyspace(), "@") {
			return false, errorf(ErrNotSupported, "an active-active keyspace cannot have indexes, because its homes would overwrite each other's entries")
		} else if created = s.named(wanted.Name) == nil; created && len(s.Indexes) >= indexesMax {
			return false, errorf(ErrFailedPrecondition, "collection %q already has %d indexes; drop one first", s.collection, indexesMax)
		} else if created {
			wanted.ID, s.Next, s.Indexes = s.Next, s.Next+1, append(s.Indexes, &wanted)
		}
		return created, nil
	})
	if err != nil {
		return false, err
	} else if x := s.named(wanted.Name); x == nil {
		return false, invalid("the name of an index must be UTF-8")
	} else if x.Unique != wanted.Unique || !reflect.DeepEqual(x.Fields, wanted.Fields) {
		return false, x.errorf(ErrFailedPrecondition, "", "it exists with another definition; use a new name, or drop it first")
	} else if !x.Ready {
		err = c.documents.build(ctx, x)
	}
	return created && err == nil, err
}

// DropIndex drops an index and deletes its entries. It returns false if there was none. After an
// interruption, call it again.
func (c *Collection[T]) DropIndex(ctx context.Context, name string) (bool, error) {
	if c.txn != nil {
		return false, errWithin()
	}
	return c.documents.drop(ctx, func(x *index) bool { return x.Name == name })
}

// Verify compares all documents with the complete indexes, and returns up to 1000 problems.
func (c *Collection[T]) Verify(ctx context.Context) (problems []Problem, _ error) {
	check := func(prefix string, inspect func(context.Context, *Txn, []string) ([]Problem, error)) error {
		earlier, previous := 0, ""
		return c.documents.walk(ctx, prefix, func(txn *Txn, keys []string) (string, error) {
			if keys[0] != previous { // Otherwise this is a retry.
				earlier, previous = len(problems), keys[0]
			}
			found, err := inspect(ctx, txn, keys)
			if problems = append(problems[:earlier], found...); len(problems) >= problemsMax {
				problems = problems[:problemsMax]
				return afterTuples, err
			}
			return keys[len(keys)-1], err
		})
	}
	if c.txn != nil {
		return nil, errWithin()
	} else if err := check(c.documents.prefix, c.documents.checkDocuments); err != nil {
		return nil, err
	}
	err := check(MustPack(c.documents.name, "index"), c.documents.checkEntries)
	return problems, err
}

// alter lets change edit a copy of the schema, and stores that and the ops if it returns true.
func (d *documents) alter(ctx context.Context, change func(*schema) (bool, error), ops ...Op) (*schema, error) {
	var value []byte
	_, err := d.db.transact(ctx, func(txn *Txn) (err error) {
		if value, err = txn.Get(ctx, d.schemaKey); err != nil {
			return err
		}
		s, err := parseSchema(d.name, value)
		if err != nil {
			return err
		} else if changed, err := change(s); !changed {
			return err
		}
		value, _ = encodeJSON(s)
		return txn.Write(append(ops, Put(d.schemaKey, value, NoExpiry()))...)
	})
	if err != nil {
		return nil, err
	}
	return parseSchema(d.name, value)
}

func (d *documents) drop(ctx context.Context, wanted func(*index) bool) (found bool, _ error) {
	s, err := d.alter(ctx, func(s *schema) (bool, error) {
		for i, x := range s.Indexes {
			if found = wanted(x); found {
				s.Indexes, s.Dropped = append(s.Indexes[:i], s.Indexes[i+1:]...), append(s.Dropped, x.ID)
				return true, nil
			}
		}
		found = false
		return false, nil
	})
	for err == nil && len(s.Dropped) > 0 {
		id := s.Dropped[0]
		if _, err = d.db.Clear(ctx, TuplePrefix(MustPack(d.name, "index", id))); err == nil {
			s, err = d.alter(ctx, func(s *schema) (bool, error) {
				first := len(s.Dropped) > 0 && s.Dropped[0] == id
				if first {
					s.Dropped = s.Dropped[1:]
				}
				return first, nil
			})
		}
	}
	return found, err
}

// walk runs step in one transaction per batch of keys. It returns the key to continue after. The
// scans are outside the transactions, and end at the last key that existed at the start, so inserts
// cannot hold it up.
func (d *documents) walk(ctx context.Context, prefix string, step func(*Txn, []string) (string, error)) error {
	last, err := d.db.Scan(ctx, TuplePrefix(prefix), Limit(1), Reverse()).All()
	for after := ""; err == nil && len(last) > 0 && after < last[0].Key; {
		var keys []string
		rows := d.db.Scan(ctx, TuplePrefix(prefix).After(after), Limit(stepRows))
		for rows.Next() {
			keys = append(keys, rows.Item().Key)
		}
		if rows.Err() != nil || len(keys) == 0 {
			return rows.Err()
		}
		_, err = d.db.transact(ctx, func(txn *Txn) (err error) {
			after, err = step(txn, keys)
			return err
		})
	}
	return err
}

// current returns the index as a later schema has it.
func (x *index) current(s *schema) (*index, error) {
	if now := s.named(x.Name); now != nil && now.ID == x.ID {
		return now, nil
	}
	return nil, x.errorf(ErrFailedPrecondition, "", "it was dropped while it was being built; call CreateIndex again")
}

func (d *documents) build(ctx context.Context, x *index) error {
	err := d.walk(ctx, d.prefix, func(txn *Txn, keys []string) (string, error) { return d.backfill(ctx, txn, x, keys) })
	if misfits[reasonOf(err)] {
		// The index would go on rejecting the writes of deployments that do not know it.
		if _, failure := d.drop(ctx, func(it *index) bool { return it.ID == x.ID && !it.Ready }); failure != nil {
			return failure
		}
	} else if err == nil {
		_, err = d.alter(ctx, func(s *schema) (bool, error) {
			now, err := x.current(s)
			if err == nil {
				now.Ready = true
			}
			return err == nil, err
		}, Delete(x.prefix))
	}
	return err
}

// backfill skips what an interrupted or concurrent build has done.
func (d *documents) backfill(ctx context.Context, txn *Txn, x *index, keys []string) (string, error) {
	s, position, err := d.read(ctx, txn, x.prefix)
	if err != nil {
		return "", err
	}
	last := keys[len(keys)-1]
	if now, err := x.current(s); err != nil || now.Ready {
		return afterTuples, err
	} else if done := string(stored(position[0])); done >= last {
		return done, nil
	}
	rows, err := readRows(ctx, txn, keys)
	entries, ops := []entry{}, []Op{}
	for i := 0; i < len(rows) && err == nil; i++ {
		var e entry
		if e, err = x.entry(parseDocument(stored(rows[i])), keys[i][len(d.prefix):]); e.key != "" {
			entries, ops = append(entries, e), append(ops, Put(e.key, []byte(e.primary), expiresWith(rows[i])))
		} else if err == nil && rows[i] != nil {
			err = x.errorf(ErrInvalidArgument, "WRONG_TYPE", "document %v is not a JSON object", fromPrimary(keys[i][len(d.prefix):]))
		}
	}
	var held map[string]string
	if err == nil {
		held, err = holders(ctx, txn, entries)
	}
	if err == nil {
		err = d.checkUnique(ctx, txn, entries, held)
	}
	if err != nil {
		return "", err
	}
	return last, txn.Write(append(ops, Put(x.prefix, []byte(last), NoExpiry()))...)
}

func expiresWith(row *Row) PutOption {
	return putOption(func(p *pb.PutExpiring) *Error {
		p.End = &pb.PutExpiring_ExpiresAt{ExpiresAt: uint64(row.ExpiresAt)}
		return nil
	})
}

func (d *documents) checkDocuments(ctx context.Context, txn *Txn, keys []string) (problems []Problem, _ error) {
	s, _, err := d.read(ctx, txn)
	if err != nil {
		return nil, err
	}
	rows, err := readRows(ctx, txn, keys)
	for i := 0; i < len(rows) && err == nil; i++ {
		primary, document := keys[i][len(d.prefix):], parseDocument(stored(rows[i]))
		report := func(kind, index string) { problems = append(problems, Problem{kind, index, fromPrimary(primary)}) }
		if rows[i] != nil && document == nil {
			report("invalid", "")
		}
		var names, wanted []string
		for _, x := range s.Indexes {
			if e, misfit := x.entry(document, primary); x.Ready && misfit != nil {
				report("invalid", x.Name)
			} else if x.Ready && document != nil {
				names, wanted = append(names, x.Name), append(wanted, e.key)
			}
		}
		var entries []*Row
		entries, err = txn.GetRows(ctx, wanted)
		for j, e := range entries {
			if e == nil {
				report("missing", names[j])
			} else if string(e.Value) != primary {
				report("duplicate", names[j])
			} else if e.ExpiresAt != rows[i].ExpiresAt {
				report("expiry", names[j])
			}
		}
	}
	return problems, err
}

func (d *documents) checkEntries(ctx context.Context, txn *Txn, keys []string) (problems []Problem, _ error) {
	s, rows, err := d.read(ctx, txn, keys...)
	for i := 0; err == nil && i < len(s.Indexes); i++ {
		x, entries := s.Indexes[i], []Row{}
		for _, row := range rows {
			if row != nil && x.Ready && strings.HasPrefix(row.Key, x.prefix) {
				entries = append(entries, *row)
			}
		}
		var documents []*Row
		documents, err = d.readIndexed(ctx, txn, entries)
		for j, document := range documents {
			if matches, _ := x.matches(entries[j], document); !matches {
				problems = append(problems, Problem{"stale", x.Name, fromPrimary(string(entries[j].Value))})
			}
		}
	}
	return problems, err
}
