# SPDX-License-Identifier: Apache-2.0
"""Clients that wait for a lock in the node."""
import subprocess
import unittest

from cluster import ROOT, TOLERATE_SLOW_DISK, Cluster, put, transfer, wait
from command_case import CommandCase
from grpc_proxy import Breakpoint
from slow_sync import slow_sync_library
from stubs import pb


class LockWaitTest(CommandCase):
    """A C program that has lost a race for a lock."""

    def setUp(self):
        """Holds the waiter's first Acquire, while the lock is free."""
        super().setUp()
        self.commits, self.acquires = 0, []
        self.proxy = self.enterContext(Breakpoint(self.node.rpc, self.interfere))
        words = [ROOT / "bazel-bin/tests/cluster/data/lock_waiter", f"lightcone://{self.proxy.address}/{self.keyspace}"]
        self.waiter = self.enterContext(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(self.waiter.kill)
        self.assertTrue(self.proxy.reached.wait(60))

    def interfere(self, method, message):
        """A rival holds the lock during the first two commits, but during no read."""
        for item in pb.BatchRequest.FromString(message).items if method == "Batch" else []:
            self.commits += item.HasField("commit")
            if self.commits <= 2 and item.HasField("commit"):
                put(self.node, self.keyspace, b"k", b"f" * 32, timeout=60)
            elif self.commits <= 2:
                self.node.data_service.Commit(pb.CommitRequest(keyspace=self.keyspace, mutations=[{"delete": {"key": b"k"}}]), timeout=60)
        if method == "Acquire":
            self.acquires.append(pb.AcquireRequest.FromString(message))
        return method == "Acquire"

    def result(self):
        self.assertEqual(self.waiter.wait(60), 0)
        status, token, session = self.waiter.stdout.read().split()[-3:]
        return status, int(token), int(session)

    # Regression: a session read under the lock could miss the writes of the previous owner.
    def test_the_lock_is_part_of_the_session(self):
        self.proxy.release()
        status, token, session = self.result()
        self.assertEqual(status, "OK")
        self.assertGreaterEqual(session, token)
        self.assertNotEqual(self.acquires[0].hlc, 0)

    def test_the_callback_runs_and_can_cancel_the_wait(self):
        self.assertEqual([self.waiter.stdout.readline() for _ in range(2)], ["waiting\n"] * 2)
        self.waiter.stdin.close()
        self.assertEqual(self.result()[0], "CANCELLED")
        self.node.data_service.Acquire(self.acquires[0], timeout=60)  # The request arrives late.
        self.assertEqual(self.rows(), {})


class LaggingReplicaTest(unittest.TestCase):
    def test_a_release_is_heard_from_the_leader(self):
        """The observer's own replica never learns of the release, because its log cannot sync."""
        def replica(node):
            for _ in range(60):  # The call does not wait long for a busy peer.
                for each in leader.admin.ShardShow(pb.ShardShowRequest(shard=shard), timeout=60).replicas:
                    if each.node == ids[node] and each.reachable:
                        return each
            self.fail("the replica does not answer")
        cluster = Cluster(3, TOLERATE_SLOW_DISK)
        leader, _, follower = cluster.nodes
        follower.environment = {"LD_PRELOAD": slow_sync_library(cluster.directory.name)}
        self.enterContext(cluster).found().create("t", shards=1)
        shard, ids = cluster.shards("t", leader)[0].id, {node: number for number, node in cluster.node_ids().items()}
        transfer(cluster, shard, ids[leader])
        put(leader, "t", b"k", b"f" * 32, timeout=60)
        locked = replica(leader).commit
        wait(lambda: replica(follower).applied >= locked, 60, "the lock at the follower")
        states = follower.data_service.Observe(pb.ObserveRequest(keyspace="t", key=b"k"), timeout=60)
        self.addCleanup(states.cancel)
        self.assertTrue(next(states).HasField("holder"))
        follower.data.with_suffix(".sync_ms").write_text("600000")
        for _ in range(300):  # more than a leader sends without an acknowledgment
            put(leader, "t", b"filler", b"", timeout=60)
        before_release = replica(leader).last
        leader.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=[{"delete": {"key": b"k"}}]), timeout=60)
        next(state for state in states if not state.HasField("holder"))
        self.assertIn(replica(follower).applied, range(locked, before_release + 1), "the follower has caught up, so the test shows nothing")
