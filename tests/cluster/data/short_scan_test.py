# SPDX-License-Identifier: Apache-2.0
"""A scan with a small limit asks only the shards that it reads, and still has one snapshot."""
import concurrent.futures
import itertools
import os
import threading
import unittest
from collections.abc import Callable
from typing import Any

import lightcone
from cluster import Cluster, cli
from scrape import series
from stubs import pb

SHARDS = 16
KEYS = [b"%02d/%d" % (shard, row) for shard in range(SHARDS) for row in range(4)]
SPLITS = [b"%02d" % shard for shard in range(1, SHARDS)]


def scan(node: Any, ends_at_limit: bool = True, **fields: Any) -> list[Any]:
    return list(node.data_service.Scan(pb.ScanRequest(keyspace="t", one_snapshot=True, ends_at_limit=ends_at_limit, **fields), timeout=30))


def commit(node: Any, value: bytes, *keys: bytes) -> None:
    mutations = [pb.Mutation(put=pb.Put(key=key, value=value)) for key in keys]
    node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=mutations, txn_id=os.urandom(16)), timeout=30)


class RequestsTest(unittest.TestCase):
    no_strict = False

    def setUp(self) -> None:
        cluster = self.enterContext(Cluster(1, http=True)).found()
        cluster.create("t", SHARDS, replicas=1, splits=SPLITS, no_strict=self.no_strict)
        self.node = cluster.nodes[0]
        for key in KEYS:
            commit(self.node, b"", key)

    def requests(self, call: Callable[[], object]) -> float:
        """Returns the fewest requests to shards in several calls, since the node also makes some of its own."""
        counts = []
        for _ in range(5):
            call()
            counts.append(series(self.node)['gateway_attempts_total{result="answered"}'])
        return min(after - before for before, after in itertools.pairwise(counts))

    def check_requests(self, by_limit: dict[int, int]) -> None:
        for reverse, (limit, requests) in itertools.product((False, True), by_limit.items()):
            with self.subTest(reverse=reverse, limit=limit):
                pages = scan(self.node, limit=limit, reverse=reverse)
                self.assertEqual([row.key for page in pages for row in page.rows], sorted(KEYS, reverse=reverse)[:limit])
                self.assertEqual(len({page.header.certificate.timestamp for page in pages}), 1)
                self.assertEqual(self.requests(lambda: scan(self.node, limit=limit, reverse=reverse)), requests)

    def test_requests_per_shard(self) -> None:
        self.check_requests({1: 1, 4: 1, 5: 2, 12: 3, 13: 4})

    def test_clients_ask_one_shard(self) -> None:
        db = self.enterContext(lightcone.connect(f"lightcone://{self.node.rpc}/t"))
        calls: list[Callable[[], object]] = [
            lambda: list(db.scan(limit=3)), lambda: list(db.scan_pages(limit=3, reverse=True)), lambda: list(db.scan(limit=3, consistency="any")),
            lambda: db.transact(lambda txn: list(txn.scan(limit=3))),
            lambda: cli("kv", "scan", "t", "--limit", "3", address=self.node.rpc)]
        self.assertEqual(list(map(self.requests, calls)), [1] * len(calls))

    def test_the_timestamp_is_recent_although_the_first_shard_is_idle(self) -> None:
        for value in (b"1", b"2", b"3"):
            commit(self.node, value, KEYS[-1])
            page, = scan(self.node, limit=2)
            self.assertEqual(scan(self.node, start=page.resume, at=page.header.certificate.timestamp)[-1].rows[-1].value, value)


class NotStrictRequestsTest(RequestsTest):
    no_strict = True

    def test_requests_per_shard(self) -> None:
        """The first shard is asked once, and the next two twice."""
        self.check_requests({1: 1, 4: 1, 5: 3, 12: 5})
        self.assertGreater(self.requests(lambda: scan(self.node, limit=13)), 2 * SHARDS)
        self.assertGreater(self.requests(lambda: scan(self.node, ends_at_limit=False, limit=1)), 2 * SHARDS)


class SnapshotTest(unittest.TestCase):
    def test_a_scan_across_shards_sees_whole_commits_and_all_acknowledged_ones(self) -> None:
        cluster = self.enterContext(Cluster()).found()
        cluster.create("t", SHARDS, splits=SPLITS)
        keys, stop, acknowledged = KEYS[:12:4], threading.Event(), [0]
        commit(cluster.nodes[0], b"0", *keys)

        def write() -> None:
            while not stop.is_set():
                commit(cluster.nodes[0], b"%d" % (acknowledged[0] + 1), *keys)
                acknowledged[0] += 1

        writer = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(write)
        self.addCleanup(stop.set)
        for node in itertools.cycle(cluster.nodes):
            if (floor := acknowledged[0]) >= 100 or writer.done():
                break
            values = [int(row.value) for page in scan(node, limit=len(keys)) for row in page.rows]
            self.assertEqual(values, [max(floor, values[0])] * len(keys))
        stop.set()
        writer.result()
