#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Splits on real processes: by hand and by size, beside loads, while nodes are killed and replicas move."""
import json
import os
import random
import subprocess
import threading
import time
import unittest

import grpc

from cluster import LIGHTCONE, Cluster, cli, get, put, put_request, wait
from load import Load
from scrape import total
from stubs import pb


class Pairs(threading.Thread):
    """Commits one value to two keys far apart, each time under a new id, and reads both at one snapshot."""

    def __init__(self, node, keyspace):
        super().__init__()
        self.node, self.keyspace, self.count, self.errors, self.ends = node, keyspace, 0, [], threading.Event()

    def run(self):
        keys = [b"\x10pair", b"\xf0pair"]
        try:
            while not self.ends.is_set():
                value = b"%d" % self.count
                puts = [pb.Mutation(put=pb.Put(key=key, value=value)) for key in keys]
                self.node.data_service.Commit(pb.CommitRequest(keyspace=self.keyspace, mutations=puts), timeout=30)
                rows = self.node.data_service.Read(pb.ReadRequest(keyspace=self.keyspace, keys=keys), timeout=30).rows
                if [row.value for row in rows] != [value, value]:
                    self.errors.append(rows)
                self.count += 1
        except grpc.RpcError as error:
            self.errors.append(error)


class SplitTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(4, http=True)).found()

    @classmethod
    def cli(cls, *words, **more):
        return cli(*map(str, words), address=cls.cluster.addresses, **more)

    def keyspace(self):
        self.name = self.id().rpartition(".test_")[2][:40]
        self.cluster.create(self.name, shards=1)
        return self.shards()[0].id

    def shards(self, node=0):
        return Cluster.shards(self.name, self.cluster.nodes[node])

    def wait_for_one_map(self):
        def same():
            maps = [[(it.id, it.start, it.end) for it in self.shards(node)] for node in range(4)]
            return all(it == maps[0] for it in maps) and all(a[2] == b[1] for a, b in zip(maps[0], maps[0][1:]))
        wait(same, 60, "one map without holes on all nodes")

    def split(self, *words):
        return json.loads(self.cli("--format", "json", "shard", "split", *words).stdout)["splits"]

    def split_when_caught_up(self, *words):
        def ended():
            done = self.cli("shard", "split", *words, check=False)
            self.assertRegex(done.stderr, "^$|catching up")
            return done.returncode == 0
        wait(ended, 60, "a split")

    def test_64_keys_beside_transactions_cost_no_error(self):
        shard = self.keyspace()
        request = put_request(self.name, b"\xfeonce", b"1", txn_id=os.urandom(16))
        first = self.cluster.nodes[0].data_service.Commit(request, timeout=10)
        loads = [Pairs(node, self.name) for node in self.cluster.nodes[3:]]
        keys = [f"\\x{2 + 3 * i:02x}" for i in range(64)]
        for load in loads:
            load.start()
            self.addCleanup(load.ends.set)
        made = self.split(shard, *random.sample(keys, 64))
        for load in loads:
            count = load.count
            wait(lambda: load.count > count + 5 or load.errors)
            load.ends.set()
            load.join()
            self.assertEqual(load.errors, [])
        self.wait_for_one_map()
        self.assertEqual([it.id for it in self.shards()], [shard] + [int(it["shard"]) for it in made])
        self.assertEqual(self.cluster.nodes[1].data_service.Commit(request, timeout=10).timestamp, first.timestamp)
        self.assertTrue(all(it["was_border"] for it in self.split(shard, *keys)))
        self.assertEqual(self.cli("kv", "count", self.name).stdout.split()[0], "3")

    def test_the_middle_and_what_is_refused(self):
        shard = self.keyspace()
        self.assertIn("fewer than two keys", self.cli("shard", "split", shard, check=False).stderr)
        for number in range(20):
            put(self.cluster.nodes[0], self.name, b"user/%02d" % number, b"x")
        self.assertRegex(self.cli("shard", "split", shard).stdout, r"user/(09|1) ")
        for words, code, text in (((shard, "user/15"), 1, "lies in shard"), ((99999,), 1, "no such shard"), ((1,), 1, "the catalog holds"),
                                  ((shard, ""), 2, "cannot be empty"), ((shard, "k" * 5000), 1, "4096")):
            done = self.cli("shard", "split", *words, check=False)
            self.assertEqual(done.returncode, code, done.stderr)
            self.assertIn(text, done.stderr)

    def test_a_watch_misses_nothing(self):
        shard, node = self.keyspace(), self.cluster.nodes[3]
        stream = node.data_service.Watch(pb.WatchRequest(keyspace=self.name), timeout=60)
        self.addCleanup(stream.cancel)
        next(stream)
        wanted = []
        for turn, border in enumerate("tpkf"):
            self.split(shard, border)
            wanted += [(key, b"%d" % turn) for key in (b"a", b"g", b"l", b"q", b"z")]
            for key, value in wanted[-5:]:
                put(node, self.name, key, value)
        seen = []
        while len(seen) < len(wanted):
            seen += [(change.key, change.value) for change in next(stream).changes]
        self.assertEqual(seen, wanted)

    def test_kills_and_moves_lose_nothing(self):
        self.keyspace()
        with Load(self.cluster, self.name) as load:
            for turn in range(6):
                load.wait_for_progress(10, 60)
                key = bytes([random.randrange(1, 256), turn])
                shard = [it for it in self.shards() if it.start[4:] <= key][-1]
                victim = self.cluster.node_ids()[shard.leader or shard.replicas[0].node] if turn % 2 else random.choice(self.cluster.nodes)
                asked = self.cluster.nodes[turn % 4].admin.ShardSplit.future(pb.ShardSplitRequest(shard=shard.id, key=key), timeout=20)
                time.sleep(turn * 0.003)
                victim.kill()
                victim.start()
                asked.exception()
                self.cluster.wait_until_whole(60)
                self.wait_for_one_map()
                shard = [it for it in self.shards() if it.start[4:] <= key][-1]
                self.split_when_caught_up(shard.id, "".join(f"\\x{it:02x}" for it in key))
                self.wait_for_one_map()
            for shard in self.shards()[:2]:
                members = {it.node for it in shard.replicas}
                self.cli("shard", "place", shard.id, "--voters", ",".join(map(str, set(range(1, 5)) - {min(members)})), "--wait")
            load.wait_for_progress(10, 60)
        load.check(self.cluster, 0)
        self.assertEqual(len(self.shards()), 7)
        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_whole(60)
        for key in load.keys[0]:
            self.assertGreaterEqual(int(get(self.cluster.nodes[0], self.name, key.name, timeout=30)), key.floor)

    # Regression: after a split, every commit of a running import needed two phases.
    def test_an_import_follows_a_split_with_commits_of_one_shard(self):
        shard = self.keyspace()
        with subprocess.Popen([LIGHTCONE, "--address", self.cluster.addresses, "kv", "import", self.name, "-"],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
            def commits_of_many_shards():
                before = total(self.cluster.nodes, 'txn_commits_total{shards="many"}')
                keys = [side + os.urandom(8).hex() for side in "az" * 50]
                process.stdin.write("".join(json.dumps({"key": key, "value": "v"}) + "\n" for key in keys).encode())
                process.stdin.flush()
                for key in keys[-2:]:
                    wait(lambda key=key: get(self.cluster.nodes[0], self.name, key.encode(), timeout=30), 60, "the rows")
                return total(self.cluster.nodes, 'txn_commits_total{shards="many"}') - before
            self.assertEqual(commits_of_many_shards(), 0)
            self.split(shard, "m")
            wait(lambda: not any(commits_of_many_shards() for _ in range(10)), 60, "commits of one shard")
        self.assertEqual(process.returncode, 0)

    def test_an_import_splits_by_size(self):
        self.keyspace()
        rows = [(f"user/{number:05d}", os.urandom(500).hex()) for number in range(16000)]
        random.shuffle(rows)
        self.cli("kv", "import", self.name, "-", stdin="".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in rows), timeout=120)
        self.cli("cluster", "settings", "ranges.size_max_mb=2")  # nodes flush at a change of the catalogue, and only files count
        wait(lambda: len(self.shards()) >= 4, 120, "shards of at most 2 MiB")
        pages = self.cluster.nodes[3].data_service.Scan(pb.ScanRequest(keyspace=self.name), timeout=60)
        self.assertTrue([(row.key.decode(), row.value.decode()) for page in pages for row in page.rows] == sorted(rows))


if __name__ == "__main__":
    unittest.main()
