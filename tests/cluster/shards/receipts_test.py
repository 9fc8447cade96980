# SPDX-License-Identifier: Apache-2.0
"""Transaction outcomes count in a shard's size, and follow their keys through a split."""
import unittest

from cluster import Cluster, cli, put, put_request, wait
from stubs import generated_id, pb


class ReceiptsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1)).found()
        self.node = self.cluster.nodes[0]
        self.cluster.create("t", shards=1, replicas=1)

    def test_keys_with_a_common_prefix_divide_them(self):
        ids = {key: generated_id() for key in (b"order/1", b"order/9")}
        for key, txn_id in ids.items():
            put(self.node, "t", key, b"v", txn_id=txn_id)
        cli("shard", "split", str(self.cluster.shards("t", self.node)[0].id), "order/5", address=self.node.rpc)
        for written, txn_id in ids.items():
            for key in ids:
                status = self.node.data_service.TxnStatus(pb.TxnStatusRequest(keyspace="t", txn_id=txn_id, key=key), timeout=60)
                self.assertEqual(status.known, key == written)

    def test_they_alone_split_a_shard(self):
        """A failed condition stores an outcome and no version."""
        for digit in range(10):
            put(self.node, "t", b"order/%d" % digit, b"v")
        for _ in range(120):
            commits = [put_request("t", key, b"v", txn_id=generated_id(), conditions=[pb.Condition(key=key, exists=True)])
                       for key in (b"order/%03d" % number for number in range(0, 1000, 2))]
            items = [pb.BatchItem(tag=1 + tag, commit=commit) for tag, commit in enumerate(commits)]
            list(self.node.data_service.Batch(iter([pb.BatchRequest(items=items)]), timeout=60))
        cli("cluster", "settings", "ranges.size_max_mb=1", "ranges.busy_percent=100", address=self.node.rpc)
        wait(lambda: len(self.cluster.shards("t", self.node)) > 1, 120, "a split")


if __name__ == "__main__":
    unittest.main()
