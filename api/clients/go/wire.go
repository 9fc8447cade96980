// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

const (
	watchdogTick = 100 * time.Millisecond
	streamWait   = time.Second     // until a connection counts as full
	overtakeMin  = 2 * time.Second // see queued
	busyDiscount = 20              // how much slower the attempt timeout runs while the connection is busy

	tooSlow = "the node did not respond in time"
)

// limits says how long to wait for a node.
type limits struct {
	attemptTimeout time.Duration
	deadline       time.Time       // does not apply while the stream is queued
	ctx            context.Context // optional, in addition to the stream's own
	spent          time.Duration   // of the attempt timeout
}

// exceeded accounts for one tick of a watchdog. The wait starts over while a large response is arriving.
func (l *limits) exceeded(c *conn, tick time.Duration, queued bool) bool {
	if at := c.receivingAt.get(); at != 0 && now()-at < tick+watchdogTick {
		l.spent = 0
		if time.Until(l.deadline) < l.attemptTimeout {
			l.deadline = time.Now().Add(l.attemptTimeout)
		}
	}
	if queued {
		tick /= busyDiscount
	}
	l.spent += tick
	return l.spent > l.attemptTimeout || !queued && time.Now().After(l.deadline) || l.ctx != nil && l.ctx.Err() != nil
}

// stream is one gRPC call of any kind. Its errors have ACTION_RESOLVE if it may have reached the
// node.
type stream struct {
	conn    *conn
	grpc    grpc.ClientStream
	ctx     context.Context
	cancel  context.CancelFunc
	stalled atomic.Bool
	epoch   *atomic.Uint64 // the pool's, until the first response
	sentAt  moment         // of a small unary request, until its response begins
}

// endOfStream is the result of receive when the node has closed the stream with OK.
var endOfStream = nodeError(ErrUnavailable, "", "the stream ended early")

var bidirectional = &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}

func (p *pool) open(ctx context.Context, c *conn, method string) (*stream, *Error) {
	md := metadata.MD{} // replaces the caller's, which is meant for other services
	md.Set("lightcone-epoch", fmt.Sprintf("%016x", p.epoch.Load()))
	if cluster := p.cluster.Load(); cluster != nil {
		md.Set("lightcone-cluster", *cluster)
	}
	if c.token != "" {
		md.Set("authorization", "Bearer "+c.token)
	}
	if parent, ok := ctx.Value(traceparentKey{}).(string); ok {
		md.Set("traceparent", parent)
	}
	s := &stream{conn: c, epoch: p.epoch}
	s.ctx, s.cancel = context.WithCancel(metadata.NewOutgoingContext(ctx, md))
	// NewStream blocks while the connection has all the streams that its peer allows, which watches
	// may never give back. Later calls then get a connection of their own.
	full := time.AfterFunc(streamWait, s.cancel)
	if c.rtt == 0 { // The first Hello also waits for the handshake.
		full.Reset(forever)
	}
	var err error
	s.grpc, err = c.grpc.NewStream(s.ctx, bidirectional, "/lightcone.v1."+method)
	if !full.Stop() {
		c.stale.Store(true)
		return nil, nodeError(ErrUnavailable, c.address, "the connection accepts no more calls").then(pb.Action_ACTION_SAME_NODE)
	}
	if err != nil {
		s.cancel()
		return nil, s.failure(err, nil).then(pb.Action_ACTION_NEXT_NODE) // Nothing was sent.
	}
	return s, nil
}

// watch cancels the stream if it exceeds the limits before the returned function is called.
func (s *stream) watch(l *limits) (stop func()) {
	if l == nil {
		return func() {}
	}
	var mu sync.Mutex
	var timer *time.Timer
	left, tick := *l, watchdogTick
	if quiet := shorter(l.attemptTimeout, time.Until(l.deadline)); l.ctx == nil && quiet > 2*heartbeat {
		tick = heartbeat * 3 / 4 // Thousands of healthy watches must cost no ticks.
	}
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(tick, func() {
		mu.Lock()
		defer mu.Unlock()
		if timer == nil {
			return
		}
		if left.exceeded(s.conn, tick, s.conn.queued(s.sentAt.get())) {
			s.stalled.Store(true)
			s.cancel()
			return
		}
		tick = watchdogTick
		timer.Reset(tick)
	})
	return func() {
		s.conn.responded.Store(true)
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			timer.Stop()
			timer = nil
		}
	}
}

func (s *stream) failure(err error, trailer metadata.MD) *Error {
	e := s.conn.review(fromRPC(err, trailer, s.conn.address))
	if e.detail != nil || !e.inDoubt() {
		return e
	}
	if s.stalled.Load() {
		e.Status, e.Message = ErrDeadlineExceeded, tooSlow
	} else if reason := s.conn.reason.Load(); reason != nil {
		e.Status, e.Message = ErrUnavailable, *reason
	}
	return e
}

// send leaves it to receive to report a broken stream.
func (s *stream) send(request []byte, l *limits) {
	defer s.watch(l)()
	_ = s.grpc.SendMsg(request)
}

func (s *stream) receive(response any, l *limits) *Error {
	defer s.watch(l)()
	switch err := s.grpc.RecvMsg(response); err {
	case nil:
		s.learnEpoch()
		return nil
	case io.EOF:
		return endOfStream
	default:
		return s.failure(err, s.grpc.Trailer())
	}
}

func (s *stream) learnEpoch() {
	if s.epoch == nil {
		return
	}
	headers, _ := s.grpc.Header()
	for _, text := range headers["lightcone-epoch"] {
		epoch, err := strconv.ParseUint(text, 16, 64)
		for known := s.epoch.Load(); err == nil && known < epoch && !s.epoch.CompareAndSwap(known, epoch); {
			known = s.epoch.Load()
		}
	}
	s.epoch = nil
}

// expect is receive where the stream must not end.
func (s *stream) expect(response any, l *limits) *Error {
	err := s.receive(response, l)
	if err == endOfStream {
		err = nodeError(err.Status, s.conn.address, "%s", err.Message).then(pb.Action_ACTION_RESOLVE)
	}
	return err
}

// unary makes one attempt on a stream of its own.
func (p *pool) unary(ctx context.Context, c *conn, method string, request []byte, response proto.Message, l *limits) *Error {
	s, err := p.open(ctx, c, method)
	if err != nil {
		return err
	}
	defer s.cancel()
	defer s.watch(l)()
	s.send(request, nil)
	_ = s.grpc.CloseSend()
	if len(request) <= slotBytes {
		s.sentAt.set(now())
		_, _ = s.grpc.Header()
		s.sentAt.set(0)
	}
	if err := s.expect(response, nil); err != nil {
		return err
	}
	_ = s.receive(new(pb.HelloRequest), nil) // Reading the status avoids resetting the stream.
	return nil
}
