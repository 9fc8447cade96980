// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"context"
	"testing"

	"lightcone"
)

func deep(levels int, call func() error) error {
	if levels == 0 {
		return call()
	}
	return deep(levels-1, call)
}

func TestACallBesideItsTransactionIsRefusedWhateverItsContext(t *testing.T) {
	db := fresh(t)
	var ended context.Context
	must(db.TransactContext(ctx, func(inner context.Context, _ *lightcone.Txn) error { ended = inner; return nil }))
	inGoroutine := func(ctx context.Context, key string) error {
		result := make(chan error)
		go func() { result <- failure(db.Put(ctx, key, nil)) }()
		return <-result
	}
	must(db.TransactContext(ctx, func(inner context.Context, _ *lightcone.Txn) error {
		for _, err := range []error{
			failure(db.Put(ctx, "outer context", nil)),
			failure(db.Get(ended, "ended context")),
			deep(200, func() error { return failure(db.Put(context.Background(), "deep", nil)) }),
			inGoroutine(inner, "own goroutine"),
			new(lightcone.Message).Ack(),
		} {
			fails(t, err, lightcone.ErrFailedPrecondition, "would not be part of")
		}
		equal(t, inGoroutine(ctx, "unrelated"), nil)
		equal(t, inGoroutine(ended, "outliving"), nil)
		return failure(db.Put(lightcone.OutsideTransaction(inner), "outside", nil))
	}))
	equal(t, keysOf(db), []string{"outliving", "outside", "unrelated"})
}

func TestErrorsShowTupleKeys(t *testing.T) {
	_, err := fresh(t).Commit(ctx, lightcone.IfExists(lightcone.MustPack("order", 17)), lightcone.Put("a", nil))
	fails(t, err, lightcone.ErrConditionFailed, "[order 17]: ")
}
