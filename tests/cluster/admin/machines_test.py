# SPDX-License-Identifier: Apache-2.0
"""Several nodes per machine, as in docs/how-to/several-nodes.md."""
import json
import os
import pathlib
import re
import tempfile
import unittest

from cluster import ROOT, Cluster, Node, cli, get, pb, put, run_daemon, wait
from ports import reserve_block

KEYS = [b"a", b"b", b"c", b"d", b"e", b"f"]  # one per shard


class UnitTest(unittest.TestCase):
    def test_the_template_differs_from_the_default_unit_only_in_names(self) -> None:
        template = (ROOT / "deploy/debian/lightcone@.service").read_text()
        self.assertEqual(re.subn("( | --instance |-nodes/)%i", "", template), ((ROOT / "deploy/debian/lightcone.service").read_text(), 3))


class InstanceTest(unittest.TestCase):
    def setUp(self) -> None:
        """Starts the first node of a host, which claims all of its memory."""
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.port = reserve_block().start
        self.first = self.node(1)
        self.config = self.first.config.read_text()
        (self.directory / "data1-nodes").mkdir()
        self.first.start()
        self.admit(self.first)

    def node(self, number: int) -> Node:
        """All nodes read the first one's file."""
        port = self.port + 10 * (number - 1)
        node = Node(self.directory, number, [port, port + 1, port + 2], [f"127.0.0.1:{self.port}"])
        node.environment = {"LIGHTCONE_SHARES": str(self.directory / "shares")}
        if number > 1:
            node.config, node.command = self.first.config, ["sh", "-c", f'exec "$@" --instance {number}', "-"]
        self.addCleanup(node.close)
        return node

    def admit(self, node: Node) -> None:
        node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=60, wait_for_ready=True)

    def refusal(self, *words: str) -> str:
        done = run_daemon("--config", self.first.config, *words, timeout=60)
        self.assertEqual(done.returncode, 1, done.stderr)
        return str(done.stderr)

    def test_a_second_node_starts_once_the_first_has_made_room(self) -> None:
        self.assertIn("instance 2: nodes_per_host is 1", self.refusal("--instance", "2"))
        self.first.config.write_text(self.config + "nodes_per_host: 2\n")
        second = self.node(2)
        second.start()
        self.assertEqual(second.process.wait(60), 1)
        self.assertRegex(second.log_text(), r"needs \d+ MiB, but running nodes have")
        second.close()
        self.first.stop()
        for node in self.first, second:
            node.start()
            self.admit(node)
        cli("cluster", "init", "--replicas", "1", address=self.first.rpc)
        wait(lambda: second.rpc in cli("node", "list", address=self.first.rpc).stdout, 60, "the second node")
        self.assertTrue((self.directory / "data1-nodes/2/identity").exists())
        self.assertNotIn("overcommitted", self.first.log_text() + second.log_text())

        second.stop()
        self.first.config.write_text(self.config + "nodes_per_host: 2\nlimits.memory_mb: 100TiB\n")
        second.start()
        self.admit(second)
        self.assertIn("event=daemon.memory_overcommitted", second.log_text())

    def test_mistakes_are_refused_with_their_cause(self) -> None:
        def own_port(name: str) -> list[str]:
            return ["--set", f"listen.{name}=127.0.0.1:0"]

        other = ["--set", f"data_dir={self.directory}/other"]
        self.assertRegex(self.refusal(*own_port("peer"), *own_port("rpc"), *own_port("http")), "data1.* in use")
        for name, address in ("peer", self.first.peer), ("rpc", self.first.rpc), ("http", self.first.http):
            free = [word for it in {"peer", "rpc", "http"} - {name} for word in own_port(it)]
            self.assertRegex(self.refusal(*other, *free), f"lightconed: .*{address}.*already in use")
        host_mb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGESIZE") >> 20
        self.assertIn(f"exceed the host's {host_mb} MiB", self.refusal(*other, "--set", "nodes_per_host=2", "--set", f"limits.cache_mb={host_mb}"))


class UnevenHostsTest(unittest.TestCase):
    def test_a_host_with_most_of_the_nodes_knows_that_it_is_isolated(self) -> None:
        cluster = self.enterContext(Cluster(5, hosts=["127.0.0.11"] * 3 + ["127.0.0.12", "127.0.0.13"])).found(replicas=0)
        for node in cluster.nodes[3:]:
            node.kill()

        def status() -> str:
            return str(cli("cluster", "status", address=cluster.nodes[0].rpc, check=False).stdout)
        wait(lambda: re.search("is isolated|unsafe", status()), 60, "the loss of the catalog")
        self.assertIn("is isolated", status())
        self.assertNotIn("unsafe", status())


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

    def test_one_machine_at_a_time_can_be_drained(self) -> None:
        def order(*words: str) -> str:
            done = cli("node", *words, address=self.cluster.addresses, check=False, timeout=120)
            return str(done.stdout + done.stderr)

        def drained() -> list[str]:
            return [node["host"] for node in self.ask("node", "list")["nodes"] if node["state"] == "drained"]

        self.prepare(by_setting=True)
        for node in self.machines[1]:
            node.advertised_rpc = node.rpc.replace("127.0.0.1", "localhost")
            node.config.write_text(node.config.read_text() + f"advertise.rpc: {node.advertised_rpc}\n")
        self.start()
        self.assertEqual(order("drain", "--host", "machine1").count("is drained and can be stopped"), 2)
        self.assertIn("would have no majority", order("drain", "--host", "machine2"))
        self.assertEqual(drained(), ["machine1"] * 2)
        self.assertIn('no such host "machine"', order("drain", "--host", "machine"))
        for words in (), ("1", "--host", "machine0"):
            self.assertIn("expected either NODE or --host", order("drain", *words))
        self.assertIn('no such host "127.0.0.1"', order("undrain", "--host", "127.0.0.1"))  # two hosts have this client address
        order("undrain", "--host", "localhost")
        wait(lambda: not drained(), what="the end of the drain")
        self.assertIn("too few hosts remain", order("decommission", "--host", "machine1", "--plan"))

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
