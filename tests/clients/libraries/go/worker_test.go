// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sort"
	"strings"
	"testing"
	"time"

	"lightcone"
)

func idle(context.Context, *lightcone.Message) error { return nil }

func emit(db *lightcone.DB, keys ...string) {
	for _, key := range keys {
		must(db.Commit(ctx, lightcone.Emit("jobs", key, nil, lightcone.Header("name", key))))
	}
}

// work returns a function that stops the worker and returns its result.
func work(db *lightcone.DB, options lightcone.WorkOptions, handler lightcone.Handler) func() error {
	working, cancel := context.WithCancel(ctx)
	result := make(chan error)
	go func() { result <- db.Work(working, "jobs", options, handler) }()
	return func() error { cancel(); return <-result }
}

func TestAWorkerAnswersForItsHandler(t *testing.T) {
	db, reports := fresh(t), make(chan string, 9)
	must(exec.Command(os.Getenv("LIGHTCONE"), "--address", node, "outbox", "topics", "alter", keyspace(), "jobs", "--refusals-max", "1").Output())
	emit(db, "error", "panic", "reject", "consume")
	report := func(err error, _ *lightcone.Message) { reports <- strings.Split(err.Error(), "\n")[0] }
	stop := work(db, lightcone.WorkOptions{Concurrency: 3, OnError: report}, func(ctx context.Context, m *lightcone.Message) error {
		switch name := m.Headers["name"]; {
		case name == "error" && m.Tries == 1:
			return errors.New("no luck")
		case name == "panic" && m.Tries == 1:
			panic("bad luck")
		case name == "reject":
			return m.Reject("never")
		case name == "consume":
			return failure(db.Commit(ctx, lightcone.Consume(m), lightcone.Add("consumed", 1)))
		}
		return nil
	})
	eventually(t, "an empty queue", func() bool { return must(db.Backlog(ctx, "jobs")).Pending == 0 })
	equal(t, stop(), nil)
	got := []string{<-reports, <-reports}
	sort.Strings(got)
	equal(t, []any{got, len(reports), string(must(db.Get(ctx, "consumed")))}, []any{[]string{"no luck", "the handler panicked: bad luck"}, 0, "1"})
	equal(t, must(db.RequeueDeadLetters(ctx, "jobs", lightcone.Range{})), 1)
	equal(t, must(db.CancelMessages(ctx, "jobs", "reject")), 1)
}

func TestAStoppedWorkerFinishesItsJob(t *testing.T) {
	db, result := fresh(t), error(errors.New("not run"))
	emit(db, "a", "b")
	working, cancel := context.WithCancel(ctx)
	defer cancel()
	equal(t, db.Work(working, "jobs", lightcone.WorkOptions{}, func(ctx context.Context, m *lightcone.Message) error {
		cancel()
		result = failure(db.Put(ctx, m.Key, nil))
		return result
	}), nil)
	consumer := must(db.Consume(ctx, "jobs", lightcone.ConsumeOptions{}))
	equal(t, []any{result, len(keysOf(db)), consumer.Next(), consumer.Message().Tries}, []any{nil, 1, true, 1})
	equal(t, consumer.Message().Key != keysOf(db)[0], true)
}

func TestAHungHandlerLosesItsSlot(t *testing.T) {
	db, release, events := fresh(t), make(chan struct{}), make(chan string, 99)
	defer close(release)
	emit(db, "hung")
	result := make(chan error)
	options := lightcone.WorkOptions{Timeout: time.Second, MaxHung: 1, OnError: func(err error, m *lightcone.Message) {
		events <- fmt.Sprint(m.Key, " is reported: ", errors.Is(err, lightcone.ErrDeadlineExceeded))
	}}
	go func() {
		result <- db.Work(ctx, "jobs", options, func(ctx context.Context, m *lightcone.Message) error {
			if m.Key == "hung" {
				if m.Tries == 1 {
					emit(db, "next")
				}
				<-ctx.Done()
				events <- "hung is canceled"
				<-release
			}
			return nil
		})
	}()
	fails(t, <-result, lightcone.ErrResourceExhausted, "hung")
	got := []string{<-events, <-events, <-events, <-events}
	sort.Strings(got)
	equal(t, got, []string{"hung is canceled", "hung is canceled", "hung is reported: true", "hung is reported: true"})
	equal(t, must(db.Backlog(ctx, "jobs")).Pending, int64(1))
}

// Regression: a handler that gave up at its timeout and returned nil was acknowledged.
func TestAnOverdueJobIsNotAcknowledged(t *testing.T) {
	db, reports := fresh(t), make(chan error, 99)
	emit(db, "slow")
	options := lightcone.WorkOptions{Timeout: time.Second, OnError: func(err error, _ *lightcone.Message) { reports <- err }}
	stop := work(db, options, func(ctx context.Context, m *lightcone.Message) error {
		if m.Tries == 1 {
			<-ctx.Done()
			return nil
		}
		return failure(db.Put(context.Background(), m.Key, nil))
	})
	eventually(t, "an empty queue", func() bool { return must(db.Backlog(ctx, "jobs")).Pending == 0 })
	equal(t, []any{stop(), len(keysOf(db))}, []any{nil, 1})
	fails(t, <-reports, lightcone.ErrDeadlineExceeded, "did not return within")
}
