// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"math/rand"
	"time"
)

const (
	returnInterval = 3 * time.Second      // between looks for a nearer node
	spreadCalls    = 1000                 // on the first node, until the client picks its own
	spreadSlack    = 2 * time.Millisecond // plus twice the first node's round trip
	spreadSamples  = 5
)

// considerMove needs mu. In the background, it returns to a preferred node once that serves again,
// or spreads the load of the first one.
func (p *pool) considerMove(from *conn) {
	chosen := p.chosen.Load()
	spreads := chosen == nil && from.rank == 0
	if spreads {
		p.calls++
	}
	if p.moving || spreads && p.calls < spreadCalls || chosen != nil && *chosen == from.address || !spreads && time.Since(p.lookedAt) < returnInterval {
		return
	}
	p.moving = p.spawnLocked(func() {
		find := p.findPreferred
		if spreads {
			find = p.findPeer
		}
		endpoints, _ := p.resolve(p.ctx)
		c := find(from, endpoints)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.moving, p.lookedAt = false, time.Now()
		if spreads {
			address := c.address
			p.chosen.Store(&address)
		}
		if c != nil && c != from && p.current == from {
			p.left = ""
			p.setCurrent(c)
		} else if c != nil && c != from {
			c.close("it was a probe")
		}
	})
}

func (p *pool) findPreferred(from *conn, endpoints []endpoint) *conn {
	for len(endpoints) > 0 && endpoints[len(endpoints)-1].rank >= from.rank {
		endpoints = endpoints[:len(endpoints)-1]
	}
	return p.findServing(p.ctx, endpoints)
}

// findPeer picks a random node that is as near as from, which may be from itself. The choice is final.
func (p *pool) findPeer(from *conn, endpoints []endpoint) *conn {
	for _, i := range rand.New(rand.NewSource(time.Now().UnixNano())).Perm(len(endpoints)) {
		if endpoints[i].address == from.address {
			return from
		}
		ctx, cancel := context.WithTimeout(p.ctx, 2*time.Second+4*spreadSamples*from.rtt)
		c := p.findServing(ctx, endpoints[i:i+1])
		near := c != nil && c.region == from.region && p.ping(ctx, c) <= 2*p.ping(ctx, from)+spreadSlack
		if cancel(); near {
			return c
		} else if c != nil {
			c.close("it was a probe")
		}
	}
	return from
}

// ping returns the shortest of several round trips.
func (p *pool) ping(ctx context.Context, c *conn) time.Duration {
	best := c.rtt
	for i := 0; i < spreadSamples; i++ {
		began := now()
		if _, err := p.hello(ctx, c); err == nil {
			best = shorter(best, now()-began)
		}
	}
	return best
}

// findServing returns a connection to the first node that serves, or nil.
func (p *pool) findServing(ctx context.Context, endpoints []endpoint) *conn {
	c, serving, _ := p.race(ctx, endpoints, nil)
	if c != nil && !serving {
		c.close("it was a probe")
		return nil
	}
	return c
}
