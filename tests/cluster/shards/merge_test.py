# SPDX-License-Identifier: Apache-2.0
"""Shard merges on real processes, and the data features that run across them."""
import concurrent.futures
import contextlib
import itertools
import json
import os
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

from cluster import Node, get, shard_space, table_megabytes, transfer, wait
from consumer import Consumer
from merge_case import KEYS, MergeCase
from resharding import DEADLINE, boundaries, flush
from scrape import total
from stubs import pb
from topic_case import emit, put
from transaction import Transaction

import lightcone


class TrafficCase(MergeCase):
    def count_up(self, node: Node, keys: list[bytes], stop: threading.Event) -> None:
        """Increments keys together and reads them back. It never retries, so any error fails the test."""
        adds = [pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_COUNTER, amount=1)) for key in keys]
        for count in itertools.count(1):
            is_last = stop.wait(0.002)
            node.data_service.Commit(pb.CommitRequest(keyspace=self.name, mutations=adds), timeout=DEADLINE)
            rows = node.data_service.Read(pb.ReadRequest(keyspace=self.name, keys=keys), timeout=DEADLINE).rows
            self.assertEqual([int(row.value) for row in rows], [count] * len(keys))
            if is_last:
                return

    @contextlib.contextmanager
    def traffic(self) -> Iterator[None]:
        stop = threading.Event()
        groups = [[b"a1", b"k1", b"z1"], [b"z2", b"k2"], [b"k3"], [b"z4"]]
        with concurrent.futures.ThreadPoolExecutor(len(groups)) as pool:
            clients = [pool.submit(self.count_up, node, keys, stop) for node, keys in zip(itertools.cycle(self.cluster.nodes), groups)]
            try:
                yield
            finally:
                stop.set()
            for client in clients:
                client.result()


class BasicTest(TrafficCase):
    def test_clients_see_no_error(self) -> None:
        left, right = self.shard(b"a").id, self.shard(b"k").id
        with self.traffic():
            self.assertEqual(self.ask("shard", "merge", left), {"shard": left, "absorbed": right, "done": True})
        wait(lambda: all(boundaries(node, self.name) == [b"p"] for node in self.cluster.nodes), DEADLINE, "the new map")
        self.assertEqual(total(self.cluster.nodes, 'range_merges_total{result="done"}'), 1)
        self.check_no_stray_replicas()


class TransactionTest(TrafficCase):
    def test_commits_stay_atomic_through_merges_and_splits(self) -> None:
        with self.traffic():
            for keys in [(b"h", b"p"), (b"p", b"h")] * 2:
                self.merge(*keys)
                self.split(*keys)
        self.check_replicas_agree()

    def test_an_open_transaction_commits_unless_it_conflicts(self) -> None:
        self.write(b"1")
        winner, loser = (self.enterContext(contextlib.closing(Transaction(self.gateway.data_service, DEADLINE, self.name))) for _ in range(2))
        for txn in (winner, loser):
            self.assertEqual(txn.get(*KEYS), [b"1"] * 3)
        self.merge(b"h")
        winner.put(b"k", b"2")
        winner.commit()
        self.merge(b"p")
        loser.put(b"z", b"2")
        self.assertRaisesRegex(Exception, "ABORTED_RETRY", loser.commit)
        self.assertEqual(self.rows(), {b"a": b"1", b"k": b"2", b"z": b"1"})

    def test_for_update_locks_do_not_block_a_merge(self) -> None:
        txn = self.enterContext(contextlib.closing(Transaction(self.gateway.data_service, DEADLINE, self.name)))
        txn.ask(get=pb.TransactGet(keys=KEYS, for_update=True))
        self.merge(b"h")
        txn.put(b"k", b"1")
        txn.commit()
        self.assertEqual(self.rows(), {b"k": b"1"})
        self.write(b"2")

    def test_a_lock_keeps_its_holder(self) -> None:
        db = self.client()
        with db.lock("k", ttl=60) as lock:
            self.merge(b"h")
            self.assertRaises(lightcone.LightconeError, db.lock, "k", wait=0)
            db.commit(lightcone.put("a", "1"), when=[lock.condition])
        with db.lock("k") as successor:
            self.assertGreater(successor.token, lock.token)
            self.assertRaises(lightcone.ConditionFailed, db.commit, lightcone.put("a", "2"), when=[lock.condition])

    def test_an_expired_lock_does_not_return_under_a_slower_clock(self) -> None:
        slow, fast = (self.cluster.node_ids()[number] for number in (1, 2))
        transfer(self.cluster, self.shard(b"a").id, 1)
        transfer(self.cluster, self.shard(b"k").id, 2)
        self.addCleanup(slow.admin.DevClock, pb.DevClockRequest(), timeout=30)
        slow.admin.DevClock(pb.DevClockRequest(offset_ms=-200), timeout=30)
        self.commit(pb.Mutation(put_expiring=pb.PutExpiring(key=b"k", value=b"holder", ttl_ms=300)))
        wait(lambda: get(fast, self.name, b"k") is None)
        self.start_merge(b"h")

        def is_merged() -> bool:
            merged = b"h" not in self.boundaries()
            read = fast.data_service.Read(pb.ReadRequest(keyspace=self.name, keys=[b"l"]), timeout=DEADLINE)
            self.assertIsNone(get(slow, self.name, b"k", DEADLINE))
            self.assertGreater(self.commit(put(b"l")).timestamp, read.header.certificate.timestamp)
            return merged
        wait(is_merged, DEADLINE, "the merge")

    def test_a_counter_keeps_its_value_and_expiry_time(self) -> None:
        def increment(key: bytes, ttl_ms: int, **more: Any) -> Any:
            return self.commit(pb.Mutation(increment=pb.Increment(key=key, amount=2, ttl_ms=ttl_ms, returns_value=True)), **more).counters[0]
        txn_id = os.urandom(16)
        first = increment(b"k", 3600000, txn_id=txn_id)
        increment(b"l", 2000)
        self.merge(b"h")
        second = increment(b"k", 1)
        self.assertEqual((second.value, second.expires_at), (4, first.expires_at))
        self.assertEqual(increment(b"k", 3600000, txn_id=txn_id), first)
        wait(lambda: b"l" not in self.rows())
        self.assertEqual(increment(b"l", 2000).value, 2)


class StreamTest(MergeCase):
    def test_outbox_messages_stay_in_order(self) -> None:
        for payload in (b"1", b"2"):
            self.commit(*(emit(key, payload) for key in KEYS))
        consumer = Consumer(self)
        self.assertEqual({it.effect.payload for it in consumer.take(3)}, {b"1"})  # never acknowledged
        self.merge(b"p", b"h")
        self.commit(*(emit(key, b"3") for key in KEYS))
        self.assertEqual(self.ask("outbox", "topics", "list", self.name)["topics"][0]["effects"], 9)
        seen = dict.fromkeys(KEYS, b"")
        while not all(payloads.endswith(b"3") for payloads in seen.values()):
            effect = consumer.take(done=True)[0].effect
            seen[effect.key] += effect.payload
        for payloads in seen.values():
            self.assertRegex(payloads, b"^1+23$")
        wait(lambda: not self.show(), DEADLINE, "an empty outbox")

    def test_a_topic_with_absorbed_messages_is_deleted_only_by_force(self) -> None:
        self.commit(emit(b"k", b"old"), emit(b"z", b"old"))
        self.merge(b"h")
        self.refused("2 pending messages", "outbox", "topics", "delete", self.name, "mail")
        self.start_merge(b"p")
        self.cli("outbox", "topics", "delete", self.name, "mail", "--force")
        self.wait_until_merged(b"p")
        self.assertRaisesRegex(Exception, "topic", self.commit, emit(b"z"))
        self.cli("outbox", "topics", "create", self.name, "mail")
        self.commit(emit(b"z", b"new"))
        self.assertEqual(self.payloads(), b"new")

    def test_watches_and_mirrors_miss_nothing(self) -> None:
        def watch(node: Node, start: bytes) -> Iterator[tuple[bytes, bytes]]:
            stream = node.data_service.Watch(pb.WatchRequest(keyspace=self.name, start=start, after=begin), timeout=DEADLINE)
            self.addCleanup(stream.cancel)
            return ((change.key, change.value) for page in stream for change in page.changes)
        begin = self.write(b"-")
        mirror = self.enterContext(self.client().mirror())
        live = [(watch(node, KEYS[first]), KEYS[first:]) for first, node in enumerate(self.cluster.nodes)]
        values = []
        for change, key in ((self.merge, b"p"), (self.merge, b"h"), (self.split, b"p"), (self.merge, b"p")):
            values += [os.urandom(4), os.urandom(4)]
            self.write(values[-2])
            change(key)
            mirror.wait_for(self.write(values[-1]))
            self.assertEqual(mirror.snapshot(), dict.fromkeys(KEYS, values[-1]))
        for changes, keys in [*live, *((watch(node, b""), KEYS) for node in self.cluster.nodes)]:
            for value in values:
                self.assertCountEqual(itertools.islice(changes, len(keys)), [(key, value) for key in keys])

    def test_a_mirror_sees_an_absorbed_key_expire(self) -> None:
        db = self.client()
        mirror = self.enterContext(db.mirror())
        mirror.wait_for(db.put("k", "v", ttl=6))
        self.merge(b"h")
        wait(lambda: not mirror, DEADLINE, "an empty mirror")

    def test_an_import_and_an_export_span_merges(self) -> None:
        rows = [{"key": f"{'akz'[number % 3]}{number:05}", "value": f"{number:02000}"} for number in range(9000)]
        importer = self.command("kv", "import", self.name, "-", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        importer.stdin.writelines(json.dumps(row) + "\n" for row in rows[:4000])
        self.merge(b"h")
        importer.communicate("".join(json.dumps(row) + "\n" for row in rows[4000:]), DEADLINE)
        exporter = self.command("kv", "export", self.name, stdout=subprocess.PIPE)
        lines = [exporter.stdout.readline()]  # it now waits for the pipe
        self.merge(b"p")
        lines += exporter.stdout
        self.assertEqual((importer.returncode, exporter.wait(DEADLINE)), (0, 0))
        self.assertTrue(list(map(json.loads, lines)) == sorted(rows, key=lambda row: row["key"]))
        self.assertEqual(self.client().count(), len(rows))


class RetentionTest(MergeCase):
    def test_history_stays_readable(self) -> None:
        first = self.write(b"1")
        self.write(b"2")
        self.merge(b"h", b"p")
        self.assertEqual(self.rows(consistency=pb.CONSISTENCY_AT, at=first), dict.fromkeys(KEYS, b"1"))

    def test_history_that_the_right_shard_has_dropped_stays_unreadable(self) -> None:
        def gc(key: bytes) -> int:
            self.commit(put(key))
            return int(shard_space(self.shard(key).id, self.gateway.rpc)["gc"])
        self.pin(b"a")
        self.cli("keyspace", "alter", self.name, "--retention", "10s")
        first = self.write(b"1")
        wait(lambda: gc(b"k") > first, DEADLINE, "garbage collection")
        self.assertLess(gc(b"a"), first)
        self.cli("keyspace", "alter", self.name, "--retention", "forever")
        self.pin(b"a", release=True)
        self.merge(b"h")
        self.refused("retention", "kv", "get", self.name, "k", "--at", first)
        with self.assertRaisesRegex(Exception, "retention"):
            list(self.gateway.data_service.Watch(pb.WatchRequest(keyspace=self.name, end=b"p", after=first), timeout=30))

    def test_an_idle_shard_frees_absorbed_keys_when_they_expire(self) -> None:
        def is_freed() -> bool:
            flush(self.gateway)
            time.sleep(1)
            return max(map(table_megabytes, self.cluster.nodes)) <= 1
        for number in range(64):
            self.commit(pb.Mutation(put_expiring=pb.PutExpiring(key=b"k%d" % number, value=os.urandom(128 << 10), ttl_ms=15000)))
        self.merge(b"h")
        wait(lambda: min(map(table_megabytes, self.cluster.nodes)) >= 7, DEADLINE, "a flush")
        self.cli("keyspace", "alter", self.name, "--retention", "10s")
        wait(is_freed, DEADLINE, "free space")


class AutomaticTest(MergeCase):
    def test_only_empty_shards_that_were_split_off_merge(self) -> None:
        self.split(b"c", b"k", b"t")
        for number in range(16):
            self.commit(emit(b"d%d" % number, os.urandom(128 << 10)), put(b"l%d" % number, os.urandom(128 << 10)))
        self.enterContext(self.client().mirror())  # a watch is not load
        self.cli("cluster", "settings", "ranges.size_max_mb=4", "ranges.busy_percent=1")
        wait(lambda: min(map(table_megabytes, self.cluster.nodes)) >= 3, DEADLINE, "a flush")
        self.cli("cluster", "settings", "ranges.cold_ms=5s")
        self.wait_until_merged(b"t")
        time.sleep(10)
        self.assertEqual(self.boundaries(), [b"c", b"h", b"k", b"p"])
