// SPDX-License-Identifier: Apache-2.0

// Converts the keys, documents and rejections of collections between Go and the node's messages.

package lightcone

import (
	"sort"
	"unicode/utf8"

	"lightcone/internal/pb"
)

func toDocKey(key any) (*pb.DocKey, *Error) {
	var elements Tuple
	switch key := key.(type) {
	case int:
		return &pb.DocKey{Form: &pb.DocKey_Integer{Integer: int64(key)}}, nil
	case int64:
		return &pb.DocKey{Form: &pb.DocKey_Integer{Integer: key}}, nil
	case string:
		if utf8.ValidString(key) {
			return &pb.DocKey{Form: &pb.DocKey_Text{Text: key}}, nil
		}
		elements = Tuple{key}
	case Tuple:
		elements = key
	case []any:
		elements = key
	default:
		elements = Tuple{key}
	}
	if key == nil || len(elements) == 0 {
		return nil, invalid("the key of a document must not be nil or an empty tuple")
	}
	packed, err := appendTuple(nil, elements, 0)
	return &pb.DocKey{Form: &pb.DocKey_Tuple{Tuple: packed}}, err
}

func fromDocKey(key *pb.DocKey) any {
	switch form := key.GetForm().(type) {
	case *pb.DocKey_Text:
		return form.Text
	case *pb.DocKey_Integer:
		return form.Integer
	}
	return fromPrimary(string(key.GetTuple()))
}

func fromPrimary(primary string) any {
	elements, err := Unpack(primary)
	if err != nil { // after a raw write
		return []byte(primary)
	} else if len(elements) == 1 {
		if _, nested := elements[0].(Tuple); !nested {
			return elements[0]
		}
	}
	return elements
}

func rowKey(collection string, key *pb.DocKey) string {
	if tuple := key.GetTuple(); tuple != nil {
		return MustPack(collection, "doc") + string(tuple)
	}
	return MustPack(collection, "doc", fromDocKey(key))
}

func toJSON(v any) (string, *Error) {
	text, err := encodeJSON(v)
	if err == nil && !utf8.Valid(text) {
		err = invalid("JSON must be in UTF-8, unlike %.60q", text)
	}
	return string(text), err
}

func toObject(name string, v any) (string, *Error) {
	text, err := toJSON(v)
	if err == nil && text[0] != '{' {
		err = invalid("%s must be a JSON object, not %.60s", name, text)
	}
	return text, err
}

// toFields sorts the paths, so that equal calls make equal documents.
func toFields(values map[string]any) (fields []*pb.DocField, _ *Error) {
	for path, value := range values {
		text, err := toJSON(value)
		if err != nil {
			return nil, err
		}
		fields = append(fields, &pb.DocField{Path: path, Json: text})
	}
	sort.Slice(fields, func(i, j int) bool { return fields[i].Path < fields[j].Path })
	return fields, nil
}

// toWrite returns a write without an action. It is not nil, even with an error.
func toWrite(collection string, key any, condition If, options []PutOption) (*pb.DocMutation, *Error) {
	docKey, badKey := toDocKey(key)
	fields, badFields := toFields(condition.Fields)
	write := &pb.DocMutation{Collection: collection, Key: docKey, IfVersion: uint64(condition.Version), IfFields: fields}
	if err := firstOf(badKey, badFields); err != nil || len(options) == 0 {
		return write, err
	}
	put := Put("", nil, options...)
	switch end := put.mutation.GetPutExpiring().GetEnd().(type) {
	case *pb.PutExpiring_TtlMs:
		write.End = &pb.DocMutation_TtlMs{TtlMs: end.TtlMs}
	case *pb.PutExpiring_ExpiresAt:
		write.End = &pb.DocMutation_ExpiresAt{ExpiresAt: end.ExpiresAt}
	}
	return write, put.err
}

// exists allows for a raw write of an empty value, which has a version.
func exists(d *pb.Document) bool { return d.GetJson() != "" || d.GetVersion() != 0 }

func decodeDocument(collection string, d *pb.Document, v any) *Error {
	if err := decodeJSON([]byte(d.Json), v); err != nil {
		return undecodable(rowKey(collection, d.Key), err)
	}
	return nil
}

func toDocument[T any](collection string, d *pb.Document) (Document[T], *Error) {
	document := Document[T]{Key: fromDocKey(d.Key), Cursor: d.Cursor, Version: Timestamp(d.Version), ExpiresAt: Timestamp(d.ExpiresAt)}
	err := decodeDocument(collection, d, &document.Value)
	return document, err
}

var rejectionStatuses = map[string]Status{
	"ALREADY_EXISTS": ErrDuplicate, "DUPLICATE": ErrDuplicate, "NOT_FOUND": ErrNotFound, "CONDITION_FAILED": ErrConditionFailed,
}

func fromRejection(r *pb.DocRejection, writes []*pb.DocMutation) *Error {
	if r == nil || int(r.Position) >= len(writes) {
		return errorf(ErrConditionFailed, "the write was rejected, but the reason was lost")
	}
	e, write := errorf(firstOf(rejectionStatuses[r.Reason], ErrInvalidArgument), "%s", r.Message), writes[r.Position]
	e.Reason, e.Field, e.Key = r.Reason, r.Index, rowKey(write.Collection, write.Key)
	return e
}

// isRejected reports whether a write was rejected for this reason.
func isRejected(e *Error, reason string) bool {
	return e != nil && e.detail == nil && e.Reason == reason
}
