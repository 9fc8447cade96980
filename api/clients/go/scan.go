// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"

	"lightcone/internal/pb"
)

const clearBatch = 1000 // keys per commit

// A ScanOption is Limit, Reverse or a ReadOption. Transactions accept only the first two.
type ScanOption interface{ applyScan(*scanOptions) }

type scanOptions struct {
	limit    uint64
	reverse  bool
	clearing bool // only the keys of the first page, which lies within one shard
	read     []ReadOption
	err      *Error
}

type scanOption func(*scanOptions)

func (o scanOption) applyScan(s *scanOptions) { o(s) }
func (o ReadOption) applyScan(s *scanOptions) { s.read = append(s.read, o) }

// Limit ends a scan after n rows, which must be at least 1.
func Limit(n int) ScanOption {
	return scanOption(func(s *scanOptions) {
		if s.limit = uint64(n); n < 1 {
			s.err = invalid("the limit must be at least 1, not %d", n)
		}
	})
}

// Reverse scans in descending key order.
func Reverse() ScanOption { return scanOption(func(s *scanOptions) { s.reverse = true }) }

func parseScan(r Range, options []ScanOption) scanOptions {
	s := scanOptions{err: r.err}
	for _, option := range options {
		option.applyScan(&s)
	}
	return s
}

// Scan iterates over a range in key order. All rows are from one snapshot, which is chosen at the
// first Next, and is kept across failovers and pauses.
func (db *DB) Scan(ctx context.Context, r Range, options ...ScanOption) *Iterator[Row] {
	o := parseScan(r, options)
	s, err := chooseSnapshot(ctx, o.read)
	if err = firstOf(o.err, err); err != nil || r.empty {
		return noItems[Row](err)
	}
	request := &pb.ScanRequest{Start: []byte(r.start), End: []byte(r.end), Limit: o.limit, Reverse: o.reverse, KeysOnly: o.clearing,
		OneSnapshot: true, EndsAtLimit: true, Consistency: s.level, At: s.at, MaxStalenessUs: s.staleness}
	f, page, count := newFeed(db.newCall(ctx), "Data/Scan", request), &pb.ScanResponse{More: true}, uint64(0)
	return iterate(f.close, func(row *Row) (bool, *Error) {
		for len(page.Rows) == 0 {
			if !page.More || !f.next(page) {
				return false, f.err
			}
			count += uint64(len(page.Rows)) // The page that reaches the limit may still say More.
			page.More = page.More && (count == 0 || count != o.limit && !o.clearing)
			if request.Cursor = page.Cursor; !page.More {
				f.cancel()
			}
		}
		*row, page.Rows = toRow(string(page.Rows[0].Key), page.Rows[0]), page.Rows[1:]
		return true, nil
	})
}

// Clear deletes a range of any size, and returns the number of keys deleted, also after an error.
// Unlike DeleteRange, it is not atomic, and keys that are written meanwhile may remain.
func (db *DB) Clear(ctx context.Context, r Range) (deleted int64, err error) {
	if r.err == nil && r.start == "" && r.end == "" {
		return 0, invalid(`the range to clear must not be unbounded; to delete every key, use Between("\x00", "")`)
	}
	for size := clearBatch; ; {
		rows, err := db.Scan(ctx, r, Limit(size), scanOption(func(s *scanOptions) { s.clearing = true })).All()
		if len(rows) == 0 {
			return deleted, err
		}
		ops := make([]Op, len(rows))
		for i, row := range rows {
			ops[i] = Delete(row.Key)
		}
		if _, err := db.newWrite(ctx).commit(nil, ops, true); err != nil && err.Reason == "TOO_MANY_ENTRIES" && len(ops) > 1 {
			size = len(ops) / 2 // The node adds the index entries of documents, which do not fit in one commit.
			continue
		} else if err != nil {
			return deleted, err
		}
		deleted, r = deleted+int64(len(rows)), r.After(rows[len(rows)-1].Key)
	}
}
