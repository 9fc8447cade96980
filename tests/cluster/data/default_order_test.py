#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Transactions and scans with default options. Each node has the only replica of one shard, so no log carries its clock to another."""
import contextlib
import subprocess
import unittest

import grpc

from cluster import LIGHTCONE, Cluster, cli, put
from stubs import pb
from transaction import Failed, Transaction

AHEAD = 40_000 << 12  # 40 ms as a timestamp


class DefaultsTest(unittest.TestCase):
    def test_keyspaces_are_strict_unless_they_opt_out(self):
        cluster = self.enterContext(Cluster(1)).found(1)
        node = cluster.nodes[0]
        cluster.create("grpc", 1, replicas=1).create("grpc-out", 1, replicas=1, no_strict=True)
        cli("keyspace", "create", "cli", address=node.rpc)
        cli("keyspace", "create", "cli-out", "--no-strict", address=node.rpc)
        cli("keyspace", "create", "everywhere", "--everywhere", address=node.rpc)
        strict = {keyspace.name for keyspace in node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=20).keyspaces if keyspace.strict}
        self.assertEqual(strict, {"grpc", "cli"})
        for other in "--strict", "--etcd":
            refused = cli("keyspace", "create", "both", "--no-strict", other, address=node.rpc, check=False)
            self.assertIn("cannot both be strict and opt out", refused.stderr)


class OrdinaryTest(unittest.TestCase):
    MODE = {"no_strict": True}
    ATTEMPTS = 3  # the third catches up with every shard first

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3)).found()
        cls.cluster.create("t", 3, replicas=1, splits=[b"h", b"p"], **cls.MODE)
        cls.first, cls.middle, cls.last = (cls.cluster.node_ids()[shard.leader] for shard in cls.cluster.shards("t", cls.cluster.nodes[0]))
        assert len({cls.first, cls.middle, cls.last}) == 3

    def begin(self, **more):
        return self.enterContext(contextlib.closing(Transaction(self.last.data_service, **more)))

    def write_ahead(self, value):
        """Writes the middle shard at a timestamp that the last node's clock has not reached."""
        put(self.middle, "t", b"k", value, hlc=put(self.last, "t", b"x", b"").timestamp + AHEAD)

    def transact(self, function, attempts=3):
        earlier = {}
        for _ in range(attempts):
            try:
                txn = self.begin(**earlier)
                return function(txn)
            except Failed as failed:
                self.assertEqual(failed.error.status, "ABORTED_RETRY")
                earlier = {"txn_id": txn.txn_id, "retry": failed.error.retry}
        self.fail(f"no success in {attempts} attempts")

    def test_a_later_read_sees_what_was_acknowledged(self):
        later_reads = {
            b"get": lambda txn: txn.get(b"k")[0],
            b"get of two shards": lambda txn: txn.get(b"a", b"k")[1],
            b"scan": lambda txn: txn.scan(b"k", b"l").scanned[0].value,
            b"reverse scan": lambda txn: txn.scan(b"j", b"q", reverse=True).scanned[-1].value,
        }
        for value, read in later_reads.items():
            self.write_ahead(value)
            self.assertEqual(self.transact(lambda txn: (txn.get(b"x"), read(txn))[1]), value)

    def test_a_reader_finishes_although_its_keys_keep_changing(self):
        def read(txn):
            attempts.append(txn)
            put(self.middle, "t", b"k", b"%d" % len(attempts), hlc=txn.rows(b"x").snapshot)
            self.assertEqual(txn.get(b"k"), [b"%d" % (len(attempts) - 1)])
        attempts = []
        put(self.middle, "t", b"k", b"0")
        self.transact(read)
        self.assertEqual(len(attempts), self.ATTEMPTS)

    def test_a_write_to_a_shard_that_was_read_does_not_abort(self):
        put(self.last, "t", b"y", b"old")
        txn = self.begin()
        txn.get(b"x")
        put(self.last, "t", b"y", b"new")
        self.assertEqual(txn.get(b"y"), [b"old"])

    def snapshots(self, **more):
        for key in b"a", b"k", b"x":
            put(self.last, "t", key, b"")
        pages = self.last.data_service.Scan(pb.ScanRequest(keyspace="t", **more), timeout=20)
        return {page.header.certificate.timestamp for page in pages}

    def test_a_scan_has_one_snapshot_unless_it_asks_otherwise(self):
        self.assertEqual(len(self.snapshots()), 1)
        self.assertEqual(len(self.snapshots(limit=3, reverse=True)), 1)
        self.assertGreater(len(self.snapshots(snapshot_per_page=True)), 1)
        self.assertRaisesRegex(grpc.RpcError, "snapshot per page", self.snapshots, snapshot_per_page=True, one_snapshot=True)

    def test_a_scan_sees_what_was_acknowledged(self):
        for limit in 0, 100:
            self.write_ahead(b"%d" % limit)
            pages = self.last.data_service.Scan(pb.ScanRequest(keyspace="t", limit=limit, reverse=True), timeout=20)
            self.assertIn((b"k", b"%d" % limit), [(row.key, row.value) for page in pages for row in page.rows])

    def last_value_of_slow_scan(self, *options):
        """Changes the last key once the command has printed its first row."""
        put(self.last, "t", b"zz", b"old")
        with subprocess.Popen([LIGHTCONE, "--address", self.last.rpc, "kv", "scan", "t", "--start", "z", *options], stdout=subprocess.PIPE) as scan:
            scan.stdout.read(1)
            put(self.last, "t", b"zz", b"new")
            return scan.stdout.readlines()[-1].split()[1]

    def test_the_cli_scans_one_snapshot(self):
        self.addCleanup(cli, "kv", "delete", "t", "--prefix", "z", address=self.last.rpc)
        for number in range(60):
            put(self.last, "t", b"z%02d" % number, b"x" * 1000000)
        self.assertEqual(self.last_value_of_slow_scan(), b"old")
        self.assertEqual(self.last_value_of_slow_scan("--snapshot-per-page"), b"new")


class StrictTest(OrdinaryTest):
    MODE = {}
    ATTEMPTS = 1


if __name__ == "__main__":
    unittest.main()
