# SPDX-License-Identifier: Apache-2.0
"""Several nodes per machine, as in docs/how-to/deploy.md."""
import json
import re
import unittest

from cluster import ROOT, Cluster, cli, get, pb, put, wait

KEYS = [b"a", b"b", b"c", b"d", b"e", b"f"]  # one per shard


class UnitTest(unittest.TestCase):
    def test_the_template_differs_from_the_default_unit_only_in_names(self) -> None:
        template = (ROOT / "deploy/debian/lightcone@.service").read_text()
        self.assertEqual(re.subn("( |-|-nodes/)%i", "", template), ((ROOT / "deploy/debian/lightcone.service").read_text(), 3))


class MachineLossTest(unittest.TestCase):
    def prepare(self, by_setting: bool) -> None:
        """Puts two nodes on each of three machines, which differ in their address or in the `host` setting. There are no zones."""
        self.cluster = Cluster(6, hosts=None if by_setting else [f"127.0.0.{11 + i // 2}" for i in range(6)])
        self.machines = [self.cluster.nodes[i:i + 2] for i in (0, 2, 4)]
        for number, machine in enumerate(self.machines):
            for node in machine:
                node.config.write_text(re.sub("region: .*\nzone: .*", f"host: machine{number}" if by_setting else "", node.config.read_text()))

    def start(self) -> None:
        """Without a number of replicas, the founder waits for all nodes, and so can choose from every machine."""
        self.enterContext(self.cluster).found(replicas=0).create("t", shards=len(KEYS), splits=KEYS[1:])

    def ask(self, *words: str) -> dict:
        return json.loads(cli("--format", "json", *words, address=self.cluster.nodes[0].rpc, check=False).stdout)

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
        self.prepare(by_setting=False)
        self.start()
        self.assertTrue(self.has_no_majority_on_a_machine())
        self.lose_each_machine()

    def test_named_hosts_have_one_clock_vote_and_refuse_a_quorum(self) -> None:
        self.prepare(by_setting=True)
        self.start()
        self.assertTrue(self.has_no_majority_on_a_machine())
        hosts = {node["id"]: node["host"] for node in self.ask("node", "list")["nodes"]}
        self.assertEqual(sorted(hosts.values()), [f"machine{i // 2}" for i in range(6)])
        for node in self.cluster.nodes:
            wait(lambda: node.admin.NodeSkew(pb.NodeSkewRequest(), timeout=10).agreeing_count == 3, what="three agreeing clocks")
        voters = ",".join(str(id) for id in sorted(hosts, key=hosts.get)[:3])
        shard = self.cluster.shards("t", self.cluster.nodes[0])[0].id
        refused = cli("shard", "place", str(shard), "--voters", voters, address=self.cluster.addresses, check=False)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("would put a quorum on host machine0", refused.stderr)

    def test_nodes_that_turn_out_to_share_machines_are_reported_and_spread(self) -> None:
        self.prepare(by_setting=True)
        configs = {node: node.config.read_text() for node in self.cluster.nodes}
        for node, config in configs.items():
            node.config.write_text(re.sub("host: .*", "", config))
        self.start()
        cli("cluster", "settings", "repair=off", "disks.low_percent=0", "disks.full_percent=0", address=self.cluster.addresses)
        for node, config in configs.items():
            node.stop()
            node.config.write_text(config)
            node.start()
            self.cluster.wait_until_whole()
        self.assertFalse(self.has_no_majority_on_a_machine())
        wait(lambda: "with a quorum on one host, for example" in json.dumps(self.ask("cluster", "status")), what="a finding")
        self.assertEqual(self.ask("cluster", "status")["health"], "degraded")
        cli("cluster", "settings", "repair=on", address=self.cluster.addresses)
        wait(self.has_no_majority_on_a_machine, 120, "shards and a catalog that survive any machine")
        wait(lambda: "quorum on one host" not in json.dumps(self.ask("cluster", "status")), what="the end of the finding")
