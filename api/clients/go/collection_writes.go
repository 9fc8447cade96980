// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"encoding/json"

	"lightcone/internal/pb"
)

// If is a condition on the stored document. A write fails with ErrConditionFailed unless all of it
// holds.
type If struct {
	Version Timestamp      // 0 = any
	Fields  map[string]any // values by path; nil also matches a missing field
}

// Update changes part of a document.
type Update struct {
	// Patch is a JSON merge patch, such as a map[string]any: objects are merged, null removes a
	// field, and anything else replaces it. A struct needs omitempty on the fields to leave alone.
	Patch any
	Add   map[string]any // numbers to add after the patch, by path; a missing field counts as 0
	If    If
}

func (condition If) check() *Error {
	if condition.Version == 0 && len(condition.Fields) == 0 {
		return invalid("the condition needs a Version or Fields")
	}
	return nil
}

// write applies all writes or none. It decodes the document that one of them returns into result.
func (c *Collection[T]) write(ctx context.Context, result *T, writes ...*pb.DocMutation) (err *Error) {
	request, response, key := &pb.DocWriteRequest{Writes: writes}, new(pb.DocWriteResponse), rowKey(c.name, writes[0].Key)
	var call *call
	if c.txn != nil {
		var r *pb.TransactResponse
		r, _, err = c.txn.ask(ctx, &pb.TransactRequest{Request: &pb.TransactRequest_DocWrite{DocWrite: request}})
		response = r.GetDocWrite()
	} else if err = checkBypass(ctx); err == nil {
		call, request.Note = c.db.newCall(ctx), noteOf(ctx)
		err = call.submit(submission{"Data/DocWrite", request, response, &request.TxnId, &request.Settle, key}, nil, true)
		c.db.observe(response.Timestamp)
	}
	if err != nil {
		return err
	} else if response.GetResult() != pb.CommitResult_COMMIT_RESULT_COMMITTED {
		return fromRejection(response.GetRejection(), writes)
	} else if result == nil {
		return nil
	}
	if len(response.Documents) == 0 {
		err = errorf(ErrUnavailable, "the new document was lost")
	} else {
		err = decodeDocument(c.name, response.Documents[0], result)
	}
	if err == nil {
		return nil
	} else if c.txn != nil {
		return c.txn.fail(err)
	}
	err.Message = "it was, but " + err.Message // Any other status would promise that nothing was written.
	return call.unknown(call.txnID, key, err)
}

// Insert creates a document. It fails with ErrDuplicate if there is one, with the reason
// ALREADY_EXISTS, and otherwise as Put does.
func (c *Collection[T]) Insert(ctx context.Context, key any, document T, options ...PutOption) error {
	return c.InsertMany(ctx, []Document[T]{{Key: key, Value: document}}, options...)
}

// InsertMany inserts up to 1000 documents, of which it uses Key and Value. If one is rejected, none
// is written.
func (c *Collection[T]) InsertMany(ctx context.Context, documents []Document[T], options ...PutOption) error {
	if len(documents) == 0 {
		return nil
	}
	writes := make([]*pb.DocMutation, len(documents))
	for i, document := range documents {
		write, badWrite := toWrite(c.name, document.Key, If{}, options)
		text, badValue := toObject("a document", document.Value)
		if err := firstOf(badWrite, badValue); err != nil {
			return err
		}
		write.Action, writes[i] = &pb.DocMutation_Insert{Insert: text}, write
	}
	return public(c.write(ctx, nil, writes...))
}

// Put creates or replaces a document. It fails with ErrDuplicate or ErrInvalidArgument, and writes
// nothing, if an index rejects it. It fails with ErrFailedPrecondition if the stored document has a
// field that T lacks, or a number that T rounds, because Get followed by Put would lose that.
func (c *Collection[T]) Put(ctx context.Context, key any, document T, options ...PutOption) error {
	return c.put(ctx, key, document, If{}, options)
}

// PutIf is like Put, but only replaces a document for which the condition holds.
func (c *Collection[T]) PutIf(ctx context.Context, key any, document T, condition If, options ...PutOption) error {
	if err := condition.check(); err != nil {
		return err
	}
	return c.put(ctx, key, document, condition, options)
}

func (c *Collection[T]) put(ctx context.Context, key any, document T, condition If, options []PutOption) error {
	write, badWrite := toWrite(c.name, key, condition, options)
	text, badValue := toObject("a document", document)
	if err := firstOf(badWrite, badValue); err != nil {
		return err
	}
	write.Action = &pb.DocMutation_Put{Put: text}
	if _, holdsAll := any(&document).(*json.RawMessage); holdsAll {
		return public(c.write(ctx, nil, write))
	}
	replace := func(txn *Txn) error {
		bound := c.Within(txn)
		if _, err := bound.checkReplaceable(ctx, key); err != nil {
			return err
		}
		return public(bound.write(ctx, nil, write))
	}
	if c.txn != nil {
		return c.txn.exclusively(replace)
	} else if done, err := c.putUnlessChanged(ctx, key, write); done {
		return public(err)
	}
	_, err := c.db.transact(ctx, replace) // Unlike another optimistic try, a transaction cannot starve.
	return err
}

// putUnlessChanged is not done if another write comes between its check and its own write.
func (c *Collection[T]) putUnlessChanged(ctx context.Context, key any, put *pb.DocMutation) (done bool, err *Error) {
	write := &pb.DocMutation{Collection: c.name, Key: put.Key, Action: put.Action, End: put.End, IfVersion: put.IfVersion, IfFields: put.IfFields}
	isConditional, version := put.IfVersion != 0 || len(put.IfFields) > 0, uint64(0)
	if isConditional || !c.inserting.Load() {
		if version, err = c.checkReplaceable(ctx, key); err != nil {
			return true, err
		}
	}
	if version == 0 && isConditional || put.IfVersion != 0 && put.IfVersion != version {
		return false, nil // The transaction gets the node's rejection.
	} else if write.IfVersion = version; version == 0 {
		write.Action = &pb.DocMutation_Insert{Insert: put.GetPut()}
	}
	err = c.write(ctx, nil, write)
	return !isRejected(err, "ALREADY_EXISTS") && !isRejected(err, "CONDITION_FAILED") && !isRejected(err, "NOT_FOUND"), err
}

// checkReplaceable returns the version of the stored document, or 0 if there is none.
func (c *Collection[T]) checkReplaceable(ctx context.Context, key any) (uint64, *Error) {
	found, err := c.get(ctx, []any{key})
	if err != nil {
		return 0, err
	}
	c.inserting.Store(!exists(found[0]))
	if loss := checkLossless[T]([]byte(found[0].Json)); loss != nil {
		err = errorf(ErrFailedPrecondition, "collection %q: the Go type cannot hold all of the stored document %v (%v), so Put would lose that part; "+
			"extend the type, use Update, or Delete the document first", c.name, key, loss)
		err.Key, err.Reason = rowKey(c.name, found[0].Key), "LOSSY_TYPE"
	}
	return found[0].Version, err
}

// Update atomically changes part of a document, and returns the new document. Fields that T lacks
// are kept, and so is the expiry time, unless an option gives one. It fails with ErrNotFound if there
// is no document, and with ErrDuplicate or ErrInvalidArgument if an index rejects the new one.
func (c *Collection[T]) Update(ctx context.Context, key any, u Update, options ...PutOption) (*T, error) {
	write, err := toWrite(c.name, key, u.If, options)
	change, document := new(pb.DocUpdate), new(T)
	if err == nil && u.Patch != nil {
		change.Patch, err = toObject("a patch", u.Patch)
	}
	if err == nil {
		change.Add, err = toFields(u.Add)
	}
	if write.Action, write.ReturnsDocument = (&pb.DocMutation_Update{Update: change}), true; err == nil {
		err = c.write(ctx, document, write)
	}
	if err != nil {
		return nil, err
	}
	return document, nil
}

// Delete deletes a document, and reports whether it existed.
func (c *Collection[T]) Delete(ctx context.Context, key any) (existed bool, _ error) {
	return c.delete(ctx, key, If{})
}

// DeleteIf is like Delete, with a condition.
func (c *Collection[T]) DeleteIf(ctx context.Context, key any, condition If) (existed bool, _ error) {
	if err := condition.check(); err != nil {
		return false, err
	}
	return c.delete(ctx, key, condition)
}

func (c *Collection[T]) delete(ctx context.Context, key any, condition If) (bool, error) {
	write, err := toWrite(c.name, key, condition, nil)
	if write.Action = (&pb.DocMutation_Delete{Delete: true}); err == nil {
		err = c.write(ctx, nil, write)
	}
	if isRejected(err, "NOT_FOUND") {
		return false, nil
	}
	return err == nil, public(err)
}
