// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"sync/atomic"
	"time"
)

// Timestamp is a reading of the cluster's hybrid logical clock: microseconds since 1970, times
// 4096, plus a counter. It is not a Unix time. Zero means none.
type Timestamp uint64

const (
	logicalBits  = 12
	timestampMin = Timestamp(978307200_000000 << logicalBits) // 2001; any Unix time is smaller
	forever      = 100 * 365 * 24 * time.Hour
)

// Time returns the timestamp's wall-clock time, or the zero Time for the zero Timestamp.
func (t Timestamp) Time() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(t >> logicalBits))
}

// TimestampOf converts a time from 2001 to 2111. It refuses others, such as the zero Time.
func TimestampOf(t time.Time) (Timestamp, error) {
	timestamp, err := fromTime("the time", t)
	return Timestamp(timestamp), public(err)
}

func fromTime(name string, t time.Time) (uint64, *Error) {
	if year := t.UTC().Year(); year < 2001 || year > 2111 {
		return 0, invalid("%s must be in the years 2001 to 2111, not %v", name, t)
	}
	return uint64(t.UnixMicro()) << logicalBits, nil
}

func (t Timestamp) check(name string) *Error {
	if t < timestampMin {
		return invalid("%s is %d, which is not a cluster timestamp; convert a time with TimestampOf", name, t)
	}
	return nil
}

// millis rounds up. It refuses less than a millisecond, which is usually a number without a unit.
func millis(name string, d, limit time.Duration) (uint64, *Error) {
	if d < time.Millisecond {
		return 0, invalid("%s must be at least 1ms, not %v; a time.Duration counts nanoseconds, so write 5*time.Second", name, d)
	}
	if d > limit {
		return 0, invalid("%s must be at most %v, not %v", name, limit, d)
	}
	return uint64((d + time.Millisecond - 1) / time.Millisecond), nil
}

// instant is a reading of the monotonic clock, which is cheaper than a time.Time. Zero is long ago.
type instant = time.Duration

var started = time.Now()

func now() instant { return time.Since(started) + time.Hour }

// moment is an atomic instant.
type moment struct{ value atomic.Int64 }

func (m *moment) get() instant   { return instant(m.value.Load()) }
func (m *moment) set(at instant) { m.value.Store(int64(at)) }

// timeLeft returns the time until the context's deadline, in the range of a BatchItem's timeout.
func timeLeft(ctx context.Context, otherwise time.Duration) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return otherwise
	} else if left := time.Until(deadline); left > time.Millisecond {
		return shorter(left, 1<<31*time.Millisecond)
	}
	return time.Millisecond
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

// sleep reports whether the whole duration passed before done was closed.
func sleep(done <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-done:
		return false
	}
}

// detached has the values of a context, but not its deadline or cancellation.
type detached struct{ context.Context }

func (detached) Deadline() (time.Time, bool) { return time.Time{}, false }
func (detached) Done() <-chan struct{}       { return nil }
func (detached) Err() error                  { return nil }
