# SPDX-License-Identifier: Apache-2.0
"""All clients at once."""
import concurrent.futures
import itertools
import random
import signal
import threading
import time

from case import COMMANDS, LIBRARIES, LONG, Case, add, emit, put
from cluster import wait

ACCOUNTS = [b"%c/account/%d" % (shard, number) for shard in b"aix" for number in range(2)]


class SharedTest(Case):
    nodes = 3

    def transfer(self, db):
        def body(ask):
            keys = random.sample(ACCOUNTS, 2)
            have, had = (int(ask("get", key=key)["row"]["value"]) for key in keys)
            amount = random.randint(0, have)
            ask("write", mutations=[put(keys[0], b"%d" % (have - amount)), put(keys[1], b"%d" % (had + amount)), add(b"transfers"), emit(job, job)])
        job = random.randbytes(8)
        db.transact(body)
        self.emitted.append(job)
        self.assertEqual(sum(int(value) for key, value in db.scan() if key in ACCOUNTS), 100 * len(ACCOUNTS))

    def lock(self, db):
        """Nothing but the lock protects the number."""
        self.tokens.append(db("lock", name="lock", key=b"lock", text=db.client, ttl_ms=60000, wait_ms=LONG)["token"])
        db.commit(put(b"locked", b"%d" % (int(db.get(b"locked") or 0) + 1)))
        db("close", on="lock")

    def watch(self, db):
        seen = self.watched.setdefault(db.client, [])
        if len(seen) < len(self.emitted):
            seen.append(int(db.next("watch")["value"]))

    def consume(self, db):
        db("consume", name="jobs", topic="mails", room=1)
        while not (message := db.next("jobs"))["key"].startswith(b"stop"):
            self.consumed.add(message["payload"])
            db("answer", on="jobs", how="done")
        db("answer", on="jobs", how="done")
        db.finish()

    def test_one_bank_one_lock_and_one_queue_while_nodes_fail(self):
        def repeat(step, db):
            while not stop.wait(0.1):
                step(db)
                rounds[step, db] += 1

        def progress():
            for worker, goal in [(worker, count + 2) for worker, count in rounds.items()]:
                wait(lambda: rounds[worker] >= goal or any(future.done() and future.result() for future in futures), 170,
                     f"progress of {worker[1].client} in {worker[0].__name__}")
        self.stored.write({account: b"100" for account in ACCOUNTS})
        self.stored.alter_topic(visibility_ms=5000)
        self.emitted, self.consumed, self.tokens, self.watched, stop = [], set(), [], {}, threading.Event()
        rounds = {(step, self.connect(client=client)): 0 for step in (self.transfer, self.lock, self.watch) for client in LIBRARIES}
        watchers = [db for step, db in rounds if step == self.watch]
        for db in watchers:
            db("watch", name="watch", key=b"transfers")
        pool = concurrent.futures.ThreadPoolExecutor(len(rounds) + len(LIBRARIES))
        self.addCleanup(stop.set)
        consumers = [pool.submit(self.consume, self.connect(client=client)) for client in LIBRARIES]
        futures = [pool.submit(repeat, *worker) for worker in rounds]
        first, second, third = self.cluster.nodes
        for harm, heal in ((first.kill, first.start), (second.pause, second.resume), (third.kill, third.start)):
            progress()
            harm()
            try:
                progress()
            finally:
                heal()
                self.cluster.wait_until_whole(120)
        stop.set()
        for future in futures:
            future.result()

        self.assertEqual([int(self.stored.get(key)) for key in (b"transfers", b"locked")], [len(self.emitted), len(self.tokens)])
        self.assertEqual(self.tokens, sorted(set(self.tokens)))
        for db in watchers:
            for _ in self.emitted:
                self.watch(db)
            self.assertEqual(self.watched[db.client], list(range(1, len(self.emitted) + 1)), db.client)
        wait(lambda: not self.stored.messages(), 120, "an empty queue")
        self.assertEqual(self.consumed, set(self.emitted))
        self.stored.emit(*(b"stop%d" % number for number in range(len(consumers))))
        for future in consumers:
            future.result()


class SlowTest(Case):
    def test_a_reader_may_pause_for_longer_than_a_node_waits(self):
        def read(client):
            db = self.connect(client=client, timeout_ms=20000)
            db("scan", name="scan", prefix=b"i")
            first = db.next("scan")
            time.sleep(40)
            return [(first["key"], first["value"]), *db.rest("scan")] == rows
        rows = [(b"i%03d" % number, b"v" * 100000) for number in range(400)]
        for first in range(0, len(rows), 100):
            self.stored.write(dict(rows[first:first + 100]))
        clients = (*LIBRARIES, COMMANDS[0])
        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            self.assertEqual(list(pool.map(read, clients)), [True] * len(clients))

    def test_a_slow_transaction_is_not_starved(self):
        def write():
            for key in itertools.cycle(keys):
                if stop.wait(0.02):
                    return
                self.stored.write({key: b"", b"z" + key: b""})

        def body(ask):
            count = len(ask("scan", prefix=b"counter", take=9)["rows"])
            time.sleep(0.5)
            ask("write", mutations=[put(b"rows", b"%d" % count)])
        keys, stop = [b"counter%d" % number for number in range(4)], threading.Event()
        self.stored.write(dict.fromkeys(keys, b""))
        self.addCleanup(self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(write).result)
        self.addCleanup(stop.set)
        for client in LIBRARIES:
            with self.subTest(client):
                self.assertGreater(self.connect(client=client).transact(body)[1], 1)
                self.assertEqual(self.stored.get(b"rows"), b"4")

    def test_a_frozen_consumer_does_not_dead_letter_a_message(self):
        def freeze(client):
            case = type(self)()
            case.setUp()
            self.addCleanup(case.doCleanups)
            case.stored.alter_topic(visibility_ms=1000, deliveries_max=5)
            db = case.connect(client=client)
            db("consume", name="jobs", topic="mails", room=16)
            case.stored.emit(b"first")
            db.next("jobs")
            db.process.send_signal(signal.SIGSTOP)
            return case.stored
        keyspaces = {client: freeze(client) for client in LIBRARIES}
        time.sleep(30)  # five timeouts and their backoff
        self.assertEqual([client for client, stored in keyspaces.items() if stored.messages(dead=True)], [])
