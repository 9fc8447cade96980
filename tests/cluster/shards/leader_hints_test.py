#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A node names the current leader of an idle shard that it does not hold."""
import unittest

from cluster import Cluster, cli, wait
from stubs import pb


class LeaderHintsTest(unittest.TestCase):
    def test_a_node_without_a_replica_follows_transfers(self) -> None:
        cluster = self.enterContext(Cluster(4)).found()
        cli("cluster", "settings", "leaders=off", "balance=off", address=cluster.addresses)
        cluster.create("idle", shards=1)
        (shard,) = Cluster.shards("idle", cluster.nodes[0])
        voters = [replica.node for replica in shard.replicas]
        for leader in voters[:2]:
            cli("shard", "transfer-leader", str(shard.id), str(leader), address=cluster.addresses)
            with self.subTest("list"):
                wait(lambda: {Cluster.shards("idle", node)[0].leader for node in cluster.nodes} == {leader}, 15, "the leader in every list")
        for node in cluster.nodes:
            shown = node.admin.ShardShow(pb.ShardShowRequest(shard=shard.id), timeout=30)
            leading = max((it.term, it.node) for it in shown.replicas if it.role == pb.RAFT_ROLE_LEADER)
            self.assertEqual((shown.shard.term, shown.shard.leader), leading)


if __name__ == "__main__":
    unittest.main()
