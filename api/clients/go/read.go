// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"encoding/binary"
	"encoding/json"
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

func decodeJSON(row *Row, err error, v any) (bool, error) {
	if row == nil {
		return false, err
	}
	return true, row.JSON(v)
}

// JSON decodes the row's value into v.
func (r Row) JSON(v any) error {
	if err := json.Unmarshal(r.Value, v); err != nil {
		e := errorf(ErrInvalidArgument, "cannot decode the value of %q as JSON: %v", r.Key, err)
		e.Key, e.cause = r.Key, err
		return e
	}
	return nil
}

// Elements decodes the value of a set.
func Elements(value []byte) ([]string, error) {
	var elements []string
	for len(value) > 0 {
		size, n := binary.Uvarint(value)
		if n <= 0 || size > uint64(len(value)-n) {
			return nil, invalid("the value is not a set")
		}
		elements, value = append(elements, string(value[n:n+int(size)])), value[n+int(size):]
	}
	return elements, nil
}

// A ReadOption chooses the snapshot of a read, count or scan. By default, a read sees every write
// that was acknowledged before it began. At most one option, plus AtLeast, may be given.
type ReadOption func(*snapshot) *Error

type snapshot struct {
	level                  pb.Consistency
	at, atLeast, staleness uint64
}

func (s *snapshot) setLevel(level pb.Consistency) *Error {
	if s.level != pb.Consistency_CONSISTENCY_STRONG {
		return invalid("a read takes only one consistency level")
	}
	s.level = level
	return nil
}

func level(l pb.Consistency) ReadOption { return func(s *snapshot) *Error { return s.setLevel(l) } }

// ReadIndex confirms a strong read with a quorum instead of the leader's lease.
func ReadIndex() ReadOption { return level(pb.Consistency_CONSISTENCY_STRONG_READ_INDEX) }

// Strict returns values that were all current at one instant. Scans and counts do not support it.
func Strict() ReadOption { return level(pb.Consistency_CONSISTENCY_STRICT) }

// Session allows any replica that has everything this DB has written or read.
func Session() ReadOption { return level(pb.Consistency_CONSISTENCY_SESSION) }

// AnyReplica reads from the nearest replica, however stale.
func AnyReplica() ReadOption { return level(pb.Consistency_CONSISTENCY_ANY) }

// MaxStaleness allows any replica that is at most this far behind.
func MaxStaleness(d time.Duration) ReadOption {
	return func(s *snapshot) *Error {
		if _, err := millis("MaxStaleness", d, forever); err != nil {
			return err
		}
		s.staleness = uint64(d.Microseconds())
		return s.setLevel(pb.Consistency_CONSISTENCY_BOUNDED)
	}
}

// At reads the state at exactly this timestamp.
func At(t Timestamp) ReadOption {
	return func(s *snapshot) *Error {
		if err := t.check("At"); err != nil {
			return err
		}
		s.at = uint64(t)
		return s.setLevel(pb.Consistency_CONSISTENCY_AT)
	}
}

// AtLeast sets a lower bound for the snapshot, such as the timestamp of another process's commit.
func AtLeast(t Timestamp) ReadOption {
	return func(s *snapshot) *Error {
		s.atLeast = uint64(t)
		return t.check("AtLeast")
	}
}

func (db *DB) newRead(ctx context.Context, options []ReadOption) (*call, snapshot, *Error) {
	c, s := db.newCall(ctx), snapshot{}
	for _, option := range options {
		if err := option(&s); err != nil {
			return c, s, err
		}
	}
	if s.at != 0 && s.at < s.atLeast {
		return c, s, invalid("At is earlier than AtLeast")
	}
	if s.atLeast != 0 {
		c.noHome = needsFullName("a session token (AtLeast)")
	}
	if latest := db.latest.Load(); s.level == pb.Consistency_CONSISTENCY_SESSION && latest > s.atLeast {
		s.atLeast = latest
	}
	return c, s, nil
}

// Get returns a key's value, or nil if it has none. An empty value is not nil.
func (db *DB) Get(ctx context.Context, key string, options ...ReadOption) ([]byte, error) {
	return valueOf(db.GetRow(ctx, key, options...))
}

// GetJSON decodes a key's value into v, and reports whether the key has a value.
func (db *DB) GetJSON(ctx context.Context, key string, v any, options ...ReadOption) (found bool, err error) {
	row, err := db.GetRow(ctx, key, options...)
	return decodeJSON(row, err, v)
}

// GetRow returns a key's row, or nil if it has no value.
func (db *DB) GetRow(ctx context.Context, key string, options ...ReadOption) (*Row, error) {
	return firstRow(db.GetRows(ctx, []string{key}, options...))
}

// GetRows reads up to 1000 keys at one snapshot. The row of a key without a value is nil.
func (db *DB) GetRows(ctx context.Context, keys []string, options ...ReadOption) ([]*Row, error) {
	c, s, err := db.newRead(ctx, options)
	if err != nil || len(keys) == 0 {
		return nil, public(err)
	}
	request := &pb.ReadRequest{Keys: toBytes(keys), Consistency: s.level, At: s.at, AtLeast: s.atLeast, MaxStalenessUs: s.staleness}
	response := new(pb.ReadResponse)
	if err := c.ask("Data/Read", request, response); err != nil {
		return nil, err
	}
	return toRows(keys, response.Rows), nil
}

// Count returns the number of keys in a range, without transferring them.
func (db *DB) Count(ctx context.Context, r Range, options ...ReadOption) (int64, error) {
	c, s, err := db.newRead(ctx, options)
	if r.err != nil {
		err = r.err
	}
	if err != nil || r.empty {
		return 0, public(err)
	}
	c.hold = c.timeout // The node is silent while it counts.
	request := &pb.CountRequest{Start: []byte(r.start), End: []byte(r.end), Consistency: s.level, At: s.at, AtLeast: s.atLeast, MaxStalenessUs: s.staleness}
	response := new(pb.CountResponse)
	err = c.ask("Data/Count", request, response)
	return int64(response.Count), public(err)
}
