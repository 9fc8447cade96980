// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"runtime"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

const (
	streakMin     = 32 // calls, at most streakGap apart, until a connection batches
	streakGap     = 100 * time.Millisecond
	batchBytesMax = 448 << 10 // per stream, which nginx cuts at 1 MB by default
	batchAgeMax   = time.Minute
	batchIdleMax  = time.Second
	batchUsersMax = 1024             // with up to two items each; a node stops reading at 4,096, even an item that unlocks
	batchItemsMax = 4096             // per message
	itemOverhead  = 32               // bytes around a request
	itemTimeout   = 10 * time.Second // the node's default
)

// batch is a Batch stream that calls share. It is retired once it is no longer conn.batch, and
// closes when its last user has left.
type batch struct {
	conn   *conn
	ctx    context.Context // ends with the stream
	cancel context.CancelFunc
	wake   chan struct{} // for write

	// The rest is guarded by conn.mu.
	queue          []*item // not sent yet
	waiting        map[uint64]*item
	tag            uint64
	users, bytes   int
	usedAt, partAt instant
	owes           bool   // replies that nothing waits for
	err            *Error // why it has ended
}

// item is a request, and then its reply.
type item struct {
	limits
	field   protowire.Number
	data    []byte
	timeout time.Duration // for the node; 0 = its default
	began   instant       // 0 = later calls may overtake it
	tag     uint64
	sent    bool
	err     *Error
	done    chan struct{}
}

var items = sync.Pool{New: func() any { return &item{done: make(chan struct{}, 1)} }}

// join returns the stream for a request, or nil if it needs a call of its own. The caller must leave.
func (c *call) join(size, sizeMax int) *batch {
	p, conn, at := c.pool, c.conn, now()
	if size > sizeMax || c.urgent || c.alone || c.db.batching == "never" || c.ctx.Value(traceparentKey{}) != nil || conn.unbatched.Load() {
		return nil
	}
	conn.mu.Lock()
	defer conn.mu.Unlock()
	if conn.streak++; at-conn.calledAt > streakGap {
		conn.streak = 1
	}
	if conn.calledAt = at; conn.batch == nil && (conn.streak >= streakMin || c.db.batching == "always") {
		b := &batch{conn: conn, wake: make(chan struct{}, 1), waiting: map[uint64]*item{}}
		b.ctx, b.cancel = context.WithCancel(conn.ctx)
		p.mu.Lock()
		if p.spawnLocked(func() { b.run(p) }) {
			conn.batch, conn.users = b, conn.users+1
		}
		p.mu.Unlock()
	}
	b := conn.batch
	if b != nil {
		b.users, b.usedAt = b.users+1, at
		b.charge(size)
	}
	return b
}

func (b *batch) leave() {
	b.conn.mu.Lock()
	defer b.conn.mu.Unlock()
	if b.users--; b != b.conn.batch {
		b.retire()
	}
}

// charge needs conn.mu.
func (b *batch) charge(size int) {
	if b.bytes += size + itemOverhead; b.bytes > batchBytesMax || b.users >= batchUsersMax {
		b.retire()
	}
}

// retire needs conn.mu.
func (b *batch) retire() {
	if b.conn.batch == b {
		b.conn.batch = nil
	}
	if b.users == 0 && b.owes {
		b.cancel()
	} else if b.users == 0 {
		signal(b.wake)
	}
}

// share makes one attempt on the connection's Batch stream, unless the request needs its own call.
func (c *call) share(request proto.Message, data []byte, response proto.Message, began instant) (shared bool, _ *Error) {
	if field := batchField(request); field != 0 {
		if b := c.join(len(data), smallBytes); b != nil {
			defer b.leave()
			timeout := shorter(timeLeft(c.ctx, itemTimeout), c.timeout) / 20 * 19
			return true, b.ask(c.ctx, item{limits: *c.limits(), field: field, data: data, timeout: timeout, began: began}, response)
		}
	}
	return false, nil
}

// ask sends an item and waits for its reply. It fails as a call of its own would.
func (b *batch) ask(ctx context.Context, request item, response proto.Message) *Error {
	c, field, it := b.conn, request.field, items.Get().(*item)
	request.done = it.done
	*it = request
	c.mu.Lock()
	// Under the mutex, so that no item follows the one that abandons its transaction.
	if ended := firstOf(b.err, contextError(ctx)); ended != nil {
		c.mu.Unlock()
		return nodeError(ErrUnavailable, c.address, "%s", ended.Message).then(pb.Action_ACTION_SAME_NODE)
	}
	if b.tag++; field == fieldTransact {
		b.charge(len(it.data))
	}
	it.tag = b.tag
	b.queue, b.waiting[it.tag] = append(b.queue, it), it
	c.mu.Unlock()
	signal(b.wake)
	select {
	case <-it.done:
	case <-ctx.Done():
		c.mu.Lock()
		b.fail(it, nodeError(ErrUnavailable, c.address, "%v", ctx.Err()).then(pb.Action_ACTION_RESOLVE))
		c.mu.Unlock()
		<-it.done
	}
	if it.err != nil { // It may still be in the queue.
		return it.err
	}
	defer items.Put(it)
	if it.field == replyField(field) && decode(it.data, response) == nil {
		it.data = nil
		return nil
	}
	detail := new(pb.ErrorDetail)
	if it.field != fieldError || proto.Unmarshal(it.data, detail) != nil {
		return malformed(c)
	}
	err := c.review(fromDetail(detail, c.address))
	if field >= fieldScan && err.Status == ErrInvalidArgument && err.Field == "request" { // a node behind a proxy does not accept such items
		c.unbatched.Store(true)
		return err.then(pb.Action_ACTION_SAME_NODE)
	}
	return err
}

// fail needs conn.mu. It also retires the stream, because only its end stops the node's work.
func (b *batch) fail(it *item, err *Error) {
	if b.waiting[it.tag] == nil {
		return
	}
	if it.err = err.then(err.action); err.inDoubt() && !it.sent {
		it.err.action = pb.Action_ACTION_NEXT_NODE
	}
	b.owes = b.owes || it.sent
	b.retire()
	delete(b.waiting, it.tag)
	signal(it.done)
}

func (b *batch) run(p *pool) {
	defer p.release(b.conn)
	defer b.cancel()
	p.spawn(b.watch)
	s, err := p.open(b.ctx, b.conn, "Data/Batch")
	if err == nil {
		p.spawn(func() { b.write(s) })
		// Even a proxy's refusal may follow items that it has passed on, and canceling may discard replies.
		if err = b.read(s); err.detail == nil || b.ctx.Err() != nil {
			err = err.then(pb.Action_ACTION_RESOLVE)
		}
		if err.detail == nil && err.Status == ErrNotSupported {
			b.conn.unbatched.Store(true)
			err.keepsNode = true // A new connection would batch again.
		}
	}
	b.conn.mu.Lock()
	defer b.conn.mu.Unlock()
	b.err = err
	b.retire()
	for _, it := range b.waiting {
		b.fail(it, err)
	}
}

// watch is the watchdog of all items, and of the stream.
func (b *batch) watch() {
	for c, opened := b.conn, now(); sleep(b.ctx.Done(), watchdogTick); {
		c.mu.Lock()
		at := now()
		for _, it := range b.waiting {
			// Large replies take turns, so any part may explain the wait.
			if it.exceeded(c, watchdogTick, at-b.partAt < it.attemptTimeout || c.queued(it.began)) {
				b.fail(it, nodeError(ErrDeadlineExceeded, c.address, tooSlow).then(pb.Action_ACTION_RESOLVE))
			}
		}
		if b.users > 0 {
			b.usedAt = at
		}
		if at-b.usedAt > batchIdleMax+silenceMax { // The node has ignored the half-close.
			b.cancel()
		}
		if at-b.usedAt > batchIdleMax || at-opened > batchAgeMax {
			b.retire()
		}
		c.mu.Unlock()
	}
}

func (b *batch) write(s *stream) {
	for finished := false; !finished; {
		select {
		case <-b.wake:
		case <-b.ctx.Done():
			return
		}
		runtime.Gosched() // Goroutines that are ready add their items first.
		b.conn.mu.Lock()
		count, size := 0, 0
		for ; count < len(b.queue) && count < batchItemsMax && size < batchBytesMax; count++ {
			size += len(b.queue[count].data) + itemOverhead
		}
		message := make([]byte, 0, size)
		for i, it := range b.queue[:count] {
			if b.queue[i] = nil; it.err == nil {
				message, it.sent = appendItem(message, it), true
			}
		}
		if b.queue = append(b.queue[:0], b.queue[count:]...); len(b.queue) > 0 {
			signal(b.wake)
		}
		finished = b.users == 0 && b != b.conn.batch
		b.conn.mu.Unlock()
		if len(message) > 0 {
			s.send(message, nil)
		}
	}
	_ = s.grpc.CloseSend()
}

// read hands out replies until the stream ends.
func (b *batch) read(s *stream) *Error {
	var message, parts []byte
	for ok := true; ok; {
		if err := s.expect(&message, nil); err != nil {
			return err
		}
		b.conn.mu.Lock()
		ok = eachField(message, func(number protowire.Number, _ uint64, data []byte) bool {
			if number != fieldItems {
				return true
			}
			r, ok := parseReply(data)
			if ok && r.field == fieldPart {
				if parts, b.partAt = append(parts, r.data...), now(); r.more {
					return len(parts) <= responseBytesMax
				}
				r, ok = parseReply(parts)
				parts = nil
			}
			b.conn.responded.Store(true)
			if it := b.waiting[r.tag]; ok && it != nil && it.sent {
				it.field, it.data = r.field, r.data
				delete(b.waiting, r.tag)
				signal(it.done)
			}
			return ok
		})
		b.conn.mu.Unlock()
	}
	return malformed(b.conn)
}

// endBatch gives the stream a moment to close cleanly, so that the node counts no error.
func (c *conn) endBatch() {
	c.mu.Lock()
	b := c.batch
	if b != nil {
		b.retire()
		defer sleep(b.ctx.Done(), watchdogTick)
	}
	c.mu.Unlock()
}
