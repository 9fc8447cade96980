// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"sync/atomic"
	"time"
)

const (
	gateSlots  = 256
	slotBytes  = 32 << 10
	smallBytes = 4 << 10
	stallTime  = time.Second
	stalledMax = 2048
)

// gate bounds the work in flight and queues the rest. When a full window makes no progress, as
// behind a lock or an unavailable shard, it opens another, so that other calls can go on.
type gate struct {
	turn       chan struct{} // held by the first in the queue
	window     chan struct{} // guarded by turn
	admittedAt instant       // guarded by turn
	held       atomic.Int64  // slots in all windows
	heldMax    int64
	progressAt moment
}

func newGate(heldMax int64) *gate {
	return &gate{turn: make(chan struct{}, 1), window: make(chan struct{}, gateSlots), heldMax: heldMax}
}

func (g *gate) progress() { g.progressAt.set(now()) }

// enter returns the window of each slot that it took, appended to an empty slice. While the calls
// ahead succeed, waiting does not count toward the timeout.
func (g *gate) enter(c *call, slots int, taken []chan struct{}) ([]chan struct{}, *Error) {
	if err := g.put(c, func() chan struct{} { return g.turn }, forever); err != nil {
		return nil, err
	}
	defer func() { <-g.turn }()
	for len(taken) < slots && len(taken) < gateSlots/2 {
		if err := g.put(c, g.openWindow, stallTime/4); err != nil {
			g.exit(taken)
			return nil, err
		}
		g.held.Add(1)
		taken, g.admittedAt = append(taken, g.window), now()
	}
	return taken, nil
}

func (g *gate) exit(taken []chan struct{}) {
	for _, window := range taken {
		g.held.Add(-1)
		<-window
	}
}

// openWindow needs turn. It replaces a window that has stalled.
func (g *gate) openWindow() chan struct{} {
	if len(g.window) == gateSlots && now()-g.admittedAt > stallTime && g.held.Load()+gateSlots <= g.heldMax {
		g.window = make(chan struct{}, gateSlots)
	}
	return g.window
}

// put takes a place in a channel, which it asks for again at each interval.
func (g *gate) put(c *call, places func() chan struct{}, interval time.Duration) *Error {
	select {
	case places() <- struct{}{}:
		return nil
	default:
	}
	for {
		began, timer, entered := now(), time.NewTimer(shorter(interval, time.Until(c.deadline))), false
		select {
		case places() <- struct{}{}:
			entered = true
		case <-timer.C:
		case <-c.ctx.Done():
		case <-c.pool.ctx.Done():
		}
		timer.Stop()
		if g.progressAt.get() > began || c.pool.busy() {
			c.deadline = c.deadline.Add(now() - began)
		}
		if entered {
			return nil
		}
		if err := c.interrupted(); err != nil {
			return err
		}
		if !time.Now().Before(c.deadline) {
			return nodeError(ErrDeadlineExceeded, "", "the call was queued behind others that made no progress")
		}
	}
}
