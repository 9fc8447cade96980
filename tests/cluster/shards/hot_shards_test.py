# SPDX-License-Identifier: Apache-2.0
"""Leaders and splits follow real load on three nodes, and `shard hot` explains what does not split."""
import contextlib
import json
import subprocess
import unittest
from collections.abc import Iterator
from typing import Any

from cluster import LIGHTCONE, Cluster, cli, put_request, wait
from scrape import total
from stubs import pb


class HotShardsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(http=True)).found().create("bench", shards=1).create("idle", shards=1)
        self.ask("cluster", "settings", "ranges.busy_percent=2", "ranges.busy_ms=3000", "placement.settle_ms=0")

    def text(self, *words: object) -> str:
        return cli(*map(str, words), address=self.cluster.addresses).stdout

    def ask(self, *words: object) -> Any:
        return json.loads(self.text("--format", "json", *words))

    def leaders(self) -> dict[int, int]:
        return {shard["id"]: shard["leader"] for shard in self.ask("shard", "list", "bench")["shards"]}

    @contextlib.contextmanager
    def load(self, *words: str) -> Iterator[None]:
        command = [LIGHTCONE, "bench", "--address", self.cluster.addresses, "--outstanding", "4", "--seconds", "600", *words]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as bench:
            try:
                yield
                self.assertIsNone(bench.poll())
            finally:
                bench.kill()

    def test_a_hot_range_splits_and_its_leaders_spread(self) -> None:
        with self.load("--op", "mixed", "--keys", "1000"):
            wait(lambda: set(self.leaders().values()) == {1, 2, 3}, 120, "splits onto all nodes")
            self.ask("cluster", "settings", "splits=off", "leaders=off")
            # Two transfers each, so that the cooldown keeps balancing by count away from all of them.
            for node in (2, 1):
                for shard in self.leaders():
                    self.ask("shard", "transfer-leader", shard, node)
                wait(lambda: {it["node"] for it in self.ask("shard", "hot")["hot_shards"]} == {node}, 60, "all load on one node")
            self.ask("cluster", "settings", "leaders=on")
            wait(lambda: set(self.leaders().values()) == {1, 2, 3}, 120, "leaders on all nodes")
        ranges = self.ask("shard", "hot", "--history")["ranges"]
        self.assertEqual([(it["keyspace"], len(it["splits"])) for it in ranges], [("bench", 0)] + [("bench", 1)] * (len(self.leaders()) - 1))
        self.assertTrue(all(max(it["rates"]) > 0 for it in ranges), ranges)
        self.assertEqual(self.ask("shard", "hot", "idle", "--history")["ranges"], [])
        self.assertRegex(self.text("shard", "hot", "--history"), r"\AKEYSPACE .*\nbench +- .*[1-9]\nbench .* S")

    def test_a_split_that_commits_cross_is_reported_and_merged_back(self) -> None:
        with self.load("--op", "mixed", "--keys", "1000"):
            wait(lambda: len(self.leaders()) > 1, 120, "a split")
            self.ask("cluster", "settings", "splits=off", "merges=off", "ranges.busy_percent=1")
        left, right, *_ = self.cluster.nodes[0].admin.ShardList(pb.ShardListRequest(keyspace="bench"), timeout=30).shards

        def after_commits(check):
            for _ in range(200):
                request = put_request("bench", b"\x00", b"v")
                request.mutations.extend(put_request("bench", right.start[4:], b"v").mutations)
                self.cluster.nodes[0].data_service.Commit(request, timeout=30)
            return check()

        wait(lambda: after_commits(lambda: ", 100% cross-shard" in self.text("keyspace", "show", "bench")), 120, "the share")
        self.assertGreater(self.ask("keyspace", "show", "bench")["cross_shard_per_second"], 0)
        self.assertEqual(self.ask("keyspace", "show", "idle")["commits_per_second"], 0)
        wait(lambda: after_commits(lambda: total(self.cluster.nodes, 'txn_cross_shard_percent{keyspace="bench"}') == 300), 60, "the metric")
        wait(lambda: after_commits(lambda: self.leaders()[left.id] == self.leaders()[right.id]), 120, "both leaders on one node")
        self.ask("cluster", "settings", "merges=on")
        wait(lambda: after_commits(lambda: right.id not in self.leaders()), 120, "the merge")

    def test_a_hot_key_is_named_with_its_remedy(self) -> None:
        with self.load("--op", "get", "--keys", "1"):
            wait(lambda: "Spread its writes over several keys" in self.text("shard", "hot"), 60, "the advice")
            hot = self.ask("shard", "hot")
            self.assertEqual(self.ask("shard", "hot", "idle")["hot_shards"], [])
        (shard,), (key,) = hot["hot_shards"], hot["keys"]
        name = "key" if "key" in key else "key_base64"
        self.assertEqual((shard["reason"], shard[name]), ("hot_key", key[name]))
        self.assertEqual(len(self.leaders()), 1)


if __name__ == "__main__":
    unittest.main()
