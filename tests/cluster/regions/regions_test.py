# SPDX-License-Identifier: Apache-2.0
"""Features between distant nodes, with default timeouts, beside 20 cross-shard commits per second."""
import itertools
import os
import threading

import grpc

from apart import cluster_apart
from cluster import get, transfer, wait
from consumer import Consumer
from stubs import generated_id, pb
from topic_case import TopicCase, consume, emit, put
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
    # Regression: a shard with steady cross-shard transactions never split, because the pause was shorter than a round trip.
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


class DataTest(LoadedCase):
    def test_merges_conditions_and_retries(self):
        self.cli("kv", "incr", self.name, "c", 5)
        self.assertEqual(self.cli("kv", "incr", self.name, "c", -6, "--min", 0, check=False).returncode, 1)
        self.assertEqual(self.cli("kv", "incr", self.name, "c", -2, "--min", 0).returncode, 0)
        self.assertEqual(self.cli("kv", "get", self.name, "c").stdout.strip(), "3")
        for verb, key in (("add", "d"), ("register", "x")):
            self.cli("kv", verb, self.name, key, "merged")
            self.assertIn("merged", self.cli("kv", "get", self.name, key).stdout)
        txn_id = generated_id()
        self.assertEqual(len({self.commit(put(b"e"), put(b"y"), txn_id=txn_id).timestamp for _ in range(2)}), 1)
        self.assertIn("committed", self.cli("txn", "status", self.name, "y", txn_id.hex(), "--settle").stdout)
        self.assertEqual(self.cli("kv", "put", self.name, "e", "again", "--if-absent", check=False).returncode, 1)

    def test_every_read_mode_shows_one_snapshot(self):
        old, new = (self.commit(put(b"c", value), put(b"x", value)).timestamp for value in (b"old", b"new"))

        def read(mode, **more):
            request = pb.ReadRequest(keyspace=self.name, keys=[b"c", b"x"], consistency=f"CONSISTENCY_{mode}", **more)
            first, last = (row.value for row in self.node().data_service.Read(request, timeout=30).rows)
            self.assertEqual(first, last)
            return first
        for mode in ("STRONG", "STRONG_READ_INDEX", "STRICT"):
            self.assertEqual(read(mode), b"new")
        self.assertEqual(read("SESSION", at_least=new), b"new")
        self.assertEqual(read("AT", at=old), b"old")
        wait(lambda: read("BOUNDED", max_staleness_us=1000000) == read("ANY") == b"new", 60, "follower reads")
        self.assertRegex(self.cli("history", self.name, "c").stdout, r"(?s)new.*old")

    def test_import_export_count_and_range_delete(self):
        rows = "".join(f'{{"key": "c/{number}", "value": "v"}}\n' for number in range(200))
        self.cli("kv", "import", self.name, "-", stdin=rows)
        self.assertEqual(self.cli("kv", "export", self.name, "--prefix", "c/").stdout.count("\n"), 200)
        self.cli("kv", "delete", self.name, "--prefix", "c/1")
        self.assertEqual(self.cli("kv", "count", self.name, "--prefix", "c/").stdout.split()[0], "89")

    def test_dead_letters_consume_and_send(self):
        self.alter(refusals_max=1)
        self.commit(emit(b"c", b"poison"))
        consumer = Consumer(self)
        consumer.take(refused="bad")
        wait(lambda: self.payloads(dead=True) == b"poison", 60, "the dead letter")
        consumer.leave()
        self.cli("outbox", "dead", "back", self.name, "mail", "--all")
        self.commit(consume(self.show()[0]), emit(b"x", b"relayed"))
        self.assertEqual(self.payloads(), b"relayed")
        self.command("outbox", "send", self.name, "mail", "--file", self.folder / "sent")
        wait(lambda: not self.show(), 60, "an empty topic")
        self.assertIn("relayed", (self.folder / "sent").read_text())


class OperationsTest(LoadedCase):
    def test_a_keyspace_is_placed_deleted_and_restored(self):
        self.cli("cluster", "settings", "disks.low_percent=0", "disks.full_percent=0")
        self.cli("keyspace", "create", "local", "--shards", 2, "--voters", 1, "--regions", "region2")
        nodes = self.cluster.node_ids()
        self.assertEqual({nodes[item.node].number for shard in self.cluster.shards("local", self.node()) for item in shard.replicas}, {2})
        self.cli("kv", "put", "local", "k", "v")
        self.cli("keyspace", "delete", "local")
        self.cli("keyspace", "restore", "local")
        self.assertEqual(get(self.node(), "local", b"k", 30), b"v")

    def test_leaders_follow_a_policy_and_a_drain(self):
        node = self.cluster.nodes[0]
        number = next(number for number, item in self.cluster.node_ids().items() if item is node)
        self.cli("keyspace", "alter", self.name, "--leaders", "region1", "--wait")
        wait(lambda: {shard.leader for shard in self.shards()} == {number}, 60, "the leaders in their region")
        self.cli("node", "drain", number)
        self.addCleanup(self.cli, "node", "undrain", number)
        wait(lambda: number not in {shard.leader for shard in self.shards()}, 60, "a node without leaders")
