// SPDX-License-Identifier: Apache-2.0

// Refuses the calls that a transaction function makes on a DB instead of on its Txn. Such a write is
// repeated by each retry and survives a rollback. Such a read is not validated, so an update can be lost.

package lightcone

import (
	"context"
	"runtime"
	"sync/atomic"
)

// A scope is one run of a transaction function. Its context may outlive it.
type scope struct{ running atomic.Bool }

type scopeKey struct{}

var (
	outside          = new(scope)
	functionsRunning atomic.Int64
	functionFrame    uintptr // the return address of every transaction function
)

func init() {
	_ = runFunction(context.Background(), nil, func(context.Context, *Txn) error {
		var frames [1]uintptr
		runtime.Callers(2, frames[:])
		functionFrame = frames[0]
		return nil
	})
}

// OutsideTransaction returns a context with which a transaction function may use a DB directly. Reads
// with it are not validated, and writes are not rolled back. Each retry of the function repeats them.
func OutsideTransaction(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, outside)
}

//go:noinline
func runFunction(ctx context.Context, t *Txn, fn func(context.Context, *Txn) error) error {
	s := new(scope)
	s.running.Store(true)
	functionsRunning.Add(1)
	defer functionsRunning.Add(-1)
	defer s.running.Store(false)
	return fn(context.WithValue(ctx, scopeKey{}, s), t)
}

// calledByFunction reports whether a transaction function is on this goroutine's stack.
func calledByFunction() bool {
	var frames [64]uintptr
	for skip, count := 2, len(frames); count == len(frames); skip += count {
		count = runtime.Callers(skip, frames[:])
		for _, frame := range frames[:count] {
			if frame == functionFrame {
				return true
			}
		}
	}
	return false
}

// checkBypass recognizes the goroutines that a function starts by their context. It recognizes the
// function's own goroutine by its stack, because a helper may well use another context.
func checkBypass(ctx context.Context) *Error {
	if functionsRunning.Load() == 0 {
		return nil
	}
	s, _ := ctx.Value(scopeKey{}).(*scope)
	if s == outside || (s == nil || !s.running.Load()) && !calledByFunction() {
		return nil
	}
	e := errorf(ErrFailedPrecondition, "this call is inside a transaction function, but would not be part of that transaction: "+
		"use the function's Txn or Collection.Within, or step outside with lightcone.OutsideTransaction(ctx)")
	e.Reason = "OUTSIDE_TRANSACTION"
	return e
}
