// SPDX-License-Identifier: Apache-2.0

// The calls on the indexes of a collection. The node does the work in steps, which these repeat.

package lightcone

import (
	"context"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

const problemsMax = 1000

// FieldType is the JSON type of an indexed field.
type FieldType string

// An IntegerField lies within ±(2^53 - 1), which every JSON library keeps exact. Use a TimeField
// for a time.Time, whose JSON does not sort as a string.
const (
	StringField  FieldType = "string"
	IntegerField FieldType = "integer"
	Int64Field   FieldType = "int64"
	NumberField  FieldType = "number"
	BooleanField FieldType = "boolean"
	TimeField    FieldType = "time"
)

// ArrayOf returns the type of an array whose elements are each indexed. An index may have one.
func ArrayOf(element FieldType) FieldType { return element + "[]" }

// Index declares an index of a Collection.
type Index struct {
	Name   string
	Fields []Field
	Unique bool
}

// IndexState is a result of Indexes.
type IndexState struct {
	Index
	Ready bool // All existing documents have been indexed, so Find accepts it.
}

// Field is an indexed field. Its path may have dots, as in "address.city".
type Field struct {
	Path string
	Type FieldType
}

// Problem is a result of Verify or Repair.
type Problem struct {
	Kind     string // "invalid", "missing", "duplicate", "expiry" or "stale"
	Index    string // empty if the value is not a JSON object
	Key      any    // of the document
	Repaired bool
}

func (c *Collection[T]) step(ctx context.Context, method string, request, response proto.Message) *Error {
	if c.txn != nil {
		return errorf(ErrFailedPrecondition, "indexes cannot be listed, created, dropped or verified within a transaction")
	} else if err := checkBypass(ctx); err != nil {
		return err
	}
	call := c.db.newCall(ctx)
	if method != "Data/IndexList" {
		call.hold = call.timeout // The node is silent while it works.
	}
	return call.ask(method, request, response)
}

func (c *Collection[T]) change(ctx context.Context, request *pb.IndexChangeRequest) (changed bool, _ error) {
	request.Collection = c.name
	for response := new(pb.IndexChangeResponse); !response.Done; {
		if err := c.step(ctx, "Data/IndexChange", request, response); err != nil {
			return false, err
		}
		changed, request.IndexId = changed || response.Changed, response.IndexId
	}
	return changed, nil
}

// CreateIndex creates an index and waits until it is complete. It returns false if the index
// existed. After an interruption, call it again. If a document does not fit, the index is dropped again.
func (c *Collection[T]) CreateIndex(ctx context.Context, declared Index) (created bool, _ error) {
	index := &pb.IndexDefinition{Name: declared.Name, Unique: declared.Unique}
	for _, field := range declared.Fields {
		index.Fields = append(index.Fields, &pb.IndexField{Path: field.Path, Type: string(field.Type)})
	}
	return c.change(ctx, &pb.IndexChangeRequest{Change: &pb.IndexChangeRequest_Create{Create: index}})
}

// DropIndex drops an index and deletes its entries. It returns false if there was none. After an
// interruption, call it again.
func (c *Collection[T]) DropIndex(ctx context.Context, name string) (bool, error) {
	return c.change(ctx, &pb.IndexChangeRequest{Change: &pb.IndexChangeRequest_Drop{Drop: name}})
}

// Indexes returns the indexes in the order of their creation.
func (c *Collection[T]) Indexes(ctx context.Context) (indexes []IndexState, _ error) {
	response := new(pb.IndexListResponse)
	if err := c.step(ctx, "Data/IndexList", &pb.IndexListRequest{Collection: c.name}, response); err != nil {
		return nil, err
	}
	for _, x := range response.Indexes {
		index := Index{Name: x.Name, Unique: x.Unique}
		for _, field := range x.Fields {
			index.Fields = append(index.Fields, Field{field.Path, FieldType(field.Type)})
		}
		indexes = append(indexes, IndexState{index, x.Ready})
	}
	return indexes, nil
}

// Verify compares all documents with the complete indexes, and returns up to 1000 problems.
func (c *Collection[T]) Verify(ctx context.Context) (problems []Problem, _ error) {
	return c.verify(ctx, false)
}

// Repair is like Verify, but also fixes all missing and stale entries and their expiry times, even
// beyond the problems that it returns.
func (c *Collection[T]) Repair(ctx context.Context) ([]Problem, error) { return c.verify(ctx, true) }

func (c *Collection[T]) verify(ctx context.Context, repair bool) (problems []Problem, _ error) {
	request, response := &pb.IndexVerifyRequest{Collection: c.name, Repair: repair}, new(pb.IndexVerifyResponse)
	for {
		if err := c.step(ctx, "Data/IndexVerify", request, response); err != nil {
			return problems, err
		}
		for _, p := range response.Problems {
			if len(problems) < problemsMax {
				problems = append(problems, Problem{p.Kind, p.Index, fromDocKey(p.Key), p.Repaired})
			}
		}
		if request.After = response.Resume; request.After == "" || len(problems) == problemsMax && !repair {
			return problems, nil
		}
	}
}
