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

func TestJSONKeepsNullsAndSurrogates(t *testing.T) {
	db := fresh(t)
	must(db.Put(ctx, "k", []byte(`{"price":null,"sizes":[1,null]}`)))
	fails(t, failure(db.GetJSON(ctx, "k", new(struct{ Price int }))), lightcone.ErrInvalidArgument, `null in "price"`)
	fails(t, failure(db.GetJSON(ctx, "k", new(struct{ Sizes []int }))), lightcone.ErrInvalidArgument, `null in "sizes"`)
	must(db.GetJSON(ctx, "k", new(any)))
	must(db.GetJSON(ctx, "k", new(struct {
		Price int `json:",omitempty"`
		Sizes []*int
	})))
	for _, text := range []string{`{"a":"\ud83d"}`, `{"a":"\uFFFD\uDE00"}`, `{"\ud83d":"a"}`} {
		must(db.Put(ctx, "k", []byte(text)))
		fails(t, failure(db.GetJSON(ctx, "k", new(any))), lightcone.ErrInvalidArgument, "surrogate")
		must(db.GetJSON(ctx, "k", new(json.RawMessage)))
		must(db.GetJSON(ctx, "k", new(struct{ Other int })))
	}
	must(db.Put(ctx, "k", []byte(`["\ud83d\ude00","\uFFFD","\\ud83d"]`)))
	must(db.GetJSON(ctx, "k", new([]string)))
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
	for _, text := range []string{`{"name":null}`, `{"name":"\ud83d"}`} {
		equal(t, newer.Put(ctx, 1, json.RawMessage(text)), nil)
		fails(t, older.Put(ctx, 1, user{}), lightcone.ErrFailedPrecondition, "would lose")
	}
	must(older.Delete(ctx, 1))
	equal(t, older.Put(ctx, 1, user{"Ann", 0.1}), nil)
	equal(t, older.Put(ctx, 1, user{Name: "Anna"}), nil)
}

type greeter struct {
	Name  string `json:"name"`
	Admin bool   `json:"admin,omitempty"`
}

func (g greeter) MarshalJSON() ([]byte, error) {
	type plain greeter
	return json.Marshal(struct {
		plain
		Greeting string `json:"greeting"`
	}{plain(g), "Hello, " + g.Name})
}

type selective struct {
	Pets []struct {
		Name string `json:"name"`
	} `json:"pets"`
}

func (s *selective) UnmarshalJSON(text []byte) error {
	type plain selective
	return json.Unmarshal(text, (*plain)(s))
}

func TestUpdateKeepsTheFieldsThatATypeLacks(t *testing.T) {
	type user struct {
		Logins int8 `json:"logins"`
	}
	db := fresh(t)
	newer, older := lightcone.NewCollection[json.RawMessage](db, "users"), lightcone.NewCollection[user](db, "users")
	equal(t, older.Put(ctx, 2, user{}), nil) // The next Put tries an insert first.
	equal(t, newer.Insert(ctx, 1, json.RawMessage(`{"admin":true,"logins":126}`)), nil)
	fails(t, older.Put(ctx, 1, user{}), lightcone.ErrFailedPrecondition, "would lose")
	version := must(older.GetDocument(ctx, 1)).Version
	fails(t, older.PutIf(ctx, 1, user{}, lightcone.If{Version: version}), lightcone.ErrFailedPrecondition, "would lose")
	fails(t, older.PutIf(ctx, 1, user{}, lightcone.If{}), lightcone.ErrInvalidArgument, "needs a Version")
	login := lightcone.Update{Add: map[string]any{"logins": 1}}
	equal(t, *must(older.Update(ctx, 1, login)), user{127})
	_, err := older.Update(ctx, 1, login)
	fails(t, err, lightcone.ErrUnknownOutcome, "it was, but cannot decode")
	equal(t, string(*must(newer.Get(ctx, 1))), `{"admin":true,"logins":128}`)
}

func TestATypeMayHaveItsOwnEncoding(t *testing.T) {
	db := fresh(t)
	raw, greeters := lightcone.NewCollection[json.RawMessage](db, "users"), lightcone.NewCollection[greeter](db, "users")
	equal(t, raw.Put(ctx, 1, json.RawMessage(`{"name":"Ann","admin":false,"greeting":"Hello, Ann"}`)), nil)
	equal(t, greeters.Put(ctx, 1, greeter{Name: "Anna"}), nil)
	equal(t, greeters.Put(ctx, 1, greeter{Name: "Anne"}), nil)
	owners := lightcone.NewCollection[selective](db, "users")
	equal(t, raw.Put(ctx, 2, json.RawMessage(`{"pets":[{"name":"Rex","age":3}]}`)), nil)
	fails(t, owners.Put(ctx, 2, *must(owners.Get(ctx, 2))), lightcone.ErrFailedPrecondition, `"age" would be dropped`)
	equal(t, raw.Put(ctx, 2, json.RawMessage(`{"pets":[{"name":"Rex"}]}`)), nil)
	equal(t, owners.Put(ctx, 2, *must(owners.Get(ctx, 2))), nil)
}
