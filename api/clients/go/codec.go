// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// The envelopes of Batch are coded here, so that each caller can code its own message.
const (
	fieldItems    = 1 // of BatchRequest and BatchResponse; the rest are of BatchItem and BatchReply
	fieldTag      = 1
	fieldTimeout  = 2
	fieldError    = 2
	fieldRead     = 3
	fieldCommit   = 4
	fieldScan     = 6
	fieldTransact = 7
	fieldPart     = 8 // in an item, accepts_parts
	fieldMore     = 9

	// In a reply, these have the next higher number.
	fieldDocGet, fieldDocWrite, fieldDocFind = 9, 10, 11
)

// batchField returns 0 for a request that needs a call of its own.
func batchField(request proto.Message) protowire.Number {
	if _, ok := request.(*pb.ReadRequest); ok {
		return fieldRead
	} else if r, ok := request.(*pb.CommitRequest); ok && !r.Settle {
		return fieldCommit
	} else if r, ok := request.(*pb.ScanRequest); ok && len(r.Cursor) == 0 {
		return fieldScan
	} else if _, ok := request.(*pb.DocGetRequest); ok {
		return fieldDocGet
	} else if r, ok := request.(*pb.DocWriteRequest); ok && !r.Settle {
		return fieldDocWrite
	} else if _, ok := request.(*pb.DocFindRequest); ok {
		return fieldDocFind
	}
	return 0
}

// replyField returns the field that has the response to an item's field.
func replyField(field protowire.Number) protowire.Number {
	if field >= fieldDocGet {
		return field + 1
	}
	return field
}

func appendItem(message []byte, it *item) []byte {
	head := protowire.AppendVarint(append(make([]byte, 0, itemOverhead), fieldPart<<3, 1, fieldTag<<3), it.tag)
	head = protowire.AppendVarint(append(head, fieldTimeout<<3), uint64((it.timeout+time.Millisecond-1)/time.Millisecond))
	head = protowire.AppendVarint(protowire.AppendTag(head, it.field, protowire.BytesType), uint64(len(it.data)))
	message = protowire.AppendVarint(protowire.AppendTag(message, fieldItems, protowire.BytesType), uint64(len(head)+len(it.data)))
	return append(append(message, head...), it.data...)
}

type envelope struct {
	tag   uint64
	field protowire.Number
	data  []byte
	more  bool
}

func parseReply(encoded []byte) (r envelope, ok bool) {
	ok = eachField(encoded, func(number protowire.Number, value uint64, data []byte) bool {
		if number == fieldTag {
			r.tag = value
		} else if number == fieldMore {
			r.more = value != 0
		} else if number <= replyField(fieldDocFind) {
			r.field, r.data = number, data
		}
		return true
	})
	return r, ok
}

// eachField reports whether the message is valid, and visit has accepted all its fields.
func eachField(message []byte, visit func(number protowire.Number, value uint64, data []byte) bool) bool {
	for len(message) > 0 {
		number, kind, tagSize := protowire.ConsumeTag(message)
		if tagSize < 0 {
			return false
		}
		rest, data := message[tagSize:], []byte(nil)
		value, size := protowire.ConsumeVarint(rest)
		if kind == protowire.BytesType {
			data, size = protowire.ConsumeBytes(rest)
		} else if kind != protowire.VarintType {
			size = protowire.ConsumeFieldValue(number, kind, rest)
		}
		if size < 0 || !visit(number, value, data) {
			return false
		}
		message = rest[size:]
	}
	return true
}

func malformed(c *conn) *Error {
	return nodeError(ErrUnavailable, c.address, "the node's reply is malformed").then(pb.Action_ACTION_RESOLVE)
}

// codec sends requests that are already encoded, so that an encoding error is never mistaken for a
// lost request.
type codec struct{}

func (codec) Name() string                  { return "proto" }
func (codec) Marshal(v any) ([]byte, error) { return v.([]byte), nil }

func (codec) Unmarshal(data []byte, v any) error {
	if raw, ok := v.(*[]byte); ok {
		*raw = clone(data)
		return nil
	}
	return proto.Unmarshal(data, v.(proto.Message))
}

// decode reuses the header of a recycled response.
func decode(data []byte, response proto.Message) error {
	r, ok := response.(*pb.ReadResponse)
	if !ok || r.Header.GetCertificate() == nil {
		return proto.Unmarshal(data, response)
	}
	*r.Header.Certificate = pb.Certificate{}
	*r.Header = pb.ResponseHeader{Certificate: r.Header.Certificate}
	*r = pb.ReadResponse{Header: r.Header}
	return proto.UnmarshalOptions{Merge: true}.Unmarshal(data, r)
}

func encode(request proto.Message) ([]byte, *Error) {
	data, err := proto.Marshal(request)
	if err != nil {
		return nil, wrap(ErrInvalidArgument, err)
	}
	if len(data) > requestBytesMax {
		e := invalid("the request has %d bytes; the limit is %d", len(data), requestBytesMax)
		e.Limit = requestBytesMax
		return nil, e
	}
	return data, nil
}
