# SPDX-License-Identifier: Apache-2.0
"""The last node of three stays readable after restarts."""
import os
import pathlib
import time
import unittest
from unittest import mock

import grpc

from cluster import Cluster, Node, cli, put, wait
from secure import SecureCluster
from stubs import pb

SHIM = str(pathlib.Path("bazel-bin/tests/upgrade/clock_shim.so").resolve())
VALUE = "Q7xK2mZ9vB4n"  # does not compress


def is_flushed(node):
    try:
        return any(VALUE.encode() in path.read_bytes() for path in (node.data / "data").glob("*.sst"))
    except FileNotFoundError:  # a compaction has removed it
        return False


class SurvivorTest(unittest.TestCase):
    # Regression: the last node of three served no reads after a restart, because only a leader raised its closed timestamp.
    def test_the_export_is_the_same_after_a_restart_and_days_later(self):
        self.check_export(Node.stop)

    def test_the_export_is_the_same_after_a_kill(self):
        def kill(node):
            wait(lambda: is_flushed(node), 30, "a flush")
            time.sleep(1)  # the store's manifest is written after the table
            node.kill()
        self.check_export(kill)

    def test_a_shard_without_writes_does_not_make_the_keyspace_look_empty(self):
        survivor, *lost = self.enterContext(Cluster(3)).found().create("t", 2, splits=[b"m"]).nodes
        cli("keyspace", "alter", "t", "--retention", "forever", address=survivor.rpc)
        put(survivor, "t", b"a", b"1")

        def is_rescued():
            done = cli("kv", "export", "t", "--rescue", address=survivor.rpc, check=False)
            return done.returncode == 0 and done.stdout
        for node in lost:
            wait(is_rescued, 30, "the row at the survivor")
            node.kill()
        survivor.stop()
        survivor.start()
        wait(is_rescued, 30, "the row after the restart")
        with self.assertRaises(grpc.RpcError):
            survivor.data_service.Read(pb.ReadRequest(keyspace="t", keys=[b"a", b"z"], consistency=pb.CONSISTENCY_ANY), timeout=1)

    def check_export(self, end):
        cluster = self.enterContext(SecureCluster(3)).found().create("t")
        self.enterContext(mock.patch.dict(os.environ, LIGHTCONE_CERTS=str(cluster.root)))
        survivor, *lost = cluster.nodes
        written = put(survivor, "t", b"0", b"earlier")
        cli("kv", "incr", "t", "z", address=survivor.rpc)
        cli("kv", "put", "t", "0", VALUE, "--ttl", "1d", address=survivor.rpc)
        expected = cli("kv", "export", "t", address=survivor.rpc).stdout
        self.assertEqual(len(expected.splitlines()), 2)

        def is_rescued():
            done = cli("kv", "export", "t", "--rescue", address=survivor.rpc, check=False)
            return done.returncode == 0 and done.stdout == expected
        for node in lost:
            wait(is_rescued, 30, "the rows at the survivor")
            node.kill()
        end(survivor)
        for days in (0, 3):
            survivor.environment = {"LD_PRELOAD": SHIM, "CLOCK_SHIM_OFFSET_S": str(days * 86400)}
            survivor.start()
            wait(is_rescued, 30, f"the export after {days} days")
            self.assertEqual(cli("kv", "get", "t", "0", "--at", str(written.timestamp), address=survivor.rpc).stdout.strip(), "earlier")
            survivor.kill()
