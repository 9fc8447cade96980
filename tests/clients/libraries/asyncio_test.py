# SPDX-License-Identifier: Apache-2.0
"""The asyncio client. It shares its logic with the blocking one, so these tests focus on concurrency, cancellation and transport errors."""
import asyncio
import functools
import itertools
import threading
import unittest

import lightcone
from cluster import wait
from job_case import JobCase
from lightcone import aio, emit, put


def in_loop(test):
    """Passes the test a relay and a database behind it. A task that fails unnoticed fails the test."""
    @functools.wraps(test)
    def run(self):
        async def main():
            asyncio.get_running_loop().set_exception_handler(lambda _, context: "future" in context and unnoticed.append(context))
            async with aio.connect(self.url(relay.address), timeout=120) as db, asyncio.timeout(240):
                await test(self, db, relay)
        relay, unnoticed = self.relay(), []
        asyncio.run(main())
        self.assertEqual(unnoticed, [])
    return run


async def cancel(task):
    task.cancel()
    await asyncio.wait([task])
    assert task.cancelled(), task


class CallsTest(JobCase):
    @in_loop
    async def test_calls_and_transactions(self, db, relay):
        async def total(txn):
            relay.steps.clear()
            values = await asyncio.gather(*(txn.get(("n", number)) for number in range(200)))
            self.assertEqual([step.name for step in relay.steps].count("Transact.get"), 1)
            txn.put("x", "")
            return list(map(int, values)), [row.key async for row in txn.scan("x")]

        async def increment(txn):
            txn.put("i", str(int(await txn.get("i") or 0) + 1))
        for name in ("Database", "Transaction", "Consumer", "Watch", "Mirror", "Lock"):
            self.assertLessEqual({it for it in dir(getattr(lightcone, name)) if it[0] != "_"} - {"send", "throw"}, set(dir(getattr(aio, name))))
        await db.commit(*(put(("n", number), str(number)) for number in range(200)))
        self.assertEqual(await db.transact(total), (list(range(200)), [b"x"]))
        await asyncio.gather(*(db.transact(increment) for _ in range(4)))
        self.assertEqual([row async for row in db.scan(limit=2, reverse=True)], [(b"x", b""), (b"i", b"4")])
        self.assertEqual([page async for page in db.scan_pages(limit=2, reverse=True)], [[(b"x", b"")], [(b"i", b"4")]])
        for call in (db.get(""), db.transact(lambda txn: txn.put("", ""))):
            with self.assertRaises(lightcone.InvalidArgument):
                await call

    @in_loop
    async def test_batches_continue_after_single_changes(self, db, relay):
        async with db.watch() as watch:
            await watch.start()
            await db.commit(put("a", ""), put("b", ""))
            self.assertEqual((await anext(watch)).key, b"a")
            rest, _ = await anext(watch.batches())
            self.assertEqual([it.key for it in rest], [b"b"])

    @in_loop
    async def test_streams_survive_canceled_waits_and_stop_at_close(self, db, relay):
        threads = set(threading.enumerate())
        watch, consumer, leaders = db.watch("k"), db.consume("mails"), db.observe("lock")
        await watch.start()
        self.assertIsNone(await anext(leaders))
        for stream in (watch, consumer, leaders):
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(anext(stream), 0.05)
        async with db.mirror("k") as mirror, db.campaign("lock", "me", ttl=600) as lock:
            await mirror.wait_for(await db.commit(put("k", "1"), emit("mails", "k"), when=[lock.condition]))
            self.assertEqual((mirror["k"], (await anext(watch)).value, (await anext(leaders)).text), (b"1", b"1", "me"))
            self.assertEqual([it for it in set(threading.enumerate()) - threads if it.name.startswith(("lightcone", "asyncio"))], [])
        await asyncio.to_thread((await anext(consumer)).done)
        lock = await db.lock("lock", wait=0)
        self.assertEqual(await asyncio.gather(anext(watch, "end"), anext(consumer, "end"), db.close()), ["end", "end", None])
        self.assertEqual((lock.lost.is_set(), self.waiting()), (True, []))

    @in_loop
    async def test_work_stops_gracefully_or_is_canceled(self, db, relay):
        async def handle(message):
            await together.wait()
            await stop.wait()
            await asyncio.sleep(0.1)
        together, stop = asyncio.Barrier(3), asyncio.Event()
        await db.commit(emit("mails", "a"), emit("mails", "x"))
        worker = asyncio.create_task(db.work("mails", handle, concurrency=2, stop=stop))
        await together.wait()
        await cancel(worker)
        worker = asyncio.create_task(db.work("mails", handle, concurrency=2, stop=stop))
        await together.wait()
        stop.set()
        await worker
        self.assertEqual(self.waiting(), [])

    # Regression: a handler that awaited a canceled task stopped the worker.
    @in_loop
    async def test_a_stray_cancellation_is_a_handler_failure(self, db, relay):
        async def handle(message):
            future = asyncio.Future()
            future.cancel()
            await future
        stop, causes = asyncio.Event(), []
        await db.commit(emit("mails", "a"))
        worker = asyncio.create_task(db.work("mails", handle, stop=stop, on_error=lambda error, _: causes.append(error.__cause__) or stop.set()))
        await asyncio.wait([worker])
        self.assertEqual((worker.cancelled(), list(map(type, causes))), (False, [asyncio.CancelledError]))

    # Regression: the messages were acknowledged, although their jobs never ran.
    @in_loop
    async def test_a_handler_that_returns_an_unstarted_job_fails(self, db, relay):
        async def steps():
            yield

        async def handle(message):
            stop.set()
            return job
        await db.commit(*(emit("mails", key) for key in "abc"))
        for job in (asyncio.sleep(0), steps(), (it for it in ())):
            stop, errors = asyncio.Event(), []
            await db.work("mails", handle, stop=stop, on_error=lambda error, _: errors.append(type(error)))
            self.assertEqual((errors, len(self.waiting())), ([TypeError], 3))

    # Regression: while messages were prefetched, a loop body without `await` let no acknowledgment or renewal out.
    @in_loop
    async def test_an_acknowledgment_is_sent_before_the_next_job_blocks(self, db, relay):
        await db.commit(emit("mails", "a"), emit("mails", "b"))
        async with db.consume("mails") as consumer:
            first = await anext(consumer)
            await db.get("a")
            first.done()
            await anext(consumer)
            wait(lambda: len(self.waiting()) == 1, 60, "the acknowledgment")


class FaultTest(JobCase):
    @in_loop
    async def test_cancellation_leaves_no_lock_and_no_write(self, db, relay):
        async def body(txn):
            txn.put("a", "never")
            await txn.get("a", for_update=True)
        for step, call in (("Acquire", db.lock("lock", ttl=600)), ("Transact.get", db.transact(body))):
            relay.harms, relay.rules[step] = 0, iter([relay.after_the_answer(relay.freezes)])
            task = asyncio.create_task(call)
            while not relay.harms:
                await asyncio.sleep(0.01)
            await cancel(task)
        await db.close()
        self.assertEqual(list(self.db.scan()), [])

    @in_loop
    async def test_lost_responses_and_a_frozen_node(self, db, relay):
        relay.rules["Commit"] = iter([relay.after_the_answer(relay.fails)])
        relay.rules["Transact.commit"] = iter([relay.after_the_answer(relay.freezes)])
        await db.add("a", 1)
        await db.transact(lambda txn: txn.add("a", 1))
        self.assertEqual((await db.get("a"), relay.harms), (b"2", 2))
        async with aio.connect(self.url(relay.address, self.cluster.nodes[1].rpc), timeout=3600) as other, other.watch() as watch:
            await watch.start()
            relay.rules["Check"] = relay.rules["Watch"] = relay.rules["Count"] = itertools.repeat(relay.freezes)
            await db.put("a", "3")
            count, change = await asyncio.gather(other.count(), anext(watch))  # Only a health check can end this count.
            self.assertEqual((count, change.value), (1, b"3"))
            with self.assertRaises(lightcone.NotFound):
                await anext(other.consume("none"))
        relay.close()
        for call in (db.get("a", timeout=0.5), db.transact(lambda txn: txn.get("a"), timeout=0.5), db.mirror(timeout=0.5)):
            with self.assertRaises((lightcone.Unavailable, lightcone.DeadlineExceeded)):
                await call

    @in_loop
    async def test_reads_that_are_too_large_to_merge_are_sent_separately(self, db, relay):
        await db.put("a", bytes(1 << 20))
        values = await db.transact(lambda txn: asyncio.gather(*(txn.get("a") for _ in range(18))))
        self.assertEqual(list(map(len, values)), [1 << 20] * 18)

    def test_an_acknowledgment_survives_the_end_of_the_loop(self):
        async def main():
            async for message in db.consume("mails"):
                return message.done()
        db = aio.connect(self.url())
        self.db.commit(emit("mails", "a"))
        asyncio.run(main())
        self.assertEqual(self.waiting(), [])
        self.assertRaisesRegex(lightcone.FailedPrecondition, "another event loop", asyncio.run, db.get("a"))


if __name__ == "__main__":
    unittest.main()
