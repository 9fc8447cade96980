// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// WatchOptions configures DB.Watch. The zero value delivers every commit from now on.
type WatchOptions struct {
	// After resumes after a Batch.Timestamp. If that history is gone, the error is ErrSnapshotTooOld.
	// A pointer to 0, as for a first checkpoint, means Oldest, unless Initial is set.
	After *Timestamp
	// Initial delivers the range's current rows first, as a batch with Reset. It does so again
	// whenever the watch cannot resume. It cannot be combined with After.
	Initial bool
	// Oldest starts at the oldest retained change. It cannot be combined with After or Initial.
	Oldest bool
	// Writers sets Change.Writers.
	Writers bool
	// OldValues sets Change.OldValue.
	OldValues bool
	// AtomicRestores delivers an in-place restore as one batch, which must fit in MaxBatchBytes.
	AtomicRestores bool
	// Progress also delivers empty batches, whose timestamps keep a saved position from getting too old.
	Progress bool
	// MaxBatchBytes fails the watch with ErrResourceExhausted above this size. The default is 256 MiB.
	MaxBatchBytes int
}

// Change is a new version of a key.
type Change struct {
	Key       string
	Value     []byte // nil for a deletion
	OldValue  []byte // nil if the key had no value, or without WatchOptions.OldValues
	Timestamp Timestamp
	ExpiresAt Timestamp // 0 = never
	Expired   bool      // the deletion is an expiry
	Others    []Other
	Writers   []Writer
}

// Batch holds the changes of whole commits, in commit order.
type Batch struct {
	Changes   []Change
	Timestamp Timestamp // all changes up to here have been delivered
	Reset     bool      // Changes holds all rows of the range, and replaces everything before
}

// Watch follows the changes to a range; use Key for a single key. It returns once the watch has
// started, so every later commit is delivered, and a failover neither skips nor repeats a change.
// The watch lasts until ctx ends or it is closed.
func (db *DB) Watch(ctx context.Context, r Range, options WatchOptions) (*Iterator[Batch], error) {
	c, err := db.newCall(ctx), r.err
	if r.empty {
		err = invalid("the range to watch is empty")
	}
	after := Timestamp(0)
	if options.After != nil {
		after = *options.After
		options.Oldest = options.Oldest || after == 0 && !options.Initial
	}
	if c.hold = heartbeat; after > 1 { // 1 asks for all changes.
		c.noHome, err = needsFullName("a watch position (After)"), firstOf(err, after.check("After"))
	}
	if options.Oldest {
		if after != 0 || options.Initial {
			err = invalid("Oldest cannot be combined with After or Initial")
		}
		after = 1
	}
	if err != nil {
		return nil, err
	}
	request := &pb.WatchRequest{Start: []byte(r.start), End: []byte(r.end), After: uint64(after), Initial: options.Initial, Cursors: true,
		OldValues: options.OldValues, Expirations: true, AtomicRestores: options.AtomicRestores, Writers: options.Writers, Oldest: options.Oldest}
	f, bytesMax := newFeed(c, "Data/Watch", request), firstOf(options.MaxBatchBytes, 256<<20)
	batch, err := receiveBatch(f, request, bytesMax)
	if err != nil {
		f.close()
		return nil, err
	}
	return iterate(f.close, func(item *Batch) (bool, *Error) {
		for batch == nil || len(batch.Changes) == 0 && !batch.Reset && !options.Progress {
			if batch, err = receiveBatch(f, request, bytesMax); batch == nil {
				return false, err
			}
		}
		*item, batch = *batch, nil
		return true, nil
	}), nil
}

// receiveBatch assembles the next complete batch. It returns neither once the feed is closed.
func receiveBatch(f *feed, request *pb.WatchRequest, bytesMax int) (*Batch, *Error) {
	batch, size := new(Batch), 0
	for response := new(pb.WatchResponse); f.next(response); {
		if f.fresh || response.Reset_ {
			batch, size = &Batch{Reset: response.Reset_}, 0
		}
		for _, change := range response.Changes {
			batch.Changes, size = append(batch.Changes, toChange(change)), size+proto.Size(change)
		}
		if size > bytesMax {
			return nil, errorf(ErrResourceExhausted, "a batch exceeds %d bytes; watch a smaller range, or raise MaxBatchBytes", bytesMax)
		}
		if len(response.Cursor) > 0 {
			request.Cursor, batch.Timestamp = response.Cursor, Timestamp(response.Resolved)
			f.call.db.observe(response.Resolved)
			return batch, nil
		}
	}
	return nil, f.err
}

func toChange(c *pb.Change) Change {
	change := Change{Key: string(c.Key), Timestamp: Timestamp(c.Timestamp), ExpiresAt: Timestamp(c.ExpiresAt), Expired: c.Expired, Others: toOthers(c.Others)}
	change.Writers = toWriters(c.Writers)
	if !c.Deleted {
		change.Value = present(c.Value)
	}
	if c.Old.GetFound() {
		change.OldValue = present(c.Old.Value)
	}
	return change
}
