# SPDX-License-Identifier: Apache-2.0
"""What the conformance suite cannot express for Python: unfinished transactions, overdue handlers, gevent, times, JSON and subspaces."""
import asyncio
import concurrent.futures
import contextlib
import datetime
import itertools
import math
import os
import sys
import threading
import unittest
from unittest import mock

import grpc

import lightcone
from cluster import wait
from job_case import JobCase
from library_case import outside, run
from lightcone import FailedPrecondition, InvalidArgument, Subspace, emit, put, put_json
from lightcone.failback import Failback
from stubs import pb


class LocalTest(unittest.TestCase):
    # Regression: east of UTC, utcnow() plus 30 minutes silently deleted the key.
    def test_an_ambiguous_time_is_refused(self):
        naive, db = datetime.datetime(2040, 1, 1), lightcone.connect("lightcone://127.0.0.1:1/none")
        for name, call in (("expires_at", lambda time: put("k", "", expires_at=time)), ("not_before", lambda time: emit("t", "k", not_before=time)),
                           ("at", lambda time: db.scan(at=time)), ("after", lambda time: db.watch(after=time))):
            self.assertRaisesRegex(lightcone.InvalidArgument, f"{name} is a datetime without a time zone", call, naive)
            call(naive.astimezone())

    # Regression: the worker waited forever for tasks that were canceled before their first step.
    def test_a_program_exits_right_after_starting_a_worker(self):
        program = """if True:
            import asyncio, faulthandler, lightcone.aio
            async def main():
                asyncio.create_task(lightcone.aio.connect("lightcone://127.0.0.1:1/none").work("mails", print))
            faulthandler.dump_traceback_later(30, exit=True)
            asyncio.run(main())"""
        run(sys.executable, "-c", program)

    def test_subspaces(self):
        users = Subspace("user")
        key = users.subspace("ann").key(1)
        self.assertEqual((key, users.unpack(key)), (lightcone.pack(("user", "ann", 1)), ("ann", 1)))
        self.assertEqual([users.contains(it) for it in (key, ("user",), ("users",), ("user\0",), "user")], [True, True, False, False, False])
        self.assertRaises(InvalidArgument, users.unpack, ("user\0", 1))

    def test_a_node_that_keeps_failing_is_tried_less_often(self):
        failback, returns = Failback(), []
        failback.on_failover(0)
        for now in range(100):
            if failback.starts_probe(now) and failback.on_probe(True, now):
                returns.append(now)
                failback.on_failover(now)
        self.assertEqual(returns, [6, 18, 42, 90])


class ValuesTest(JobCase):
    def test_json_values(self):
        db, users, ann = self.db, Subspace("user"), {"name": "Änn", "tags": [1, None]}
        db.put_json(users.key(1), ann)
        db.commit(put_json(users.key(2), 2, ttl=3600), put("text", "ann"))
        db.transact(lambda txn: txn.put_json(users.key(3), txn.get_json(users.key(2)) + 1))
        self.assertEqual((db.get(users.key(1)).decode(), db.get_json("none")), ('{"name":"Änn","tags":[1,null]}', None))
        self.assertEqual({users.unpack(key): users.decode(value) for key, value in db.scan(users.prefix)}, {(1,): ann, (2,): 2, (3,): 3})
        self.assertRaisesRegex(InvalidArgument, '"text" is not JSON', db.get_json, "text")
        for value in (math.nan, {1}, b""):
            self.assertRaises(TypeError, db.put_json, "k", [value])

    def test_dead_letters_can_be_requeued_and_dropped(self):
        db = self.db
        db.create_topic("mails", refusals_max=1)
        db.commit(*(emit("mails", key, key) for key in ("a", "ab", "x")))
        with db.consume("mails") as consumer:
            for message in itertools.islice(consumer, 3):
                message.refuse("bad")
        wait(lambda: db.backlog("mails").dead == 3, 60, "the dead letters")
        self.assertEqual([it.payload for it in db.dead_letters("mails", "a")], [b"a"])
        self.assertEqual([db.requeue_dead_letters("mails", "a"), db.drop_dead_letters("mails"), db.drop_dead_letters("mails")], [1, 2, 0])
        self.assertEqual((self.waiting(), db.backlog("mails")[:2]), ([b"a"], (1, 0)))
        self.assertRaises(lightcone.NotFound, db.backlog, "none")

    def test_a_range_is_cleared_across_shards(self):
        self.db.commit(*(put(f"{letter}{number}", "") for letter in "aix" for number in range(700)))
        self.assertEqual((self.db.clear_range("a1", "x99"), [row.key for row in self.db.scan()]), (2098, [b"a0", b"x99"]))


class UnfinishedTest(JobCase):
    # Regression: the debit committed without its credit.
    def test_asyncio_rolls_back(self):
        async def credit(txn):
            txn.put("credit", await txn.get("a") or "")

        async def forgets_await(txn):
            leftovers.append(txn.get("a"))

        async def forgets_a_document(txn):
            leftovers.append(collections[0].within(txn).put(1, {}))

        async def creates_a_task(txn):
            tasks.append(asyncio.create_task(credit(txn)))

        async def leaves_a_read(txn):
            await creates_a_task(txn)
            await asyncio.sleep(0)

        async def leaves_a_scan(txn):
            tasks.append(asyncio.ensure_future(anext(txn.scan(), None)))
            await asyncio.sleep(0)

        async def cancels_a_read(txn):
            asyncio.create_task(txn.get("a")).cancel()

        async def main():
            async with lightcone.aio.connect(self.url(), timeout=120) as db:
                await db.transact(cancels_a_read)
                collections.append(db.collection("users"))
                for mistake in (forgets_await, forgets_a_document, creates_a_task, leaves_a_read, leaves_a_scan):
                    with self.subTest(mistake.__name__), self.assertRaisesRegex(FailedPrecondition, "rolled back.*await"):
                        await db.transact(lambda txn: txn.put("debit", "") or mistake(txn))
                await asyncio.gather(*tasks, return_exceptions=True)
                self.assertEqual(await db.count(), 0)
                await db.transact(lambda txn: asyncio.gather(credit(txn), txn.get_json("none")))
        leftovers, tasks, collections = [], [], []
        asyncio.run(main())
        for leftover in leftovers:
            leftover.close()
        self.assertEqual(dict(self.db.scan()), {b"credit": b""})

    def test_a_thread_that_is_still_reading_rolls_back(self):
        def body(txn):
            txn.put("debit", "")
            pool.submit(txn.get, "a")
            wait(lambda: relay.harms, 60, "the read")
        relay, pool = self.relay(), self.enterContext(concurrent.futures.ThreadPoolExecutor())
        relay.rules["Transact.get"] = iter([relay.freezes])
        with lightcone.connect(self.url(relay.address), timeout=120) as db:
            self.assertRaisesRegex(FailedPrecondition, "rolled back.*threads", db.transact, body)
        self.assertEqual(self.db.count(), 0)

    # Regression: a write was accepted while the commit was in flight, and then dropped.
    def test_a_write_during_the_commit_raises(self):
        def write_late(forward, context):
            try:
                escaped[0].put("late", "")
            except FailedPrecondition as error:
                escaped.append(error.status)
            return forward()
        relay, escaped = self.relay(), []
        relay.rules["Transact.commit"] = iter([write_late])
        with lightcone.connect(self.url(relay.address), timeout=120) as db:
            db.transact(lambda txn: escaped.append(txn) or txn.put("a", ""))
        self.assertEqual((escaped[1:], dict(self.db.scan())), (["FAILED_PRECONDITION"], {b"a": b""}))


class OverdueTest(JobCase):
    """Regression: a hung job took every slot in turn, and nothing was reported."""

    def setUp(self):
        super().setUp()
        self.db.create_topic("mails", visibility=1)
        self.db.commit(emit("mails", "hangs", "hangs"))
        self.errors = []

    def on_error(self, error, message):
        if message.key == b"hangs":
            self.errors.append(type(error))
            self.db.commit(emit("mails", "sound"))

    def work(self):
        stop, end = threading.Event(), threading.Event()
        self.addCleanup(end.set)
        self.db.work("mails", lambda message: end.wait() if message.key == b"hangs" else stop.set(), keepalive=1, stop=stop, on_error=self.on_error)

    def test_a_thread_loses_its_slot(self):
        self.work()
        self.assertEqual((set(self.errors), b"hangs" in self.waiting()), ({lightcone.DeadlineExceeded}, True))

    def test_too_many_hung_threads_are_an_error(self):
        with mock.patch("lightcone.worker._OVERDUE_MAX", 0):
            self.assertRaisesRegex(lightcone.ResourceExhausted, "overdue", self.work)

    def test_a_task_is_canceled(self):
        async def handle(message):
            if message.key == b"sound":
                return stop.set()
            try:
                await asyncio.Event().wait()
            except BaseException as error:  # Regression: returning acknowledged the unfinished job.
                ends.append(type(error))

        async def main():
            async with lightcone.aio.connect(self.url(), timeout=120) as db:
                await db.work("mails", handle, keepalive=1, stop=stop, on_error=self.on_error)
                self.assertEqual((set(self.errors), set(ends)), ({lightcone.DeadlineExceeded}, {asyncio.CancelledError}))
        stop, ends = asyncio.Event(), []
        asyncio.run(main())
        self.assertIn(b"hangs", self.waiting())

    # Regression: returning acknowledged the unfinished job.
    def test_a_handler_that_swallows_the_workers_cancellation_is_run_again(self):
        async def main():
            async def handle(message):
                worker.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await asyncio.Event().wait()
            async with lightcone.aio.connect(self.url(), timeout=120) as db:
                worker = asyncio.create_task(db.work("mails", handle))
                await asyncio.wait([worker])
        asyncio.run(main())
        self.assertEqual(self.waiting(), [b"hangs"])


class TransportTest(JobCase):
    # Regression: the first stream hung the process.
    def test_gevent(self):
        program = """if True:
            from gevent import monkey, pool
            monkey.patch_all()
            import threading, lightcone
            with lightcone.connect(timeout=120) as db, db.lock("lock"), db.mirror("k") as mirror:
                pool.Pool(20).map(lambda number: db.put(f"k{number}", ""), range(50))
                mirror.wait_for(db.commit(lightcone.emit("mails", "a")))
                stop = threading.Event()
                db.work("mails", lambda message: stop.set(), stop=stop)
                print(len(list(db.scan("k"))), db.transact(lambda txn: txn.count("k")), len(mirror))"""
        self.assertEqual(run(sys.executable, "-c", program, env={**os.environ, "LIGHTCONE_URL": self.url()}), "50 50 50\n")

    # Regression: gRPC woke each of them ten times a second, and a few hundred starved all calls.
    def test_waiting_greenlets_stay_asleep(self):
        program = """if True:
            from gevent import monkey
            monkey.patch_all()
            import gevent, greenlet, lightcone
            with lightcone.connect(timeout=120) as db:
                changes, wakes = db.watch("none"), []
                waiter = gevent.spawn(lambda: list(changes))
                gevent.sleep(2)
                greenlet.settrace(lambda event, pair: pair[1] is waiter and wakes.append(event))
                gevent.sleep(2)
                greenlet.settrace(None)
                assert not waiter.dead
                waiter.kill()
                print(len(wakes))"""
        self.assertLess(int(run(sys.executable, "-c", program, env={**os.environ, "LIGHTCONE_URL": self.url()})), 10)

    # Regression: the same happened to threads, if the process was short of CPU time.
    def test_threads_stay_asleep_while_their_calls_wait(self):
        def hold(forward, context):
            arrived.wait(120)
            released.wait(120)
            return forward()
        relay, arrived, released, calls = self.relay(), threading.Barrier(5), threading.Event(), []
        relay.rules["Commit"] = itertools.repeat(hold, 4)
        pool = concurrent.futures.ThreadPoolExecutor(4, initializer=sys.setprofile, initargs=[lambda frame, *_: calls.append(frame.f_code)])
        self.enterContext(mock.patch.multiple("lightcone.call", _ATTEMPT_TIMEOUT=120, _ATTEMPT_TIMEOUT_MAX=240))
        with lightcone.connect(self.url(relay.address), timeout=600) as db, pool:
            def is_quiet():
                calls.clear()
                released.wait(0.5)
                return not calls
            writes = [pool.submit(db.put, key, bytes(9000)) for key in "abcd"]
            try:
                arrived.wait(120)
                wait(is_quiet, 20, "sleeping threads")
            finally:
                released.set()
            self.assertEqual([it.exception() for it in writes], [None] * 4)

    # Regression: it was resent until the timeout, and then reported as an unreachable node.
    def test_a_proxys_413_is_final(self):
        relay = self.relay()
        relay.rules["Commit"] = itertools.repeat(lambda _, context: context.abort(grpc.StatusCode.UNKNOWN, "Received http2 header with status: 413"))
        with lightcone.connect(self.url(relay.address)) as db:
            self.assertRaisesRegex(lightcone.ResourceExhausted, "413", db.put, "a", "")
        self.assertEqual((relay.calls["Commit"], relay.calls["TxnStatus"]), (1, 0))

    def test_a_reset_after_a_megabyte_names_the_proxy(self):
        relay = self.relay()
        relay.rules["Transact.write"] = itertools.repeat(lambda _, context: context.abort(grpc.StatusCode.INTERNAL, "Received RST_STREAM"))
        with lightcone.connect(self.url(relay.address), timeout=5) as db:
            self.assertRaisesRegex(lightcone.LightconeError, "a proxy may limit", db.transact, lambda txn: txn.put("a", bytes(1 << 20)))

    def test_creating_a_topic_is_retried_although_the_node_cannot_advise_that(self):
        def in_doubt(forward, context):
            detail = pb.ErrorDetail(status="UNAVAILABLE", action=pb.ACTION_GIVE_UP)
            context.set_trailing_metadata([("lightcone-error-bin", detail.SerializeToString())])
            context.abort(grpc.StatusCode.UNAVAILABLE, "no leader")
        relay = self.relay()
        relay.rules["TopicCreate"] = iter([in_doubt])
        with lightcone.connect(self.url(relay.address), timeout=120) as db:
            self.assertTrue(db.create_topic("jobs"))

    def test_calls_queue_behind_a_full_window_but_locks_do_not(self):
        def hold(forward, context):
            held.append(context)
            released.wait(120)
            return forward()

        async def main():
            async with lightcone.aio.connect(self.url(relay.address), timeout=120) as db:
                reads = [asyncio.create_task(db.get("a")) for _ in range(6)]
                reads[:0] = [asyncio.create_task(db.transact(lambda txn: txn.get("a"))) for _ in range(2)]
                await asyncio.to_thread(wait, lambda: len(held) >= 4, 60, "full windows")
                with self.assertRaisesRegex(lightcone.DeadlineExceeded, "queue"):
                    await db.put("late", "", timeout=0.2)
                with self.assertRaisesRegex(lightcone.DeadlineExceeded, "queue"):
                    await db.transact(lambda txn: txn.put("late", ""), timeout=0.2)
                with self.assertRaisesRegex(lightcone.DeadlineExceeded, "queue"):
                    await anext(db.scan(timeout=0.2))
                reads.pop().cancel()
                await (await db.lock("lock")).release()
                released.set()
                self.assertEqual((await asyncio.gather(*reads), db._core.nodes.throttles.calls), ([None] * 7, 0))
        relay, released, held = self.relay(), threading.Event(), []
        self.addCleanup(released.set)
        relay.rules["Read"] = relay.rules["Transact.get"] = itertools.repeat(hold)
        with mock.patch.multiple("lightcone.throttle", CALLS_MAX=2, STALL=math.inf):
            asyncio.run(main())
        self.assertEqual(self.db.count(), 0)

    # Regression: calls that waited for one key filled the window, and stopped all others.
    def test_stalled_calls_do_not_hold_up_the_rest(self):
        def body(txn):
            txn.get("hot", for_update=True)
            writes = [pool.submit(self.db.put, "hot", bytes(size)) for size in (1, 1, 1, 9000, 9000)]
            wait(lambda: throttles.calls >= 3, 60, "a full window")
            self.assertEqual((outside(self.db.get, "cold"), [it for it in writes if it.done()]), (None, []))
        throttles = self.db._core.nodes.throttles
        with mock.patch.multiple("lightcone.throttle", CALLS_MAX=2, BYTES_MAX=9000), concurrent.futures.ThreadPoolExecutor(5) as pool:
            self.db.transact(body)
        self.assertEqual((throttles.calls, throttles.bytes), (0, 0))

    # Regression: the function that held a key queued behind the transactions that were waiting for that key.
    def test_calls_do_not_queue_behind_transactions(self):
        relay, held, released = self.relay(), threading.Event(), threading.Event()
        relay.rules["Transact.get"] = itertools.repeat(lambda forward, _: held.set() or released.wait(120) and forward())
        self.enterContext(mock.patch.multiple("lightcone.throttle", CALLS_MAX=1, STALL=math.inf))
        db = self.enterContext(lightcone.connect(self.url(relay.address), timeout=120))
        self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(db.transact, lambda txn: txn.get("hot"))
        self.addCleanup(released.set)
        self.assertTrue(held.wait(120))
        with mock.patch("lightcone.throttle.Flag", side_effect=AssertionError("the call was queued")):
            self.assertIsNone(db.get("cold"))

    # Regression: it waited behind the whole queue, so that a burst ended in unknown outcomes.
    def test_settling_goes_first(self):
        def note(forward, context):
            reads_before.append(relay.calls["Read"])
            return forward()

        def refuse(forward, context):
            context.set_trailing_metadata([("lightcone-error-bin", pb.ErrorDetail(status="PERMISSION_DENIED").SerializeToString())])
            context.abort(grpc.StatusCode.PERMISSION_DENIED, "")

        async def main():
            async def read():
                while not put.done():
                    await db.get("a")
            async with lightcone.aio.connect(self.url(relay.address), timeout=120) as db:
                put = asyncio.create_task(db.put("a", ""))
                await asyncio.gather(put, *(read() for _ in range(20)))
        relay, reads_before = self.relay(), []
        relay.rules["Commit"] = iter([lambda forward, context: (forward(), context.abort(grpc.StatusCode.UNAVAILABLE, "")),
                                      lambda *arguments: note(lambda: refuse(*arguments), None), note])
        with mock.patch.multiple("lightcone.throttle", CALLS_MAX=1, STALL=math.inf):
            asyncio.run(main())
        self.assertEqual(reads_before[1] - reads_before[0], 1)

    # Regression: open transactions used up the connection's streams, so their functions' calls never got through.
    def test_open_transactions_are_bounded(self):
        def body(txn):
            txn.get("a")
            self.assertRaisesRegex(lightcone.DeadlineExceeded, "queue", outside, lambda: db.transact(lambda other: other.get("a"), timeout=0.2))
        with mock.patch("lightcone.throttle.WITH_STALLED_MAX", 1), lightcone.connect(self.url(), timeout=120) as db:
            db.transact(lambda txn: (txn.get("a"), outside(db.get, "a"), list(outside(db.scan))))
            db.transact(body)
            self.assertEqual(db._core.nodes.throttles.transactions.calls, 0)


if __name__ == "__main__":
    unittest.main()
