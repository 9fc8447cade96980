# SPDX-License-Identifier: Apache-2.0
"""Nodes that boot with a wall clock that is days off."""
import json
import pathlib
import re
import unittest

import grpc

from cluster import Cluster, cli, get, put, put_request, wait
from stubs import pb

SHIM = str(pathlib.Path("bazel-bin/tests/upgrade/clock_shim.so").resolve())


def boot(node, days):
    node.environment = {"LD_PRELOAD": SHIM, "CLOCK_SHIM_OFFSET_S": str(days * 86400)}
    node.start()


def skew(node):
    return node.admin.NodeSkew(pb.NodeSkewRequest(), timeout=30, wait_for_ready=True)


class BootClockTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3))
        self.cluster.found().create("t", shards=1, replicas=3)
        first = self.cluster.nodes[0]
        cli("kv", "put", "t", "session", "ada", "--ttl", "1d", address=first.rpc)
        self.request = put_request("t", b"price", b"10", txn_id=b"order-0000000042")
        self.committed = first.data_service.Commit(self.request, timeout=30).timestamp
        put(first, "t", b"price", b"0")
        for node in self.cluster.nodes:
            wait(lambda node=node: skew(node).clock_mark, 30, "a clock mark")
        for node in self.cluster.nodes:
            node.kill()

    def assert_nothing_expired(self, node):
        self.assertEqual(get(node, "t", b"session"), b"ada")
        self.assertEqual(node.data_service.Commit(self.request, timeout=30).timestamp, self.committed)
        self.assertEqual(cli("kv", "get", "t", "price", "--at", str(self.committed), address=node.rpc).stdout.strip(), "10")

    # Regression: one node that booted with its clock ahead expired keys, outcomes and history in the whole cluster.
    def test_a_node_that_boots_alone_and_ahead_expires_nothing(self):
        first, second, wrong = self.cluster.nodes
        boot(wrong, 2)
        wait(lambda: skew(wrong).state == pb.SKEW_STATE_DEGRADED, 30, "the end of the wait for peers")
        with self.assertRaises(grpc.RpcError):
            wrong.data_service.Read(pb.ReadRequest(keyspace="t", keys=[b"session"]), timeout=1)
        boot(first, 0)
        boot(second, 0)
        wait(lambda: skew(wrong).state == pb.SKEW_STATE_QUARANTINED, 30, "a quarantine")
        wrong.kill()
        boot(wrong, 0)
        self.cluster.wait_until_whole()
        shard = first.admin.ShardList(pb.ShardListRequest(keyspace="t"), timeout=30).shards[0].id
        transfer = ("shard", "transfer-leader", str(shard), str(skew(wrong).node))
        wait(lambda: cli(*transfer, address=first.rpc, check=False).returncode == 0, 30, "a transfer")
        put(wrong, "t", b"other", b"1")
        self.assert_nothing_expired(wrong)

    # Regression: a node restarted without a quorum returned NOT_FOUND for a keyspace that its stored catalog lacked.
    def test_a_node_that_boots_alone_cannot_tell_that_a_keyspace_is_missing(self):
        alone = self.cluster.nodes[0]
        boot(alone, 0)

        def refusal():
            with self.assertRaises(grpc.RpcError) as raised:
                get(alone, "unknown", b"key")
            self.assertEqual(raised.exception.code(), grpc.StatusCode.UNAVAILABLE)
            return raised.exception.details()
        wait(lambda: "catalog may be out of date" in refusal(), 30, "an answer from the stored catalogue")
        emit = pb.Mutation(emit=pb.Effect(topic="unknown", key=b"key"))
        for name, call in {
            "watch": lambda: next(alone.data_service.Watch(pb.WatchRequest(keyspace="unknown"), timeout=30)),
            "emit": lambda: alone.data_service.Commit(pb.CommitRequest(keyspace="t", txn_id=bytes(range(16)), mutations=[emit]), timeout=30),
            "topics": lambda: alone.admin.TopicList(pb.TopicListRequest(keyspace="unknown"), timeout=30),
            "shard": lambda: alone.admin.ShardShow(pb.ShardShowRequest(shard=999), timeout=30),
        }.items():
            with self.subTest(name):
                with self.assertRaisesRegex(grpc.RpcError, "catalog may be out of date") as raised:
                    call()
                self.assertEqual(raised.exception.code(), grpc.StatusCode.UNAVAILABLE)

    # Regression: the health verdict was only `degraded` while clocks in doubt blocked writes.
    def test_one_clock_against_one_stops_writes_until_one_is_trusted(self):
        right, _, wrong = self.cluster.nodes
        boot(wrong, 2)
        boot(right, 0)
        wait(lambda: skew(right).in_doubt and skew(wrong).in_doubt, 30, "two nodes in doubt")
        wait(lambda: right.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces, 60, "the catalogue")
        self.assertEqual(get(right, "t", b"session", timeout=60), b"ada")

        def refusal():
            with self.assertRaises(grpc.RpcError) as raised:
                right.data_service.Commit(put_request("t", b"other", b"1"), timeout=2)
            return raised.exception.details()
        wait(lambda: "the leader's clock has not been confirmed" in refusal(), 30, "an error that names the clock")
        wait(lambda: re.search(r"health +unavailable\ncritical +1 shard rejecting writes", cli("cluster", "status", address=right.rpc).stdout), 30,
             "a critical finding")
        self.assertEqual(cli("node", "skew", "--trust", address=right.rpc, check=False).returncode, 2)
        for _ in range(2):
            shown = json.loads(cli("node", "skew", "--trust", str(skew(right).node), "--format", "json", address=right.rpc).stdout)
            self.assertEqual((shown["unconfirmed"], shown["in_doubt"]), (False, False))
        wait(lambda: "was told to trust its own clock" in cli("report", address=right.rpc).stdout)
        put(right, "t", b"other", b"1", timeout=60)
        self.assert_nothing_expired(right)
