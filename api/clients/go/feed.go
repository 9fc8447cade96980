// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
)

// feed is a server stream that is reopened after a failure. Its owner keeps the request pointed at
// the place to resume.
type feed struct {
	call    *call
	method  string
	request proto.Message
	fresh   bool // the latest message was the first of its stream
	stream  *stream
	cancel  context.CancelFunc
	closed  atomic.Bool
	err     *Error
}

func newFeed(c *call, method string, request proto.Message) *feed {
	f := &feed{call: c, method: method, request: request}
	c.ctx, f.cancel = context.WithCancel(c.ctx)
	return f
}

// next reports whether it received a message. The timeout starts now, so a slow reader never
// exhausts it.
func (f *feed) next(response proto.Message) bool {
	f.call.restart(f.call.timeout)
	f.fresh = false
	for f.err == nil && !f.closed.Load() {
		err := f.open()
		if err == nil {
			if err = f.stream.expect(response, f.call.limits()); err == nil {
				f.call.db.note(response)
				return true
			}
			f.stream.cancel()
			f.stream = nil
		}
		if err = f.call.recover(err); err != nil && !f.closed.Load() {
			f.err = err
		}
	}
	return false
}

func (f *feed) open() *Error {
	if err := f.call.interrupted(); err != nil || f.stream != nil {
		return err
	}
	f.call.address(f.request)
	data, err := encode(f.request)
	if err != nil {
		return err
	}
	if f.stream, err = f.call.open(f.method); err != nil {
		return err
	}
	f.stream.send(data, f.call.limits())
	_ = f.stream.grpc.CloseSend()
	f.fresh = true
	return nil
}

// close may be called from any goroutine.
func (f *feed) close() {
	f.closed.Store(true)
	f.cancel()
}
