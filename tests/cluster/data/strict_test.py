#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Strict keyspaces on real processes. Each node has the only replica of one shard, so no log carries its clock to another."""
import concurrent.futures
import contextlib
import unittest

import grpc

from cluster import Cluster, Node, cli, get, put
from stubs import pb
from transaction import Failed, Transaction

AHEAD = 30_000 << 12  # 30 ms as a timestamp


class StrictTest(unittest.TestCase):
    cluster: Cluster
    first_shard: int
    first: Node
    middle: Node
    last: Node

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(3)).found()
        cls.cluster.create("t", 3, replicas=1, splits=[b"h", b"p"])
        shards = cls.cluster.shards("t", cls.cluster.nodes[0])
        cls.first_shard = shards[0].id
        cls.first, cls.middle, cls.last = (cls.cluster.node_ids()[shard.leader] for shard in shards)
        assert len({cls.first, cls.middle, cls.last}) == 3

    def begin(self, timeout: float = 20) -> Transaction:
        return self.enterContext(contextlib.closing(Transaction(self.last.data_service, timeout)))

    def write_ahead(self, value: bytes) -> int:
        """Writes the middle shard at a timestamp that the last node's clock has not reached."""
        now = put(self.last, "t", b"x", b"").timestamp
        return int(put(self.middle, "t", b"k", value, hlc=now + AHEAD).timestamp)

    def test_commit_timestamps_follow_real_time(self) -> None:
        for _ in range(5):
            earlier = self.write_ahead(b"")
            self.assertGreater(put(self.last, "t", b"x", b"").timestamp, earlier)

    def test_a_transaction_sees_what_was_acknowledged(self) -> None:
        for value in b"1", b"2", b"3", b"4", b"5":
            self.write_ahead(value)
            txn = self.begin()
            txn.get(b"x")
            self.assertEqual(txn.get(b"k"), [value])

    def test_a_strict_scan_has_one_snapshot(self) -> None:
        written = self.write_ahead(b"")
        pages = list(self.last.data_service.Scan(pb.ScanRequest(keyspace="t", consistency=pb.CONSISTENCY_STRICT), timeout=20))
        self.assertGreater(len(pages), 1)
        (snapshot,) = {page.header.certificate.timestamp for page in pages}
        self.assertGreaterEqual(snapshot, written)
        self.cluster.create("ordinary", 1, no_strict=True)
        for command in "scan", "count":
            cli("kv", command, "t", "--consistency", "strict", address=self.last.rpc)
            refused = cli("kv", command, "ordinary", "--consistency", "strict", address=self.last.rpc, check=False)
            self.assertIn("only in a strict keyspace", refused.stderr)
            if command == "scan":
                self.assertEqual(refused.returncode, 2)

    def test_a_lock_passes_from_owner_to_owner(self) -> None:
        def hold(node: Node) -> str:
            return str(cli("lock", "t", "lock", "--", "sh", "-c", "sleep 0.1; echo mine", address=node.rpc).stdout)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            self.assertEqual(list(pool.map(hold, self.cluster.nodes)), ["mine\n"] * 3)

    def test_without_the_first_shard(self) -> None:
        put(self.last, "t", b"y", b"old")
        reader, writer = self.begin(timeout=4), self.begin(timeout=4)
        reader.get(b"y")
        writer.get(b"y")
        writer.put(b"y", b"new")
        named = f"first shard, shard {self.first_shard}"
        self.first.pause()
        try:
            writer.requests.put(pb.TransactRequest(commit=pb.TransactCommit()))
            read = self.last.data_service.Read.future(pb.ReadRequest(keyspace="t", keys=[b"y"]), timeout=4)
            scan = self.last.data_service.Scan(pb.ScanRequest(keyspace="t", start=b"y"), timeout=4)
            self.assertRaisesRegex(Failed, named, reader.scan, b"z")
            self.assertRaisesRegex(grpc.RpcError, named, read.result)
            self.assertRaisesRegex(grpc.RpcError, named, list, scan)
            self.assertEqual(next(writer.answers).error.status, "UNKNOWN_OUTCOME")
            weak = self.last.data_service.Read(pb.ReadRequest(keyspace="t", keys=[b"y"], consistency=pb.CONSISTENCY_ANY), timeout=20)
            self.assertTrue(weak.rows[0].found)
        finally:
            self.first.resume()
        self.assertEqual(get(self.middle, "t", b"y"), b"new")


if __name__ == "__main__":
    unittest.main()
