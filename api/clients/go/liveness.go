// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"time"
)

const (
	probeInterval = 300 * time.Millisecond
	probeGrace    = 400 * time.Millisecond // plus two round trips, until other nodes are asked
	silenceMax    = 5 * time.Second        // plus the time to upload what is queued
	lookInterval  = time.Second            // between looks for another node
	bulkBytes     = 2 << 10                // per probe; more than probes and heartbeats need
	noiseBytes    = 1 << 10                // the same, in one direction
	slowestUpload = 8 << 10                // bytes per second
)

// supervisor probes one connection while calls use it. It closes the connection if its node is
// frozen, or is not serving while another node is.
type supervisor struct {
	pool      *pool
	conn      *conn
	read      int64 // bytes at the last sample
	moved     int64 // the same, in both directions
	delivered int64 // bytes written that the node is known to have received
	lookedAt  time.Time
}

func (p *pool) supervise(c *conn) {
	defer c.close("the connection was closed")
	s := supervisor{pool: p, conn: c}
	for sleep(c.ctx.Done(), probeInterval) {
		p.mu.Lock()
		idle := c.users == 0
		p.mu.Unlock()
		if s.sample(false); idle {
			s.delivered = c.socket.written.Load()
		} else if !c.stale.Load() {
			s.probe()
		}
	}
}

// sample notes whether the connection is moving bulk data. If it receives some but no call gets a
// result, a large response is arriving.
func (s *supervisor) sample(uploading bool) {
	read := s.conn.socket.read.Load()
	if !s.conn.responded.Swap(false) && read-s.read > noiseBytes {
		s.conn.receivingAt.set(now())
	}
	moved := read + s.conn.socket.written.Load()
	if uploading || moved-s.moved > bulkBytes {
		s.conn.busyAt.set(now())
	}
	s.read, s.moved = read, moved
}

// probe returns when the node has answered one Hello or the connection is closed.
func (s *supervisor) probe() {
	c := s.conn
	read, written := c.socket.read.Load(), c.socket.written.Load()
	answered, cancel := context.WithCancel(c.ctx)
	defer cancel()
	outcome := make(chan bool, 1)
	go func() {
		hello, err := s.pool.hello(c.ctx, c)
		outcome <- err == nil && !hello.Serving
		cancel()
	}()
	// Silence is counted in rounds, so that a stall of this process counts as one.
	grace, silence := probeGrace+2*shorter(c.rtt, time.Second), time.Duration(0)
	for sleep(answered.Done(), shorter(grace, probeGrace)) {
		backlog := c.socket.written.Load() - s.delivered
		s.sample(backlog > bulkBytes)
		if total := c.socket.read.Load(); total != read {
			read, silence = total, 0
			continue
		}
		silence += probeGrace
		if silence > silenceMax+time.Duration(backlog/slowestUpload)*time.Second {
			s.abandon(nil, "the node has stopped responding")
		} else if silence >= grace && time.Since(s.lookedAt) > lookInterval {
			s.checkFrozen(answered, grace)
			s.lookedAt = time.Now()
		}
	}
	s.delivered = written
	if notServing := <-outcome; notServing && time.Since(s.lookedAt) > lookInterval {
		if other := s.findOther(c.ctx); other != nil {
			s.abandon(other, "the node is not serving")
		}
		s.lookedAt = time.Now()
	}
}

// findOther returns a connection to a serving node, or nil. The same address is tried last, because
// it may be a load balancer.
func (s *supervisor) findOther(ctx context.Context) *conn {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second+4*s.conn.rtt)
	defer cancel()
	endpoints, _ := s.pool.resolve(ctx)
	return s.pool.findServing(ctx, startAfter(endpoints, s.conn.address))
}

// checkFrozen abandons the node if another responds while it does not, even on a new connection.
// The first connection alone proves nothing, because the probe may be queued behind an upload.
func (s *supervisor) checkFrozen(pending context.Context, grace time.Duration) {
	read := s.conn.socket.read.Load()
	other := s.findOther(pending)
	if other == nil {
		return
	}
	if other.address != s.conn.address {
		ctx, cancel := context.WithTimeout(pending, grace+4*other.rtt)
		defer cancel()
		if again, _, _ := s.pool.dial(ctx, s.conn.endpoint); again != nil {
			again.close("it was a probe")
		} else if pending.Err() == nil && s.conn.socket.read.Load() == read {
			s.abandon(other, "the node is frozen: it does not respond, while "+other.address+" does")
			return
		}
	}
	other.close("it was a probe")
}

// abandon fails all calls on the connection, so that they retry on its successor.
func (s *supervisor) abandon(successor *conn, reason string) {
	p := s.pool
	p.mu.Lock()
	if p.current == s.conn {
		p.left = s.conn.address
		p.setCurrent(successor)
		successor = nil
	}
	p.mu.Unlock()
	if successor != nil {
		successor.close("another node was chosen")
	}
	s.conn.close(reason)
}
