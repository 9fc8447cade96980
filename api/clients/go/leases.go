// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"time"

	"lightcone/internal/pb"
)

const answersMax = 1000 // per request

// leases is a consumer's state, without I/O: the messages that it holds, and the answers that no
// node has confirmed. The node's prefetch limits bound it.
type leases struct {
	visibility time.Duration
	held       map[messageID]*lease
	prefetched []*lease // held, but not yet taken by the application
	takenAt    time.Time
	pending    map[messageID]*reply // the latest unconfirmed answer to each message
	unsent     []*reply
	sent       []*reply // on this stream and unconfirmed, in order
	confirmed  uint64   // answers on this stream
	received   uint64   // deliveries on this stream
}

type lease struct {
	message  *Message
	tries    uint32
	started  bool
	deadline time.Time
}

type reply struct {
	id       messageID
	answer   *pb.Answer
	explicit bool // from the application
}

func (ls *leases) queue(l *lease, answer *pb.Answer, explicit bool) {
	id := l.message.id
	answer.Effect, answer.Tries = &pb.EffectRef{Key: []byte(id.key), Position: id.position}, l.tries
	r := &reply{id, answer, explicit}
	if ls.unsent = append(ls.unsent, r); answer.GetWorking() {
		return
	}
	ls.pending[id] = r
	delete(ls.held, id)
	for i, other := range ls.prefetched {
		if other.message.id == id {
			ls.prefetched = append(ls.prefetched[:i:i], ls.prefetched[i+1:]...)
			break
		}
	}
}

// handBack returns prefetched messages without using up a delivery.
func (ls *leases) handBack(which func(*lease) bool) {
	all := ls.prefetched
	ls.prefetched = nil
	var kept []*lease
	for _, l := range all {
		if which(l) {
			ls.queue(l, &pb.Answer{Outcome: &pb.Answer_LaterMs{LaterMs: 1}, Unstarted: true}, false)
		} else {
			kept = append(kept, l)
		}
	}
	ls.prefetched = kept
}

func (ls *leases) handBackAll() { ls.handBack(func(*lease) bool { return true }) }

func (ls *leases) take(now time.Time, keepalive time.Duration) *Message {
	l := ls.prefetched[0]
	ls.prefetched, ls.takenAt = ls.prefetched[1:], now
	l.started, l.deadline = true, now.Add(keepalive)
	return l.message
}

// leaseOf returns nil if the message was answered or given up, even if it has been redelivered since.
func (ls *leases) leaseOf(m *Message) *lease {
	if l := ls.held[m.id]; l != nil && l.message == m {
		return l
	}
	return nil
}

// answer reports whether the answer can still take effect. An acknowledgment always can.
func (ls *leases) answer(m *Message, answer *pb.Answer) bool {
	l := ls.leaseOf(m)
	if l == nil && answer.GetDone() {
		l = &lease{message: m, tries: uint32(m.Tries)}
	}
	if l != nil {
		ls.queue(l, answer, true)
	}
	return l != nil
}

// renew keeps the messages alive, except for those that are overdue, which it returns, and those
// that are stuck behind a long job.
func (ls *leases) renew(now time.Time) (overdue []*Message) {
	ls.handBack(func(l *lease) bool { return now.After(l.deadline) && now.Sub(ls.takenAt) > ls.visibility })
	for _, l := range ls.held {
		if l.started && now.After(l.deadline) {
			overdue = append(overdue, l.message)
			ls.queue(l, later(0, "not acknowledged in time"), false)
		} else {
			ls.queue(l, &pb.Answer{Outcome: &pb.Answer_Working{Working: true}}, false)
		}
	}
	return overdue
}

func (ls *leases) unconfirmed() (count int) {
	for _, r := range ls.pending {
		if r.explicit {
			count++
		}
	}
	return count
}

// outgoing returns the answers to send next.
func (ls *leases) outgoing() (answers []*pb.Answer) {
	for len(ls.unsent) > 0 && len(answers) < answersMax {
		answers, ls.sent, ls.unsent = append(answers, ls.unsent[0].answer), append(ls.sent, ls.unsent[0]), ls.unsent[1:]
	}
	return answers
}

func (ls *leases) confirm(count uint64) {
	for ; ls.confirmed < count && len(ls.sent) > 0; ls.confirmed++ {
		if r := ls.sent[0]; ls.pending[r.id] == r {
			delete(ls.pending, r.id)
		}
		ls.sent = ls.sent[1:]
	}
}

func (ls *leases) deliver(m *Message, now time.Time) {
	ls.received++
	tries, r := uint32(m.Tries), ls.pending[m.id]
	if l := ls.held[m.id]; l != nil {
		if tries > l.tries {
			l.tries = tries
		}
	} else if r != nil && (r.answer.GetDone() || r.answer.Tries >= tries) {
		ls.unsent = append(ls.unsent, r) // The delivery crossed the answer, and occupies a prefetch slot.
	} else {
		l = &lease{message: m, tries: tries, deadline: now.Add(ls.visibility)}
		ls.held[m.id], ls.prefetched = l, append(ls.prefetched, l)
		delete(ls.pending, m.id)
	}
}

// restart prepares the answers for a new stream.
func (ls *leases) restart() {
	ls.unsent, ls.sent, ls.confirmed, ls.received = nil, nil, 0, 0
	for _, r := range ls.pending {
		ls.unsent = append(ls.unsent, r)
	}
}
