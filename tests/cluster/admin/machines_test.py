# SPDX-License-Identifier: Apache-2.0
"""Several nodes per machine, as in docs/how-to/deploy.md."""
import re
import unittest

from cluster import ROOT, Cluster, get, move, pb, put, wait

KEYS = [b"a", b"b", b"c", b"d", b"e", b"f"]  # one per shard


class UnitTest(unittest.TestCase):
    def test_the_template_differs_from_the_default_unit_only_in_names(self) -> None:
        template = (ROOT / "deploy/debian/lightcone@.service").read_text()
        self.assertEqual(re.subn("( |-|-nodes/)%i", "", template), ((ROOT / "deploy/debian/lightcone.service").read_text(), 3))


class MachineLossTest(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = Cluster(6)
        self.machines = [self.cluster.nodes[i:i + 2] for i in (0, 2, 4)]
        for number, machine in enumerate(self.machines):
            for node in machine:
                node.config.write_text(re.sub("region: .*\nzone: .*", f"zone: machine{number}", node.config.read_text()))

    def has_no_majority_on_a_machine(self) -> bool:
        nodes = self.cluster.node_ids()
        admin = self.cluster.nodes[0].admin
        catalog = admin.ShardShow(pb.ShardShowRequest(shard=1), timeout=10).shard
        for shard in [catalog, *self.cluster.shards("t", self.cluster.nodes[0])]:
            voters = [nodes[replica.node] for replica in shard.replicas if replica.role == pb.REPLICA_ROLE_VOTER]
            if any(2 * sum(node in machine for node in voters) >= len(voters) for machine in self.machines):
                return False
        return True

    def lose_each_machine(self) -> None:
        for key in KEYS:
            put(self.cluster.nodes[0], "t", key, b"0")
        for number, machine in enumerate(self.machines):
            for node in machine:
                node.kill()
            survivor = self.machines[number - 1][0]
            for key in KEYS:
                self.assertEqual(get(survivor, "t", key, timeout=30), b"%d" % number)
                put(survivor, "t", key, b"%d" % (number + 1), timeout=30)
            survivor.admin.TopicCreate(pb.TopicCreateRequest(keyspace="t", name=f"topic{number}"), timeout=30)  # a catalog write
            for node in machine:
                node.start()
            self.cluster.wait_until_whole()

    def test_any_machine_can_fail(self) -> None:
        for node in self.cluster.nodes:
            move(node, node.peer, join=[machine[0].peer for machine in self.machines])
        self.enterContext(self.cluster).found().create("t", shards=len(KEYS), splits=KEYS[1:])
        self.assertTrue(self.has_no_majority_on_a_machine())
        self.lose_each_machine()

    def test_a_catalog_bootstrapped_on_one_machine_spreads_out(self) -> None:
        self.enterContext(self.cluster).found().create("t", shards=len(KEYS), splits=KEYS[1:])
        wait(self.has_no_majority_on_a_machine, 120, "a catalog that survives any machine")
        self.lose_each_machine()
