# SPDX-License-Identifier: Apache-2.0
"""What clients see of a retention: on a busy shard, beside an idle one, and after a restart."""
import json
import unittest

import grpc

from cluster import Cluster, cli, get, put, shard_space, wait
from stubs import pb


class RetentionTest(unittest.TestCase):
    def command(self, *words, **more):
        return cli(*map(str, words), address=self.cluster.addresses, **more)

    def space(self, shard):
        return shard_space(shard, self.cluster.addresses)

    def expect_too_old(self, call):
        with self.assertRaises(grpc.RpcError) as caught:
            call()
        self.assertEqual(caught.exception.code(), grpc.StatusCode.OUT_OF_RANGE)
        self.assertIn("retention", caught.exception.details())

    def test_the_past_ends_at_the_frontier_and_the_present_is_served(self):
        self.cluster = self.enterContext(Cluster(3)).found()
        self.cluster.create("t", shards=0, splits=[b"m"])
        node = self.cluster.nodes[0]
        busy = Cluster.shards("t", node)[0].id
        self.assertEqual(self.space(busy)["retention_ms"], 4 * 3600000)
        for wrong in ("9s", "0s", "soon", "4000d"):
            self.assertIn("retention", self.command("keyspace", "alter", "t", "--retention", wrong, check=False).stderr)
        self.assertIn("retention 10s", self.command("keyspace", "alter", "t", "--retention", "10s").stdout)
        put(node, "t", b"z", b"idle")
        first = put(node, "t", b"a", b"1").timestamp
        put(node, "t", b"gone", b"1")
        self.command("kv", "delete", "t", "gone")
        last = put(node, "t", b"a", b"2").timestamp

        def passed():
            put(node, "t", b"b", b"busy")
            return int(self.space(busy)["gc"]) > last + (2000000 << 12)
        wait(passed, 60)
        for item in self.cluster.nodes:
            data = item.data_service
            self.expect_too_old(lambda: data.Read(pb.ReadRequest(keyspace="t", keys=[b"a"], consistency=pb.CONSISTENCY_AT, at=first), timeout=10))
            self.expect_too_old(lambda: list(data.Watch(pb.WatchRequest(keyspace="t", after=first), timeout=10)))
        # The idle shard stands at an old timestamp, and so does the token.
        for more in ({"consistency": pb.CONSISTENCY_ANY}, {"consistency": pb.CONSISTENCY_SESSION, "at_least": first}, {}):
            rows = node.data_service.Read(pb.ReadRequest(keyspace="t", keys=[b"a", b"gone", b"z"], **more), timeout=10).rows
            self.assertEqual([(row.value, row.version == 0) for row in rows], [(b"2", False), (b"", True), (b"idle", False)])
        self.assertEqual(len(json.loads(self.command("--format", "json", "history", "t", "a").stdout)["versions"]), 1)
        self.assertRegex(self.command("shard", "show", busy).stdout,
                         "outcomes of the last 24 hours.*\n(.*\n)?retention 10s; history is readable from 20")

        self.command("keyspace", "alter", "t", "--retention", "forever")
        for item in self.cluster.nodes:
            item.kill()
        for item in self.cluster.nodes:
            item.start()
        self.cluster.wait_until_whole()
        self.assertEqual((get(node, "t", b"a"), self.space(busy)["retention_ms"]), (b"2", 0))
        self.assertIn("retention", self.command("kv", "get", "t", "a", "--at", first, check=False).stderr)


if __name__ == "__main__":
    unittest.main()
