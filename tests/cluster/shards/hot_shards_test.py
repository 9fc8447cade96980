# SPDX-License-Identifier: Apache-2.0
"""Leaders and splits follow real load on three nodes, and `shard hot` explains what does not split."""
import contextlib
import json
import subprocess
import unittest
from collections.abc import Iterator
from typing import Any

from cluster import LIGHTCONE, Cluster, cli, wait


class HotShardsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster()).found().create("bench", shards=1).create("idle", shards=1)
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
