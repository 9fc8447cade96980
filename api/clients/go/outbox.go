// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"math"
	"strings"
	"time"

	"lightcone/internal/pb"
)

const amendBatch = 1000

// Message is an outbox message. One from a Consumer must be answered with Ack, Retry or Reject,
// from any goroutine. Answers are sent in the background, and Consumer.Close waits for them.
type Message struct {
	Topic     string
	Key       string
	Payload   []byte
	Headers   map[string]string
	ID        string    // an idempotency key
	Position  string    // increases with each message of a key
	Timestamp Timestamp // when it was committed or requeued
	Tries     int       // the delivery attempt, from 1; 0 in a listing
	Reason    string    // why a dead letter was last rejected

	consumer *Consumer
	id       messageID // is not affected by changes to the fields above
}

type messageID struct{ key, position string }

func toMessage(topic string, w *pb.WaitingEffect) *Message {
	key := string(w.Effect.GetKey())
	return &Message{Topic: topic, Key: key, Payload: w.Effect.GetPayload(), Headers: w.Effect.GetHeaders(), ID: w.Id, Position: w.Position,
		Timestamp: Timestamp(w.Timestamp), Tries: int(w.Tries), Reason: w.Reason, id: messageID{key, w.Position}}
}

func (m *Message) ref() *pb.EffectRef {
	return &pb.EffectRef{Topic: m.Topic, Key: []byte(m.Key), Position: m.Position}
}

// Ack removes the message, which unblocks its key. It fails in a transaction function, because the
// message would be lost if the transaction failed.
func (m *Message) Ack() error {
	if err := checkBypass(context.Background()); err != nil {
		err.Message = "Ack would not be part of the enclosing transaction: write lightcone.Consume(message) to the Txn, or call Ack after the commit"
		return err
	}
	return m.answer(acknowledgment())
}

// Retry redelivers the message after a delay, or with exponential backoff if that is 0.
func (m *Message) Retry(delay time.Duration) error {
	ms, err := millis("the delay", delay, math.MaxUint32*time.Millisecond)
	if delay != 0 && err != nil {
		return err
	}
	return m.answer(later(uint32(ms), ""))
}

// Reject redelivers the message with backoff, and dead-letters it at the topic's limit of rejections.
func (m *Message) Reject(reason string) error {
	return m.answer(&pb.Answer{Outcome: &pb.Answer_Refused{Refused: firstOf(toReason(reason), "refused")}})
}

func (m *Message) answer(answer *pb.Answer) error {
	if m.consumer == nil {
		return errorf(ErrFailedPrecondition, "the message is from a listing; only a consumer's messages can be answered")
	}
	return public(m.consumer.answer(m, answer))
}

func acknowledgment() *pb.Answer { return &pb.Answer{Outcome: &pb.Answer_Done{Done: true}} }

func later(ms uint32, reason string) *pb.Answer {
	return &pb.Answer{Outcome: &pb.Answer_LaterMs{LaterMs: ms}, Reason: toReason(reason)}
}

func toReason(text string) string {
	if len(text) > 256 {
		text = text[:256]
	}
	return strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", ""), "")
}

// Backlog is the state of a topic.
type Backlog struct {
	Pending   int64 // messages, including those that are delayed or being processed
	Dead      int64 // dead letters
	Bytes     int64
	Consumers int
	DueAge    time.Duration // how long the oldest due message has waited
}

// Backlog returns a topic's queue length. The node scans the topic to count it.
func (db *DB) Backlog(ctx context.Context, topic string) (Backlog, error) {
	c, response := db.newCall(ctx), new(pb.OutboxTallyResponse)
	c.hold = c.timeout
	if err := c.ask("Outbox/Tally", &pb.OutboxTallyRequest{Topic: topic}, response); err != nil {
		return Backlog{}, err
	}
	for _, t := range response.Topics {
		if t.Topic == topic {
			return Backlog{int64(t.Effects), int64(t.Dead), int64(t.Bytes), int(t.Consumers), time.Duration(t.DueAgeUs) * time.Microsecond}, nil
		}
	}
	return Backlog{}, errorf(ErrNotFound, "topic %q does not exist", topic)
}

// DeadLetters lists a topic's dead letters whose keys are in a range.
func (db *DB) DeadLetters(ctx context.Context, topic string, r Range) *Iterator[*Message] {
	return db.list(ctx, topic, r, true)
}

func (db *DB) list(ctx context.Context, topic string, r Range, dead bool) *Iterator[*Message] {
	if r.err != nil || r.empty {
		return noItems[*Message](r.err)
	}
	request := &pb.OutboxShowRequest{Topic: topic, Start: []byte(r.start), End: []byte(r.end), Dead: dead}
	page, more := new(pb.OutboxShowResponse), true
	return iterate(nil, func(m **Message) (bool, *Error) {
		for len(page.Effects) == 0 {
			if !more {
				return false, nil
			}
			if err := db.newCall(ctx).ask("Outbox/Show", request, page); err != nil {
				return false, err
			}
			request.Resume, more = page.Resume, len(page.Resume) > 0
		}
		*m, page.Effects = toMessage(topic, page.Effects[0]), page.Effects[1:]
		return true, nil
	})
}

// CancelMessages removes a key's pending messages, and returns how many. A message that is already
// being processed is removed too, but its handler is not stopped. As with RequeueDeadLetters, the
// number can be too low after a failover.
func (db *DB) CancelMessages(ctx context.Context, topic, key string) (int, error) {
	return db.amend(ctx, db.list(ctx, topic, Key(key), false), pb.Amendment_AMENDMENT_SKIP)
}

// RequeueDeadLetters delivers the dead letters in a range again, and returns how many.
func (db *DB) RequeueDeadLetters(ctx context.Context, topic string, r Range) (int, error) {
	return db.amend(ctx, db.DeadLetters(ctx, topic, r), pb.Amendment_AMENDMENT_BACK)
}

func (db *DB) amend(ctx context.Context, list *Iterator[*Message], amendment pb.Amendment) (count int, _ error) {
	if err := checkBypass(ctx); err != nil {
		return 0, err
	}
	for {
		request, response := &pb.OutboxAmendRequest{Amendment: amendment}, new(pb.OutboxAmendResponse)
		for len(request.Effects) < amendBatch && list.Next() {
			request.Effects = append(request.Effects, list.item.ref())
		}
		if len(request.Effects) == 0 {
			return count, list.Err()
		}
		for c, locked := db.newCall(ctx), true; locked; {
			err := c.ask("Outbox/Amend", request, response)
			if err == nil {
				if count, locked = count+int(response.Amended), response.Locked > 0; locked {
					err = c.recover(&Error{Status: ErrAbortedRetry, Message: "a transaction has locked a message's key", action: pb.Action_ACTION_SAME_NODE})
				}
			}
			if err != nil {
				return count, err
			}
		}
	}
}
