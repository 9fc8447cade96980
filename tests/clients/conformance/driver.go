// SPDX-License-Identifier: Apache-2.0

// The Go client's driver. See driver.md.
package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"log"
	"math/big"
	"os"
	"strconv"
	"strings"
	"time"

	"lightcone"
)

// binary is a string that is hex in JSON.
type binary string

func (b binary) MarshalText() ([]byte, error) { return []byte(hex.EncodeToString([]byte(b))), nil }

func (b *binary) UnmarshalText(text []byte) error {
	data, err := hex.DecodeString(string(text))
	*b = binary(data)
	return err
}

// order is also a mutation, a condition or a tuple element.
type order struct {
	Op, Kind, Name, On, URL, Token, Topic, Text, How, Reason, Note, Via string
	Prefix, Start, End, Value, Payload                                  binary
	Key, Bytes                                                          *binary
	String, Integer                                                     *string
	Mutations, When, Items                                              []order
	Count, Take                                                         int
	Shards, Room                                                        uint32
	Calls                                                               string
	Limit                                                               *int
	Reverse, Oldest, Writers                                            bool

	Strict              *bool
	After               *lightcone.Timestamp `json:",string"`
	At, Before, Version lightcone.Timestamp  `json:",string"`
	Amount              int64                `json:",string"`
	Min, Max            *int64               `json:",string"`
	TxnID               binary               `json:"txn_id"`
	ForUpdate           bool                 `json:"for_update"`
	TimeoutMs           time.Duration        `json:"timeout_ms"`
	TokenFile           string               `json:"token_file"`
	WaitMs              time.Duration        `json:"wait_ms"`
	TTLMs               *time.Duration       `json:"ttl_ms"`
	NotBeforeMs         *int64               `json:"not_before_ms"`
}

type answer map[string]any

// object is an open stream or lock.
type object struct {
	next     func() (answer, error)
	close    func() error
	consumer *lightcone.Consumer
	lock     *lightcone.Lock
}

var (
	ctx       = context.Background()
	input     = json.NewDecoder(os.Stdin)
	output    = json.NewEncoder(os.Stdout)
	db        *lightcone.DB
	objects   = map[string]object{}
	errRaised = errors.New("raised by the driver")
)

func main() {
	for o, ok := read(); ok; o, ok = read() {
		write(serve(o))
	}
	for _, it := range objects {
		_ = it.close()
	}
	if db != nil {
		_ = db.Close()
	}
}

func read() (o order, ok bool) {
	err := input.Decode(&o)
	if err != nil && err != io.EOF {
		log.Fatal(err)
	}
	return o, err == nil
}

func write(a answer, err error) {
	var failure *lightcone.Error
	if errors.As(err, &failure) {
		a = answer{"error": string(failure.Status), "message": err.Error(), "key": binary(failure.Key)}
		if failure.TxnID != (lightcone.TxnID{}) {
			a["txn_id"] = failure.TxnID.String()
		}
	} else if err != nil {
		log.Fatal(err)
	} else if a == nil {
		a = answer{}
	}
	if err := output.Encode(a); err != nil {
		log.Fatal(err)
	}
}

func (o order) key() string { return string(*o.Key) }

func (o order) id() (id lightcone.TxnID) {
	copy(id[:], o.TxnID)
	return id
}

func (o order) keys() lightcone.Range {
	if o.Key != nil {
		return lightcone.Key(o.key())
	}
	return lightcone.Prefix(string(o.Prefix)).From(string(o.Start)).Before(string(o.End))
}

func decimal(t lightcone.Timestamp) string { return strconv.FormatUint(uint64(t), 10) }

func timestamp(t lightcone.Timestamp, err error) (answer, error) {
	return answer{"timestamp": decimal(t)}, err
}

func row(r *lightcone.Row, err error) (answer, error) {
	if r == nil {
		return answer{"row": nil}, err
	}
	return answer{"row": answer{"value": binary(r.Value), "version": decimal(r.Version), "expires_at": decimal(r.ExpiresAt)}}, nil
}

func pair(r lightcone.Row) answer { return answer{"key": binary(r.Key), "value": binary(r.Value)} }

func ops(o order) (all []lightcone.Op) {
	for _, it := range append(o.When, o.Mutations...) {
		all = append(all, op(it))
	}
	return all
}

func op(o order) lightcone.Op {
	switch o.Kind {
	case "put":
		if o.TTLMs != nil {
			return lightcone.Put(o.key(), []byte(o.Value), lightcone.TTL(*o.TTLMs*time.Millisecond))
		}
		return lightcone.Put(o.key(), []byte(o.Value))
	case "delete":
		return lightcone.Delete(o.key())
	case "delete_prefix":
		return lightcone.DeleteRange(lightcone.Prefix(o.key()))
	case "add":
		var bounds []lightcone.CounterOption
		if o.Min != nil {
			bounds = append(bounds, lightcone.Min(*o.Min))
		}
		if o.Max != nil {
			bounds = append(bounds, lightcone.Max(*o.Max))
		}
		return lightcone.Add(o.key(), o.Amount, bounds...)
	case "emit":
		if o.NotBeforeMs != nil {
			return lightcone.Emit(o.Topic, o.key(), []byte(o.Payload), lightcone.NotBefore(time.UnixMilli(*o.NotBeforeMs)))
		}
		return lightcone.Emit(o.Topic, o.key(), []byte(o.Payload))
	case "exists":
		return lightcone.IfExists(o.key())
	case "absent":
		return lightcone.IfAbsent(o.key())
	case "equals":
		return lightcone.IfEquals(o.key(), []byte(o.Value))
	case "version_equals":
		return lightcone.IfVersion(o.key(), o.Version)
	}
	panic("unknown kind " + o.Kind)
}

func serve(o order) (_ answer, err error) {
	ctx := lightcone.ContextWithNote(ctx, o.Note)
	switch o.Op {
	case "connect":
		db, err = lightcone.Open(o.URL, lightcone.WithTimeout(o.TimeoutMs*time.Millisecond), lightcone.WithToken(o.Token), lightcone.WithTokenFile(o.TokenFile))
		return nil, err
	case "disconnect":
		objects = map[string]object{}
		return nil, db.Close()
	case "create_keyspace":
		created, err := db.CreateKeyspace(ctx, lightcone.KeyspaceOptions{Shards: o.Shards, NoStrict: o.Strict != nil && !*o.Strict})
		return answer{"created": created}, err
	case "get":
		if o.At != 0 {
			return row(db.GetRow(ctx, o.key(), lightcone.At(o.At)))
		}
		return row(db.GetRow(ctx, o.key()))
	case "count":
		count, err := db.Count(ctx, o.keys())
		return answer{"count": count}, err
	case "commit":
		if o.TxnID != "" {
			return timestamp(db.CommitWithID(ctx, o.id(), ops(o)...))
		}
		return timestamp(db.Commit(ctx, ops(o)...))
	case "history":
		versions, list := []answer{}, db.History(ctx, o.key(), o.Before)
		for list.Next() {
			v := list.Item()
			versions = append(versions, change(lightcone.Change{Key: o.key(), Value: v.Value, Timestamp: v.Timestamp, Writers: v.Writers}))
		}
		return answer{"versions": versions}, list.Err()
	case "increment":
		value, err := db.Increment(ctx, o.key(), o.Amount)
		return answer{"value": strconv.FormatInt(value, 10)}, err
	case "settle":
		t, err := db.Settle(ctx, o.id(), o.key())
		if t == 0 {
			return answer{"timestamp": nil}, err
		}
		return timestamp(t, err)
	case "burst":
		return nil, burst(o)
	case "clear":
		deleted, err := db.Clear(ctx, o.keys())
		return answer{"deleted": deleted}, err
	case "pack":
		return pack(o.Items)
	case "collection":
		return collection(o, nil)
	case "transact":
		if _, err = db.TransactContext(ctx, attempt); err == errRaised {
			return answer{"raised": true}, nil
		}
		return answer{"done": true}, err
	}
	return serveOutbox(o)
}

func serveOutbox(o order) (answer, error) {
	switch o.Op {
	case "backlog":
		backlog, err := db.Backlog(ctx, o.Topic)
		return answer{"pending": backlog.Pending, "dead": backlog.Dead}, err
	case "dead_letters":
		messages, list := []answer{}, db.DeadLetters(ctx, o.Topic, lightcone.Range{})
		for list.Next() {
			m := list.Item()
			messages = append(messages, answer{"key": binary(m.Key), "payload": binary(m.Payload), "reason": m.Reason})
		}
		return answer{"messages": messages}, list.Err()
	case "cancel_messages":
		canceled, err := db.CancelMessages(ctx, o.Topic, o.key())
		return answer{"canceled": canceled}, err
	}
	return serveObject(o)
}

func serveObject(o order) (answer, error) {
	switch it := objects[o.On]; o.Op {
	case "next":
		item, err := it.next()
		return answer{"item": item}, err
	case "answer":
		if o.How == "done" {
			return nil, it.consumer.Message().Ack()
		}
		return nil, it.consumer.Message().Reject(o.Reason)
	case "held":
		return answer{"held": it.lock.Held()}, nil
	case "close":
		delete(objects, o.On)
		return nil, it.close()
	case "scan":
		objects[o.Name] = scan(o)
		return nil, nil
	case "observe":
		objects[o.Name] = observe(o)
		return nil, nil
	case "watch":
		return nil, watch(o)
	case "consume":
		return nil, consume(o)
	case "lock":
		return lock(o)
	}
	return answer{"unsupported": true}, nil
}

func burst(o order) (first error) {
	results := make(chan error)
	for i := 0; i < o.Count; i++ {
		go func(key string) {
			_, err := db.Put(ctx, key, []byte(o.Value))
			results <- err
		}(string(o.Prefix) + strconv.Itoa(i))
	}
	for i := 0; i < o.Count; i++ {
		if err := <-results; first == nil {
			first = err
		}
	}
	return first
}

func pack(items []order) (answer, error) {
	var elements []any
	for _, item := range items {
		if item.String != nil {
			elements = append(elements, *item.String)
		} else if item.Bytes != nil {
			elements = append(elements, []byte(*item.Bytes))
		} else {
			n, _ := new(big.Int).SetString(*item.Integer, 10)
			elements = append(elements, n)
		}
	}
	key, err := lightcone.Pack(elements...)
	return answer{"key": binary(key)}, err
}

func attempt(inner context.Context, txn *lightcone.Txn) (err error) {
	defer func(outer context.Context) { ctx = outer }(ctx)
	ctx = inner
	var failure error // of a call on the database
	for a := (answer{"attempt": true}); err == nil; {
		write(a, failure)
		failure = nil
		o, _ := read()
		switch o.Via + o.Op {
		case "get":
			var options []lightcone.GetOption
			if o.ForUpdate {
				options = append(options, lightcone.ForUpdate())
			}
			a, err = row(txn.GetRow(ctx, o.key(), options...))
		case "scan":
			taken, rows := []answer{}, txn.Scan(ctx, o.keys())
			for len(taken) < o.Take && rows.Next() {
				taken = append(taken, pair(rows.Item()))
			}
			a, err = answer{"rows": taken}, rows.Err()
		case "collection":
			a, err = collection(o, txn)
		case "write":
			a, err = nil, txn.Write(ops(o)...)
		case "return":
			return nil
		case "raise", "":
			return errRaised
		default:
			if o.Via == "outside" {
				ctx = lightcone.OutsideTransaction(inner)
			}
			a, failure = serve(o)
			ctx = inner
		}
	}
	return err
}

// collectionCall keeps JSON as text, so that the client decides how to read its numbers.
type collectionCall struct {
	Method     string
	Arguments  []json.RawMessage
	Start, End any
	After      string
	Limit      int
	TTLMs      time.Duration `json:"ttl_ms"`
	At         lightcone.Timestamp
	IfVersion  lightcone.Timestamp `json:"if_version"`
	IfFields   map[string]any      `json:"if_fields"`
	Add        map[string]any
	Note       string

	Unique, Reverse, Repair bool
}

const rejections = " ALREADY_EXISTS CONDITION_FAILED DUPLICATE INDEX_INCOMPLETE INEXACT_NUMBER NOT_FOUND OVERFLOW TOO_LONG UNREADABLE_DOCUMENT WRONG_TYPE "

// document is a map, and not a json.RawMessage, so that Put checks what it replaces.
type document = map[string]json.RawMessage

var collections = map[string]*lightcone.Collection[document]{}

func collection(o order, txn *lightcone.Txn) (_ answer, first error) {
	if collections[o.Name] == nil {
		collections[o.Name] = lightcone.NewCollection[document](db, o.Name)
	}
	target, calls := collections[o.Name], decode[[]collectionCall]([]byte(o.Calls))
	if txn != nil {
		target = target.Within(txn)
	}
	results, errs := make([]answer, len(calls)), make(chan error)
	for i := range calls {
		go func(i int) {
			result, err := calls[i].run(target)
			results[i] = answer{"result": result}
			if e := new(lightcone.Error); errors.As(err, &e) && strings.Contains(rejections, " "+e.Reason+" ") {
				results[i], err = answer{"rejected": e.Reason, "index": e.Field, "message": e.Message, "status": string(e.Status)}, nil
			}
			errs <- err
		}(i)
	}
	for range calls {
		if err := <-errs; first == nil {
			first = err
		}
	}
	text, _ := json.Marshal(results)
	return answer{"results": string(text)}, first
}

func decode[T any](text []byte) (v T) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&v); err != nil {
		log.Fatal(err)
	}
	return v
}

func primaryKey(v any) any {
	switch v := v.(type) {
	case json.Number:
		return decode[int64]([]byte(v))
	case []any:
		tuple := []any{}
		for _, element := range v {
			tuple = append(tuple, primaryKey(element))
		}
		return tuple
	}
	return v
}

func (c collectionCall) key(position int) any { return primaryKey(decode[any](c.Arguments[position])) }

func (c collectionCall) snapshot() (option lightcone.ReadOption) {
	if c.At != 0 {
		option = lightcone.At(c.At)
	}
	return option
}

func (c collectionCall) run(target *lightcone.Collection[document]) (any, error) {
	switch c.Method {
	case "get":
		if c.At == 0 {
			return target.Get(ctx, c.key(0))
		}
		values, err := target.GetMany(ctx, []any{c.key(0)}, c.snapshot())
		return append(values, nil)[0], err
	case "get_document":
		found, err := target.GetDocument(ctx, c.key(0), c.snapshot())
		if found == nil {
			return nil, err
		}
		return []any{found.Key, found.Value, found.Version, found.ExpiresAt}, err
	case "get_many":
		return target.GetMany(ctx, c.key(0).([]any), c.snapshot())
	case "find", "count":
		return c.find(target)
	case "create_index", "drop_index", "indexes", "verify":
		return c.maintain(target)
	}
	return c.write(target)
}

func (c collectionCall) find(target *lightcone.Collection[document]) (any, error) {
	index, query := "", lightcone.Query{Start: c.Start, End: c.End, Reverse: c.Reverse, Limit: c.Limit, After: c.After, Snapshot: c.snapshot()}
	if len(c.Arguments) == 0 {
		query.Start, query.End = primaryKey(c.Start), primaryKey(c.End)
	} else {
		index = decode[string](c.Arguments[0])
		for _, value := range c.Arguments[1:] {
			query.Values = append(query.Values, value)
		}
	}
	if c.Method == "count" {
		return target.Count(ctx, index, query)
	}
	found, err := target.Find(ctx, index, query)
	rows := [][]any{}
	for _, it := range found {
		rows = append(rows, []any{it.Key, it.Value, it.Cursor})
	}
	return rows, err
}

func (c collectionCall) write(target *lightcone.Collection[document]) (any, error) {
	var options []lightcone.PutOption
	if c.TTLMs != 0 {
		options = append(options, lightcone.TTL(c.TTLMs*time.Millisecond))
	}
	ctx, condition := lightcone.ContextWithNote(ctx, c.Note), lightcone.If{Version: c.IfVersion, Fields: c.IfFields}
	switch isConditional := c.IfVersion != 0 || c.IfFields != nil; c.Method {
	case "insert":
		return nil, target.Insert(ctx, c.key(0), decode[document](c.Arguments[1]), options...)
	case "insert_many":
		var documents []lightcone.Document[document]
		for _, pair := range decode[[][2]json.RawMessage](c.Arguments[0]) {
			documents = append(documents, lightcone.Document[document]{Key: primaryKey(decode[any](pair[0])), Value: decode[document](pair[1])})
		}
		return nil, target.InsertMany(ctx, documents, options...)
	case "put":
		if isConditional {
			return nil, target.PutIf(ctx, c.key(0), decode[document](c.Arguments[1]), condition, options...)
		}
		return nil, target.Put(ctx, c.key(0), decode[document](c.Arguments[1]), options...)
	case "copy":
		found, err := target.Get(ctx, c.key(0))
		if err != nil {
			return nil, err
		}
		return nil, target.Put(ctx, c.key(1), *found)
	case "update":
		update := lightcone.Update{Add: c.Add, If: condition}
		if len(c.Arguments) > 1 {
			update.Patch = c.Arguments[1]
		}
		return target.Update(ctx, c.key(0), update, options...)
	case "delete":
		if isConditional {
			return target.DeleteIf(ctx, c.key(0), condition)
		}
		return target.Delete(ctx, c.key(0))
	}
	panic("unknown method " + c.Method)
}

func (c collectionCall) maintain(target *lightcone.Collection[document]) (any, error) {
	rows := [][]any{}
	switch c.Method {
	case "drop_index":
		return target.DropIndex(ctx, decode[string](c.Arguments[0]))
	case "create_index":
		index := lightcone.Index{Name: decode[string](c.Arguments[0]), Unique: c.Unique}
		for _, field := range decode[[][2]string](c.Arguments[1]) {
			index.Fields = append(index.Fields, lightcone.Field{Path: field[0], Type: lightcone.FieldType(field[1])})
		}
		return target.CreateIndex(ctx, index)
	case "indexes":
		indexes, err := target.Indexes(ctx)
		for _, it := range indexes {
			var fields [][]any
			for _, field := range it.Fields {
				fields = append(fields, []any{field.Path, field.Type})
			}
			rows = append(rows, []any{it.Name, fields, it.Unique, it.Ready})
		}
		return rows, err
	}
	verify, width := target.Verify, 3
	if c.Repair {
		verify, width = target.Repair, 4
	}
	problems, err := verify(ctx)
	for _, it := range problems {
		rows = append(rows, []any{it.Kind, it.Index, it.Key, it.Repaired}[:width])
	}
	return rows, err
}

func infallible(close func()) func() error { return func() error { close(); return nil } }

func scan(o order) object {
	var options []lightcone.ScanOption
	if o.Limit != nil {
		options = append(options, lightcone.Limit(*o.Limit))
	}
	if o.Reverse {
		options = append(options, lightcone.Reverse())
	}
	rows := db.Scan(ctx, o.keys(), options...)
	return object{close: infallible(rows.Close), next: func() (answer, error) {
		if !rows.Next() {
			return nil, rows.Err()
		}
		return pair(rows.Item()), nil
	}}
}

func change(c lightcone.Change) answer {
	item := answer{"key": binary(c.Key), "value": nil, "timestamp": decimal(c.Timestamp)}
	if c.Value != nil {
		item["value"] = binary(c.Value)
	}
	var writers []answer
	for _, w := range c.Writers {
		writers = append(writers, answer{"txn_id": w.TxnID.String(), "user": w.User, "note": w.Note})
		item["writers"] = writers
	}
	return item
}

func watch(o order) error {
	w, err := db.Watch(ctx, o.keys(), lightcone.WatchOptions{After: o.After, Oldest: o.Oldest, Writers: o.Writers})
	if err != nil {
		return err
	}
	var changes []lightcone.Change
	objects[o.Name] = object{close: infallible(w.Close), next: func() (answer, error) {
		if len(changes) == 0 {
			if !w.Next() {
				return nil, w.Err()
			}
			changes = w.Item().Changes
		}
		item := change(changes[0])
		changes = changes[1:]
		return item, nil
	}}
	return nil
}

func observe(o order) object {
	observer := db.Observe(ctx, o.key())
	return object{close: infallible(observer.Close), next: func() (answer, error) {
		if !observer.Next() {
			return nil, observer.Err()
		} else if observer.Item() == nil {
			return answer{"holder": nil}, nil
		}
		return answer{"holder": observer.Item().Text}, nil
	}}
}

func consume(o order) error {
	c, err := db.Consume(ctx, o.Topic, lightcone.ConsumeOptions{Prefetch: o.Room})
	if err != nil {
		return err
	}
	objects[o.Name] = object{consumer: c, close: c.Close, next: func() (answer, error) {
		if !c.Next() {
			return nil, c.Err()
		}
		return answer{"key": binary(c.Message().Key), "payload": binary(c.Message().Payload), "tries": c.Message().Tries}, nil
	}}
	return nil
}

func lock(o order) (answer, error) {
	acquire := db.Lock
	if o.WaitMs == 0 {
		acquire = db.TryLock
	}
	l, err := acquire(ctx, o.key(), lightcone.LockOptions{TTL: *o.TTLMs * time.Millisecond, Text: o.Text, Wait: o.WaitMs * time.Millisecond})
	if err != nil {
		return nil, err
	}
	objects[o.Name] = object{lock: l, close: func() error {
		if err := l.Unlock(ctx); !errors.Is(err, lightcone.ErrConditionFailed) { // The other clients return false.
			return err
		}
		return nil
	}}
	return answer{"token": strconv.FormatUint(l.Token(), 10)}, nil
}
