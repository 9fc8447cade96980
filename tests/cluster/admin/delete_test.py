# SPDX-License-Identifier: Apache-2.0
"""Keyspaces are deleted, restored and erased on real processes, while they and their neighbours are in use."""
import itertools
import json
import random
import threading
import unittest

import grpc

from cluster import Cluster, cli, get, put, table_megabytes, wait
from load import Load
from stubs import pb, rpc


class SmallShardsTest(unittest.TestCase):
    # Regression: an idle node kept the disk space of an erased keyspace whose shards were all small.
    def test_an_idle_node_frees_the_space_of_many_small_shards(self):
        cluster = self.enterContext(Cluster(1)).found().create("t", shards=8, replicas=1)
        (node,) = cluster.nodes
        for first in range(0, 256, 8):
            put(node, "t", bytes([first, 1]), random.randbytes(1 << 18))
        self.assertEqual(node.stop(), 0)
        node.start()
        cluster.wait_until_whole()
        wait(lambda: table_megabytes(node) >= 7, 90, "files with the rows")
        cli("cluster", "settings", "keyspaces.keep_ms=1500", address=node.rpc)
        cli("keyspace", "delete", "t", address=node.rpc)
        wait(lambda: table_megabytes(node) == 0, 90, "the space of the keyspace")


class DeleteTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3).__enter__()
        self.addCleanup(self.cluster.__exit__, None, None, None)
        self.cluster.found()
        self.cluster.create("t", shards=4)

    def command(self, *words, **more):
        return cli(*words, address=",".join(node.rpc for node in self.cluster.nodes if node.alive), **more)

    def ask(self, *words):
        return json.loads(self.command("--format", "json", *words).stdout)

    def refused(self, text, *words):
        answer = self.command(*words, check=False)
        self.assertNotEqual(answer.returncode, 0)
        self.assertIn(text, answer.stderr)

    def expect_not_found(self, call):
        with self.assertRaises(grpc.RpcError) as caught:
            call()
        self.assertEqual(caught.exception.code(), grpc.StatusCode.NOT_FOUND)

    def test_delete_hides_and_restore_brings_back(self):
        nodes = self.cluster.nodes
        old_id = self.ask("keyspace", "show", "t")["id"]
        self.command("outbox", "topics", "create", "t", "mail")
        put(nodes[0], "t", b"key", b"old")
        watch = nodes[1].data_service.Watch(pb.WatchRequest(keyspace="t"), timeout=30)
        next(watch)
        self.refused("is not deleted", "keyspace", "erase", "t")
        self.assertIn("keyspace restore t", self.command("keyspace", "delete", "t").stdout)
        for node in nodes:
            self.expect_not_found(lambda: get(node, "t", b"key"))
            self.expect_not_found(lambda: node.data_service.Read(pb.ReadRequest(keyspace_id=old_id, keys=[b"key"]), timeout=10))
        self.expect_not_found(lambda: list(watch))
        self.assertEqual(self.ask("keyspace", "list")["keyspaces"], [])
        self.assertEqual(self.ask("shard", "list")["shards"], [])
        self.assertNotIn("mail", self.command("outbox", "topics", "list").stdout)
        self.assertGreater(self.ask("keyspace", "list", "--deleted")["keyspaces"][0]["deletion"]["left_ms"], 86000000)
        self.assertRegex(self.command("op", "list").stdout, "keyspace t, deleted since .*: it is erased in 86")
        self.refused("deleted already", "keyspace", "delete", "t")
        self.refused('no such keyspace "u"', "keyspace", "restore", "u")

        self.cluster.create("t", shards=1)
        put(nodes[0], "t", b"key", b"new")
        self.refused("another name", "keyspace", "restore", "t")
        self.command("keyspace", "delete", "t")
        self.refused("give the id", "keyspace", "restore", "t")
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        self.cluster.wait_until_whole()
        self.command("keyspace", "restore", "t", "--id", str(old_id))
        self.command("keyspace", "restore", "t", "--name", "second")
        self.assertEqual([self.command("kv", "get", name, "key").stdout.strip() for name in ("t", "second")], ["old", "new"])
        self.assertIn("mail", self.command("outbox", "topics", "list").stdout)

    # Regression: `dev up` compares the two counts, and took leaders of deleted shards for those of live ones.
    def test_leaders_add_up_to_the_shard_count(self):
        def leaders():
            return sum(node.admin.NodeShow(pb.NodeShowRequest(), timeout=10).leader_count for node in self.cluster.nodes)

        live = self.ask("cluster", "status")["shard_count"]
        self.cluster.create("gone", shards=4)
        wait(lambda: leaders() == live + 4, 30, "the new leaders")
        self.command("keyspace", "delete", "gone")
        wait(lambda: leaders() == self.ask("cluster", "status")["shard_count"] == live, 15, "one leader for each counted shard")

    def test_space_returns_on_every_node_and_no_neighbour_notices(self):
        nodes = self.cluster.nodes
        self.cluster.create("big", shards=2)
        rows = (json.dumps({"key": f"k{i}", "value": random.randbytes(8192).hex()}) + "\n" for i in range(3000))
        self.command("kv", "import", "big", "-", stdin="".join(rows))
        wait(lambda: all(table_megabytes(node) >= 16 for node in nodes), 90, "files with the rows")
        self.command("cluster", "settings", "keyspaces.keep_ms=1500")
        nodes[2].stop()
        with Load(self.cluster, "t") as load:
            self.command("keyspace", "delete", "big")
            wait(lambda: "node.erased" in nodes[0].log_text(), 30, "the erasure")
            nodes[2].start()
            wait(lambda: all(table_megabytes(node) < 8 for node in nodes), 90, "free space")
            load.wait_for_progress()
        load.check(self.cluster, 0)
        self.refused('no such keyspace "big"', "keyspace", "restore", "big")
        self.assertEqual(self.ask("cluster", "status")["shard_count"], 5)

    def test_erase_under_transactions_streams_and_kills(self):
        nodes, done = self.cluster.nodes, threading.Event()

        def commit(node, name):
            keys = [bytes([first, random.randrange(4)]) for first in (0x10, 0x50, 0xf0)]
            node.data_service.Commit(pb.CommitRequest(
                keyspace=name, txn_id=random.randbytes(16),
                mutations=[pb.Mutation(put=pb.Put(key=key, value=b"v")) for key in keys] +
                [pb.Mutation(emit=pb.Effect(topic="mail", key=keys[0], payload=b"p"))]), timeout=2)

        def watch(node, name):
            list(node.data_service.Watch(pb.WatchRequest(keyspace=name), timeout=3))

        def subscribe(node, name):
            def requests():
                yield pb.SubscribeRequest(keyspace=name, topic="mail")
                done.wait(3)
            list(rpc.OutboxStub(node.channel).Subscribe(requests(), timeout=3))

        served = []

        def keep(work):
            for node in itertools.cycle(random.sample(nodes, 3)):
                if done.is_set():
                    return
                try:
                    work(node, "hot")
                    served.append(work)
                except grpc.RpcError:
                    done.wait(0.02)
        threads = [threading.Thread(target=keep, args=(work,)) for work in (commit, commit, commit, watch, subscribe)]
        for thread in threads:
            thread.start()
            self.addCleanup(thread.join)
        self.addCleanup(done.set)
        for victim in nodes:
            self.cluster.create("hot", shards=4)
            self.command("outbox", "topics", "create", "hot", "mail")
            self.command("shard", "split", str(self.cluster.shards("hot", nodes[0])[1].id), "m")
            count = len(served)
            wait(lambda: len(served) > count + 30, 60, "commits")
            self.command("keyspace", "delete", "hot")
            self.command("keyspace", "erase", "hot")
            victim.kill()
            victim.start()
            self.cluster.wait_until_whole()
        for node in nodes:
            wait(lambda: node.admin.NodeShow(pb.NodeShowRequest(), timeout=10).replica_count == 5, 30, "no erased replica")
            put(node, "t", b"key", b"value")
            self.assertNotIn("level=error", node.log_text().lower())


if __name__ == "__main__":
    unittest.main()
