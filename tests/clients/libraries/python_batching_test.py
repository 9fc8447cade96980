# SPDX-License-Identifier: Apache-2.0
"""Batch streams in Python, with threads, signals, cancellation, fork, gevent and exit. The conformance suite covers the common rules."""
import asyncio
import concurrent.futures
import contextlib
import gc
import itertools
import os
import queue
import signal
import subprocess
import sys
import textwrap
import threading
import time
import unittest
from unittest import mock

import lightcone
from cluster import wait
from job_case import JobCase
from lightcone import aio, encoding, runtime_threads
from lightcone import lightcone_pb2 as pb
from lightcone.page import Page
from lightcone.row import row_of

PYTHON = os.environ.get("LIGHTCONE_TEST_PYTHON", sys.executable)  # runs the programs of ProcessTest


def increment(txn):
    txn.put("n", str(int(txn.get("n") or 0) + 1))


class CodecTest(unittest.TestCase):
    def test_requests_match_protobufs(self):
        for size in (0, *range(115, 130), *range(16370, 16386), 1 << 21):
            data, txn_id, hlc = b"%" * size, os.urandom(16), 2**64 - 1 - size
            self.assertEqual(pb.ReadRequest.FromString(encoding.address("shop", 0) + encoding.get(data, hlc)),
                             pb.ReadRequest(keyspace="shop", keys=[data], hlc=hlc))
            for key, value in ((b"k", data), (data, b"")):
                self.assertEqual(pb.CommitRequest.FromString(encoding.address("shop", 7) + encoding.put(key, value, txn_id, hlc)),
                                 pb.CommitRequest(keyspace="shop", keyspace_id=7, txn_id=txn_id, mutations=[lightcone.put(key, value)], hlc=hlc))

    def test_columns_match_rows_whichever_fields_are_empty(self):
        def variants(number):
            fields = {"value": b"v%d" % number, "version": 10 + number, "expires_at": 20 + number, "others": [pb.OtherValue(value=b"o")]}
            return [pb.ScanRow(key=b"k%d" % number, **dict(some)) for count in range(5) for some in itertools.combinations(fields.items(), count)]

        def details(rows):
            return [(type(row), *row, row.version, row.expires_at, row.others) for row in rows]
        for rows in ((), *itertools.product(variants(1), variants(2))):
            page = Page(pb.ScanResponse(rows=rows, resume=b"next").SerializeToString())
            self.assertEqual((details(page.rows), page.response.resume), (details(row_of(row.key, row) for row in rows), b"next"))
            self.assertEqual([(type(pair), *pair) for pair in page.pairs], [(tuple, row.key, row.value) for row in rows])


class BatchCase(JobCase):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, LIGHTCONE_BATCH="always"))
        self.proxy = self.relay()

    def connect(self):
        return self.enterContext(lightcone.connect(self.url(self.proxy.address), timeout=120))

    def finalize_on_receiver(self, db, finalize):
        class Session:
            def __del__(self):
                results.put(finalize())

        def collect(_):
            session = Session()
            session.cycle = session
            del session
            gc.collect()

        def held(forward, context):
            released.wait(60)
            return forward()
        results, released = queue.SimpleQueue(), threading.Event()
        self.enterContext(mock.patch("lightcone.call._ATTEMPT_TIMEOUT", 40))
        self.enterContext(mock.patch("lightcone.throttle.Throttles.calls", 16))
        db.put("a", "1")
        self.proxy.rules["Hello"] = iter([held])
        hello = db._core.nodes.take().channel._channel.unary_unary("/lightcone.v1.Data/Hello").future(b"")
        hello.add_done_callback(collect)  # gRPC calls it on that thread.
        released.set()
        return results.get(timeout=30)

    def assert_all_batched(self):
        self.assertEqual(set(self.proxy.calls) - {"Hello"}, {"Batch"})


class SoloTest(BatchCase):
    def test_threads_get_their_own_replies_while_streams_are_replaced(self):
        def work(number):
            key = f"k{number:02}".encode()
            db.put(key, key)
            db.transact(lambda txn: txn.put(key, txn.get(key) + b"!"))
            self.assertEqual((db.get(key), list(db.scan(key))), (key + b"!", [(key, key + b"!")]))
        db = self.connect()
        with mock.patch("lightcone.batch._SENT_MAX", 500), concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(work, range(32)))
        self.assert_all_batched()
        self.assertGreater(self.proxy.calls["Batch"], 5)
        wait(lambda: all(it.name != "lightcone-batch" for it in threading.enumerate()), 60, "the end of idle streams")

    def test_an_interrupt_ends_only_its_own_call(self):
        def interrupt(forward, context):
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            interrupted.wait(60)
            return forward()

        def body(txn):
            attempts.append(txn.get("a"))
            self.proxy.rules["Batch"] = iter([interrupt])
            with lightcone.outside_transaction():
                self.assertRaises(KeyboardInterrupt, db.get, "a")
            interrupted.set()
            txn.put("b", "1")
        db, interrupted, attempts = self.connect(), threading.Event(), []
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, signal.default_int_handler))
        db.transact(body)
        self.assertEqual((db.get("b"), attempts), (b"1", [None]))

    def test_a_silent_stream_times_out_or_ends_at_close(self):
        db = self.connect()
        self.proxy.rules["Batch"] = iter([self.proxy.freezes])
        with mock.patch("lightcone.call._ATTEMPT_TIMEOUT", 0.2):
            self.assertEqual(db.increment("c"), 1)
        self.proxy.rules["Batch"] = iter([self.proxy.freezes] * 100)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            read = pool.submit(db.get, "a")
            wait(lambda: self.proxy.harms > 1, 60, "the read")
            db.close()
            self.assertRaises(lightcone.Cancelled, read.result, 60)


class SharedTest(SoloTest):
    """As with a version of gRPC whose private API has changed."""

    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch("lightcone.pipe_threads.Solo", side_effect=AttributeError))

    # Regression: the finalizer waited for its own thread, which held up all calls until they timed out.
    def test_a_finalizer_can_make_a_call_on_the_thread_that_receives_replies(self):
        db = self.connect()
        self.assertEqual(self.finalize_on_receiver(db, lambda: db.get("a")), b"1")

    # Regression: canceling discarded the commit's reply, but kept the node's trailers, which say that what has no reply was not applied.
    def test_a_commit_whose_reply_is_unread_at_close_is_in_doubt(self):
        db, closed, calls = self.connect(), threading.Event(), []
        self.enterContext(mock.patch("lightcone.call._ATTEMPT_TIMEOUT", 60))
        self.enterContext(mock.patch("lightcone.batch.Batch.on_message", lambda *_: closed.wait(60)))
        self.proxy.rules["Batch"] = iter([self.proxy.passes, self.proxy.passes, self.proxy.overloaded(0)])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for call in (db.get, db.increment, db.get):
                calls.append(pool.submit(call, "n"))
                wait(lambda: sum(step.name == "Batch" for step in self.proxy.steps) == len(calls), 60, "the reply")
            time.sleep(0.2)  # for the trailers
            db.close()
            closed.set()
        self.assertEqual((self.db.get("n"), type(calls[1].exception())), (b"1", lightcone.UnknownOutcome))


class ChoiceTest(BatchCase):
    def test_a_collection_on_another_thread_does_not_stop_batching(self):
        class Session:
            def __del__(self):
                began.set()
                ended.wait(60)

        def collect():
            session = Session()
            session.cycle = session
            del session
            while not began.is_set():
                gc.collect()
        db, began, ended = self.connect(), threading.Event(), threading.Event()
        gc.disable()
        self.addCleanup(gc.enable)
        self.addCleanup(ended.set)
        threading.Thread(target=collect).start()
        began.wait(60)
        db.get("a")
        self.assertNotIn("Read", [step.name for step in self.proxy.steps])

    def test_a_lone_caller_needs_no_shared_stream(self):
        with mock.patch("lightcone.pipe_threads.Shared", side_effect=AssertionError):
            self.connect().transact(increment)
        self.assert_all_batched()

    # Regression: KeyboardInterrupt in Condition.__exit__ left the channel locked, and the threads of its streams hung.
    def test_the_channels_lock_is_released_without_interruptible_code(self):
        channel, frames = self.db._core.nodes.take().channel, []
        sys.setprofile(lambda frame, *_: frames.append(frame.f_code.co_name))
        channel.is_connected()
        sys.setprofile(None)
        self.assertEqual({"is_connected", "__enter__", "__exit__"} & set(frames), {"is_connected"})

    def test_a_channel_knows_whether_it_is_connected(self) -> None:
        channel = runtime_threads.Threads().channel(self.proxy.address, None, [], print)
        self.addCleanup(channel.close)
        self.assertFalse(channel.is_connected())
        self.db.get("a")
        self.assertTrue(self.db._core.nodes.take().channel.is_connected())

    # Regression: the garbage collector closed a scan inside gRPC, which deadlocked with a thread that was starting a call.
    def test_a_scan_can_end_while_a_call_waits_for_the_channels_lock(self):
        def is_connected():
            pool.submit(rows.close).result(20)
            return True
        self.db.put("a", "1")
        rows = self.db.scan("a", traceparent=f"00-{1:032}-{1:016}-01")  # not batched
        next(rows)
        with concurrent.futures.ThreadPoolExecutor() as pool, mock.patch.object(self.db._core.nodes.take().channel, "is_connected", is_connected):
            self.assertEqual(self.db.get("a"), b"1")

    # Regression: they joined the shared stream, whose replies their own thread had to receive.
    def test_a_finalizer_can_scan_and_transact_on_the_thread_that_receives_replies(self):
        def finalize():
            db.transact(increment)
            return list(db.scan("n"))
        db = self.connect()
        self.assertEqual(self.finalize_on_receiver(db, finalize), [(b"n", b"1")])

    def test_locks_traces_and_large_requests_keep_their_own_calls(self):
        db = self.connect()
        db.lock("lock", ttl=600).release()
        db.get("a", traceparent=f"00-{'1' * 32}-{'2' * 16}-01")
        db.put("a", bytes(5000))
        db.transact(lambda txn: txn.put("a", bytes(70000)))
        self.assertNotIn("Batch", self.proxy.calls)

    def test_the_node_chosen_by_spreading_stays_the_first_choice(self):
        def uses(relay):
            relay.steps.clear()
            db.get("a")
            return any(step.name == "Batch" for step in relay.steps)
        other = self.relay()
        self.enterContext(mock.patch.multiple("lightcone.spread", AFTER_CALLS=3, _SLACK=60, _TIMEOUT=60))
        self.enterContext(mock.patch("lightcone.failback._INTERVAL_MIN", 0.1))
        self.enterContext(mock.patch("random.SystemRandom.sample", return_value=[other.address]))
        with lightcone.connect(self.url(self.proxy.address, other.address), timeout=120) as db:
            wait(lambda: uses(other), 60, "the move")
            other.rules["Batch"] = iter([other.fails])
            self.assertTrue(uses(self.proxy))
            wait(lambda: uses(other), 60, "the return")

    # Regression: a short-lived clone changed the first choice of its database.
    def test_a_clone_does_not_spread(self):
        self.enterContext(mock.patch("lightcone.spread.AFTER_CALLS", 2))
        db = self.enterContext(lightcone.connect(self.url(self.proxy.address, self.relay().address), timeout=120))
        original = self.enterContext(contextlib.closing(db._core.nodes))
        for nodes, spreads in ((original, True), (original.clone(), False)):
            db._core.nodes = nodes
            with mock.patch.object(nodes.runtime, "spawn") as spawn:
                self.assertEqual([db.get("a") for _ in range(4)], [None] * 4)
            self.assertEqual(mock.call(mock.ANY, "spread") in spawn.mock_calls, spreads)


class InterruptTest(BatchCase):
    def interrupts(self, call):
        """Repeats the call, and interrupts it at each point around the queues where Python could run a signal handler."""
        def hook(frame, event, _):
            if event in ("call", "c_return") and frame.f_globals.get("__name__") in modules and next(points) == chosen:
                raise KeyboardInterrupt
        modules = {f"lightcone.{name}" for name in ("throttle", "call", "wire", "runtime")}
        call()
        for chosen in itertools.count():
            points = itertools.count()
            try:
                sys.setprofile(hook)
                call()
                break
            except KeyboardInterrupt:
                yield
            finally:
                sys.setprofile(None)
        self.assertGreater(chosen, 20)

    def test_a_call_frees_its_slot_at_once(self):
        throttles = self.db._core.nodes.throttles
        for _ in self.interrupts(lambda: self.db.get("a")):
            self.assertEqual((throttles.calls, throttles.bytes), (0, 0))

    def test_scans_and_transactions_leak_no_slot(self):
        db = self.enterContext(lightcone.connect(self.url(), timeout=120))
        throttles = db._core.nodes.throttles
        for call in (lambda: list(db.scan()), lambda: db.transact(lambda txn: txn.get("a"))):
            list(self.interrupts(call))
            gc.collect()
            call()
            self.assertEqual((throttles.calls, throttles.transactions.calls), (0, 0))


class AsyncioTest(BatchCase):
    # Regression: a node stops reading a stream that has 4,096 pending items, so the commit that they waited for never arrived.
    def test_a_full_stream_takes_no_more_calls(self):
        async def main():
            async with aio.connect(self.url(self.proxy.address), timeout=120) as db:
                await db.put("a", "1")
                self.assertEqual(await asyncio.gather(*(db.get("a") for _ in range(12))), [b"1"] * 12)
        with mock.patch.multiple("lightcone.batch", _USERS_MAX=4, IDLE=60), mock.patch("lightcone.call._ATTEMPT_TIMEOUT", 60):
            asyncio.run(main())
        self.assertEqual(self.proxy.calls, {"Hello": 1, "Batch": 3})

    def test_both_halves_of_a_group_of_callers_resume(self):
        async def main():
            async with aio.connect(self.url(), timeout=120) as db, asyncio.timeout(60):
                await asyncio.gather(*(db.put(key, key) for key in keys))
                self.assertEqual(await asyncio.gather(*map(db.get, keys)), keys)
        keys = [b"k%d" % number for number in range(21)]
        with mock.patch("lightcone.runtime_asyncio._SPLIT_MIN", 1):
            asyncio.run(main())

    def test_cancellation_loses_no_row_keeps_no_lock_and_spares_other_calls(self):
        async def main():
            async with aio.connect(self.url(self.proxy.address), timeout=600) as db, asyncio.timeout(120):
                await db.put("a", "1")
                self.proxy.rules["Batch"] = iter([lambda forward, _: canceled.wait(60) and forward()])
                rows = db.scan("a")
                kept, *tasks = map(asyncio.ensure_future, (db.get("a"), db.get("b"), anext(rows), db.transact(lock)))
                await asyncio.sleep(0.1)
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)
                canceled.set()
                self.assertEqual([task.cancelled() for task in tasks], [True] * 3)
                self.assertEqual((await kept, await anext(rows), await db.transact(lock)), (b"1", (b"a", b"1"), None))
                self.assertIsNone(self.db.transact(lock))  # This blocks the loop.

        def lock(txn):
            return txn.get("x", for_update=True)
        canceled = threading.Event()
        asyncio.run(main())
        self.assert_all_batched()

    # Regression: canceled calls piled up until the node stopped reading their stream.
    def test_later_calls_do_not_wait_behind_a_canceled_one(self):
        async def main():
            async with aio.connect(self.url(self.proxy.address), timeout=600) as db, asyncio.timeout(30):
                stuck = asyncio.ensure_future(db.get("a"))
                await asyncio.to_thread(wait, lambda: self.proxy.harms, 30, "the read")
                stuck.cancel()
                await asyncio.wait([stuck])
                self.assertIsNone(await db.get("b"))
        self.proxy.rules["Batch"] = iter([self.proxy.freezes])
        with mock.patch("lightcone.call._ATTEMPT_TIMEOUT", 200):
            asyncio.run(main())

    def test_a_reply_that_arrives_while_the_loop_is_blocked_is_in_time(self):
        async def main():
            async with aio.connect(self.url(self.proxy.address), timeout=60) as db:
                read = asyncio.ensure_future(db.get("a"))
                await asyncio.to_thread(wait, lambda: any(step.name == "Batch" for step in self.proxy.steps), 60, "the reply")
                blocked.set()
                time.sleep(0.5)
                self.assertEqual((await read, self.proxy.calls["Batch"]), (None, 1))
        blocked = threading.Event()
        self.proxy.rules["Batch"] = iter([lambda forward, _: blocked.wait(60) and forward()])
        self.enterContext(mock.patch("lightcone.wire._time_left", return_value=lambda: 0 if blocked.is_set() else 60))
        self.enterContext(mock.patch("lightcone.runtime_asyncio._GRACE", 60))
        asyncio.run(main())


class ProcessTest(BatchCase):
    def check(self, program, output, setup="", **environment):
        done = subprocess.run([PYTHON, "-Wignore:This process", "-c",  # Python 3.12 warns about fork with threads.
                               f"{setup}\nimport asyncio, atexit, os, sys, lightcone.aio\n{textwrap.dedent(program)}"],
                              env={**os.environ, "LIGHTCONE_URL": self.url(self.proxy.address), **environment}, capture_output=True, text=True,
                              timeout=120)
        self.assertEqual((done.returncode, done.stdout.split(), done.stderr), (0, output.split(), ""))
        self.assertIn("Batch", self.proxy.calls)

    def check_both_pipes(self, program, output, **environment):
        for setup in ("", "import lightcone; lightcone.batcher._SOLO_MAX = 0"):
            self.check(program, output, setup, **environment)

    def test_calls_work_during_exit(self):
        self.check_both_pipes("""
            class Store:
                def __init__(self):
                    self.db = lightcone.connect()

                def __del__(self):
                    print(self.db.get("a").decode())
                    self.db.close()
            store = Store()
            store.db.put("a", "early")
            atexit.register(store.db.put, "a", "late")""", "late")

    # Regression: on Python 3.13, protobuf returned freed objects.
    def test_a_finalizer_gets_correct_results(self):
        self.check("""
            class Store:
                def __del__(self):
                    for number in range(20):
                        version = self.db.commit(lightcone.put("a", str(number)), when=[lightcone.absent("b")])
                        row, missing = self.db.get_rows(["a", "b"])
                        assert (int(row.value), row.version, missing) == (number, version, None)
                    print(self.db.increment("n"), self.db.count())
            store = Store()
            store.db = lightcone.connect()
            store.db.get("a")""", "1 2")

    # Regression: they hung, because an exiting interpreter starts no thread.
    def test_streams_fail_in_a_finalizer(self):
        self.check("""
            class Store:
                def __del__(self):
                    for call in (lambda: list(self.db.scan()), lambda: self.db.transact(lambda txn: txn.get("a"))):
                        try:
                            call()
                        except lightcone.FailedPrecondition:
                            print("raises")
            store = Store()
            store.db = lightcone.connect()
            store.db.get("a")""", "raises raises")

    # Regression: the interpreter stopped a stream's thread while it held the channel's lock, and a call in a finalizer hung.
    def test_a_stopped_thread_does_not_block_a_finalizer(self):
        self.check("""
            class Store:
                def __del__(self):
                    print(self.db.get("a"))
            store = Store()
            store.db = lightcone.connect()
            store.db.get("a")
            holder = threading.Thread(target=store.db._core.nodes.take().channel._conditions[0].acquire)
            holder.start()
            holder.join()""", "None", "import threading")

    def test_a_loop_ends_quietly_with_an_open_stream(self):
        for runner in ("asyncio.run", "asyncio.new_event_loop().run_until_complete"):
            self.check(f"print({runner}(lightcone.aio.connect().get('a')))", "None")
        self.check("""
            loop = asyncio.new_event_loop()
            print(loop.run_until_complete(lightcone.aio.connect().get("a")))
            loop.close()""", "None")

    def test_fork(self):
        program = """
            def fork():
                if not os.fork():
                    try:
                        with lightcone.connect() as own:
                            print(own.get("a"))
                    except lightcone.FailedPrecondition:
                        print("raises")
                    sys.exit()
                assert os.wait()[1] == 0
            with lightcone.connect() as db:
                db.get("a")
                fork()
                db.get("a")
            fork()"""
        self.check_both_pipes(program, "raises None")
        self.check_both_pipes(program, "raises None", GRPC_ENABLE_FORK_SUPPORT="1")

    def test_gevent(self):
        self.check("""
            with lightcone.connect(timeout=120) as db:
                pool.Pool(20).map(lambda number: db.put(f"k{number}", ""), range(50))
                print(len(list(db.scan("k"))), db.transact(lambda txn: txn.count("k")))""", "50 50",
                   "from gevent import monkey, pool; monkey.patch_all()")
        self.assert_all_batched()


if __name__ == "__main__":
    unittest.main()
