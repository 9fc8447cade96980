// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"sync"
	"time"

	"lightcone/internal/pb"
)

// Row is a key with its value.
type Row struct {
	Key       string
	Value     []byte    // never nil
	Version   Timestamp // when the value was committed; 0 for a transaction's own write
	ExpiresAt Timestamp // 0 = never
	Others    []Other   // in an active-active keyspace, the concurrent values, newest first
}

// Other is a value that another home wrote concurrently.
type Other struct {
	Value     []byte
	Home      string // its region
	Timestamp Timestamp
}

type wireRow interface {
	GetValue() []byte
	GetVersion() uint64
	GetExpiresAt() uint64
	GetOthers() []*pb.OtherValue
}

func toRow(key string, r wireRow) Row {
	return Row{key, present(r.GetValue()), Timestamp(r.GetVersion()), Timestamp(r.GetExpiresAt()), toOthers(r.GetOthers())}
}

func toOthers(values []*pb.OtherValue) (others []Other) {
	for _, v := range values {
		others = append(others, Other{present(v.Value), v.Home, Timestamp(v.Timestamp)})
	}
	return others
}

// present keeps an empty value distinct from a missing one.
func present(value []byte) []byte {
	if value == nil {
		return []byte{}
	}
	return value
}

func toRows(keys []string, found []*pb.ReadRow) []*Row {
	rows := make([]*Row, len(keys))
	for i := 0; i < len(keys) && i < len(found); i++ {
		if found[i].Found {
			row := toRow(keys[i], found[i])
			rows[i] = &row
		}
	}
	return rows
}

func toBytes(keys []string) [][]byte {
	encoded := make([][]byte, len(keys))
	for i, key := range keys {
		encoded[i] = []byte(key)
	}
	return encoded
}

func firstRow(rows []*Row, err error) (*Row, error) {
	if err != nil {
		return nil, err
	}
	return rows[0], nil
}

func valueOf(row *Row, err error) ([]byte, error) {
	if row == nil {
		return nil, err
	}
	return row.Value, nil
}

// JSON decodes the row's value into v. It fails if v would change a number, a null or a string.
func (r Row) JSON(v any) error { return public(r.decode(v)) }

func (r Row) decode(v any) *Error {
	if err := decodeJSON(r.Value, v); err != nil {
		return undecodable(r.Key, err)
	}
	return nil
}

func undecodable(key string, cause error) *Error {
	e := errorf(ErrInvalidArgument, "cannot decode the value of %s as JSON: %v", shown(key), cause)
	e.Key, e.cause = key, cause
	return e
}

// A ReadOption chooses the snapshot of a read, count or scan. By default, a read sees every write
// that was acknowledged before it began. At most one option may be given.
type ReadOption struct {
	level         pb.Consistency
	at, staleness uint64
	err           *Error
}

// MaxStaleness allows any replica that is at most this far behind.
func MaxStaleness(d time.Duration) ReadOption {
	ms, err := millis("MaxStaleness", d, forever)
	return ReadOption{level: pb.Consistency_CONSISTENCY_BOUNDED, staleness: ms * 1000, err: err}
}

// At reads the state at exactly this timestamp.
func At(t Timestamp) ReadOption {
	return ReadOption{level: pb.Consistency_CONSISTENCY_AT, at: uint64(t), err: t.check("At")}
}

// chooseSnapshot allows a past or stale snapshot inside a transaction function, because that cannot
// be mistaken for part of the transaction.
func chooseSnapshot(ctx context.Context, options []ReadOption) (ReadOption, *Error) {
	switch len(options) {
	case 0:
		return ReadOption{}, checkBypass(ctx)
	case 1:
		if options[0] == (ReadOption{}) {
			return chooseSnapshot(ctx, nil)
		}
		return options[0], options[0].err
	}
	return ReadOption{}, invalid("a read takes only one of At and MaxStaleness")
}

// Get returns a key's value, or nil if it has none. An empty value is not nil.
func (db *DB) Get(ctx context.Context, key string, options ...ReadOption) ([]byte, error) {
	return valueOf(db.GetRow(ctx, key, options...))
}

// GetJSON decodes a key's value into v, and reports whether the key has a value.
func (db *DB) GetJSON(ctx context.Context, key string, v any, options ...ReadOption) (found bool, err error) {
	row, err := db.GetRow(ctx, key, options...)
	if row == nil {
		return false, err
	}
	return true, row.JSON(v)
}

// GetRow returns a key's row, or nil if it has no value.
func (db *DB) GetRow(ctx context.Context, key string, options ...ReadOption) (*Row, error) {
	return firstRow(db.GetRows(ctx, []string{key}, options...))
}

// reading is recycled, because allocation is much of the cost of a batched read.
type reading struct {
	request  pb.ReadRequest
	response pb.ReadResponse
}

var readings = sync.Pool{New: func() any { return new(reading) }}

// GetRows reads up to 1000 keys at one snapshot. The row of a key without a value is nil.
func (db *DB) GetRows(ctx context.Context, keys []string, options ...ReadOption) ([]*Row, error) {
	s, err := chooseSnapshot(ctx, options)
	if err != nil || len(keys) == 0 {
		return nil, public(err)
	}
	r := readings.Get().(*reading)
	defer func() { r.request.Keys, r.response.Rows = nil, nil; readings.Put(r) }()
	r.request = pb.ReadRequest{Keys: toBytes(keys), Consistency: s.level, At: s.at, MaxStalenessUs: s.staleness}
	if err := db.newCall(ctx).ask("Data/Read", &r.request, &r.response); err != nil {
		return nil, err
	}
	return toRows(keys, r.response.Rows), nil
}

// Count returns the number of keys in a range, without transferring them.
func (db *DB) Count(ctx context.Context, r Range, options ...ReadOption) (int64, error) {
	s, err := chooseSnapshot(ctx, options)
	if err = firstOf(r.err, err); err != nil || r.empty {
		return 0, public(err)
	}
	c := db.newCall(ctx)
	c.hold = c.timeout // The node is silent while it counts.
	request := &pb.CountRequest{Start: []byte(r.start), End: []byte(r.end), Consistency: s.level, At: s.at, MaxStalenessUs: s.staleness}
	response := new(pb.CountResponse)
	err = c.ask("Data/Count", request, response)
	return int64(response.Count), public(err)
}
