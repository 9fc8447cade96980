# SPDX-License-Identifier: Apache-2.0
"""Small log entries that store large values keep a node within its memory limit."""
import os
import re
import unittest

from active_case import ActiveCase, place
from cluster import Cluster, Node, detail
from log_lines import line
from peak_memory import check_peak
from stubs import pb

TIMEOUT = 120


def commit(node, keyspace, mutations):
    return node.data_service.Commit.future(pb.CommitRequest(keyspace=keyspace, mutations=mutations), timeout=TIMEOUT)


def commit_when_admitted(node, keyspace, mutations):
    while error := commit(node, keyspace, mutations).exception():
        assert detail(error).status == "OVERLOADED", error


def fill_sets(node: Node, keys: list[bytes]) -> None:
    for key in keys:
        value = b"".join(b"\x80\x20%c" % i + os.urandom(4095) for i in range(255))  # each element follows its size, as a varint
        commit_when_admitted(node, "sets", [pb.Mutation(assign=pb.Assign(key=key, type=pb.MERGE_TYPE_SET, value=value))])


class SetTest(unittest.TestCase):
    # Regression: a commit of a few kilobytes could make every replica hold gigabytes.
    def test_sets_are_limited_without_a_memory_limit(self) -> None:
        cluster = self.enterContext(Cluster(1)).found().create("sets", shards=1, replicas=1)
        node, keys = cluster.nodes[0], [b"%03d" % i for i in range(130)]
        if line(node, "daemon.memory")["limit_mb"] != "0":
            self.skipTest("the cgroup has a memory limit")
        fill_sets(node, keys)
        merges = [pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_SET, element=b"x")) for key in keys]
        self.assertIn("exceed 128 MiB", str(commit(node, "sets", merges).exception()))
        commit_when_admitted(node, "sets", merges[:128])

    def test_concurrent_commits_at_the_size_limit(self):
        cluster = self.enterContext(Cluster(1, "  memory_mb: 512"))
        cluster.found().create("sets", shards=2, replicas=1, splits=[b"m"])
        node, keys = cluster.nodes[0], [b"%03d" % i for i in range(160)]
        fill_sets(node, keys)

        def add(element, keys):
            return commit(node, "sets", [pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_SET, element=element)) for key in keys])
        for other_shard in [], [b"z"]:
            error = add(b"x", keys + other_shard).exception()
            self.assertEqual(detail(error).status, "RESOURCE_EXHAUSTED")
        count = int(re.search(r"exceed (\d+) MiB", error.details())[1])
        futures = [add(b"%d" % i, keys[:count]) for i in range(12)]
        statuses = {detail(future).status if future.exception() else "OK" for future in futures}
        self.assertEqual(statuses - {"OVERLOADED"}, {"OK"})
        check_peak(self, node, 512)


class JoinTest(ActiveCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(len(cls.REGIONS), "  memory_mb: 256")
        cls.nodes = place(cls.cluster, cls.REGIONS)
        cls.enterClassContext(cls.cluster).found(deadline=90)

    def test_a_small_commit_conflicts_with_large_values(self):
        keys, large = [b"%04d" % i for i in range(2000)], b"v" * 60000

        def put(region, keys, value):
            commit_when_admitted(self.nodes[region], f"{self.name}@{region}", [pb.Mutation(put=pb.Put(key=key, value=value)) for key in keys])
        with self.partitioned():
            put("us", keys, b"small")
            for start in range(0, len(keys), 20):
                put("eu", keys[start:start + 20], large)
        for node in self.cluster.nodes:
            check_peak(self, node, 256)


if __name__ == "__main__":
    unittest.main()
