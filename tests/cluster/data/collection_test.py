# SPDX-License-Identifier: Apache-2.0
"""The collection calls, and raw writes to collections, through plain gRPC stubs."""
import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import tempfile
import unittest

import grpc

from batch_stream import BatchStream
from cluster import Cluster, cli, detail, get, put, wait
from resharding import DEADLINE, shard_at
from scrape import series
from secure import SecureCluster
from stubs import generated_id, pb, rpc
from transaction import Failed, Transaction

MIB = 1 << 20
NAMES = (f"k{number}" for number in itertools.count())


def pack(*items):
    """Packs strings without NULs, and integers from 1 to 255."""
    return b"".join(b"\x02%s\0" % it.encode() if isinstance(it, str) else bytes([0x15, it]) for it in items)


def row(key):
    return pack("users", "doc", key)


SCHEMA = pack("users", "schema")
SPLITS = [row("m"), pack("users", "index"), SCHEMA]


def doc_key(key):
    return {{str: "text", int: "integer", bytes: "tuple"}[type(key)]: key}


def text(value):
    return value if isinstance(value, str) else json.dumps(value, separators=(",", ":"))


def fields(values):
    return [{"path": path, "json": json.dumps(value)} for path, value in values.items()]


def mutation(key, **more):
    return {"collection": "users", "key": doc_key(key), **more}


def insert(key, value, **more):
    return mutation(key, insert=text(value), **more)


def replace(key, value, **more):
    return mutation(key, put=text(value), **more)


def update(key, patch="", add=(), **more):
    return mutation(key, update={"patch": text(patch), "add": fields(dict(add))}, **more)


def lookup(index="", *values, **more):
    return {"collection": "users", "index": index, "values": [json.dumps(it) for it in values], **more}


def keys_of(response):
    return [getattr(it.key, it.key.WhichOneof("form")) for it in response.documents]


def raw_put(key, value):
    return {"put": {"key": key, "value": text(value).encode()}}


class Case(unittest.TestCase):
    """Each test has a keyspace whose documents, entries and schema lie on different shards."""

    def setUp(self):
        self.node, self.name = self.cluster.nodes[-1], next(NAMES)
        self.stub = self.node.data_service
        self.create(self.name, splits=SPLITS, shards=len(SPLITS) + 1)
        self.create_index("email", unique=True, email="string")
        self.create_index("city", city="string", age="integer")

    def create(self, name, shards=1, **more):
        self.cluster.create(name, shards, len(self.cluster.nodes), **more)

    def call(self, method, **request):
        return getattr(self.stub, method)(getattr(pb, method + "Request")(**{"keyspace": self.name, **request}), timeout=DEADLINE)

    def change(self, **change):
        progress = pb.IndexChangeResponse()
        while not progress.done:
            progress = self.call("IndexChange", collection="users", index_id=progress.index_id, **change)

    def create_index(self, name, unique=False, **types):
        self.change(create={"name": name, "unique": unique, "fields": [{"path": path, "type": kind} for path, kind in types.items()]})

    def write(self, *writes, **more):
        response = self.call("DocWrite", writes=writes, **more)
        self.assertEqual(response.result, pb.COMMIT_RESULT_COMMITTED, response)
        return response

    def rejection(self, *writes, **more):
        response = self.call("DocWrite", writes=writes, **more)
        self.assertEqual(response.result, pb.COMMIT_RESULT_CONDITION_FAILED, response)
        return response.rejection.position, response.rejection.reason, response.rejection.index

    def documents(self, *keys, **more):
        return self.call("DocGet", collection="users", keys=[doc_key(key) for key in keys], **more).documents

    def value(self, key, **more):
        return json.loads(self.documents(key, **more)[0].json or "null")

    def find(self, *arguments, **more):
        return keys_of(self.call("DocFind", **lookup(*arguments, **more)))

    def error(self, function, *arguments, **more):
        with self.assertRaises((grpc.RpcError, Failed)) as caught:
            function(*arguments, **more)
        return caught.exception.error if isinstance(caught.exception, Failed) else detail(caught.exception)

    def check_indexes(self, **more):
        after = ""
        while True:
            response = self.call("IndexVerify", collection="users", after=after, **more)
            self.assertEqual(list(response.problems), [])
            if not (after := response.resume):
                return

    def begin(self, **more):
        return self.enterContext(contextlib.closing(Transaction(self.stub, DEADLINE, self.name, **more)))

    def stream(self):
        return self.enterContext(contextlib.closing(BatchStream(self.stub)))


class OneNodeCase(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1, http=True)).found()


class CallsTest(OneNodeCase):
    def test_documents_are_written_read_and_found(self):
        ann = '{"email":"ann@a", "city":"Oslo","age":30,"id":12345678901234567890}'
        first = self.write(insert("ann", ann), insert(-7, {"city": "Oslo", "age": 20}), insert(pack("eu", 1), {"city": "Rome"}))
        found = self.documents("ann", "nobody", -7)
        self.assertEqual([(it.json, it.version) for it in found[:2]], [(ann, first.timestamp), ("", 0)])
        self.assertEqual([self.find("email", "ann@a"), self.find("city", "Oslo"), self.find("city", "Rome")], [["ann"], [-7, "ann"], [pack("eu", 1)]])
        self.assertEqual(self.find("city", "Oslo", lower={"json": "20", "exclusive": True}), ["ann"])
        self.assertEqual(self.find(upper={"key": doc_key("b")}), ["ann"])
        page = self.call("DocFind", **lookup("city", reverse=True, limit=2))
        self.assertEqual((keys_of(page), self.find("city", reverse=True, after=page.resume, at=page.snapshot)), ([pack("eu", 1), "ann"], [-7]))
        self.assertEqual(self.call("DocFind", **lookup("city", "Oslo", count_only=True)).count, 2)

        changed = self.write(update("ann", {"city": "Rome"}, {"age": 1}, returns_document=True), mutation(-7, delete=True))
        self.assertEqual([(it.json, it.version) for it in changed.documents],
                         [(ann.replace("Oslo", "Rome").replace(":30", ":31"), changed.timestamp)])
        self.assertEqual([self.find("city", "Oslo"), self.find("city", "Oslo", at=first.timestamp)], [[], [-7, "ann"]])
        self.check_indexes()

        self.change(drop="email")
        listed, = self.call("IndexList", collection="users").indexes
        self.assertEqual((listed.name, listed.ready, [(it.path, it.type) for it in listed.fields]),
                         ("city", True, [("city", "string"), ("age", "integer")]))
        self.assertEqual(self.error(self.find, "email", "ann@a").status, "NOT_FOUND")
        error = self.error(self.create_index, "place", unique=True, city="string")
        self.assertEqual((error.reason, error.field), ("DUPLICATE", "place"))

    def test_a_rejection_names_its_cause_and_writes_nothing(self):
        version = self.write(insert("ann", {"email": "a", "age": 1})).timestamp
        for write, reason, index in ((insert("ann", {}), "ALREADY_EXISTS", ""), (insert("bob", {"email": "a"}), "DUPLICATE", "email"),
                                     (replace("bob", {"age": "old"}), "WRONG_TYPE", "city"), (update("bob", {"age": 2}), "NOT_FOUND", ""),
                                     (replace("ann", {}, if_version=version - 1), "CONDITION_FAILED", ""),
                                     (mutation("ann", delete=True, if_fields=fields({"age": 2})), "CONDITION_FAILED", "")):
            self.assertEqual(self.rejection(insert("zed", {}), write), (1, reason, index))
        self.assertEqual(self.find(), ["ann"])
        self.write(mutation("bob", delete=True, missing_ok=True), mutation("ann", delete=True, if_version=version, if_fields=fields({"age": 1.0})))
        self.assertEqual(self.find(), [])

    def test_invalid_requests_name_the_field(self):
        deep = '{"a":' * 257 + "1" + "}" * 257
        for write, field, reason in ((insert("a", '{"a":1,}'), "insert", "INVALID_JSON"), (replace("a", "[]"), "put", "INVALID_JSON"),
                                     (insert("a", deep), "insert", "TOO_DEEP"), (update("a", deep), "update.patch", "TOO_DEEP"),
                                     (mutation("a", update={"add": [{"path": "n", "json": "1x"}]}), "update.add[0].json", "INVALID_JSON"),
                                     (insert("a", {}, if_fields=[{"path": "", "json": "1"}]), "if_fields[0].path", ""),
                                     (insert("a", {"a": "x" * MIB}), "insert", ""), (insert("k" * 4096, {}), "key", ""),
                                     (insert(b"\xfe", {}), "key", ""), (insert("a", {}, ttl_ms=0), "ttl_ms", ""),
                                     (mutation("a", delete=False), "delete", "")):
            error = self.error(self.write, insert("fine", {}), write)
            self.assertEqual((error.status, error.field, error.reason), ("INVALID_ARGUMENT", f"writes[1].{field}", reason))
        self.assertRegex(self.error(self.write, insert("a", '{"a":1,}')).message, r"\b7\b")
        error = self.error(self.write, *(insert(number, {}) for number in range(1001)))
        self.assertEqual((error.field, error.limit), ("writes", 1000))
        self.assertEqual(self.error(self.documents).field, "keys")
        self.assertEqual(self.error(self.call, "DocFind", **{**lookup("city"), "values": ["Oslo"]}).field, "values[0]")
        self.assertEqual(self.error(self.create_index, "bad", a="text").field, "create")
        for function in (lambda **more: self.write(insert("a", {}), **more), lambda **more: self.find(**more)):
            self.assertEqual(self.error(function, hlc=1 << 63).status, "CLOCK_AHEAD")
        self.assertEqual(self.find(), [])

    def test_a_retry_applies_once(self):
        self.write(insert("ann", {"age": 0}))
        for make_id in (generated_id, lambda: os.urandom(16)):
            before, txn_id = self.value("ann")["age"], make_id()
            writes = [update("ann", add={"age": 1}), insert(txn_id.hex(), {"email": txn_id.hex()})]
            self.assertEqual(len({self.write(*writes, txn_id=txn_id, settle=settle).timestamp for settle in (False, False, True)}), 1)
            self.assertEqual(self.value("ann")["age"], before + 1)
            self.assertEqual(self.call("TxnStatus", txn_id=txn_id, key=row("ann")).result, pb.COMMIT_RESULT_COMMITTED)
            self.assertEqual(self.error(self.write, update("ann", add={"age": 2}), writes[1], txn_id=txn_id).status, "INVALID_ARGUMENT")

            txn_id, late = make_id(), update("late", {})
            self.assertEqual(self.rejection(late, txn_id=txn_id), (0, "NOT_FOUND", ""))
            self.write(insert("late", {}))
            self.assertEqual([self.rejection(late, txn_id=txn_id, settle=settle) for settle in (False, True)], [(0, "NOT_FOUND", "")] * 2)
            self.write(mutation("late", delete=True))

            txn_id = make_id()
            self.assertEqual(self.call("DocWrite", writes=[insert("never", {})], txn_id=txn_id, settle=True).result, pb.COMMIT_RESULT_ABORTED)
            self.assertEqual(self.error(self.write, insert("never", {}), txn_id=txn_id).status, "CANCELLED")
        self.check_indexes()

    def test_expiry_and_provenance(self):
        self.name = next(NAMES)
        self.create(self.name, ttl_ms=3600000, options={"provenance": True})
        self.create_index("email", unique=True, email="string")
        at = self.write(insert("a", {"email": "a"}), insert("b", {}, ttl_ms=60000), insert("c", {}, expires_at=0), note="ticket 7").timestamp
        self.write(update("a", {"email": "b"}))
        self.assertEqual([it.expires_at and ((it.expires_at >> 12) - (at >> 12)) // 1000 for it in self.documents("a", "b", "c")],
                         [3600000, 60000, 0])
        self.assertIn("ticket 7", cli("history", self.name, '["users","doc","b"]', "--tuples", address=self.node.rpc).stdout)
        self.check_indexes()

    def test_batch_items(self):
        def item(kind, **request):
            return {kind: {"keyspace": self.name, **request}, "accepts_parts": True}
        metric = 'rpc_requests_total{method="Data.DocWrite",code="OK"}'
        stream, large, before = self.stream(), {"city": "Oslo", "text": "x" * (MIB - 100)}, series(self.node).get(metric, 0)
        tags = stream.send(*(item("doc_write", txn_id=generated_id(), writes=[insert(number, large)]) for number in range(5)),
                           item("doc_write", writes=[insert("anonymous", {})]), item("doc_write", txn_id=generated_id(), writes=[insert("a", "{")]))
        replies = [stream.reply(tag) for tag in tags]
        self.assertEqual([it.doc_write.result for it in replies[:5]], [pb.COMMIT_RESULT_COMMITTED] * 5)
        self.assertEqual([(it.error.field, it.error.reason) for it in replies[5:]], [("txn_id", ""), ("writes[0].insert", "INVALID_JSON")])
        self.assertEqual(series(self.node)[metric], before + 5)
        found = stream.ask(item("doc_get", collection="users", keys=[doc_key(it) for it in range(5)])).doc_get.documents
        self.assertEqual([json.loads(it.json) for it in found], [large] * 5)
        self.assertLess(stream.largest_message, MIB)
        page = stream.ask(item("doc_find", **lookup("city", "Oslo"))).doc_find
        self.assertEqual(keys_of(page) + keys_of(stream.ask(item("doc_find", **lookup("city", "Oslo", after=page.resume))).doc_find), list(range(5)))

    def test_returned_documents_that_find_no_room_are_sent_to_a_retry(self):
        self.write(*(insert(number, {"text": "x" * (MIB - 100)}) for number in range(3)))
        writes = [update(number, add={"age": 1}, returns_document=True) for number in range(3)]
        first = self.write(*writes, txn_id=generated_id())
        item = {"doc_write": {"keyspace": self.name, "txn_id": first.txn_id, "writes": writes}}
        metric = 'rpc_requests_total{method="Data.DocWrite",code="UNKNOWN"}'
        stream, before = self.stream(), series(self.node).get(metric, 0)
        tags = stream.send(*[item] * 20)
        wait(lambda: series(self.node).get(metric, 0) > before, DEADLINE, "a refused response")
        replies = [stream.reply(tag) for tag in tags]
        self.assertIn(("UNKNOWN_OUTCOME", first.txn_id), [(it.error.status, it.error.txn_id) for it in replies])
        self.assertEqual((stream.ask(item).doc_write.documents, self.value(0)["age"]), (first.documents, 1))

    def test_a_retry_beyond_the_retention_period_is_told_to_give_up(self):
        cli("keyspace", "alter", self.name, "--retention", "10s", address=self.node.rpc)
        self.write(insert("ann", {"age": 0}))
        request = pb.DocWriteRequest(keyspace=self.name, txn_id=generated_id(), writes=[update("ann", add={"age": 1}, returns_document=True)])

        def fails():
            self.write(replace("bob", {}))
            return self.stub.DocWrite.future(request, timeout=DEADLINE).exception() is not None
        wait(fails, 10 + DEADLINE, "the end of the retention period")
        error = self.error(self.stub.DocWrite, request, timeout=DEADLINE)
        self.assertEqual((error.status, error.reason, error.action), ("UNKNOWN_OUTCOME", "OUTCOME_EXPIRED", pb.ACTION_GIVE_UP))
        self.assertEqual(self.value("ann")["age"], 1)

    def test_a_transaction_sees_its_own_writes(self):
        self.write(insert("ann", {"email": "a", "city": "Oslo"}))
        requests = [{"doc_write": {"writes": [update("ann", {"email": "b"}), insert("zed", {"email": "a", "city": "Oslo"})]}},
                    {"doc_write": {"writes": [insert("eve", {}), insert("bob", {"email": "b"})]}},
                    {"doc_find": lookup("city", "Oslo")}, {"doc_get": {"collection": "users", "keys": [doc_key("zed"), doc_key("eve")]}}]

        def check(responses):
            self.assertEqual((responses[0].doc_write.result, responses[1].doc_write.rejection.reason), (pb.COMMIT_RESULT_COMMITTED, "DUPLICATE"))
            self.assertEqual(keys_of(responses[2].doc_find), ["ann", "zed"])
            self.assertEqual([bool(it.json) for it in responses[3].doc_get.documents], [True, False])
        txn = self.begin()
        check([txn.ask(**it) for it in requests])
        txn.rollback()
        self.assertEqual(self.find(), ["ann"])
        reply = self.stream().ask({"transact": {"id": 1, "requests": [{"begin": {"keyspace": self.name}}, *requests, {"commit": {}}]}})
        check(reply.transact.responses[1:])
        self.assertEqual([self.find("email", "a"), self.find()], [["zed"], ["ann", "zed"]])
        self.check_indexes()
        error = self.error(self.begin().ask, doc_find={**lookup(), "at": 1})
        self.assertEqual((error.status, error.field), ("INVALID_ARGUMENT", "doc_find.at"))

    def test_a_transaction_conflicts_with_what_it_found(self):
        for request, rival in (({"doc_find": lookup("city", "Oslo")}, lambda: self.write(insert("ann", {"city": "Oslo"}))),
                               ({"doc_write": {"writes": [insert("bob", {"email": "b"})]}}, lambda: self.write(insert("eve", {"email": "b"})))):
            txn = self.begin()
            txn.ask(**request)
            txn.put(b"other", b"")
            rival()
            self.assertEqual(self.error(txn.commit).status, "ABORTED_RETRY")
        self.check_indexes()

    def test_a_commit_maintains_an_index_that_is_younger_than_its_transaction(self):
        txn = self.begin()
        txn.ask(doc_write={"writes": [insert("bob", {"n": 1})]})
        self.create_index("n", n="integer")
        txn.commit()
        self.assertEqual(self.find("n", 1), ["bob"])

    def test_a_large_write_in_a_nested_transaction_is_validated_to_its_end(self):
        writes = [insert(number, {"text": "x" * 200000}) for number in range(8)]
        for last, field in ((insert("a", "{"), "doc_write.writes[8].insert"), (insert("a", {}), "")):
            requests = [{"begin": {"keyspace": self.name}}, {"doc_write": {"writes": [*writes, last]}}, {"commit": {}}]
            responses = self.stream().ask({"transact": {"id": 1, "requests": requests}}).transact.responses
            self.assertEqual((responses[1].error.field, self.call("DocFind", **lookup(count_only=True)).count), (field, 0 if field else 9))

    def test_cancelled_streams_leave_the_indexes_right_and_leak_nothing(self):
        def write():
            key = rng.choice("abyz")
            return rng.choice([replace(key, {"email": rng.choice("ab"), "text": "x" * rng.choice([1, 300000])}), update(key, add={"age": 1}),
                               mutation(key, delete=True)])

        def item(number):
            requests = [{"begin": {"keyspace": self.name}}, {"doc_write": {"writes": [write(), write()]}},
                        {"doc_find": lookup("email")}, {"commit": {}}]
            ids = {"keyspace": self.name, "txn_id": rng.choice([generated_id(), rng.randbytes(16)]), "settle": rng.random() < 0.2}
            return rng.choice([{"transact": {"id": number + 1, "requests": requests}}, {"doc_write": {**ids, "writes": [write()]}},
                               {"commit": {**ids, "mutations": [raw_put(row(rng.choice("az")), {"email": rng.choice("ab")})]}},
                               {"doc_find": {"keyspace": self.name, **lookup("city")}}])
        rng = random.Random(1)
        for _ in range(25):
            with contextlib.closing(BatchStream(self.stub)) as stream:
                stream.reply(rng.choice(stream.send(*map(item, range(16)))))
        wait(lambda: not any(used for name, used in series(self.node).items() if name.startswith("rpc_pool_used") and "calls" not in name))
        self.check_indexes()

    def test_strict_keyspaces_and_rate_limits(self):
        self.name = next(NAMES)
        self.create(self.name, splits=SPLITS, shards=len(SPLITS) + 1, strict=True)
        self.create_index("email", unique=True, email="string")
        txn = self.begin()
        txn.ask(doc_write={"writes": [insert("ann", {"email": "a"})]})
        txn.commit()
        self.assertEqual([self.find("email", "a"), keys_of(self.begin().ask(doc_find=lookup("email")).doc_find)], [["ann"]] * 2)
        cli("keyspace", "alter", self.name, "--max-ops", "1", address=self.node.rpc)
        for request in (pb.DocWriteRequest(keyspace=self.name, writes=[replace(it, {}) for it in range(20)]),
                        pb.DocFindRequest(keyspace=self.name, **lookup())):
            method = getattr(self.stub, type(request).__name__.removesuffix("Request"))
            wait(lambda: (error := method.future(request, timeout=DEADLINE).exception()) and detail(error).reason == "RATE_LIMITED")


class RawTest(OneNodeCase):
    def commit(self, *mutations, **more):
        return self.call("Commit", mutations=mutations, **more)

    def test_every_kind_of_commit_maintains_the_indexes(self):
        self.commit(raw_put(row("a"), {"email": "a"}))
        self.commit(raw_put(row("b"), {"email": "a"}), raw_put(row("b"), {"email": "b"}), in_order=True)
        item = {"commit": {"keyspace": self.name, "txn_id": os.urandom(16), "mutations": [raw_put(row("x"), {"email": "x"})]}}
        self.assertEqual(len({self.stream().ask(item).commit.timestamp for _ in range(2)} - {0}), 1)
        txn = self.begin()
        txn.write(raw_put(row("y"), {"email": "y"}), {"delete": {"key": row("a")}})
        self.assertEqual([keys_of(txn.ask(doc_find=lookup("email", it)).doc_find) for it in "ay"], [[], ["y"]])
        txn.commit()
        self.assertEqual([self.find("email", it) for it in "abxy"], [[], ["b"], ["x"], ["y"]])
        failed = self.commit(raw_put(row("c"), {"email": "b"}), conditions=[{"key": b"k", "absent": True}, {"key": row("b"), "absent": True}])
        self.assertEqual((failed.result, failed.failed_condition, failed.failed_key), (pb.COMMIT_RESULT_CONDITION_FAILED, 1, row("b")))
        self.check_indexes()

    def test_a_raw_write_may_follow_a_collection_write_in_a_transaction(self):
        self.write(insert("ann", {"email": "a"}))
        for last, email in ((raw_put(row("ann"), {"email": "a"}), "a"), (raw_put(row("ann"), {"email": "c"}), "c"),
                            ({"delete": {"key": row("ann")}}, "")):
            txn = self.begin()
            txn.ask(doc_write={"writes": [update("ann", {"email": "b", "city": "Oslo"})]})
            txn.write(last)
            txn.commit()
            self.assertEqual("".join(it for it in "abc" if self.find("email", it)), email)
            self.check_indexes()

    def test_what_would_break_an_index_is_refused(self):
        def in_transaction(*mutations):
            txn = self.begin()
            txn.write(*mutations)
            txn.commit()
        self.write(insert("ann", {"email": "a"}))
        entry = pack("users", "index", 1, "a")
        self.assertEqual(get(self.node, self.name, entry), pack("ann"))
        for send in (self.commit, in_transaction):
            error = self.error(send, raw_put(row("bob"), {"email": "a"}))
            self.assertEqual((error.reason, error.field, error.key, error.action), ("DUPLICATE", "email", row("bob"), pb.ACTION_GIVE_UP))
            for refused in (raw_put(row("bob"), "no JSON"), {"increment": {"key": row("bob"), "amount": 1}}, {"delete": {"key": entry}},
                            {"delete": {"key": SCHEMA}}, {"delete_range": {"start": row("a"), "end": row("b")}}):
                self.assertEqual(self.error(send, refused).action, pb.ACTION_GIVE_UP, refused)
        claimed = self.error(self.commit, raw_put(row("bob"), {"email": "a"}), restore=1)
        self.assertEqual(claimed.reason, "DUPLICATE")
        for key in (row("ann") + pack("lock"), pack("users", "index", 1, "free")):
            self.assertEqual(self.error(self.call, "Acquire", key=key, ttl_ms=10000, txn_id=generated_id()).action, pb.ACTION_GIVE_UP)
        self.assertEqual(self.find("email", "a"), ["ann"])
        self.check_indexes()
        self.commit({"delete_range": {"start": pack("users"), "end": pack("users") + b"\xff"}})
        self.commit(raw_put(row("bob"), "no JSON"), raw_put(pack("others", "doc", "x"), "no JSON"))

    def test_only_ordinary_keyspaces_have_indexes(self):
        cli("keyspace", "create", "homes", "--everywhere", "--replicas", "1", address=self.node.rpc)
        self.create("records", etcd=True)
        schema = get(self.node, self.name, SCHEMA)
        for self.name in ("records", "homes@region1"):
            self.assertEqual(self.error(self.create_index, "email", email="string").action, pb.ACTION_GIVE_UP)
            self.write(insert("ann", {"n": 1}), replace("bob", {}))
            self.write(update("ann", add={"n": 1}), mutation("bob", delete=True))
            self.assertEqual((self.value("ann"), self.find(), self.rejection(insert("ann", {}))), ({"n": 2}, ["ann"], (0, "ALREADY_EXISTS", "")))
        put(self.node, self.name, SCHEMA, schema)  # Nothing guards a home.
        self.assertEqual(self.error(self.find, "email", "a").status, "NOT_SUPPORTED")


class RestoreTest(OneNodeCase):
    def test_every_kind_of_restore_keeps_the_indexes_right(self):
        def check():
            self.assertEqual([self.find("email", it) for it in "ab"], [["ann"], []])
            self.assertEqual(self.rejection(insert("eve", {"email": "a"})), (0, "DUPLICATE", "email"))
            self.assertEqual(self.error(put, self.node, self.name, row("eve"), b'{"email":"a"}').reason, "DUPLICATE")
            self.check_indexes()

        def run(*words, check=True):
            return cli("backup", *words, address=self.node.rpc, check=check, timeout=DEADLINE)
        folder, original = self.enterContext(tempfile.TemporaryDirectory()) + "/backup", self.name
        request = {"txn_id": os.urandom(16)}
        first = self.write(insert("ann", {"email": "a"}), **request).timestamp
        run("create", self.name, "--to", folder)
        for options in ((), ("--tuples", "--prefix", '["users"]'), ("--prefix", r"\x02us"), ("--swap",)):
            self.change(drop="email")
            self.write(update("ann", {"email": "b"}), insert("bob", {"email": "b"}))
            run("restore", folder, "--into", self.name, "--replace", *options)
            check()
        cut = run("restore", folder, "--into", self.name, "--replace", "--tuples", "--prefix", '["users","doc"]', check=False)
        self.assertIn("only part of collection", cut.stderr)
        self.assertIn("collection with indexes", run("restore", folder, "--into", "homes", "--homes", "region1", check=False).stderr)
        self.name = original + "-copy"
        run("restore", folder, "--into", self.name)
        check()
        self.assertEqual(self.write(insert("ann", {"email": "a"}), **request).timestamp, first)


class ThreeNodesTest(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3)).found()

    def test_concurrent_writers_on_all_nodes_and_an_index_change(self):
        def work(number):
            stub, wins = self.cluster.nodes[number % 3].data_service, 0
            for step in range(15):
                for write in (update("total", add={"age": 1}), insert(f"{'az'[number % 2]}{number}-{step}", {"email": str(step), "n": step})):
                    response = stub.DocWrite(pb.DocWriteRequest(keyspace=self.name, writes=[write]), timeout=DEADLINE)
                wins += response.result == pb.COMMIT_RESULT_COMMITTED
            return wins
        self.write(insert("total", {}))
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            wins = pool.map(work, range(6))
            self.create_index("n", n="integer")
            self.assertEqual(sum(wins), 15)
        self.assertEqual((self.value("total"), len(self.find("n", lower={"json": "0"}))), ({"age": 90}, 15))
        self.check_indexes()

    def test_followers_serve_reads(self):
        at = self.write(insert("ann", {"email": "a"})).timestamp
        for node in self.cluster.nodes:
            self.stub = node.data_service
            for level in ({"consistency": pb.CONSISTENCY_SESSION, "at_least": at}, {"at": at}):
                self.assertEqual((self.find("email", "a", **level), self.value("ann", **level)), (["ann"], {"email": "a"}))
        request = lookup("email", "a", consistency=pb.CONSISTENCY_BOUNDED, max_staleness_us=60000000)
        wait(lambda: self.call("DocFind", **request).header.certificate.method == pb.CERTIFICATE_METHOD_CLOSED, DEADLINE, "a follower read")

    def test_writes_do_not_involve_the_shard_of_the_schema(self):
        def entries():
            shown = self.node.admin.ShardShow(pb.ShardShowRequest(shard=shard_at(self.node, self.name, SCHEMA).id), timeout=DEADLINE)
            return max(it.last for it in shown.replicas)

        def is_spared():
            before = entries()
            for number in itertools.islice(numbers, 20):
                self.write(insert(number, {"email": str(number)}))
                put(self.node, self.name, row(f"raw{number}"), b'{"city":"Oslo"}')
            return entries() - before < 10
        numbers = itertools.count()
        wait(is_spared, DEADLINE, "writes that leave the schema's shard alone")  # It takes part for ten seconds after a change.
        self.check_indexes()


class GrantsTest(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(1)).found()

    def become(self, user, role, prefix):
        self.node.admin.GrantAdd(pb.GrantAddRequest(user=user, role=role, keyspace=self.name, prefix=prefix), timeout=DEADLINE)
        self.stub = rpc.DataStub(self.enterContext(self.cluster.channel(self.cluster.pki.client(user))))
        wait(lambda: self.stub.Read.future(pb.ReadRequest(keyspace=self.name, keys=[prefix]), timeout=DEADLINE).exception() is None)

    def allowed(self):
        calls = {"get": lambda: self.value("ann"), "find": self.find, "list": lambda: self.call("IndexList", collection="users"),
                 "verify": self.check_indexes, "repair": lambda: self.check_indexes(repair=True), "write": lambda: self.write(replace("ann", {})),
                 "change": lambda: self.change(drop="city"), "buffer": lambda: self.begin().ask(doc_write={"writes": [replace("ann", {})]})}
        for name, call in calls.items():
            try:
                call()
                yield name
            except (grpc.RpcError, Failed) as error:
                self.assertEqual((error.error if isinstance(error, Failed) else detail(error)).status, "PERMISSION_DENIED")

    def test_a_grant_must_cover_the_collection(self):
        self.write(insert("secret", {"email": "s"}))
        self.become("partial", pb.ROLE_WRITER, row("ann"))
        self.assertEqual(list(self.allowed()), [])
        error = self.error(self.call, "Commit", mutations=[raw_put(row("ann"), {"email": "s"})])
        self.assertEqual((error.reason, "secret" in error.message), ("DUPLICATE", False))
        self.become("schema", pb.ROLE_WRITER, SCHEMA)
        error = self.error(self.call, "Commit", mutations=[{"delete": {"key": SCHEMA}}])
        self.assertEqual((error.reason, error.key), ("INDEXED_COLLECTION", SCHEMA))
        self.become("reader", pb.ROLE_READER, pack("users"))
        self.assertEqual(list(self.allowed()), ["get", "find", "list", "verify"])
        self.become("writer", pb.ROLE_WRITER, pack("users"))
        self.assertEqual(len(list(self.allowed())), 8)
        error = self.error(self.write, replace("ann", {}), {**replace("ann", {}), "collection": "users2"})
        self.assertEqual((error.status, error.field), ("PERMISSION_DENIED", "writes[1].collection"))

    def test_users_who_supply_the_same_id_do_not_collide(self):
        txn_id = os.urandom(16)
        for user in ("ann", "bob"):
            self.become(user, pb.ROLE_WRITER, pack("users"))
            writes = insert(user, {"email": user}), update(user, add={"age": 1})
            self.assertEqual(len({self.write(*writes, txn_id=txn_id, settle=settle).timestamp for settle in (False, False, True)}), 1)
        self.assertEqual([self.value(user)["age"] for user in ("ann", "bob")], [1, 1])
        self.check_indexes()
