// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"encoding/json"
	"testing"

	"lightcone"
)

func TestJSONChangesNoValue(t *testing.T) {
	db := fresh(t)
	for _, number := range []string{"1300000000000000123", "0.12345678901234567890123", "1e-999"} {
		must(db.Put(ctx, "k", []byte(`{"N":[`+number+`]}`)))
		fails(t, failure(db.GetJSON(ctx, "k", new(any))), lightcone.ErrInvalidArgument, number)
		fails(t, failure(db.GetJSON(ctx, "k", new(struct {
			N []float64 `json:"n"`
		}))), lightcone.ErrInvalidArgument, number)
		must(db.GetJSON(ctx, "k", new(struct{ N []json.Number })))
	}
	must(db.Put(ctx, "k", []byte(`[0.30000000000000004,1.5000000000000000000,1E+300,"1300000000000000123"]`)))
	must(db.GetJSON(ctx, "k", new(any)))
	fails(t, failure(db.PutJSON(ctx, "k", map[string]any{"a": []string{"\xff"}})), lightcone.ErrInvalidArgument, "UTF-8")
	must(db.PutJSON(ctx, "k", []any{"\ufffd", `\ufffd`, json.RawMessage(`"\ufffd"`)}))
}

func TestATypedCollectionDropsNothing(t *testing.T) {
	type user struct {
		Name  string  `json:"name"`
		Score float32 `json:"score,omitempty"`
	}
	db := fresh(t)
	newer, older := lightcone.NewCollection[json.RawMessage](db, "users"), lightcone.NewCollection[user](db, "users")
	for _, text := range []string{`{"name":"Ann","active":false}`, `{"name":"Ann","score":0.123456789012}`} {
		equal(t, newer.Put(ctx, 1, json.RawMessage(text)), nil)
		fails(t, older.Put(ctx, 1, *must(older.Get(ctx, 1))), lightcone.ErrFailedPrecondition, "would lose")
		equal(t, string(*must(newer.Get(ctx, 1))), text)
	}
	must(older.Delete(ctx, 1))
	equal(t, older.Put(ctx, 1, user{"Ann", 0.1}), nil)
	equal(t, older.Put(ctx, 1, user{Name: "Anna"}), nil)
}
