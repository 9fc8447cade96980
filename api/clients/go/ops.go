// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"encoding/json"
	"time"

	"lightcone/internal/pb"
)

// An Op is a mutation or a condition. It does nothing until it is passed to DB.Commit or Txn.Write,
// which also report its invalid arguments. Mutations apply in order. Conditions test the state
// before the commit. An Op has its own copy of its arguments.
type Op struct {
	mutation  *pb.Mutation
	condition *pb.Condition
	key       string // that the mutation writes
	err       *Error
}

func clone(value []byte) []byte { return append([]byte{}, value...) }

func (op Op) check() *Error {
	if op.err == nil && op.mutation == nil && op.condition == nil {
		return invalid("the zero Op is neither a mutation nor a condition")
	}
	return op.err
}

// A PutOption is TTL, ExpiresAt or NoExpiry. Without one, the keyspace's default TTL applies.
type PutOption interface{ applyPut(*pb.PutExpiring) *Error }

// A CounterOption is TTL, Min or Max.
type CounterOption interface{ applyCounter(*pb.Increment) *Error }

type putOption func(*pb.PutExpiring) *Error
type counterOption func(*pb.Increment)

func (o putOption) applyPut(p *pb.PutExpiring) *Error       { return o(p) }
func (o counterOption) applyCounter(i *pb.Increment) *Error { o(i); return nil }

// TTL makes a key expire this long after the commit, as in TTL(time.Hour). For a counter, it runs
// from the commit that creates the counter.
type TTL time.Duration

func (t TTL) applyPut(p *pb.PutExpiring) *Error {
	ms, err := millis("the TTL", time.Duration(t), forever)
	p.End = &pb.PutExpiring_TtlMs{TtlMs: ms}
	return err
}

func (t TTL) applyCounter(i *pb.Increment) (err *Error) {
	i.TtlMs, err = millis("the TTL", time.Duration(t), forever)
	return err
}

// ExpiresAt makes a key expire at a time. One in the past deletes the key. The zero Time is refused.
func ExpiresAt(t time.Time) PutOption {
	return putOption(func(p *pb.PutExpiring) *Error {
		at, err := fromTime("ExpiresAt", t)
		p.End = &pb.PutExpiring_ExpiresAt{ExpiresAt: at}
		return err
	})
}

// NoExpiry overrides the keyspace's default TTL.
func NoExpiry() PutOption {
	return putOption(func(p *pb.PutExpiring) *Error { p.End = &pb.PutExpiring_ExpiresAt{}; return nil })
}

// Min fails the commit with ErrConditionFailed if the counter would fall below n.
func Min(n int64) CounterOption {
	return counterOption(func(i *pb.Increment) { i.Min = &pb.MergeBound{Value: n} })
}

// Max fails the commit with ErrConditionFailed if the counter would exceed n.
func Max(n int64) CounterOption {
	return counterOption(func(i *pb.Increment) { i.Max = &pb.MergeBound{Value: n} })
}

// Put sets a key's value.
func Put(key string, value []byte, options ...PutOption) Op {
	if len(options) > 1 {
		return Op{err: invalid("a put takes only one of TTL, ExpiresAt and NoExpiry")}
	}
	if len(options) == 0 || options[0] == nil {
		return Op{key: key, mutation: &pb.Mutation{Kind: &pb.Mutation_Put{Put: &pb.Put{Key: []byte(key), Value: clone(value)}}}}
	}
	put := &pb.PutExpiring{Key: []byte(key), Value: clone(value)}
	return Op{key: key, err: options[0].applyPut(put), mutation: &pb.Mutation{Kind: &pb.Mutation_PutExpiring{PutExpiring: put}}}
}

// PutJSON sets a key's value to the JSON encoding of v.
func PutJSON(key string, v any, options ...PutOption) Op {
	value, err := json.Marshal(v)
	if err != nil {
		return Op{err: wrap(ErrInvalidArgument, err)}
	} else if err := checkStrings(v, value); err != nil {
		return Op{err: err}
	}
	return Put(key, value, options...)
}

// Delete deletes a key.
func Delete(key string) Op {
	return Op{key: key, mutation: &pb.Mutation{Kind: &pb.Mutation_Delete{Delete: &pb.Delete{Key: []byte(key)}}}}
}

// DeleteRange deletes a range atomically. The commit fails if a shard has more than 10,000 of its
// keys; DB.Clear has no such limit.
func DeleteRange(r Range) Op {
	if r.err == nil && (r.end == "" || r.empty) {
		return Op{err: invalid("the range to delete must have an end, and must not be empty")}
	}
	start := firstOf(r.start, "\x00")
	span := &pb.DeleteRange{Start: []byte(start), End: []byte(r.end)}
	return Op{key: start, err: r.err, mutation: &pb.Mutation{Kind: &pb.Mutation_DeleteRange{DeleteRange: span}}}
}

// Add adds to a counter, which starts at 0 and is read as decimal text. Concurrent additions do not
// conflict.
func Add(key string, amount int64, options ...CounterOption) Op {
	return increment(key, amount, false, options)
}

func increment(key string, amount int64, returnsValue bool, options []CounterOption) Op {
	i := &pb.Increment{Key: []byte(key), Amount: amount, ReturnsValue: returnsValue}
	for _, option := range options {
		if option == nil {
			continue
		}
		if err := option.applyCounter(i); err != nil {
			return Op{err: err}
		}
	}
	if i.TtlMs == 0 && !returnsValue {
		merge := &pb.Merge{Key: i.Key, Type: pb.MergeType_MERGE_TYPE_COUNTER, Amount: amount, Min: i.Min, Max: i.Max}
		return Op{key: key, mutation: &pb.Mutation{Kind: &pb.Mutation_Merge{Merge: merge}}}
	}
	return Op{key: key, mutation: &pb.Mutation{Kind: &pb.Mutation_Increment{Increment: i}}}
}

// An EmitOption is Header or NotBefore.
type EmitOption func(*emission) *Error

type emission struct{ *pb.Effect }

// Header adds a header to a message.
func Header(name, value string) EmitOption {
	return func(e *emission) *Error { e.Headers[name] = value; return nil }
}

// NotBefore delays a message, and later ones with its key. The zero Time is refused.
func NotBefore(t time.Time) EmitOption {
	return func(e *emission) (err *Error) { e.NotBefore, err = fromTime("NotBefore", t); return err }
}

// Emit adds an outbox message to a topic. Messages with the same key are delivered in order.
func Emit(topic, key string, payload []byte, options ...EmitOption) Op {
	e := emission{&pb.Effect{Topic: topic, Key: []byte(key), Payload: clone(payload), Headers: map[string]string{}}}
	for _, option := range options {
		if err := option(&e); err != nil {
			return Op{err: err}
		}
	}
	return Op{key: key, mutation: &pb.Mutation{Kind: &pb.Mutation_Emit{Emit: e.Effect}}}
}

// Consume removes an outbox message. The commit fails if the message is already gone, so its other
// writes apply exactly once.
func Consume(m *Message) Op {
	return Op{key: m.Key, mutation: &pb.Mutation{Kind: &pb.Mutation_Consume{Consume: m.ref()}}}
}

// IfExists requires the key to have a value.
func IfExists(key string) Op {
	return Op{condition: &pb.Condition{Key: []byte(key), Test: &pb.Condition_Exists{Exists: true}}}
}

// IfAbsent requires the key to have no value.
func IfAbsent(key string) Op {
	return Op{condition: &pb.Condition{Key: []byte(key), Test: &pb.Condition_Absent{Absent: true}}}
}

// IfEquals requires the key to have this value. Nil, as Get returns it, means no value.
func IfEquals(key string, value []byte) Op {
	if value == nil {
		return IfAbsent(key)
	}
	return Op{condition: &pb.Condition{Key: []byte(key), Test: &pb.Condition_ValueEquals{ValueEquals: clone(value)}}}
}

// IfVersion requires the key to be unchanged since it was read with this Row.Version.
func IfVersion(key string, version Timestamp) Op {
	op := Op{condition: &pb.Condition{Key: []byte(key), Test: &pb.Condition_VersionEquals{VersionEquals: uint64(version)}}}
	if version != 0 {
		op.err = version.check("the version")
	}
	return op
}
