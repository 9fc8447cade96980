// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"fmt"
	"math/rand"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"lightcone/internal/pb"
)

const (
	firstAttemptTimeout = 3 * time.Second // doubles each time that it expires
	attemptTimeoutMax   = 30 * time.Second
	heartbeat           = 2 * time.Second // the longest that a node leaves a stream silent
	backoffMax          = 250 * time.Millisecond
	slowCall            = 500 * time.Millisecond
)

// call is one operation of the application over all of its attempts.
type call struct {
	db             *DB
	pool           *pool
	ctx            context.Context
	timeout        time.Duration
	deadline       time.Time
	attemptTimeout time.Duration
	hold           time.Duration // how long the node may intentionally delay its response
	urgent         bool          // does not queue behind other calls
	alone          bool          // does not share a stream
	noHome         string        // why the client must not choose a home for this call
	inDoubt        bool          // an attempt may have been applied
	conn           *conn         // of the latest attempt
	txnID          TxnID         // of the latest attempt of a commit
	note           string        // of a commit
	mayBypass      bool          // an enclosing transaction; the package's own commits do not
	failures       int
	bestError      *Error // the most informative error since the last progress
}

func (db *DB) newCall(ctx context.Context) *call {
	c := &call{db: db, pool: db.pool, ctx: ctx}
	return c.restart(db.timeout)
}

// restart grants a new timeout.
func (c *call) restart(timeout time.Duration) *call {
	c.timeout, c.deadline, c.attemptTimeout = timeout, time.Now().Add(timeout+c.hold), shorter(firstAttemptTimeout, timeout/3)
	c.failures, c.bestError = 0, nil
	return c
}

func (c *call) limits() *limits {
	return &limits{attemptTimeout: c.attemptTimeout + c.hold, deadline: c.deadline}
}

// interrupted returns an error if the context has ended or the database is closed.
func (c *call) interrupted() *Error {
	if c.pool.ctx.Err() != nil {
		return errClosed()
	}
	return contextError(c.ctx)
}

// withLastFailure adds why the call was still retrying when it was interrupted.
func (c *call) withLastFailure(interruption *Error) *Error {
	if c.bestError != nil {
		interruption.Message += "; the last failure was " + c.bestError.Error()
	}
	return interruption
}

// address sets a data request's keyspace and clock. A home is named by its ID, which survives a
// rename.
func (c *call) address(request proto.Message) {
	name, id := c.db.keyspace, uint32(0)
	if home := c.db.home.Load(); home != nil && c.noHome == "" {
		name, id = "", home.KeyspaceId
	}
	switch r := request.(type) { // Reflection is too slow for these.
	case *pb.ReadRequest:
		r.Keyspace, r.KeyspaceId, r.Hlc = name, id, c.db.latest.Load()
		return
	case *pb.CommitRequest:
		r.Keyspace, r.KeyspaceId, r.Hlc = name, id, c.db.latest.Load()
		return
	case *pb.DocGetRequest:
		r.Keyspace, r.KeyspaceId, r.Hlc = name, id, c.db.latest.Load()
		return
	case *pb.DocWriteRequest:
		r.Keyspace, r.KeyspaceId, r.Hlc = name, id, c.db.latest.Load()
		return
	case *pb.DocFindRequest:
		r.Keyspace, r.KeyspaceId, r.Hlc = name, id, c.db.latest.Load()
		return
	}
	m := request.ProtoReflect()
	fields := m.Descriptor().Fields()
	m.Set(fields.ByName("keyspace"), protoreflect.ValueOfString(name))
	m.Set(fields.ByName("keyspace_id"), protoreflect.ValueOfUint32(id))
	if hlc := fields.ByName("hlc"); hlc != nil {
		m.Set(hlc, protoreflect.ValueOfUint64(c.db.latest.Load()))
	}
}

// ask sends a unary request until it has a response or must give up.
func (c *call) ask(method string, request, response proto.Message) *Error {
	for {
		err := c.once(method, request, response)
		if err == nil {
			return nil
		}
		if err.action == pb.Action_ACTION_GIVE_UP && (strings.HasPrefix(method, "Admin/") || strings.HasPrefix(method, "Data/Index") || method == "Outbox/Amend") {
			switch err.Status { // A node cannot know that this package makes only idempotent changes.
			case ErrUnavailable, ErrDeadlineExceeded, ErrUnknownOutcome, ErrCanceled, ErrClockAhead, ErrNoSpace, "NOT_LEADER", "STALE_SHARD_MAP":
				err.action = pb.Action_ACTION_NEXT_NODE
			}
		}
		c.inDoubt = c.inDoubt || err.inDoubt()
		if err.action == pb.Action_ACTION_NEW_ID {
			return err
		}
		if err = c.recover(err); err != nil {
			return err
		}
	}
}

func (c *call) once(method string, request, response proto.Message) *Error {
	if !strings.HasPrefix(method, "Admin/") && method != "Data/Hello" || method == "Admin/KeyHistory" {
		c.address(request)
	}
	data, err := encode(request)
	if err != nil {
		return err
	}
	c.conn = nil
	queue := c.db.calls
	if len(data) > smallBytes {
		queue = c.db.uploads
	}
	if !c.urgent {
		slots, err := queue.enter(c, 1+len(data)/slotBytes, make([]chan struct{}, 0, 1))
		if err != nil {
			return err
		}
		defer queue.exit(slots)
	}
	if err := c.connect(); err != nil {
		return err
	}
	defer c.pool.release(c.conn)
	began := now()
	shared, err := c.share(request, data, response, began)
	if !shared {
		err = c.pool.unary(c.ctx, c.conn, method, data, response, c.limits())
	}
	if err != nil {
		return err
	}
	ended := now()
	if ended-began > slowCall+c.hold+2*c.conn.rtt { // A queue is draining, so the others' turn will come.
		c.conn.busyAt.set(ended)
	}
	c.conn.served.set(began)
	queue.progressAt.set(ended)
	c.db.note(response)
	return nil
}

func (c *call) connect() (err *Error) {
	if err = c.interrupted(); err == nil {
		c.conn, err = c.pool.take(c.ctx, c.deadline)
	}
	return err
}

// open follows connect. It starts a stream, which holds the connection until it is canceled.
func (c *call) open(method string) (*stream, *Error) {
	p, conn := c.pool, c.conn
	s, err := p.open(c.ctx, conn, method)
	if err != nil {
		p.release(conn)
		return nil, err
	}
	p.spawn(func() {
		select {
		case <-s.ctx.Done():
		case <-conn.ctx.Done():
		}
		p.release(conn)
	})
	return s, nil
}

// recover follows the error's action. It returns nil once the next attempt may start.
func (c *call) recover(err *Error) *Error {
	if interruption := c.interrupted(); interruption != nil && (err.retryable() || err.Status == interruption.Status) {
		if c.bestError == nil && err.detail != nil {
			c.bestError = err
		}
		return c.withLastFailure(interruption)
	}
	switch err.action {
	case pb.Action_ACTION_GIVE_UP:
		return err
	case pb.Action_ACTION_CHOOSE_HOME:
		if c.noHome != "" || len(err.detail.Homes) == 0 {
			return invalid("keyspace %q is active-active: %s", c.db.keyspace, c.noHome)
		}
		c.db.home.CompareAndSwap(nil, err.detail.Homes[0])
	case pb.Action_ACTION_NEXT_NODE, pb.Action_ACTION_RESOLVE:
		if c.conn != nil && !err.keepsNode {
			c.pool.leave(c.conn)
		}
		if err.Status == ErrDeadlineExceeded || err.Status == ErrUnknownOutcome {
			c.attemptTimeout = shorter(2*c.attemptTimeout, attemptTimeoutMax)
		}
	}
	c.failures++
	pause := time.Duration(err.detail.GetRetryAfterMs())*time.Millisecond + jitter(c.failures)
	last := pause >= time.Until(c.deadline)
	// An attempt that the timeout cut short says less than the one before.
	if err.action != pb.Action_ACTION_CHOOSE_HOME && (c.bestError == nil || err.detail != nil || !last) {
		c.bestError = err
	}
	if last {
		final := *nodeError(ErrDeadlineExceeded, err.Address, "the call timed out while choosing a home")
		if c.bestError != nil {
			final = *c.bestError
		}
		final.Message += fmt.Sprintf("; gave up after %v", c.timeout)
		return &final
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.ctx.Done():
	case <-c.pool.ctx.Done():
	}
	return nil
}

func jitter(failures int) time.Duration {
	limit := backoffMax
	if failures < 7 {
		limit = 2 * time.Millisecond << failures
	}
	// Before Go 1.20, every process gets the same random numbers, so the clock is mixed in.
	return time.Duration((rand.Int63() ^ int64(time.Now().Nanosecond())) % int64(limit))
}
