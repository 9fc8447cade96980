# SPDX-License-Identifier: Apache-2.0
"""The blocking Python client: tuples, argument checks, ranges, counters, consumers, workers, mirrors and fork."""
import asyncio
import concurrent.futures
import copy
import datetime
import inspect
import itertools
import json
import math
import os
import signal
import sys
import textwrap
import threading
import time
import unittest
import uuid
from collections.abc import Generator
from unittest import mock

import grpc

import lightcone
from cluster import cli, wait
from job_case import JobCase
from library_case import HERE, outside, run
from lightcone import InvalidArgument, emit, pack, put, unpack
from lightcone import lightcone_pb2 as pb
from lightcone.leases import Leases

GRPC_STARTED = "import grpc; own = grpc.server(None)"
FORK_SUPPORT = "os.environ['GRPC_ENABLE_FORK_SUPPORT'] = '1'"


def element(item):
    if isinstance(item, dict):
        (kind, text), = item.items()
        return {"int": int, "double": float, "bytes": bytes.fromhex, "uuid": uuid.UUID}[kind](text)
    return tuple(map(element, item)) if isinstance(item, list) else item


def refusal(status):
    def rule(forward, context):
        context.set_trailing_metadata([("lightcone-error-bin", pb.ErrorDetail(status=status).SerializeToString())])
        context.abort(grpc.StatusCode.FAILED_PRECONDITION, status)
    return rule


class LocalTest(unittest.TestCase):
    def test_tuples_match_the_vectors(self):
        vectors = json.loads((HERE / "tuples.json").read_text())
        self.assertEqual([pack(element(items)).hex() for items, _ in vectors["ascending"]], sorted(text for _, text in vectors["ascending"]))
        for items, text in vectors["ascending"] + vectors["unpack_only"]:
            self.assertEqual(repr(unpack(bytes.fromhex(text))), repr(element(items)))
        for text in (*vectors["invalid"], "05" * 4096):
            self.assertRaisesRegex(InvalidArgument, "not a packed tuple", unpack, bytes.fromhex(text))

    # Regression: these imports of release 0.2 failed.
    def test_classes_stay_in_their_modules(self):
        self.assertEqual((lightcone.lock.Lock, lightcone.transaction.Transaction, lightcone.watch.Watch),
                         (lightcone.Lock, lightcone.Transaction, lightcone.Watch))

    # Regression: tools that unwrap methods, such as Mock(spec=...) in newer Pythons, took them for async.
    def test_blocking_methods_do_not_look_async(self):
        self.assertEqual([name for name, it in vars(lightcone.Database).items() if inspect.iscoroutinefunction(inspect.unwrap(it))], [])
        self.assertIn("ttl", inspect.signature(lightcone.Database.put).parameters)

    def test_implausible_arguments_are_errors(self):
        async def coroutine(_=None):
            pass
        db = lightcone.connect("lightcone://127.0.0.1:1/none", timeout=datetime.timedelta(seconds=1))
        db.close()  # A call that passes the checks raises Cancelled.
        for kind, calls in {
            TypeError: [(db.scan, [], {"limt": 1}), (db.scan, [], {"limit": True}), (db.scan, [], {"reverse": "no"}), (db.get_many, [b"ab"], {}),
                        (db.get, ["k"], {"timeout": True}), (db.get, ["k"], {"at": 1.8e9}), (db.add, ["k", True], {}), (pack, ["ab"], {}),
                        (db.transact, [coroutine], {}), (db.work, ["t", coroutine], {}), (db.lock, ["k"], {"on_lost": coroutine}),
                        (db.work, ["t", print], {"stop": True}), (db.commit, [], {"when": [put("k", "")]}), (db.commit, [[put("k", "")]], {}),
                        (db.create_keyspace, [], {"splits": "ab"}), (lightcone.version_equals, ["k", None], {})],
            InvalidArgument: [(db.scan, [], {"limit": -1}), (db.scan, [], {"start": "b", "end": "a"}), (db.get, ["k"], {"timeout": math.nan}),
                              (db.scan, [("p", "ann")], {"start": (3,)}), (db.count, ["b"], {"end": "a"}), (db.scan, ["a"], {"after": "c"}),
                              (db.clear_prefix, [""], {}), (db.watch_key, [""], {}), (db.cancel_messages, ["t", ""], {}),
                              (db.get, ["k"], {"at": 1800000000}), (db.watch, [], {"after": 18 * 10**17}), (db.count, [], {"consistency": "weak"}),
                              (db.count, [], {"consistency": "bounded"}), (db.count, [], {"consistency": "strong", "max_staleness": 1}),
                              (db.delete_prefix, [""], {}), (db.delete_prefix, [()], {}), (db.delete_range, ["a", ""], {}),
                              (db.increment, ["k"], {"ttl": 0}), (db.add, ["k", 1], {"min": 1, "max": 0}), (emit, ["t", "k"], {"not_before": 60}),
                              (db.work, ["t", print], {"concurrency": 0}), (db.create_topic, ["t"], {"visibility": math.nan})],
        }.items():
            for call, arguments, options in calls:
                with self.subTest(call.__name__, **options):
                    self.assertRaises(kind, call, *arguments, **options)


class LeasesTest(unittest.TestCase):
    def setUp(self):
        self.leases = Leases(keepalive=100)
        self.confirm(0)
        self.deliver(b"a", b"b")
        self.message = self.leases.take(0)

    def confirm(self, count):
        self.leases.on_response(pb.SubscribeResponse(visibility_ms=30000, confirmed=count))

    def deliver(self, *keys):
        for key in keys:
            self.leases.on_delivery(lightcone.Effect("t", pb.WaitingEffect(effect=pb.Effect(key=key), tries=1), None), 0)

    def sent_at(self, now):
        self.leases.renew(now)
        return {it.effect.key: "unstarted" if it.unstarted else it.WhichOneof("outcome") for it in self.leases.outgoing(100)}

    def test_a_hung_job_releases_the_others_and_then_itself(self):
        self.assertEqual([self.sent_at(now) for now in (10, 30, 100, 110)],
                         [{b"a": "working", b"b": "working"}, {b"a": "working", b"b": "unstarted"}, {b"a": "later_ms"}, {}])

    def test_an_abandoned_message_needs_working(self):
        self.leases.abandon(self.message, 5)
        self.leases.answer(self.message, pb.Answer(working=True), 20)
        self.assertEqual([self.sent_at(now)[b"a"] for now in (40, 50)], ["working", "later_ms"])

    def test_an_answer_is_resent_until_it_is_confirmed(self):
        self.sent_at(1)
        self.leases.answer(self.message, pb.Answer(done=True), 1)
        self.sent_at(2)
        self.confirm(2)
        self.leases.on_end(is_clean=False)
        self.leases.on_connect(3)
        self.assertEqual(self.sent_at(3), {b"a": "done", b"b": "unstarted"})
        self.confirm(1)
        self.assertEqual(self.leases.unconfirmed(), 0)

    # Regression: the refusal was dropped if the message had come back.
    def test_a_late_answer_settles_the_redelivery(self):
        self.sent_at(100)
        self.leases.on_delivery(lightcone.Effect("t", pb.WaitingEffect(effect=pb.Effect(key=b"a"), tries=3), None), 101)
        self.leases.answer(self.message, pb.Answer(refused="bad"), 102)
        self.assertEqual(([(it.refused, it.tries) for it in self.leases.outgoing(100)], self.leases.prefetched), ([("bad", 3)], {}))

    def test_a_duplicate_delivery_does_not_run(self):
        self.deliver(b"a", b"b")
        self.assertEqual(len(self.leases.prefetched), 1)
        self.leases.answer(self.message, pb.Answer(done=True), 1)
        self.sent_at(1)
        self.deliver(b"a")
        self.assertEqual(self.sent_at(2), {b"a": "done", b"b": "working"})


class ApiTest(JobCase):
    def test_transaction_ids_start_with_the_time(self):
        with mock.patch("time.time_ns", return_value=0x010203040506 * 10**6):
            ids = {self.db.transact(lambda txn: txn.id) for _ in range(2)}
        self.assertEqual([it[:6].hex() for it in ids], ["010203040506"] * 2)

    def test_ranges(self):
        db = self.db
        db.commit(*(put(key, "") for key in ("a", "b", "i1", "i2", "i3", "x")))
        for options, keys in (({"limit": 3}, b"a b i1"), ({"limit": 2, "reverse": True}, b"x i3"), ({"start": "b", "end": "i2"}, b"b i1"),
                              ({"prefix": "i", "after": "i1", "end": "j"}, b"i2 i3"), ({"prefix": "i", "after": "i3", "reverse": True}, b"i2 i1"),
                              ({"prefix": "i", "start": "j"}, b""), ({"after": "i" * 4096}, b"x"), ({"end": "i2", "reverse": True}, b"i1 b a")):
            for rows in (db.scan(**options), db.transact(lambda txn: list(txn.scan(**options)))):
                self.assertEqual([row.key for row in rows], keys.split(), options)
        self.assertEqual((db.count(), db.count("i", start="i2"), db.transact(lambda txn: txn.count("i"))), (6, 2, 3))
        db.delete_range("b", "i2")
        db.transact(lambda txn: txn.delete_prefix("i"))
        self.assertEqual(dict(db.scan()), {b"a": b"", b"x": b""})
        db.commit(*(put(key, "") for key in (("a", 10), ("a", 9), ("a\0b",))))
        for prefix in (("a",), pack(("a",))):
            self.assertEqual([unpack(row.key) for row in db.scan(prefix)], [("a", 9), ("a", 10)])
        self.assertRaises(StopIteration, db.transact, lambda txn: next(txn.scan("none")))

    # Regression: taking the oldest row conflicted with every append.
    def test_a_limited_scan_does_not_conflict_with_appends(self):
        numbers = itertools.count(2)

        def take(txn):
            oldest, = txn.scan("q", limit=1)
            outside(self.db.put, f"q{next(numbers)}", "")
            txn.delete(oldest.key)
        self.db.commit(put("q0", ""), put("q1", ""))
        self.db.transact(take)
        self.assertIsNone(self.db.get("q0"))

    def test_versions_and_consistency_levels(self):
        db = self.db
        version = db.put("a", "1")
        self.assertEqual((db.get_row("a").version, next(db.scan()).version), (version, version))
        latest = db.commit(put("a", "2"), when=[lightcone.version_equals("a", version)])
        self.assertRaises(lightcone.ConditionFailed, db.commit, put("a", "3"), when=[lightcone.version_equals("a", version)])
        for options in ({"consistency": "session"}, {"consistency": "read-index"}, {"consistency": "strict"},
                        {"consistency": "any", "at_least": latest}, {"max_staleness": datetime.timedelta(seconds=5), "at_least": latest}):
            self.assertEqual((db.get("a", **options), db.count(**options), list(db.scan(**options))), (b"2", 1, [(b"a", b"2")]))

        async def inside_a_loop():
            return db.transact(lambda txn: list(txn.scan()))
        self.assertEqual(asyncio.run(inside_a_loop()), [(b"a", b"2")])

    # Regression: acknowledgments were lost when the loop or the database had been closed.
    def test_acknowledgments_survive_closing(self):
        self.db.commit(emit("mails", "a"), emit("mails", "x"))
        consumer = self.db.consume("mails")
        first, second = next(consumer), next(consumer)
        first.done()
        self.db.close()
        self.assertEqual(len(self.waiting()), 1)
        second.done()
        self.assertEqual(self.waiting(), [])

    def test_a_key_of_the_wrong_type_names_the_option(self):
        self.assertRaisesRegex(TypeError, "`after` key must be a string, bytes or a tuple, not int", lambda: list(self.db.scan(after=9)))

    # Regression: it was a generator in release 0.2, and accepted room=None.
    def test_a_consumer_is_a_generator(self):
        self.db.commit(emit("mails", "a"))
        consumer = self.db.consume("mails", room=None)
        self.assertIsInstance(consumer, Generator)
        consumer.send(None).done()
        self.assertRaises(KeyError, consumer.throw, KeyError())
        self.assertEqual((self.waiting(), list(consumer)), ([], []))

    # Regression: the assignment was ignored, so writes went to the URL's keyspace.
    def test_the_keyspace_can_be_assigned(self):
        other = copy.copy(self.db)
        other.keyspace = "missing"
        self.assertRaises(lightcone.NotFound, other.put, "a", "")
        self.assertIsNone(self.db.get("a"))

    # Regression: closing from another thread raised ValueError.
    def test_another_thread_closes_a_stream(self):
        self.db.commit(emit("mails", "a"))
        watch, consumer = self.db.watch(), self.db.consume("mails")
        watch.start()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            loops = [pool.submit(list, watch), pool.submit(lambda: [message.done() for message in consumer])]
            wait(lambda: not self.waiting(), 60, "the acknowledgment")
            watch.close()
            consumer.close()
        self.assertEqual([loop.result() for loop in loops], [[], [None]])

    def test_work_retries_and_finishes_its_handlers_after_a_signal(self):
        together, failures, before = threading.Barrier(3, timeout=120), [], signal.getsignal(signal.SIGTERM)

        def handle(message):
            if message.key == b"a" and not failures:
                raise KeyError("once")
            if together.wait() == 0:
                signal.raise_signal(signal.SIGTERM)
            wait(lambda: signal.getsignal(signal.SIGTERM) == before, 60, "the shutdown")
            time.sleep(0.2)
        self.db.commit(*(emit("mails", key) for key in "aix"), emit("mails", "a", "unstarted"))
        self.db.work("mails", handle, concurrency=3, on_error=lambda error, message: failures.append((type(error), message.key)))
        self.assertEqual((failures, self.waiting()), ([(KeyError, b"a")], [b"unstarted"]))
        self.assertRaises(lightcone.NotFound, self.db.work, "none", handle)


class VersionElevenTest(JobCase):
    def test_counters(self):
        db = self.db
        self.assertEqual([db.increment("a", ttl=datetime.timedelta(hours=1)), db.increment("a", 4, ttl=3600)], [1, 5])
        created = db.add("i", 1, ttl=3600)
        self.assertEqual(lightcone.time_of(db.get_row("i").expires_at) - lightcone.time_of(created), datetime.timedelta(hours=1))
        db.set_counter("x", 100)
        self.assertRaises(lightcone.FailedPrecondition, db.increment, "x", ttl=1)
        self.assertRaisesRegex(lightcone.ConditionFailed, '"x"', db.transact, lambda txn: txn.add("x", 1, max=100))
        relay = self.relay()
        relay.rules["Commit"] = iter([relay.after_the_answer(relay.fails)])
        with lightcone.connect(self.url(relay.address), timeout=120) as other:
            self.assertEqual((other.increment("x"), relay.harms, db.get("x")), (101, 1, b"101"))

    def test_expiry_events(self):
        with self.db.watch(start="a", end="b", old_values=True, expirations=True) as watch:
            watch.start()
            self.db.commit(put("a", "1", ttl=0.1), put("b", "1"))
            self.assertEqual([(it.value, it.old_value, it.expired) for it in itertools.islice(watch, 2)], [(b"1", None, False), (None, b"1", True)])

    def test_keyspaces_and_topics(self):
        db = self.enterContext(lightcone.connect(self.url() + "-new", timeout=120))
        self.assertRaises(lightcone.NotFound, db.delete_topic, "t")
        self.assertEqual([db.create_keyspace(ttl=3600) for _ in range(2)], [True, False])
        self.assertRaisesRegex(lightcone.FailedPrecondition, "ttl", db.create_keyspace, ttl=60)
        self.assertRaisesRegex(lightcone.FailedPrecondition, "ttl", db.create_keyspace, ttl=math.inf)  # Regression: it was ignored.
        self.assertEqual([db.create_topic("t", deliveries_max=3) for _ in range(2)], [True, False])
        db.commit(emit("t", "a"), emit("t", "b"))
        for _ in range(2):
            with db.consume("t") as consumer:
                message = next(consumer)
                message.later(datetime.timedelta(hours=1))
            self.assertEqual(message.tries, 1)  # The second was handed back unstarted.
        self.assertRaises(lightcone.FailedPrecondition, db.delete_topic, "t")
        self.assertEqual([db.delete_topic("t", force=True) for _ in range(2)], [True, False])

    # Regression: closing had already answered the message, so the node ignored the application's answer.
    def test_a_refusal_after_closing_counts(self):
        self.db.create_topic("mails", refusals_max=1)
        self.db.commit(emit("mails", "a"))
        with self.db.consume("mails") as consumer:
            message = next(consumer)
        message.refuse("bad")
        wait(lambda: not self.waiting(), 60, "the dead letter")


class SlowTest(JobCase):
    # Regression: the visibility timeout ran out while messages waited in the client, so jobs ran twice.
    def test_slow_jobs_run_once(self):
        def loop(consumer):
            for message in consumer:
                runs.append(message.key)
                time.sleep(6 if message.key == b"a" else 1)
                message.done()
        runs, consumers = [], [self.db.consume("mails") for _ in range(2)]
        self.db.create_topic("mails", visibility=3)
        self.db.commit(*(emit("mails", key) for key in "abcde"))
        with concurrent.futures.ThreadPoolExecutor() as pool, self.db:
            loops = pool.map(loop, consumers)
            wait(lambda: not self.waiting(), 120, "the jobs")
        self.assertEqual((list(loops), b"".join(sorted(runs))), ([None, None], b"abcde"))

    # Regression: a transaction that read more than 8 contended keys never committed.
    def test_a_slow_transaction_is_not_starved(self):
        def write():
            for key in itertools.takewhile(lambda _: not stop.wait(0.02), itertools.cycle(keys)):
                self.db.put(key, "")

        def body(txn):
            txn.get_many(keys)
            time.sleep(0.2)
            txn.put("b", "done")
        keys, stop = [f"a{number}" for number in range(50)], threading.Event()
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.addCleanup(stop.set)
        writer = pool.submit(write)
        self.db.transact(body)
        self.assertEqual((self.db.get("b"), writer.done()), (b"done", False))

    def test_an_abandoned_message_comes_back(self):
        self.db.create_topic("mails", visibility=0.3)
        self.db.commit(emit("mails", "a"))
        first, second = itertools.islice(self.db.consume("mails", room=1), 2)
        self.assertEqual(first.id, second.id)

    # Regression: the client had answered the overdue message, so the node ignored the refusal as a duplicate.
    def test_a_late_refusal_counts(self):
        self.db.create_topic("mails", visibility=1, refusals_max=1)
        self.db.commit(emit("mails", "a"), emit("mails", "b"))
        with self.db.consume("mails", room=1) as consumer:
            overdue, following = next(consumer), next(consumer)
            overdue.refuse("bad")
            following.done()
        wait(lambda: not self.waiting(), 20, "the dead letter")

    # Regression: reads raised NotFound until the reload.
    def test_a_mirror_follows_a_swap(self):
        self.cluster.create(other := self.name + "-new")
        self.enterContext(lightcone.connect(self.url() + "-new", timeout=120)).put("new", "")
        with self.db.mirror() as mirror:
            cli("keyspace", "alter", other, "--name", self.name, "--replace", address=self.cluster.addresses)
            wait(lambda: "new" in mirror, 60, "the reload")

    def test_a_mirror_takes_bounds(self):
        self.db.commit(*(put(key, "") for key in "abd"))
        with self.db.mirror(start="b", end="d") as mirror:
            mirror.wait_for(self.db.commit(*(put(key, "") for key in "acd")))
            self.assertEqual(list(mirror), [b"b", b"c"])
        self.assertRaises(InvalidArgument, self.db.mirror, "a", start="b")

    def test_an_acknowledgment_survives_a_failover_and_an_exit(self):
        self.db.commit(emit("mails", "a"), emit("mails", "a"))
        relay = self.relay()
        with lightcone.connect(self.url(relay.address, self.cluster.nodes[1].rpc)) as db, db.consume("mails") as consumer:
            message = next(consumer)
            relay.close()
            message.done()
        run(sys.executable, "-c", f"import lightcone; consumer = lightcone.connect({self.url()!r}).consume('mails'); next(consumer).done()")
        self.assertEqual(self.waiting(), [])

    def test_a_mirror_resynchronizes_expires_keys_and_reports_failures(self):
        relay = self.relay()
        db = self.enterContext(lightcone.connect(self.url(relay.address), timeout=120))
        self.db.commit(put("k1", "1"), put("other", ""))
        mirror = db.mirror("k")
        self.assertEqual(mirror, {b"k1": b"1"})
        relay.rules["Watch"] = iter([refusal("SNAPSHOT_TOO_OLD")])
        wait(lambda: relay.calls["Scan"] > 1, 60, "the second scan")
        mirror.wait_for(self.db.commit(lightcone.delete("k1"), put("k2", "2"), put("k3", "3", ttl=0.5)) + (500_000 << 12) + 4096)
        self.assertEqual(mirror, {b"k2": b"2"})
        relay.rules["Watch"] = itertools.repeat(refusal("PERMISSION_DENIED"))
        self.assertRaises(lightcone.PermissionDenied, mirror.wait_for, 2**63)
        self.assertRaises(lightcone.PermissionDenied, mirror.get, "k2")
        db.close()
        self.assertRaises(lightcone.Cancelled, len, mirror)


class EarlyExitTest(JobCase):
    def attempts(self, count, written, **options):
        """Returns how often a transaction runs that takes `count` rows while another one writes a key."""
        def take(txn):
            runs.append(txn.get("a", for_update=True))
            txn.add("n", 1)
            txn.put("q3", "own", ttl=3600)
            txn.get_many(["b", "q3"])
            for row in itertools.islice(txn.scan("q", **options), count):
                txn.delete(row.key)
            if len(runs) == 1:
                outside(self.db.put, written, "")
        runs = []
        self.db.delete_range("a", "z")
        self.db.commit(*(put(key, "") for key in ("q2", "q4", "q6")))
        self.db.transact(take)
        self.assertEqual(self.db.get("n"), b"1")
        return len(runs)

    # Regression: the whole page conflicted.
    def test_unread_rows_do_not_conflict(self):
        self.assertEqual([self.attempts(1, "q2\0"), self.attempts(2, "q4", limit=3), self.attempts(4, "q7"), self.attempts(1, "q5", reverse=True)],
                         [1] * 4)

    def test_every_row_of_a_received_page_conflicts_but_nothing_beyond_it(self) -> None:
        def take(txn: lightcone.Transaction) -> None:
            pages.append(next(txn.scan_pages("q", limit=2)))
            txn.put("a", "")
            if len(pages) == 1:
                outside(self.db.put, written, "")
        self.db.commit(*(put(key, "") for key in ("q2", "q4", "q6")))
        for written, runs in (("q4", 2), ("q7", 1)):
            pages: list[list[tuple[bytes, bytes]]] = []
            self.db.transact(take)
            self.assertEqual(pages, [[(b"q2", b""), (b"q4", b"")]] * runs)

    def test_everything_that_was_read_conflicts(self):
        for count, written in ((1, "q1"), (1, "q2"), (2, "q25"), (1, "b"), (5, "q7")):
            self.assertGreater(self.attempts(count, written), 1, written)
        self.assertGreater(self.attempts(2, "q5", reverse=True), 1)

    def test_asyncio_stops_in_a_later_page(self):
        async def take(txn):
            async for row in txn.scan("q"):
                if row.key == b"q1001":
                    break
            txn.put("a", "")
            outside(self.db.put, written.pop(0), "")

        async def main():
            async with lightcone.aio.connect(self.url(), timeout=120) as db:
                await db.transact(take)
        written = ["q0500", "q1001", "q1002"]
        self.db.commit(*(put(f"q{number:04}", "") for number in range(1003)))
        asyncio.run(main())
        self.assertEqual(written, [])

    def test_unread_rows_cannot_be_read_after_the_commit(self):
        def take(txn):
            txn.put("a", next(rows := txn.scan("q")).key)
            return [rows]
        self.db.commit(put("q1", ""), put("q2", ""))
        self.assertRaisesRegex(lightcone.FailedPrecondition, "has ended", next, *self.db.transact(take))


class DefaultTtlTest(JobCase):
    # Regression: only the CLI warned.
    def test_a_counter_without_a_ttl_warns_once(self):
        db = self.enterContext(lightcone.connect(self.url(), timeout=120))
        with self.assertNoLogs("lightcone"):
            db.add("a", 1)
            db.add("a", 1)
        for number, write in enumerate((db.add, db.increment, db.set_counter, lambda *args: db.transact(lambda txn: txn.add(*args)))):
            db.keyspace = f"{self.name}-{number}"
            self.db.create_keyspace(db.keyspace, ttl=3600)
            with self.assertNoLogs("lightcone"):
                db.commit(put("b", ""), lightcone.add("c", 1, ttl=60))
            with self.assertLogs("lightcone") as logs:
                write("a", 1)
                write("a", 1)
            self.assertEqual([f'"{db.keyspace}" does not apply' in line for line in logs.output], [True])


class ForkTest(JobCase):
    # Regression: children hung in their first call, and a parent with a watch crashed.
    def test_a_child_works_or_raises_and_leaves_the_parent_alone(self):
        program = """
            import os, signal, sys, lightcone

            def fork(*calls):
                if child := os.fork():
                    assert os.waitpid(child, 0)[1] == 0
                    return
                signal.alarm(40)
                for call in calls:
                    try:
                        call()
                        print("works", flush=True)
                    except lightcone.FailedPrecondition as error:
                        print("fork" in str(error) and "raises", flush=True)
                sys.exit()  # runs the parent's `with` blocks and finalizers

            def own():
                with lightcone.connect(sys.argv[1]) as other:
                    other.get("a")

            with lightcone.connect(sys.argv[1]) as db:
                fork(lambda: db.commit(lightcone.emit("mails", "a")))
                with db.watch("w") as watch, db.mirror("w") as mirror, db.consume("mails") as consumer, db.lock("l", ttl=600) as lock:
                    watch.start()
                    message = next(consumer)
                    fork(own, lambda: db.get("a"), lambda: len(mirror), lambda: list(watch), message.done)
                    mirror.wait_for(db.commit(lightcone.put("w", "parent"), when=[lock.condition]))
                    print(next(iter(watch)).value.decode(), flush=True)
            fork(own)
            own()
            fork(own)
            """
        output = run(sys.executable, "-c", textwrap.dedent(program), self.url())
        self.assertEqual(output.split(), ["works", *["raises"] * 5, "parent", "works", "works"])

    # Regression: gRPC's fork handler deadlocked with its own threads.
    def test_the_parent_survives_forks_during_calls(self):
        program = """
            import contextlib, os, signal, socket, threading
            {}
            import lightcone

            def call():
                db = lightcone.connect(f"lightcone://127.0.0.1:{{refusing.getsockname()[1]}}/x")
                with contextlib.suppress(lightcone.LightconeError):
                    db.get("a", timeout=0.003)
                return db

            def churn():
                while True:
                    call().close()

            refusing = socket.socket()
            refusing.bind(("127.0.0.1", 0))
            db = call()
            threading.Thread(target=churn, daemon=True).start()
            for _ in range({}):
                signal.alarm(20)
                if not os.fork():
                    os._exit(0)
                assert os.wait()[1] == 0
            os._exit(0)
            """
        for setup, forks in (("import grpc", 200), (GRPC_STARTED, 60), (FORK_SUPPORT, 10)):
            environment = dict(os.environ)  # without what this process passed to putenv
            run(sys.executable, "-c", textwrap.dedent(program).format(setup, forks), env=environment)

    # Regression: gRPC shut down between two connection attempts, and aborted the parent if it forked just then.
    def test_grpc_keeps_running_until_the_database_is_closed(self):
        program = """
            import contextlib, socket
            import lightcone
            from lightcone import fork

            refusing = socket.socket()
            refusing.bind(("127.0.0.1", 0))
            db = lightcone.connect(f"lightcone://127.0.0.1:{refusing.getsockname()[1]}/x")
            with contextlib.suppress(lightcone.LightconeError):
                db.get("a", timeout=0.1)
            fork.wait_for_shutdown()
            assert not fork._has_shut_down()
            """
        run(sys.executable, "-c", textwrap.dedent(program))

    # Regression: on a busy machine, gRPC's fork handler deadlocked on work that gRPC's threads had not started yet.
    def test_a_fork_waits_only_for_the_threads_of_grpc(self):
        program = f"""
            import ctypes, os, sys, threading, time
            {GRPC_STARTED}
            import lightcone

            lightcone.fork_guard._BUSY_MAX = 120
            libc, lock, released = ctypes.CDLL(None), ctypes.byref(ctypes.c_int()), threading.Event()
            with lightcone.connect(sys.argv[1]) as db:
                db.get("a")
                libc.pthread_spin_init(lock, 0)
                libc.pthread_spin_lock(lock)
                assert libc.pthread_create(ctypes.byref(thread := ctypes.c_ulong()), None, libc.pthread_spin_lock, lock) == 0
                while lightcone.fork.has_busy_threads():
                    assert time.clock_gettime(time.pthread_getcpuclockid(thread.value)) < 3, "mistaken for a thread of gRPC"
                assert libc.pthread_setname_np(thread, b"grpc_busy") == 0
                threading.Timer(1, lambda: (released.set(), libc.pthread_spin_unlock(lock))).start()
                if not os.fork():
                    os._exit(not released.is_set())
                assert os.wait()[1] == 0, "forked too early"
            """
        run(sys.executable, "-c", textwrap.dedent(program), self.url(), env=dict(os.environ))

    # Regression: after a warning, the child hung in gRPC's fork handler.
    def test_fork_warns_if_the_handlers_cannot_be_turned_off(self):
        program = """
            import os, signal, subprocess, sys, threading
            {}
            import lightcone

            def fork():
                if not (child := os.fork()):
                    os._exit(0)
                assert os.waitpid(child, 0)[1] == 0

            def start_children():
                for start in (fork, lambda: subprocess.check_call("true", preexec_fn=os.getpid), lambda: subprocess.check_call("true")):
                    try:
                        start()
                        print("works")
                    except lightcone.FailedPrecondition as error:
                        print("GRPC_ENABLE_FORK_SUPPORT" in str(error) and "raises")
                    db.get("a")

            signal.alarm(60)
            with lightcone.connect(sys.argv[1]) as db:
                db.get("a")
                start_children()
                with db.watch("w") as watch:
                    watch.start()
                    reader = threading.Thread(target=lambda: print(next(iter(watch)).value.decode()))
                    reader.start()
                    start_children()
                    db.put("w", "parent")
                    reader.join()
            """
        for setup, with_watch in (("", "works"), (GRPC_STARTED, "works"), (FORK_SUPPORT, "raises")):
            output = run(sys.executable, "-c", textwrap.dedent(program).format(setup), self.url(), env=dict(os.environ))
            self.assertEqual(output.split(), [*["works"] * 3, with_watch, with_watch, "works", "parent"], setup)


if __name__ == "__main__":
    unittest.main()
