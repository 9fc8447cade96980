// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// WatchOptions configures DB.Watch. The zero value delivers every commit from now on.
type WatchOptions struct {
	// After resumes after a Batch.Timestamp. If that history is gone, the error is ErrSnapshotTooOld.
	After Timestamp
	// Initial delivers the range's current rows first, as a batch with Reset. It does so again
	// whenever the watch cannot resume. It cannot be combined with After.
	Initial bool
	// OldValues sets Change.OldValue.
	OldValues bool
	// AtomicRestores delivers an in-place restore as one batch.
	AtomicRestores bool
	// Progress, at least 200ms, also delivers empty batches about this often.
	Progress time.Duration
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
}

// Batch holds the changes of whole commits, in commit order.
type Batch struct {
	Changes   []Change
	Timestamp Timestamp // all changes up to here have been delivered
	Reset     bool      // Changes holds all rows of the range, and replaces everything before
}

// Watcher iterates over the batches of a watch, and neither skips nor repeats a change when it fails
// over. Close it when you are done. Only Close may be called from another goroutine.
type Watcher struct {
	feed    *feed
	request *pb.WatchRequest
	options WatchOptions
	batch   Batch
	unread  bool // batch has not been returned yet
}

// Watch follows the changes to a range; use Key for a single key. It returns once the watch has
// started, so every later commit is delivered. The watch lasts until ctx ends or it is closed.
func (db *DB) Watch(ctx context.Context, r Range, options WatchOptions) (*Watcher, error) {
	interval, err := optionalMillis("Progress", options.Progress, 24*time.Hour)
	switch {
	case r.err != nil:
		err = r.err
	case r.empty:
		err = invalid("the range to watch is empty")
	case options.After > 1 && err == nil: // 1 asks for all retained changes.
		err = options.After.check("After")
	}
	if err != nil {
		return nil, err
	}
	if options.MaxBatchBytes == 0 {
		options.MaxBatchBytes = 256 << 20
	}
	c := db.newCall(ctx)
	if c.hold = heartbeat; options.After > 1 {
		c.noHome = needsFullName("a watch position (After)")
	}
	request := &pb.WatchRequest{Start: []byte(r.start), End: []byte(r.end), After: uint64(options.After), Initial: options.Initial, Cursors: true,
		OldValues: options.OldValues, AtomicRestores: options.AtomicRestores, Expirations: true, ResolvedIntervalMs: uint32(interval)}
	w := &Watcher{feed: newFeed(c, "Data/Watch", request), request: request, options: options}
	if w.unread = w.receive(); !w.unread {
		return nil, w.Err()
	}
	return w, nil
}

// receive assembles the next complete batch.
func (w *Watcher) receive() bool {
	batch, size, response := Batch{}, 0, new(pb.WatchResponse)
	for w.feed.next(response) {
		if w.feed.fresh && len(response.Cursor) == 0 && !response.Reset_ {
			w.feed.fail(tooOld(w.feed.call.conn.address))
			break
		}
		if w.feed.fresh || response.Reset_ {
			batch, size = Batch{Reset: response.Reset_}, 0
		}
		for _, change := range response.Changes {
			batch.Changes, size = append(batch.Changes, toChange(change)), size+proto.Size(change)
		}
		if size > w.options.MaxBatchBytes {
			w.feed.fail(errorf(ErrResourceExhausted, "a batch exceeds %d bytes; watch a smaller range, or raise MaxBatchBytes", w.options.MaxBatchBytes))
		} else if len(response.Cursor) > 0 {
			w.request.Cursor, batch.Timestamp = response.Cursor, Timestamp(response.Resolved)
			w.batch = batch
			w.feed.call.db.observe(response.Resolved)
			return true
		}
	}
	return false
}

func toChange(c *pb.Change) Change {
	change := Change{Key: string(c.Key), Timestamp: Timestamp(c.Timestamp), ExpiresAt: Timestamp(c.ExpiresAt), Expired: c.Expired, Others: toOthers(c.Others)}
	if !c.Deleted {
		change.Value = present(c.Value)
	}
	if c.Old.GetFound() {
		change.OldValue = present(c.Old.Value)
	}
	return change
}

// Next waits for the next batch. It returns false after Close or an error.
func (w *Watcher) Next() bool {
	for w.unread && !w.feed.closed.Load() || w.receive() {
		if w.unread = false; len(w.batch.Changes) > 0 || w.batch.Reset || w.options.Progress > 0 {
			return true
		}
	}
	return false
}

// Batch returns the current batch.
func (w *Watcher) Batch() Batch { return w.batch }

// Err returns the error that ended the watch, or nil if Close did.
func (w *Watcher) Err() error { return public(w.feed.err) }

// Close ends the watch, and interrupts Next.
func (w *Watcher) Close() { w.feed.close() }
