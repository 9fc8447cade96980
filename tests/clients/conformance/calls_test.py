# SPDX-License-Identifier: Apache-2.0
"""Each call and its errors, on a healthy node."""
import json
import os
import time

from case import BATCHED, LIBRARIES, LONG, MIB, Keyspace, add, emit, for_clients, item, put
from cluster import ROOT, wait
from drivers import Failure
from stubs import generated_id, pb


class Released:
    """What a client can also do with the nodes of a release."""

    def test_keys_and_values_are_bytes(self):
        db, key = self.connect(), "grüße".encode()
        first = db.commit(put(key, b"\0\xff"))
        self.assertEqual(self.stored.rows(), {key: b"\0\xff"})
        self.assertEqual(db("get", key=key)["row"], {"value": b"\0\xff", "version": first, "expires_at": 0})
        self.assertGreater(db.commit(put(b"\0\xff"), item("delete", key)), first)
        self.assertEqual([db.get(key), db.get(b"\0\xff"), db.get(key, at=first)], [None, b"", b"\0\xff"])
        db.commit(add(b"n", 2**62 + 2))
        db.commit(add(b"n", -1))
        self.assertEqual(db.get(b"n"), b"%d" % (2**62 + 1))
        db.finish()

    def test_a_ttl_runs_from_the_commit(self):
        db = self.connect()
        timestamp = db.commit(put(b"a", ttl_ms=LONG), put(b"b", ttl_ms=1))
        self.assertEqual((db("get", key=b"a")["row"]["expires_at"] >> 12) - (timestamp >> 12), 1000 * LONG)
        wait(lambda: db.get(b"b") is None, 120, "the expiry")

    def test_a_scan_has_its_range_and_all_pages(self):
        keys = [b"a", b"a\xff", b"a\xff\xff\1", b"b", *(b"i%04d" % number for number in range(1100)), b"x", b"\xff\xff"]
        self.stored.write({key: key for key in keys})
        db = self.connect()
        for prefix in (b"", b"a", b"a\xff", b"\xff", b"none"):
            self.assertEqual(db.scan(prefix), [(key, key) for key in keys if key.startswith(prefix)])
        for options, expected in (({"limit": 5}, keys[:5]), ({"limit": 3, "reverse": True}, keys[:-4:-1]),
                                  ({"start": b"b", "end": b"i0002"}, keys[3:6]), ({"end": b"b", "reverse": True}, keys[2::-1])):
            self.assertEqual([key for key, _ in db.scan(**options)], expected)

    def test_a_commit_is_all_or_nothing(self):
        db, txn_id = self.connect(), os.urandom(16)
        first, again = (db.commit(put(b"a"), add(b"x"), when=[item("absent", b"a")], txn_id=txn_id) for _ in range(2))
        self.assertEqual([again, db("settle", txn_id=txn_id, key=b"a")["timestamp"]], [first, first])
        for key, more, when in ((b"a", [], [item("exists", b"x"), item("absent", b"a")]), (b"a", [], [item("equals", b"a", value=b"other")]),
                                (b"i", [], [item("exists", b"i")]), (b"a", [], [item("version_equals", b"a", version=first + 1)]),
                                (b"x", [add(b"x", -2, min=0)], [item("exists", b"a")]), (b"x", [add(b"x", 1, max=1)], [])):
            self.assertEqual(self.fails("CONDITION_FAILED", db.commit, put(b"b"), emit(b"b"), *more, when=when).key, key)
        db.commit(item("delete", b"a"), when=[item("version_equals", b"a", version=first)])
        self.assertEqual((self.stored.rows(), self.stored.messages()), ({b"x": b"1"}, []))

    def test_a_settled_id_cannot_commit(self):
        db, txn_id = self.connect(), os.urandom(16)
        self.assertIsNone(db("settle", txn_id=txn_id, key=b"a")["timestamp"])
        self.fails("CANCELLED", db.commit, put(b"a"), txn_id=txn_id)
        self.assertEqual(self.stored.rows(), {})

    def test_a_transaction_sees_its_writes_and_runs_again_after_a_conflict(self):
        def body(ask):
            seen.append(ask("get", key=b"a")["row"]["value"])
            if len(seen) == 1:
                self.stored.write({b"a": b"theirs"})
            ask("write", mutations=[put(b"i", b"mine"), item("delete", b"x"), add(b"y", 2), emit(b"k", b"once")])
            return {row["key"]: row["value"] for row in ask("scan", prefix=b"", take=9)["rows"]}
        self.stored.write({b"a": b"old", b"x": b"old"})
        seen, rows = [], {b"a": b"theirs", b"i": b"mine", b"y": b"2"}
        self.assertEqual(self.connect().transact(body), (rows, 2))
        self.assertEqual((seen, self.stored.rows(), self.stored.messages()), ([b"old", b"theirs"], rows, [(b"k", b"once")]))

    def test_a_transaction_that_fails_commits_nothing(self):
        db = self.connect()
        db("transact")
        db("write", mutations=[put(b"a")])
        db("get", key=b"a")
        self.assertEqual(db("raise"), {"raised": True})
        self.fails("INVALID_ARGUMENT", db.transact, lambda ask: ask("write", mutations=[put(b"a"), put(b"k" * 4097), put(b"b")]))
        self.fails("CONDITION_FAILED", db.transact, lambda ask: ask("write", mutations=[put(b"a"), add(b"x", -1, min=0)]))
        self.assertEqual(self.stored.rows(), {})

    def test_a_watch_shows_what_follows_its_start(self):
        db = self.connect()
        self.stored.write({b"k/old": b"0"})
        db("watch", name="prefix", prefix=b"k/")
        db("watch", name="key", key=b"k/1")
        commits = [{b"k/10": b"a"}, {b"other": b"b"}, {b"k/old": None}, {b"k/1": b"c"}]
        changes = [{"key": key, "value": value, "timestamp": self.stored.write(rows)} for rows in commits for key, value in rows.items()]
        self.assertEqual([db.next("prefix") for _ in range(3)], [changes[0], *changes[2:]])
        self.assertEqual(db.next("key"), changes[3])
        db("watch", name="later", prefix=b"k/", after=changes[0]["timestamp"])
        self.assertEqual(db.next("later"), changes[2])
        db.finish()

    def test_messages_come_in_order_until_they_are_done(self):
        db = self.connect()
        db.commit(emit(b"a", b"not due", not_before_ms=int(1000 * time.time()) + LONG), emit(b"k", b"1"), emit(b"k", b"2"))
        db("consume", name="jobs", topic="mails", room=4)
        for payload in (b"1", b"2"):
            self.assertEqual(db.next("jobs"), {"key": b"k", "payload": payload, "tries": 1})
            db("answer", on="jobs", how="done")
        db.finish()
        self.assertEqual(self.stored.messages(), [(b"a", b"not due")])

    def test_a_lock_has_one_owner_at_a_time(self):
        owner, waiter, observer = (self.connect() for _ in range(3))
        observer("observe", name="holder", key=b"lock")
        self.assertEqual(observer.next("holder"), {"holder": None})
        first = owner("lock", name="lock", key=b"lock", text="grüße", ttl_ms=LONG, wait_ms=0)["token"]
        self.assertRegex(self.stored.get(b"lock").decode(), r"\A[0-9a-f]{20}10cc10cc10cc grüße\Z")
        self.assertEqual(observer.next("holder"), {"holder": "grüße"})
        for wait_ms in (0, 100):
            self.fails("LOCK_BUSY", waiter, "lock", name="lock", key=b"lock", text="", ttl_ms=LONG, wait_ms=wait_ms)
        waiter.send("lock", name="lock", key=b"lock", text="next", ttl_ms=LONG, wait_ms=LONG)
        self.assertEqual((owner("held", on="lock"), waiter.has_answered()), ({"held": True}, False))
        owner("close", on="lock")
        self.assertGreater(waiter.receive()["token"], first)
        self.assertIn({"holder": "next"}, (observer.next("holder") for _ in range(2)))
        waiter("close", on="lock")
        self.assertEqual((observer.next("holder"), self.stored.rows()), ({"holder": None}, {}))

    def test_a_prefix_of_any_size_can_be_cleared(self):
        for first in (0, 6000):
            self.stored.write({b"i%05d" % number: b"" for number in range(first, first + 6000)})
        self.stored.write({b"h": b"", b"j": b""})
        db = self.connect()
        self.fails("RESOURCE_EXHAUSTED FAILED_PRECONDITION", db.commit, item("delete_prefix", b"i"))
        self.assertEqual((db("clear", prefix=b"i"), list(self.stored.rows())), ({"deleted": 12000}, [b"h", b"j"]))


class Calls(Released):
    def test_an_outcome_of_two_days_ago_is_too_old_to_know(self):
        db, txn_id = self.connect(), generated_id(age_s=2 * 86400)
        self.assertIn("too old to know", self.fails("UNKNOWN_OUTCOME", db, "settle", txn_id=txn_id, key=b"a").message)
        self.assertIn("too old to know", self.fails("UNKNOWN_OUTCOME", db.commit, put(b"a"), txn_id=generated_id(age_s=2 * 86400)).message)
        self.assertEqual(self.stored.rows(), {})

    def test_counters_and_counts(self):
        db = self.connect()
        self.assertEqual([db.increment(b"a"), db.increment(b"a", -3), db.increment(b"x", 2**63 - 1)], [1, -2, 2**63 - 1])
        self.assertEqual([db("count", prefix=prefix)["count"] for prefix in (b"", b"a", b"b")], [2, 1, 0])
        self.stored.write({b"text": b""})
        overflow, mismatch = (self.fails("FAILED_PRECONDITION", db.increment, key).message for key in (b"x", b"text"))
        self.assertEqual(["overflow" in overflow, "overflow" in mismatch], [True, False], (overflow, mismatch))

    def test_writes_apply_in_order(self):
        db = self.connect()
        self.stored.write({b"a": b"old", b"i/1": b"old", b"i/2": b"old"})
        db.commit(item("delete", b"a"), put(b"a", b"new"), put(b"i/0"), item("delete_prefix", b"i/"), put(b"i/2", b"new"))
        db.commit()
        self.assertEqual(self.stored.rows(), {b"a": b"new", b"i/2": b"new"})

    def test_errors_name_their_cause(self):
        db = self.connect()
        self.assertIn("4096", self.fails("INVALID_ARGUMENT", db.commit, put(b"k" * 4097)).message)
        self.fails("INVALID_ARGUMENT", db.commit, put(b"k", bytes(MIB + 1)))
        self.assertIn("topic", self.fails("NOT_FOUND", lambda: db("consume", name="jobs", topic="other", room=1) or db.next("jobs")).message)
        self.stored.write({b"lock": b"plain"})
        self.fails("INVALID_ARGUMENT", db, "lock", name="lock", key=b"lock", text="", ttl_ms=LONG, wait_ms=LONG)
        self.stored.name += "x"
        db = self.connect()
        for call in (lambda: db.get(b"a"), db.scan, lambda: db.commit(put(b"a")), lambda: db("watch", name="watch", prefix=b""),
                     lambda: db.transact(lambda ask: ask("get", key=b"a"))):
            self.assertIn("keyspace", self.fails("NOT_FOUND", call).message)

    def test_a_bad_url_is_rejected(self):
        db = self.start()
        for url, _, _ in json.loads((ROOT / "tests/clients/libraries/urls.json").read_text()):
            self.assertNotIn("secret", self.fails("INVALID_ARGUMENT NOT_SUPPORTED", db, "connect", url=url, timeout_ms=LONG).message)

    def test_tuples_have_one_encoding(self):
        packed = self.connect()("pack", items=[{"string": "a\0é"}, {"integer": -256}, {"bytes": b"\0\xff"}, {"integer": 2**40}])["key"]
        self.assertEqual(packed.hex(" "), "02 61 00 ff c3 a9 00 12 fe ff 01 00 ff ff 00 1a 01 00 00 00 00 00")

    def test_messages_up_to_the_limits_of_a_node(self):
        db, rows = self.connect(), [(b"a%02d" % number, os.urandom(MIB)) for number in range(15)]
        db.commit(*(put(*row) for row in rows))
        self.assertTrue(db.scan() == rows)
        self.fails("INVALID_ARGUMENT", db.commit, *(put(b"i%d" % number, bytes(MIB)) for number in range(18)))

    def test_only_the_rows_that_a_transaction_has_seen_conflict(self):
        def body(ask):
            ask("scan", prefix=b"i", take=2)
            if changes:
                self.stored.write({changes.pop(): b"theirs"})
            ask("write", mutations=[put(b"x")])
        db = self.connect(relay := self.relay())
        self.stored.write({b"i%d" % number: b"" for number in range(5)})
        for key, attempts in ((b"i2", 1), (b"i1", 2), (b"i0a", 2)):
            changes = [key]
            self.assertEqual(db.transact(body)[1], attempts, key)
        self.assertEqual(sum(step.HasField("begin") for it in relay.messages if it.is_request for step in it.steps()), 5)

    def test_a_call_beside_its_transaction_is_refused_before_it_is_sent(self):
        def body(ask):
            for op, fields in orders:
                error = self.fails("FAILED_PRECONDITION", db.scan if op == "scan" else lambda **more: db(op, **more), via="db", **fields)
                self.assertIn("would not be part of that transaction", error.message, op)
            ask("write", mutations=[put(b"x")])
        orders = [("get", {"key": b"a"}), ("count", {"prefix": b""}), ("scan", {}), ("commit", {"mutations": [put(b"a")]}),
                  ("commit", {"mutations": [emit(b"a")]}), ("increment", {"key": b"n", "amount": 1}), ("clear", {"prefix": b"a"}), ("transact", {}),
                  ("lock", {"name": "lock", "key": b"lock", "text": "", "ttl_ms": LONG, "wait_ms": 0}),
                  ("cancel_messages", {"topic": "mails", "key": b"a"})]
        self.stored.write({b"a": b"old"})
        db = self.connect(relay := self.relay())
        self.assertEqual(db.transact(body)[1], 1)
        self.assertEqual((self.stored.rows(), self.stored.messages()), ({b"a": b"old", b"x": b""}, []))
        self.assertEqual({it.method for it in relay.messages} & {"Read", "Count", "Scan", "Commit", "Acquire", "Show"}, set())
        self.assertEqual(db.get(b"x"), b"")

    def test_a_function_can_step_outside_its_transaction(self):
        def body(ask):
            db.commit(put(b"log", b"tried"), via="outside")
            self.assertEqual(db.get(b"log", via="outside"), b"tried")
            db.transact(lambda inner: inner("write", mutations=[put(b"nested")]), via="outside")
            db("lock", name="lock", key=b"lock", text="", ttl_ms=LONG, wait_ms=LONG, via="outside")
            db("close", on="lock")
            self.fails("FAILED_PRECONDITION", db.commit, put(b"back inside"))
            ask("write", mutations=[put(b"x")])
        db = self.connect()
        db("transact")
        body(db)
        self.assertEqual(db("raise"), {"raised": True})
        self.assertEqual(self.stored.rows(), {b"log": b"tried", b"nested": b""})

    def test_a_function_can_read_a_past_snapshot(self):
        db, then = self.connect(), self.stored.write({b"a": b"old"})
        self.stored.write({b"a": b"new"})
        self.assertEqual(db.transact(lambda ask: db.get(b"a", at=then, via="db"))[0], b"old")

    def test_a_watch_after_0_starts_at_the_oldest_change(self):
        self.stored.write({b"a": b"first"})
        db = self.connect()
        db("watch", name="watch", prefix=b"a", after=0, oldest=self.client.removeprefix("Batched") == "C")  # C cannot tell 0 from no position.
        self.stored.write({b"a": b"second"})
        self.assertEqual(db.next("watch")["value"], b"first")

    def test_a_new_keyspace_is_strict_unless_it_opts_out(self):
        for name, mode in (f"{self.stored.name}-strict", {}), (f"{self.stored.name}-plain", {"strict": False}):
            self.stored.name = name
            db = self.connect(relay := self.relay())
            self.assertEqual([db("create_keyspace", shards=1, **it)["created"] for it in (mode, {})], [True, False])
            request = next(it.body for it in relay.messages if it.method == "KeyspaceCreate" and it.is_request)
            self.assertEqual((request.strict, request.no_strict), (not mode, bool(mode)))
            keyspaces = self.stored.node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=120).keyspaces
            self.assertEqual([it.strict for it in keyspaces if it.name == name], [not mode])

    def test_a_url_can_turn_tls_off_whatever_the_environment_says(self):
        db = self.start(wrapper=["env", "LIGHTCONE_CERTS=/no/such/directory"])
        db("connect", url=f"{self.url()}?tls=off", timeout_ms=120000)
        self.assertEqual(db.increment(b"n"), 1)

    def test_a_queue_shows_its_length_and_dead_letters(self):
        db = self.connect()
        self.stored.alter_topic(refusals_max=1)
        due = int(1000 * time.time()) + LONG
        db.commit(emit(b"a", b"bad"), emit(b"i", not_before_ms=due), emit(b"i"), emit(b"i2", not_before_ms=due))
        self.assertEqual(db("backlog", topic="mails"), {"pending": 4, "dead": 0})
        db("consume", name="jobs", topic="mails", room=1)
        db.next("jobs")
        db("answer", on="jobs", how="refuse", reason="no such user")
        db("close", on="jobs")
        wait(lambda: self.stored.messages(dead=True), 120, "the dead letter")
        self.assertEqual(db("dead_letters", topic="mails")["messages"], [{"key": b"a", "payload": b"bad", "reason": "no such user"}])
        self.assertEqual(db("cancel_messages", topic="mails", key=b"i"), {"canceled": 2})
        self.assertEqual((db("backlog", topic="mails"), self.stored.messages()), ({"pending": 1, "dead": 1}, [(b"i2", b"")]))

    def test_initial_shards_spread_text_keys(self):
        self.stored.name += "-new"
        db = self.connect()
        self.assertEqual([db("create_keyspace", shards=8)["created"] for _ in range(2)], [True, False])
        requests = [pb.ReadRequest(keyspace=self.stored.name, keys=[bytes([letter])]) for letter in b"aeimquz"]
        self.assertGreater(len({self.stored.node.data_service.Read(it, timeout=120).header.certificate.shard for it in requests}), 2)

    def test_a_scan_does_not_continue_in_another_keyspace(self):
        def swap(message):
            if message.method == "Scan" and not message.is_request and renames and any(row.key == b"i" for row in message.body.rows):
                while renames:
                    old, new = renames.pop(0)
                    self.stored.node.admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace=old, name=new), timeout=120)
                return message.lose()
            return message.forward()
        other = Keyspace(self.cluster)
        other.write({b"a": b"theirs", b"i": b"theirs"})
        self.stored.write({b"a": b"mine", b"i": b"mine"})
        renames = [(self.stored.name, f"{self.stored.name}-old"), (other.name, self.stored.name)]
        try:
            self.assertEqual(self.connect(self.relay(swap)).scan(), [(b"a", b"mine"), (b"i", b"mine")])
        except Failure as failure:
            self.assertIn(failure.status, ("NOT_FOUND", "FAILED_PRECONDITION"))
        self.assertEqual(renames, [])


for_clients(globals(), Calls, LIBRARIES + BATCHED)
