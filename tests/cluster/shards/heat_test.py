# SPDX-License-Identifier: Apache-2.0
"""`shard hot` and `shard list --worst` on three nodes. tests/cluster/alerts has locks, lags and slow requests."""
import json
import unittest

from cluster import Cluster, cli, get, put, wait
from stubs import pb


class HeatTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster()).found().create("shop", shards=3, splits=[b"h", b"p"]).create("other", shards=1)

    def ask(self, *arguments):
        return json.loads(cli("--format", "json", *arguments, address=self.cluster.addresses).stdout)

    def test_the_busiest_shard_and_key_are_named(self):
        self.assertEqual(self.ask("shard", "hot")["shards"], [])
        first, second, third = self.cluster.nodes
        for i in range(150):
            both = [pb.Mutation(put=pb.Put(key=key, value=b"v")) for key in (b"order/%d" % i, b"stock/widgets")]
            first.data_service.Commit(pb.CommitRequest(keyspace="shop", mutations=both), timeout=30)
            get(second, "shop", b"stock/widgets")
            if i % 2:
                put(third, "other", b"\xff" + b"k" * 200, b"v")
        hot = self.ask("shard", "hot")
        self.assertEqual([shard["shard"] for shard in hot["shards"]], [18, 17, 19])
        self.assertEqual([(key["keyspace"], key.get("key"), key["key_is_cut"]) for key in hot["keys"]],
                         [("shop", "stock/widgets", False), ("other", None, True)])
        self.assertAlmostEqual(hot["keys"][0]["reads_per_second"] / hot["keys"][0]["writes_per_second"], 1, delta=0.3)
        self.assertEqual([shard["shard"] for shard in self.ask("shard", "hot", "other")["shards"]], [19])
        shown = cli("shard", "hot", "--limit", "1", address=self.cluster.addresses).stdout
        self.assertRegex(shown, r"\ASHARD.*\n +18 +shop .*\n\nSHARD.*\n +18 +shop .* stock/widgets\n\Z")

    def test_full_scans_have_no_hot_key(self) -> None:
        for _ in range(30):
            list(self.cluster.nodes[0].data_service.Scan(pb.ScanRequest(keyspace="other"), timeout=30))
        hot = self.ask("shard", "hot")
        self.assertEqual(([shard["shard"] for shard in hot["shards"]], hot["keys"]), ([19], []))

    def test_a_shard_without_a_leader_is_worse_than_one_that_lacks_a_voter(self):
        nodes = self.cluster.node_ids()
        cli("shard", "place", "18", "--voters", "3", "--wait", address=self.cluster.addresses)
        nodes[3].kill()

        def troubles():
            return [(shard["id"], bool(shard["leader"]), shard["voters_short"]) for shard in self.ask("shard", "list", "shop", "--worst")["shards"]]
        wait(lambda: sorted(troubles()) == [(16, True, 1), (17, True, 1), (18, False, 0)], 60, "the loss of node 3")
        worst = self.ask("shard", "list", "shop", "--worst", "--limit", "1")
        self.assertEqual(([shard["id"] for shard in worst["shards"]], worst["left_out"]), ([18], 2))
        self.assertEqual([node["node"] for node in worst["nodes"] if "error" in node], [3])
        nodes[3].start()
        wait(lambda: troubles() == [], 60, "idle shards without any trouble")

    def test_mistakes_are_named(self):
        for arguments, code, text in ((("hot", "none"), 1, "no such keyspace"), (("list", "none", "--worst"), 1, "no such keyspace"),
                                      (("hot", "none"), 1, "next: lightcone keyspace list"),
                                      (("hot", "none", "--history"), 1, "next: lightcone keyspace list"),
                                      (("list", "--limit", "3"), 2, "--limit requires --worst")):
            done = cli("shard", *arguments, address=self.cluster.addresses, check=False)
            self.assertEqual(done.returncode, code)
            self.assertIn(text, done.stderr)


if __name__ == "__main__":
    unittest.main()
