// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"math"

	"lightcone/internal/pb"
)

// Writer is a commit that wrote a version.
type Writer struct {
	TxnID TxnID  // zero = further writers that were not recorded
	User  string // authenticated; empty without TLS
	Note  string // the caller's own claim, which may contain control characters
}

// Version is a current or former state of a key.
type Version struct {
	Value     []byte // nil for a deletion
	Timestamp Timestamp
	ExpiresAt Timestamp // 0 = never
	Writers   []Writer  // empty = unknown
}

type noteKey struct{}

// ContextWithNote attaches a note of up to 128 bytes to the commits and transactions that are made
// with the result. Locks ignore it.
func ContextWithNote(ctx context.Context, note string) context.Context {
	return context.WithValue(ctx, noteKey{}, note)
}

func noteOf(ctx context.Context) string {
	note, _ := ctx.Value(noteKey{}).(string)
	return note
}

// newWrite returns a call for a commit of the application's own.
func (db *DB) newWrite(ctx context.Context) *call {
	c := db.newCall(ctx)
	c.note, c.mayBypass = noteOf(ctx), true
	return c
}

// History lists a key's retained versions below a timestamp (0 = all), newest first.
func (db *DB) History(ctx context.Context, key string, before Timestamp) *Iterator[Version] {
	if before == 0 {
		before = math.MaxUint64
	} else if err := before.check("before"); err != nil {
		return noItems[Version](err)
	}
	request := &pb.KeyHistoryRequest{Key: []byte(key), Limit: 1000, Before: uint64(before), Full: true}
	page := &pb.KeyHistoryResponse{More: true}
	return iterate(nil, func(item *Version) (bool, *Error) {
		if len(page.Versions) == 0 && page.More {
			err := db.newCall(ctx).ask("Admin/KeyHistory", request, page)
			if err == nil && request.Before != uint64(before) {
				err = db.newCall(ctx).checkLastVersion(request.Key, request.Before)
			}
			if err != nil {
				return false, err
			}
		}
		if len(page.Versions) == 0 {
			return false, nil
		}
		v := page.Versions[0]
		request.Before, page.Versions = v.Timestamp, page.Versions[1:]
		*item = Version{Timestamp: Timestamp(v.Timestamp), ExpiresAt: Timestamp(v.ExpiresAt), Writers: toWriters(v.Writers)}
		if v.Kind != pb.VersionKind_VERSION_KIND_DELETE {
			item.Value = present(v.Value)
		}
		return true, nil
	})
}

// checkLastVersion fails unless the keyspace of this name still has the previous page's last
// version. Only then does a page continue that one.
func (c *call) checkLastVersion(key []byte, last uint64) *Error {
	page := &pb.KeyHistoryResponse{}
	err := c.ask("Admin/KeyHistory", &pb.KeyHistoryRequest{Key: key, Limit: 1, Before: last + 1}, page)
	if err == nil && (len(page.Versions) == 0 || page.Versions[0].Timestamp < last) {
		return errorf(ErrSnapshotTooOld, "the keyspace was replaced, or the rest of the history is no longer retained; read it again")
	}
	return err
}

func toWriters(from []*pb.Writer) (writers []Writer) {
	for _, w := range from {
		writer := Writer{User: w.User, Note: w.Note}
		copy(writer.TxnID[:], w.TxnId)
		writers = append(writers, writer)
	}
	return writers
}
