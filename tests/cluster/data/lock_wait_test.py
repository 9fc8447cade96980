# SPDX-License-Identifier: Apache-2.0
"""Clients that wait for a lock in the node."""
import collections
import concurrent.futures
import os
import subprocess
import threading
import unittest

import grpc

from cluster import ROOT, TOLERATE_SLOW_DISK, Cluster, put, transfer, wait
from command_case import CommandCase
from grpc_proxy import Breakpoint
from scrape import series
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


class Contender:
    """A client with its own connection."""

    def __init__(self, case, node, key):
        channel = case.enterContext(grpc.insecure_channel(node.rpc, [("grpc.use_local_subchannel_pool", 1)]))
        self.call = channel.unary_unary("/lightcone.v1.Data/Acquire", pb.AcquireRequest.SerializeToString, pb.AcquireResponse.FromString)
        self.node, self.key, self.failures = node, key, 0

    def ask(self, wait_ms=600_000, **fields):
        self.request = pb.AcquireRequest(**{"keyspace": "t", "key": self.key, "owner": os.urandom(10), "txn_id": os.urandom(16),
                                            "ttl_ms": 600_000, "wait_ms": wait_ms, **fields})
        return self.call.future(self.request, timeout=120)

    def take(self, wait_ms=600_000):
        while not (response := self.ask(wait_ms).result()).token:
            self.failures += 1
        return response

    def release(self, response):
        self.node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=[{"delete": {"key": self.key}}],
                                                       conditions=[{"key": self.key, "value_equals": response.value}]), timeout=60)


class LineTest(unittest.TestCase):
    """Many calls that wait for one lock."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, http=True)).found()
        cls.cluster.create("t", shards=1)

    def setUp(self):
        self.waiters = collections.Counter()

    def contenders(self, count, nodes=1):
        return [Contender(self, self.cluster.nodes[i % nodes], self.id().encode()) for i in range(count)]

    def enqueue(self, contender, start):
        """Returns what `start` returns, once its call has reached the node."""
        def has_only_waiters():
            return series(contender.node)["rpc_in_flight_requests"] == self.waiters[contender.node]
        wait(has_only_waiters, 60, "the end of earlier calls")
        started = start()
        self.waiters[contender.node] += 1
        wait(has_only_waiters, 60, "the call")
        return started

    # Regression: every waiter committed at each release.
    def test_a_handoff_costs_one_attempt_per_node_and_no_node_starves(self):
        def work(contender):
            response = contender.take()
            contender.release(response)
            return response.token, contender.node.number
        holder, *contenders = self.contenders(61, nodes=3)
        held = holder.take()
        with concurrent.futures.ThreadPoolExecutor(len(contenders)) as pool:
            futures = [self.enqueue(it, lambda: pool.submit(work, it)) for it in contenders]
            holder.release(held)
            order = [node for _, node in sorted(future.result() for future in futures)]
        self.assertLessEqual(sum(it.failures for it in contenders), 4 * len(contenders))
        self.assertEqual(len(set(order[:20])), 3)

    def test_waiters_are_served_in_order_past_canceled_and_silent_ones(self):
        holder, canceled, silent, *others = self.contenders(8)
        held = holder.take()
        first = self.enqueue(canceled, canceled.ask)
        second = self.enqueue(silent, lambda: silent.ask(ttl_ms=300))
        calls = [self.enqueue(it, it.ask) for it in others]
        first.cancel()
        holder.release(held)
        self.assertTrue(second.result().token)
        for contender, call in zip(others, calls):
            self.assertTrue(call.result().token)
            contender.release(call.result())

    def test_a_client_with_short_calls_is_not_starved_by_patient_ones(self):
        def hog(contender):
            while not done.is_set():
                response = contender.take()
                turns.append(response.token)
                done.wait(0.1)
                contender.release(response)
                if len(turns) > 30:
                    done.set()
        hasty, *patient = self.contenders(7)
        done, turns = threading.Event(), []
        with concurrent.futures.ThreadPoolExecutor(len(patient)) as pool:
            futures = [pool.submit(hog, it) for it in patient]
            wait(lambda: len(turns) > 2, 60, "contention")
            before = len(turns)
            response = hasty.take(wait_ms=250)
            passed = len(turns) - before
            done.set()
            hasty.release(response)
            for future in futures:
                future.result()
        self.assertLessEqual(passed, 2 * len(patient))

    def test_a_resent_request_behind_others_learns_that_it_has_won(self):
        holder, resender, other = self.contenders(3)
        held = holder.take()
        original = self.enqueue(resender, resender.ask)
        self.addCleanup(self.enqueue(other, other.ask).cancel)
        copy = self.enqueue(resender, lambda: resender.call.future(resender.request, timeout=600))
        holder.release(held)
        self.assertEqual(copy.result(60).token, original.result().token)

    def test_all_waiters_leave_a_node_that_has_lost_the_shard(self):
        cluster = self.enterContext(Cluster(3, http=True)).found()
        cluster.create("t", shards=1)
        holder, *contenders = (Contender(self, cluster.nodes[0], b"k") for _ in range(40))
        holder.take()
        calls = [self.enqueue(it, it.ask) for it in contenders]
        for node in cluster.nodes[1:]:
            node.kill()
        self.assertEqual({call.code() for call in calls}, {grpc.StatusCode.UNAVAILABLE})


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
