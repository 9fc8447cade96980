// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

const (
	sharedBytesMax = 64 << 10 // of a transaction's first item
	stepBytesMax   = 4 << 20  // of a later item with several requests
)

// roundTrip sends a transaction's requests. Unless it fails, it returns responses to at least the
// first. The node has not executed those without one.
type roundTrip func([]*pb.TransactRequest, *limits) ([]*pb.TransactResponse, *Error)

// open chooses the attempt's stream, which it holds until the call's context ends.
func (t *Txn) open(first []*pb.TransactRequest) (roundTrip, *Error) {
	c := t.call
	if err := c.connect(); err != nil {
		return nil, err
	}
	if b := c.join(proto.Size(&pb.BatchTransact{Requests: first}), sharedBytesMax); b != nil {
		c.pool.release(c.conn)
		return t.share(b), nil
	}
	s, err := c.open("Data/Transact")
	if err != nil {
		return nil, err
	}
	return func(requests []*pb.TransactRequest, l *limits) (responses []*pb.TransactResponse, err *Error) {
		for _, request := range requests {
			data, err := encode(request)
			if err != nil {
				return nil, err
			}
			t.commitSent = request.GetCommit() != nil
			s.send(data, l)
		}
		for r := (*pb.TransactResponse)(nil); len(responses) < len(requests) && err == nil && r.GetError() == nil; {
			r = new(pb.TransactResponse)
			responses, err = append(responses, r), s.expect(r, l)
		}
		return responses, err
	}, nil
}

func (t *Txn) share(b *batch) roundTrip {
	c, ctx, id, total := t.call, t.call.ctx, b.conn.txns.Add(1), 0
	var ended atomic.Bool // in the node
	c.pool.spawn(func() {
		defer b.leave()
		select {
		case <-ctx.Done():
		case <-b.ctx.Done():
		}
		if !ended.Load() { // It may hold locks.
			data, _ := encode(&pb.BatchTransact{Id: id})
			_ = b.ask(context.Background(), item{limits: *c.db.newCall(ctx).limits(), field: fieldTransact, data: data}, new(pb.BatchTransactReply))
		}
	})
	return func(requests []*pb.TransactRequest, l *limits) ([]*pb.TransactResponse, *Error) {
		step, reply := &pb.BatchTransact{Id: id, Requests: requests}, new(pb.BatchTransactReply)
		for len(step.Requests) > 1 && proto.Size(step) > stepBytesMax {
			step.Requests = requests[:len(step.Requests)/2]
		}
		data, err := encode(step)
		if err != nil {
			return nil, err
		}
		total += len(data)
		c.alone = total > sharedBytesMax // A retry must not share a proxy's size limit again.
		t.commitSent = requests[len(step.Requests)-1].GetCommit() != nil
		if err := b.ask(ctx, item{limits: *l, field: fieldTransact, data: data, timeout: timeLeft(ctx, 0)}, reply); err != nil {
			return nil, err
		}
		if len(reply.Responses) == 0 || len(reply.Responses) > len(step.Requests) {
			return nil, malformed(b.conn)
		}
		last := reply.Responses[len(reply.Responses)-1]
		ended.Store(last.GetCommitted() != nil || last.GetError() != nil)
		return reply.Responses, nil
	}
}
