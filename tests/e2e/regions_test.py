# SPDX-License-Identifier: Apache-2.0
"""Features between distant nodes, with default timeouts, beside 20 cross-shard commits per second."""
import itertools
import os
import threading

import grpc

from apart import cluster_apart
from cluster import get, transfer, wait
from consumer import Consumer
from stubs import pb
from topic_case import TopicCase, emit, put
from transaction import Transaction


class LoadedCase(TopicCase):
    """The workload does not wait for its commits, so some transaction is always prepared in the first and the last shard."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(cluster_apart(100))

    def setUp(self):
        super().setUp()
        self.commits, self.stopped = [], threading.Event()
        self.workload = threading.Thread(target=self.run_workload)
        self.workload.start()
        self.addCleanup(self.check_workload)
        wait(lambda: sum(call.done() for call in self.commits) >= 10, 60, "commits")

    def run_workload(self):
        while not self.stopped.wait(0.05):
            request = pb.CommitRequest(keyspace=self.name, mutations=[put(b"%c/%06d" % (side, len(self.commits))) for side in b"az"])
            self.commits.append(self.node().data_service.Commit.future(request, timeout=60))

    def check_workload(self):
        self.stopped.set()
        self.workload.join()
        self.assertEqual([call.exception() for call in self.commits if call.exception()], [])
        self.assertEqual(self.count_sides(self.name), [len(self.commits)] * 2)

    def count_sides(self, keyspace):
        keys = [row.key for page in self.node().data_service.Scan(pb.ScanRequest(keyspace=keyspace), timeout=60) for row in page.rows]
        return [sum(key.startswith(side) for key in keys) for side in (b"a/", b"z/")]

    def shards(self):
        return self.cluster.shards(self.name, self.cluster.nodes[0])


class SplitTest(LoadedCase):
    def test_a_shard_splits_at_the_first_request(self):
        call = self.cluster.nodes[0].admin.ShardSplit.future(pb.ShardSplitRequest(shard=self.shards()[0].id, key=b"a/000020"), timeout=30)
        refusal = call.details() if call.code() == grpc.StatusCode.ABORTED else None
        self.assertEqual(refusal, None)
        call.result()
        wait(lambda: len(self.shards()) == 4, 60, "the new shard")


class FeaturesTest(LoadedCase):
    def test_a_shard_splits_by_size(self):
        for batch in range(4):
            self.commit(*(put(b"b/%d/%d" % (batch, number), os.urandom(10000)) for number in range(70)))
        self.cli("cluster", "settings", "ranges.size_max_mb=2")
        wait(lambda: len(self.shards()) > 3, 120, "a split")

    def test_streams_continue_through_a_split_and_a_transfer(self):
        watch = self.node().data_service.Watch(pb.WatchRequest(keyspace=self.name, start=b"b", end=b"y"), timeout=120)
        self.addCleanup(watch.cancel)
        next(watch)
        changes = (change.value for message in watch for change in message.changes)
        consumer, shard = Consumer(self), self.shards()[0].id

        def deliver(value):
            self.commit(put(b"c", value), put(b"x", value), emit(b"c" + value, value))
            self.assertEqual(list(itertools.islice(changes, 2)), [value] * 2)
            wait(lambda: consumer.take()[0].effect.payload == value, 60, "the effect")
        deliver(b"1")
        self.cli("shard", "split", shard, "d")
        deliver(b"2")
        leader = self.cluster.leader_of(shard, self.node())
        transfer(self.cluster, shard, next(number for number, node in self.cluster.node_ids().items() if node is not leader))
        deliver(b"3")

    def test_members_change(self):
        for voters in ("1", "1,2,3"):
            self.cli("shard", "place", self.shards()[0].id, "--voters", voters, "--wait")
            wait(lambda: all(len(self.cluster.shards(self.name, node)[0].replicas) == len(voters.split(",")) for node in self.cluster.nodes))

    def test_transactions_locks_and_expiry(self):
        transaction = Transaction(self.node().data_service, 60, self.name)
        self.addCleanup(transaction.close)
        self.assertEqual(transaction.get(b"c", b"x"), [None, None])
        transaction.write(put(b"c"), put(b"x"))
        transaction.commit()
        self.assertEqual(get(self.node(), self.name, b"c", 30), b"v")
        self.assertEqual(self.cli("lock", self.name, "d", "--", "echo", "held").stdout, "held\n")
        self.cli("kv", "put", self.name, "c", "brief", "--ttl", "1s")
        wait(lambda: get(self.node(), self.name, b"c", 30) is None, 60, "the expiry")

    def test_a_backup_is_consistent(self):
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.cli("backup", "restore", self.folder, "--into", "restored")
        first, last = self.count_sides("restored")
        self.assertEqual(first, last)
        self.assertGreaterEqual(first, 10)
