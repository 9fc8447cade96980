// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"lightcone"
)

func TestABypassIsBlamedOnlyForWhatWasRead(t *testing.T) {
	db := fresh(t)
	must(db.Commit(ctx, lightcone.Put("q1", nil), lightcone.Put("q2", nil), lightcone.Put("q3", nil)))
	var ended context.Context
	must(db.TransactContext(ctx, func(inner context.Context, _ *lightcone.Txn) error { ended = inner; return nil }))
	attempt := func(key string) error {
		runs := 0
		return failure(db.TransactContext(ctx, func(inner context.Context, txn *lightcone.Txn) error {
			rows := txn.Scan(inner, lightcone.Prefix("q"), lightcone.Reverse())
			rows.Next()
			rows.Next()
			must(db.Put(inner, key, nil))
			if runs++; runs == 1 {
				must(db.Put(ended, "q3", nil))
			}
			return txn.Put("a", nil)
		}))
	}
	equal(t, attempt("q1"), nil)
	fails(t, attempt("q2"), lightcone.ErrFailedPrecondition, `"q2": the transaction conflicts with a write`)
}

func TestANestedTransactionThatOutlivesTheFunctionIsLogged(t *testing.T) {
	logged := make(chan string, 10)
	db := fresh(t, lightcone.WithLogger(func(format string, args ...any) { logged <- fmt.Sprintf(format, args...) }))
	started, resume, done := make(chan bool, 100), make(chan bool), make(chan error)
	must(db.TransactContext(ctx, func(inner context.Context, _ *lightcone.Txn) error {
		go func() {
			done <- failure(db.Transact(inner, func(txn *lightcone.Txn) error {
				started <- true
				<-resume
				return txn.Put("a", nil)
			}))
		}()
		<-started
		return nil
	}))
	close(resume)
	equal(t, <-done, nil)
	equal(t, len(logged) == 1 && strings.Contains(<-logged, "bypasses"), true)
}

func TestErrorsShowTupleKeys(t *testing.T) {
	_, err := fresh(t).Commit(ctx, lightcone.IfExists(lightcone.MustPack("order", 17)), lightcone.Put("a", nil))
	fails(t, err, lightcone.ErrConditionFailed, "[order 17]: ")
}
