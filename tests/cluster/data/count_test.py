#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Counts and scans that show one snapshot of all shards, while transactions move keys between them."""
import concurrent.futures
import json
import threading
import unittest

import grpc

from cluster import Cluster, cli
from stubs import pb


def puts(keys):
    return [pb.Mutation(put=pb.Put(key=key, value=b"v")) for key in keys]


class CountTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster()).found()
        cls.data = [node.data_service for node in cls.cluster.nodes]

    def commit(self, keyspace, mutations, node=0):
        return self.data[node].Commit(pb.CommitRequest(keyspace=keyspace, mutations=mutations), timeout=30).timestamp

    def test_ranges_pages_and_times(self):
        self.cluster.create("rows", shards=7, splits=[b"b", b"c", b"d", b"e", b"f", b"z"])
        early = self.commit("rows", puts([b"a", b"b", b"f"]))
        for part in range(5):
            self.commit("rows", puts(b"c%d-%d" % (part, number) for number in range(5000)))
        self.commit("rows", [pb.Mutation(delete=pb.Delete(key=b"a"))])
        cases = [((), 25002), (("--prefix", "c3"), 5000), (("--end", "b"), 0), (("--start", "b", "--end", "f"), 25001),
                 (("--start", "g"), 0), (("--at", str(early)), 3), (("--consistency", "read-index"), 25002)]
        for node in self.cluster.nodes:
            for options, wanted in cases:
                self.assertEqual(cli("kv", "count", "rows", *options, address=node.rpc).stdout, f"{wanted}\n", options)
        self.assertEqual(json.loads(cli("kv", "count", "rows", "--format", "json", address=node.rpc).stdout)["count"], 25002)
        self.assertEqual(len(cli("kv", "scan", "rows", "--one-snapshot", "--reverse", address=node.rpc).stdout.splitlines()), 25002)
        with self.assertRaises(grpc.RpcError) as refused:
            self.data[0].Count(pb.CountRequest(keyspace="rows", start=b"b", end=b"a"), timeout=30)
        self.assertEqual(refused.exception.code(), grpc.StatusCode.INVALID_ARGUMENT)

    # Regression: a snapshot chosen by the caller was treated as uncertain.
    def test_a_time_between_prepare_and_commit_shows_the_state_before(self):
        self.cluster.create("between", shards=2, splits=[b"m"])
        keys, admin = [b"a", b"z"], self.cluster.nodes[0].admin
        before = at = committed = self.commit("between", puts(keys))
        while at == committed:
            before, committed = committed, self.commit("between", puts(keys))
            at = min(admin.KeyHistory(pb.KeyHistoryRequest(keyspace="between", key=key), timeout=30).versions[0].prepared for key in keys)
        for consistency in (pb.CONSISTENCY_STRONG, pb.CONSISTENCY_STRONG_READ_INDEX):
            how = {"keyspace": "between", "at": at, "consistency": consistency}
            for asked in ([b"a"], [b"z"], keys):
                rows = self.data[0].Read(pb.ReadRequest(keys=asked, **how), timeout=30).rows
                self.assertEqual([row.version for row in rows], [before] * len(asked))
            self.assertEqual([row.version for page in self.data[0].Scan(pb.ScanRequest(**how), timeout=30) for row in page.rows], [before] * 2)
            self.assertEqual(self.data[0].Count(pb.CountRequest(**how), timeout=30).header.certificate.timestamp, at)

    def test_keys_that_move_are_seen_once(self):
        self.cluster.create("moves", shards=2, splits=[b"m"])
        since = self.commit("moves", puts(b"a%d" % number for number in range(6)))
        stop = threading.Event()

        def move(number):
            here, there = b"a%d" % number, b"x%d" % number
            while not stop.is_set():
                self.commit("moves", [pb.Mutation(delete=pb.Delete(key=here)), *puts([there])], number % 3)
                here, there = there, here

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            movers = [pool.submit(move, number) for number in range(6)]
            try:
                for turn in range(60):
                    how = {"keyspace": "moves", "at_least": since, "consistency": (pb.CONSISTENCY_STRONG, pb.CONSISTENCY_ANY)[turn % 2]}
                    data = self.data[turn % 3]
                    self.assertEqual(data.Count(pb.CountRequest(**how), timeout=30).count, 6)
                    pages = data.Scan(pb.ScanRequest(one_snapshot=True, page_rows=1, **how), timeout=30)
                    self.assertEqual(sorted(int(row.key[1:]) for page in pages for row in page.rows), list(range(6)))
            finally:
                stop.set()
        for mover in movers:
            mover.result()


if __name__ == "__main__":
    unittest.main()
