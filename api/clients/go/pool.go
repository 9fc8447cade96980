// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"encoding/hex"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	dialStagger      = 250 * time.Millisecond // until the next address is dialed too
	firstDialStagger = time.Second            // longer, because the first node chooses the cluster
	searchPause      = 50 * time.Millisecond  // after a search that found no node
	lookupTimeout    = 5 * time.Second
)

// pool chooses the node. All new calls share the current connection. An earlier one is closed when
// its last call ends.
type pool struct {
	names       []string
	credentials *credentials // nil for plaintext
	lookup      func(ctx context.Context, host string) ([]string, error)
	cluster     *atomic.Pointer[string] // the first ID seen, in hex
	epoch       *atomic.Uint64          // the newest seen; a node refuses it after a reset of all nodes
	chosen      atomic.Pointer[string]  // the address that spreading has made the first choice

	ctx    context.Context // ends at close
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu        sync.Mutex
	current   *conn
	left      string  // the address that failed last, which a search tries last
	searching *search // for a current connection
	moving    bool    // considerMove is looking for a node
	calls     int     // on the first node
	lookedAt  time.Time
}

type search struct {
	done chan struct{}
	err  *Error
}

// twin returns a pool for the same cluster, with connections of its own.
func (p *pool) twin() *pool {
	twin := &pool{names: p.names, credentials: p.credentials, lookup: p.lookup, cluster: p.cluster, epoch: p.epoch}
	twin.ctx, twin.cancel = context.WithCancel(context.Background())
	return twin
}

// warm starts to connect, if necessary. It tries the address that other has left last.
func (p *pool) warm(other *pool) {
	other.mu.Lock()
	left := other.left
	other.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == nil || !p.current.usable() {
		p.left = left
		p.startSearch()
	}
}

// spawn runs a goroutine that close waits for. It reports false if the pool is closed.
func (p *pool) spawn(task func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.spawnLocked(task)
}

func (p *pool) spawnLocked(task func()) bool {
	if p.ctx.Err() != nil {
		return false
	}
	p.tasks.Add(1)
	go func() {
		defer p.tasks.Done()
		task()
	}()
	return true
}

func (p *pool) close() {
	p.mu.Lock()
	c := p.current
	p.mu.Unlock()
	if c != nil {
		c.endBatch()
	}
	p.mu.Lock()
	p.cancel()
	p.mu.Unlock()
	p.tasks.Wait()
}

// identify refuses a node of any cluster but the first one reached.
func (p *pool) identify(address string, id []byte) *Error {
	text := hex.EncodeToString(id)
	var e *Error
	if text == "" {
		e = nodeError(ErrUnavailable, address, "the node has not joined a cluster; run `lightcone cluster init`, or check its join addresses")
		e.Reason = reasonUnreachable
	} else if !p.cluster.CompareAndSwap(nil, &text) && *p.cluster.Load() != text {
		e = nodeError(ErrUnavailable, address, "the node belongs to cluster %s, but this client uses cluster %s", text, *p.cluster.Load())
		e.Reason = "WRONG_CLUSTER"
	}
	return e
}

// take returns the current connection, which the caller must release.
func (p *pool) take(ctx context.Context, deadline time.Time) (*conn, *Error) {
	for {
		config, token := p.credentials.current(time.Second), p.credentials.currentToken(time.Second)
		p.mu.Lock()
		if p.ctx.Err() != nil {
			p.mu.Unlock()
			return nil, errClosed()
		}
		if c := p.current; c != nil && c.usable() && (c.config == nil || c.config == config) && (c.token == "" || c.token == token) {
			c.users++
			p.considerMove(c)
			p.mu.Unlock()
			return c, nil
		}
		s := p.startSearch()
		p.mu.Unlock()
		timer := time.NewTimer(time.Until(deadline))
		var err *Error
		select {
		case <-s.done:
			err = s.err
		case <-ctx.Done():
			err = contextError(ctx)
		case <-timer.C:
			err = nodeError(ErrUnavailable, strings.Join(p.names, ","), "no node responded")
		}
		timer.Stop()
		if err != nil {
			return nil, err
		}
	}
}

func (p *pool) release(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.users--; c.users == 0 && c != p.current {
		c.cancel()
	}
}

func (p *pool) busy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.current != nil && p.current.busy()
}

// leave sends later calls to another node, unless they already go to one.
func (p *pool) leave(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c == p.current {
		p.left = c.address
		p.setCurrent(nil)
	}
}

// setCurrent needs mu.
func (p *pool) setCurrent(c *conn) {
	if old := p.current; old != nil && old.users == 0 {
		old.cancel()
	}
	p.current, p.lookedAt = c, time.Now()
	if c != nil && !p.spawnLocked(func() { p.supervise(c) }) {
		c.close("the database is closed")
	}
}

// startSearch needs mu. Concurrent calls share one search.
func (p *pool) startSearch() *search {
	if p.searching != nil {
		return p.searching
	}
	p.setCurrent(nil)
	s, left := &search{done: make(chan struct{})}, p.left
	p.searching = s
	p.spawnLocked(func() {
		endpoints, failures := p.resolve(p.ctx)
		c, _, err := p.race(p.ctx, startAfter(endpoints, left), failures)
		if err != nil {
			sleep(p.ctx.Done(), searchPause)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if c != nil {
			p.setCurrent(c)
		}
		s.err, p.searching = err, nil
		close(s.done)
	})
	return s
}

// resolve expands each name to all of its addresses, in order of rank.
func (p *pool) resolve(ctx context.Context) (endpoints []endpoint, failures []*Error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	hosts, errs := make([][]string, len(p.names)), make([]error, len(p.names))
	var lookups sync.WaitGroup
	for i, name := range p.names {
		lookups.Add(1)
		go func(i int, name string) {
			defer lookups.Done()
			host, _, _ := net.SplitHostPort(name)
			hosts[i], errs[i] = p.lookup(ctx, host)
		}(i, name)
	}
	lookups.Wait()
	for i, name := range p.names {
		if errs[i] != nil {
			failures = append(failures, nodeError(ErrUnavailable, name, "%v", errs[i]))
		}
		_, port, _ := net.SplitHostPort(name)
		for _, host := range hosts[i] {
			address := net.JoinHostPort(host, port)
			if chosen := p.chosen.Load(); chosen != nil && *chosen == address {
				endpoints = append([]endpoint{{name, address, -1}}, endpoints...)
			} else {
				endpoints = append(endpoints, endpoint{name, address, i})
			}
		}
	}
	return endpoints, failures
}

// startAfter rotates the endpoints so that the one with this address comes last.
func startAfter(endpoints []endpoint, address string) []endpoint {
	for i, at := range endpoints {
		if at.address == address {
			return append(append([]endpoint{}, endpoints[i+1:]...), endpoints[:i+1]...)
		}
	}
	return endpoints
}

// race dials the endpoints in order, without waiting long for any. It returns the first node that
// serves, or else one that at least responds.
func (p *pool) race(ctx context.Context, endpoints []endpoint, failures []*Error) (best *conn, serving bool, _ *Error) {
	type result struct {
		conn    *conn
		serving bool
		err     *Error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, stagger := make(chan result), dialStagger
	if p.cluster.Load() == nil {
		stagger = firstDialStagger
	}
	for pending := 0; pending > 0 || len(endpoints) > 0 && ctx.Err() == nil; {
		wait := firstDialStagger // for a better node than best
		if len(endpoints) > 0 && ctx.Err() == nil {
			go func(at endpoint) {
				c, hello, err := p.dial(ctx, at)
				results <- result{c, hello.GetServing(), err}
			}(endpoints[0])
			endpoints, pending, wait = endpoints[1:], pending+1, stagger
		}
		timer := time.NewTimer(wait)
		select {
		case r := <-results:
			pending--
			if r.err != nil {
				failures = append(failures, r.err)
			} else if best == nil || r.serving && !serving {
				best, r.conn, serving = r.conn, best, r.serving
			}
			if r.conn != nil {
				r.conn.close("another node was chosen")
			}
			if serving {
				cancel()
			}
		case <-timer.C:
			if best != nil && len(endpoints) == 0 {
				cancel()
			}
		}
		timer.Stop()
	}
	if best != nil {
		return best, serving, nil
	}
	return nil, false, summarize(failures)
}

// summarize reports why no node could be used. The error is final only if no node can recover by
// itself.
func summarize(failures []*Error) *Error {
	if len(failures) == 0 {
		return nodeError(ErrUnavailable, "", "no node responded")
	}
	first, final := failures[0], true
	for _, f := range failures {
		final = final && (f.Status == ErrUnauthenticated || f.Status == ErrNotSupported)
		if f.Status == ErrUnauthenticated || f.Reason == "WRONG_CLUSTER" && first.Status != ErrUnauthenticated {
			first = f
		}
	}
	e := nodeError(first.Status, first.Address, "%s", first.Message)
	if final {
		e = errorf(first.Status, "%s", first.Message)
	} else if e.Status != ErrUnauthenticated {
		e.Status = ErrUnavailable
	}
	e.Address, e.Reason = first.Address, first.Reason
	for _, f := range failures {
		if f != first {
			e.Message += "; " + f.Address + ": " + f.Message
		}
	}
	return e
}
