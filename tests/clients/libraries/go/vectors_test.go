// SPDX-License-Identifier: Apache-2.0

package idioms

import (
	"encoding/hex"
	"encoding/json"
	"math/big"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoregistry"

	"lightcone"
)

func load(t *testing.T, name string, v any) {
	equal(t, json.Unmarshal(must(os.ReadFile(os.Getenv("VECTORS")+"/"+name)), v), nil)
}

func unhex(text any) []byte {
	return must(hex.DecodeString(strings.ReplaceAll(text.(string), "-", "")))
}

func element(v any) any {
	switch v := v.(type) {
	case []any:
		tuple := lightcone.Tuple{}
		for _, inner := range v {
			tuple = append(tuple, element(inner))
		}
		return tuple
	case map[string]any:
		switch {
		case v["bytes"] != nil:
			return unhex(v["bytes"])
		case v["uuid"] != nil:
			return *(*lightcone.UUID)(unhex(v["uuid"]))
		case v["double"] != nil:
			return must(strconv.ParseFloat(v["double"].(string), 64))
		}
		n, _ := new(big.Int).SetString(v["int"].(string), 10)
		if n.IsInt64() {
			return n.Int64()
		}
		return n
	}
	return v
}

func TestTuples(t *testing.T) {
	var vectors map[string][]any
	load(t, "tuples.json", &vectors)
	for _, name := range []string{"ascending", "unpack_only"} {
		equal(t, len(vectors[name]) > 0, true)
		for _, vector := range vectors[name] {
			tuple, key := element(vector.([]any)[0]).(lightcone.Tuple), string(unhex(vector.([]any)[1]))
			equal(t, must(lightcone.Unpack(key)), tuple)
			equal(t, lightcone.MustPack(tuple...) == key, name == "ascending")
		}
	}
	for _, key := range vectors["invalid"] {
		fails(t, failure(lightcone.Unpack(string(unhex(key)))), lightcone.ErrInvalidArgument, "not a packed tuple")
	}
	type id uint16
	equal(t, lightcone.MustPack(id(7), [16]byte{1}, []any{1}), lightcone.MustPack(7, lightcone.UUID{1}, lightcone.Tuple{1}))
	for _, wrong := range []any{"\xff", time.Now(), float32(1), []string{"a"}, (*big.Int)(nil), [3]byte{}} {
		fails(t, failure(lightcone.Pack(wrong)), lightcone.ErrInvalidArgument, "tuple")
	}
}

func TestURLs(t *testing.T) {
	var vectors [][3]string
	load(t, "urls.json", &vectors)
	equal(t, len(vectors) > 0, true)
	for _, vector := range vectors {
		fails(t, failure(lightcone.Open(vector[0])), lightcone.ErrInvalidArgument, vector[2])
	}
}

func TestTimesAreNotMisread(t *testing.T) {
	db, unix := fresh(t), lightcone.Timestamp(time.Now().UnixNano())
	for i, err := range []error{
		failure(db.Put(ctx, "k", nil, lightcone.TTL(60))),
		failure(db.Put(ctx, "k", nil, lightcone.TTL(0))),
		failure(db.Put(ctx, "k", nil, lightcone.ExpiresAt(time.Time{}))),
		failure(db.Increment(ctx, "k", 1, lightcone.TTL(60))),
		failure(db.CreateTopic(ctx, "jobs", lightcone.TopicOptions{Visibility: 60})),
		failure(db.Commit(ctx, lightcone.Emit("jobs", "k", nil, lightcone.NotBefore(time.Time{})))),
		failure(lightcone.TimestampOf(time.Unix(time.Now().UnixMilli(), 0))),
		failure(db.Get(ctx, "k", lightcone.At(0))),
		failure(db.Get(ctx, "k", lightcone.At(unix))),
		failure(db.Get(ctx, "k", lightcone.MaxStaleness(5))),
		failure(db.Watch(ctx, lightcone.Range{}, lightcone.WatchOptions{After: &unix})),
		failure(db.Lock(ctx, "k", lightcone.LockOptions{TTL: 15})),
		failure(db.Lock(ctx, "k", lightcone.LockOptions{Wait: 15})),
		failure(lightcone.Open("lightcone://127.0.0.1/k", lightcone.WithTimeout(30))),
		db.Work(ctx, "jobs", lightcone.WorkOptions{Timeout: 60}, idle),
	} {
		t.Log(i)
		fails(t, err, lightcone.ErrInvalidArgument, "")
	}
	at := time.Now().Add(time.Hour).Truncate(time.Second).In(time.FixedZone("", 3600))
	equal(t, must(lightcone.TimestampOf(at)).Time().Equal(at), true)
	committed := must(db.Commit(ctx, lightcone.Put("k", nil, lightcone.TTL(time.Hour)), lightcone.Put("never", nil, lightcone.NoExpiry())))
	rows := must(db.GetRows(ctx, []string{"k", "never"}))
	equal(t, []any{rows[0].ExpiresAt.Time().Sub(committed.Time()), rows[1].ExpiresAt.Time().IsZero()}, []any{time.Hour, true})
	committed = must(db.Commit(ctx, lightcone.Put("k", nil, lightcone.ExpiresAt(at)), lightcone.Add("n", 1, lightcone.TTL(time.Hour))))
	rows = must(db.GetRows(ctx, []string{"k", "n"}))
	equal(t, []any{rows[0].ExpiresAt.Time().Equal(at), rows[1].ExpiresAt.Time().Sub(committed.Time())}, []any{true, time.Hour})
}

func TestAProgramCanLinkItsOwnStubs(t *testing.T) {
	equal(t, failure(protoregistry.GlobalFiles.FindFileByPath("lightcone.proto")), protoregistry.NotFound)
	equal(t, protoregistry.GlobalFiles.NumFilesByPackage("lightcone.v1"), 0)
}
