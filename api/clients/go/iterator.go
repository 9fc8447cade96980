// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"runtime"
	"sync/atomic"
)

// Iterator yields the items of a scan, a watch or a listing. Call Next until it returns false, and
// then check Err. Close it if you stop early. Only Close may be called from another goroutine.
type Iterator[T any] struct {
	fetch  func(item *T) (bool, *Error)
	stop   func() // interrupts fetch; may be nil
	closed atomic.Bool
	item   T
	err    *Error
}

// iterate also ends the stream of an iterator that the application has dropped without Close, so
// neither function may refer to the iterator.
func iterate[T any](stop func(), fetch func(item *T) (bool, *Error)) *Iterator[T] {
	it := &Iterator[T]{fetch: fetch, stop: stop}
	if stop != nil {
		runtime.SetFinalizer(it, func(it *Iterator[T]) { it.Close() })
	}
	return it
}

// noItems returns an iterator that ends at once, with an error unless that is nil.
func noItems[T any](err *Error) *Iterator[T] {
	return iterate(nil, func(*T) (bool, *Error) { return false, err })
}

// Next waits for the next item. It returns false at the end, after an error, and after Close.
func (it *Iterator[T]) Next() (ok bool) {
	if it.closed.Load() {
		return false
	}
	if ok, it.err = it.fetch(&it.item); !ok {
		it.Close()
	}
	return ok
}

// Item returns the current item.
func (it *Iterator[T]) Item() T { return it.item }

// Err returns the error that ended the iteration, if any.
func (it *Iterator[T]) Err() error { return public(it.err) }

// Close ends the iteration, and interrupts Next.
func (it *Iterator[T]) Close() {
	if !it.closed.Swap(true) && it.stop != nil {
		it.stop()
	}
}

// All returns the remaining items of a scan or a listing.
func (it *Iterator[T]) All() (items []T, _ error) {
	for it.Next() {
		items = append(items, it.item)
	}
	if it.err != nil {
		return nil, it.err
	}
	return items, nil
}
