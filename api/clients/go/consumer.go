// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"math"
	"sync"
	"time"

	"lightcone/internal/pb"
)

const (
	consumerHeartbeat = time.Second
	flushWait         = 30 * time.Second // how long Close waits for the application's answers
	leaveWait         = 5 * time.Second  // how long it waits if there are none
)

// ConsumeOptions configures DB.Consume.
type ConsumeOptions struct {
	// Prefetch is the maximum number of unanswered messages, up to 4096. The default is 16.
	Prefetch uint32
}

// Consumer iterates over a topic's messages, which are delivered at least once and in order per
// key. The current message is kept from being redelivered for up to an hour. Close the consumer when
// you are done, even if its context has ended. Only Close may be called from another goroutine.
type Consumer struct {
	db        *DB
	ctx       context.Context
	topic     string
	prefetch  uint32
	keepalive time.Duration
	onOutage  func(error) // if set, an outage does not end the iteration
	abort     context.CancelFunc
	connected chan struct{} // closed at the first response
	done      chan struct{} // closed when the subscription has ended
	readable  chan struct{} // wakes take
	writable  chan struct{} // wakes write
	current   *Message
	err       *Error // of the iteration

	mu      sync.Mutex
	leases  leases
	leaving bool
	failure *Error
}

// Consume subscribes to a topic, and returns once it has. For concurrent handlers, use Work.
func (db *DB) Consume(ctx context.Context, topic string, options ConsumeOptions) (*Consumer, error) {
	c, err := db.subscribe(ctx, topic, firstOf(options.Prefetch, 16), time.Hour, nil)
	return c, public(err)
}

func (db *DB) subscribe(ctx context.Context, topic string, prefetch uint32, keepalive time.Duration, onOutage func(error)) (_ *Consumer, err *Error) {
	c := &Consumer{db: db, ctx: ctx, topic: topic, prefetch: prefetch, keepalive: keepalive, onOutage: onOutage,
		connected: make(chan struct{}), done: make(chan struct{}), readable: make(chan struct{}, 1), writable: make(chan struct{}, 1),
		leases: leases{visibility: 30 * time.Second, held: map[messageID]*lease{}, pending: map[messageID]*reply{}}}
	call := db.newCall(nil)
	call.ctx, c.abort = context.WithCancel(detached{ctx}) // Answers must still be sent after ctx has ended.
	call.hold = heartbeat
	db.mu.Lock()
	started := !db.closing && db.pool.spawn(func() { c.run(call) })
	if started {
		db.consumers[c] = struct{}{}
	}
	db.mu.Unlock()
	if !started {
		c.abort()
		return nil, errClosed()
	}
	select {
	case <-c.connected:
		return c, nil
	case <-c.done:
		err = firstOf(c.failure, errClosed())
	case <-ctx.Done():
		err = contextError(ctx)
		c.abort()
	}
	_ = c.Close()
	return nil, err
}

func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Next waits for the next message. It returns false after Close or an error. If the previous
// message is still unanswered, it is redelivered after one more visibility timeout.
func (c *Consumer) Next() bool {
	c.mu.Lock()
	if c.current != nil {
		if l := c.leases.leaseOf(c.current); l != nil {
			l.deadline = time.Now().Add(c.leases.visibility)
		}
	}
	c.mu.Unlock()
	c.current, c.err = c.take()
	return c.current != nil
}

// Message returns the current message.
func (c *Consumer) Message() *Message { return c.current }

// Err returns the error that ended the iteration, or nil if Close did.
func (c *Consumer) Err() error { return public(c.err) }

func (c *Consumer) take() (*Message, *Error) {
	for {
		if err := contextError(c.ctx); err != nil {
			return nil, err
		}
		c.mu.Lock()
		var m *Message
		leaving, failure := c.leaving, c.failure
		if !leaving && len(c.leases.prefetched) > 0 {
			m = c.leases.take(time.Now(), c.keepalive)
		}
		c.mu.Unlock()
		if m != nil || leaving {
			return m, failure
		}
		select {
		case <-c.readable:
		case <-c.ctx.Done():
		}
	}
}

func (c *Consumer) answer(m *Message, answer *pb.Answer) *Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer signal(c.writable)
	if c.leaving {
		return errorf(ErrFailedPrecondition, "the consumer is closed, so the message will be redelivered; answer it before Close")
	}
	if !c.leases.answer(m, answer) {
		return errorf(ErrFailedPrecondition, "the message was already answered, or was given up as overdue")
	}
	return nil
}

// finish answers a message unless the application has.
func (c *Consumer) finish(m *Message, answer *pb.Answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leases.leaseOf(m) != nil {
		c.leases.answer(m, answer)
		signal(c.writable)
	}
}

// leave starts to unsubscribe.
func (c *Consumer) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaving = true
	c.leases.handBackAll()
	signal(c.readable)
	signal(c.writable)
}

func (c *Consumer) unconfirmed() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leases.unconfirmed()
}

// Close hands back the prefetched messages, and waits until the answers are confirmed. If they are
// not within the timeout, or 30 seconds at most, it returns ErrUnavailable.
func (c *Consumer) Close() error {
	c.leave()
	limit := shorter(c.db.timeout, flushWait)
	if sleep(c.done, shorter(limit, leaveWait)) && c.unconfirmed() > 0 {
		sleep(c.done, limit-leaveWait)
	}
	c.abort()
	<-c.done
	c.db.mu.Lock()
	delete(c.db.consumers, c)
	c.db.mu.Unlock()
	if count := c.unconfirmed(); count > 0 {
		return errorf(ErrUnavailable, "%d answers on topic %q were not confirmed, so their messages may be redelivered", count, c.topic)
	}
	return nil
}

// run keeps a stream open until the consumer has left or failed.
func (c *Consumer) run(call *call) {
	defer close(c.done)
	defer c.leave()
	for {
		err := c.session(call)
		c.mu.Lock()
		leaving, finished := c.leaving, c.leaving && c.leases.unconfirmed() == 0
		c.mu.Unlock()
		if finished {
			return
		}
		if err = call.recover(err); err == nil {
			continue
		}
		if !err.retryable() || !leaving && (c.onOutage == nil || !isClosed(c.connected)) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if !c.leaving {
				c.failure = err
			}
			return
		}
		if !leaving {
			c.onOutage(err)
		}
		sleep(call.ctx.Done(), backoffMax)
		call.restart(call.timeout)
	}
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// session runs one stream to its end.
func (c *Consumer) session(call *call) *Error {
	first := &pb.SubscribeRequest{Topic: c.topic, Room: c.prefetch, Confirm: true, HeartbeatMs: uint32(consumerHeartbeat.Milliseconds())}
	call.address(first)
	if _, err := encode(first); err != nil {
		return err
	}
	if err := call.connect(); err != nil {
		return err
	}
	s, err := call.open("Outbox/Subscribe")
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.leases.restart()
	c.mu.Unlock()
	halfClosed := make(chan bool)
	go func() { halfClosed <- c.write(s, first) }()
	for response := new(pb.SubscribeResponse); err == nil; {
		if err = s.receive(response, call.limits()); err == nil {
			call.restart(call.timeout)
			c.receive(response)
		}
	}
	s.cancel()
	clean := <-halfClosed && err == endOfStream
	c.mu.Lock()
	defer c.mu.Unlock()
	if clean {
		c.leases.confirm(math.MaxUint64)
	}
	c.leases.handBackAll() // They may be with another consumer by now.
	return err
}

func (c *Consumer) receive(response *pb.SubscribeResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !isClosed(c.connected) {
		close(c.connected)
	}
	if response.VisibilityMs > 0 {
		c.leases.visibility = time.Duration(response.VisibilityMs) * time.Millisecond
	}
	c.leases.confirm(response.Confirmed)
	if c.leaving { // The node takes back what is not counted as received.
		return
	}
	for _, delivery := range response.Effects {
		m := toMessage(c.topic, delivery)
		m.consumer = c
		c.leases.deliver(m, time.Now())
	}
	signal(c.readable)
	signal(c.writable)
}

// write sends answers, renewals and heartbeats. It reports whether it half-closed the stream.
func (c *Consumer) write(s *stream, first *pb.SubscribeRequest) bool {
	var renewedAt, sentAt time.Time
	for request := first; ; request = new(pb.SubscribeRequest) {
		var overdue []*Message
		c.mu.Lock()
		now, interval := time.Now(), c.leases.visibility/3
		if now.Sub(renewedAt) >= interval {
			renewedAt, overdue = now, c.leases.renew(now)
		}
		request.Answers = c.leases.outgoing()
		more := len(c.leases.unsent) > 0
		last := c.leaving && !more
		if last {
			request.SetReceived = &pb.SubscribeRequest_Received{Received: c.leases.received}
		}
		c.mu.Unlock()
		for _, m := range overdue {
			c.db.logf("lightcone: message %s of topic %q was not answered in time, and will be redelivered", m.id.position, c.topic)
		}
		if last || len(request.Answers) > 0 || now.Sub(sentAt) >= consumerHeartbeat/2 {
			data, _ := encode(request) // session has checked the topic, and reasons are valid text.
			s.send(data, nil)
			sentAt = now
		}
		if last {
			return s.grpc.CloseSend() == nil
		}
		if more {
			signal(c.writable)
		}
		timer := time.NewTimer(shorter(time.Until(renewedAt.Add(interval)), time.Until(sentAt.Add(consumerHeartbeat/2))))
		select {
		case <-c.writable:
		case <-timer.C:
		case <-s.ctx.Done():
		}
		if timer.Stop(); s.ctx.Err() != nil {
			return false
		}
	}
}
