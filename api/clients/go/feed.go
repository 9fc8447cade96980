// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

const (
	slowPage      = time.Second
	smallPageRows = 32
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
		began := now()
		err := f.receive(response)
		if err == nil {
			f.call.db.note(response)
			return true
		}
		if c := f.call.conn; c != nil && c.receivingAt.get() > began+slowPage && f.shrink() {
			f.call.restart(f.call.timeout)
		}
		if err = f.call.recover(err); err != nil && !f.closed.Load() {
			f.err = err
		}
	}
	return false
}

// shrink asks for smaller pages, if possible. A proxy or a busy node may not wait for a slow one.
func (f *feed) shrink() bool {
	scan, ok := f.request.(*pb.ScanRequest)
	switch {
	case !ok || scan.PageRows == 1:
		return false
	case scan.PageRows == 0:
		scan.PageRows = smallPageRows
	default:
		scan.PageRows = 1
	}
	return true
}

// receive makes one attempt. A new stream holds a slot until its first message, so that a burst of
// them does not queue on the node, ahead of other calls.
func (f *feed) receive(response proto.Message) *Error {
	if err := f.call.interrupted(); err != nil {
		return err
	}
	if f.stream != nil {
		return f.expect(response)
	}
	opens := f.call.db.feeds
	slots, err := opens.enter(f.call, 1, nil)
	if err != nil {
		return err
	}
	defer opens.exit(slots)
	if err = f.open(response); err == nil {
		f.fresh = true
		opens.progress()
	}
	return err
}

// open receives a first message. It leaves no stream if that came through Batch.
func (f *feed) open(response proto.Message) *Error {
	c := f.call
	c.address(f.request)
	data, err := encode(f.request)
	if err == nil {
		err = c.connect()
	}
	if err != nil {
		return err
	}
	if shared, err := c.share(f.request, data, response, 0); shared {
		c.pool.release(c.conn)
		return err
	}
	if f.stream, err = c.open(f.method); err != nil {
		return err
	}
	f.stream.send(data, c.limits())
	_ = f.stream.grpc.CloseSend()
	return f.expect(response)
}

func (f *feed) expect(response proto.Message) *Error {
	err := f.stream.expect(response, f.call.limits())
	if err != nil {
		f.stream.cancel()
		f.stream = nil
	}
	return err
}

// close may be called from any goroutine.
func (f *feed) close() {
	f.closed.Store(true)
	f.cancel()
}
