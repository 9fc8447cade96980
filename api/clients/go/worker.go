// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

const cancelGrace = time.Second // for a handler to return after its context has ended

// WorkOptions configures DB.Work.
type WorkOptions struct {
	// Concurrency is the maximum number of running handlers, up to 4096. The default is 1.
	Concurrency uint32
	// Timeout is how long a handler may run. The default is 1h. After that, its context ends, it is
	// reported, and its message is retried. If it still does not return, it loses its slot.
	Timeout time.Duration
	// MaxHung is how many handlers may still be running past their timeout before Work fails with
	// ErrResourceExhausted. The default is 16 more than Concurrency.
	MaxHung uint32
	// OnError receives the errors of handlers, and outages with a nil message. It may be called
	// concurrently, and must not close the DB. By default the errors are logged.
	OnError func(err error, m *Message)
}

// Handler processes a message. Returning nil acknowledges it. An error or a panic retries it with
// backoff. A handler may also answer the message itself.
type Handler func(ctx context.Context, m *Message) error

type worker struct {
	WorkOptions
	consumer *Consumer
	handler  Handler
	hung     atomic.Int64
	failure  atomic.Pointer[Error]
	stop     context.CancelFunc
}

// Work calls handler for each message of a topic. When ctx ends, it lets the running handlers
// finish, hands back the other messages, and returns nil. Once connected, it outlasts any outage,
// but returns a permanent error such as a deleted topic.
func (db *DB) Work(ctx context.Context, topic string, options WorkOptions, handler Handler) error {
	w := &worker{WorkOptions: options, handler: handler}
	if err := w.setDefaults(db); err != nil {
		return err
	}
	taking, stop := context.WithCancel(ctx)
	defer stop()
	var err *Error
	w.stop = stop
	w.consumer, err = db.subscribe(taking, topic, w.Concurrency, forever, func(err error) { w.OnError(err, nil) })
	if err == nil {
		err = w.run(detached{ctx})
	}
	if err != nil && err.cause != nil && ctx.Err() != nil {
		err = nil
	}
	if w.consumer != nil {
		if unconfirmed := w.consumer.Close(); err == nil {
			return unconfirmed
		}
	}
	return public(err)
}

func (w *worker) setDefaults(db *DB) *Error {
	w.Concurrency = firstOf(w.Concurrency, 1)
	w.MaxHung = firstOf(w.MaxHung, w.Concurrency+16)
	w.Timeout = shorter(firstOf(w.Timeout, time.Hour), forever)
	if w.OnError == nil {
		w.OnError = func(err error, m *Message) {
			if m != nil {
				err = fmt.Errorf("delivery %d of key %q in topic %q failed: %w", m.Tries, m.Key, m.Topic, err)
			}
			db.logf("lightcone: worker: %v", err)
		}
	}
	_, err := millis("Timeout", w.Timeout, forever)
	return err
}

// run returns why it stopped taking messages, once no handler holds a slot.
func (w *worker) run(ctx context.Context) *Error {
	var running sync.WaitGroup
	slots := make(chan struct{}, w.Concurrency)
	for {
		slots <- struct{}{}
		m, err := w.consumer.take()
		if m == nil {
			running.Wait()
			return firstOf(w.failure.Load(), err, errClosed())
		}
		running.Add(1)
		go func() {
			defer running.Done()
			w.handle(ctx, m)
			<-slots
		}()
	}
}

// handle returns when the handler does, or has timed out.
func (w *worker) handle(ctx context.Context, m *Message) {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	result := make(chan error)
	abandoned := make(chan struct{})
	go func() {
		err := error(errorf(ErrCanceled, "the handler called runtime.Goexit"))
		defer func() {
			if panicked := recover(); panicked != nil {
				err = fmt.Errorf("the handler panicked: %v\n%s", panicked, debug.Stack())
			}
			select {
			case result <- err:
			case <-abandoned:
				w.hung.Add(-1)
			}
		}()
		err = w.handler(ctx, m)
	}()
	defer close(abandoned)
	timer := time.NewTimer(w.Timeout + cancelGrace)
	defer timer.Stop()
	overdue := errorf(ErrDeadlineExceeded, "the handler did not return within %v", w.Timeout)
	var err error
	select {
	case err = <-result:
		if err == nil && ctx.Err() != nil { // It may have given up halfway.
			err = overdue
		}
	case <-w.consumer.db.pool.ctx.Done():
		return
	case <-timer.C:
		err = overdue
		if w.hung.Add(1) > int64(w.MaxHung) {
			w.failure.Store(errorf(ErrResourceExhausted, "more than %d handlers are hung; a handler must return when its context ends", w.MaxHung))
			w.stop()
		}
	}
	if err == nil {
		w.consumer.finish(m, acknowledgment())
		return
	}
	w.consumer.finish(m, later(0, err.Error()))
	w.OnError(err, m)
}
