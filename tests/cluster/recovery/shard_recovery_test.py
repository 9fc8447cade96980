# SPDX-License-Identifier: Apache-2.0
"""Two of five real processes are permanently lost, and the shards that lose their majority are recovered."""
import json
import pathlib
import unittest

from cluster import Cluster, Node, cli, free_ports, put, wait
from load import Load
from stubs import pb


class RecoverTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(5).__enter__()
        self.addCleanup(self.cluster.__exit__, None, None, None)
        self.cluster.found(replicas=5)
        self.command("cluster", "settings", "disks.low_percent=0", "disks.full_percent=0")
        self.cluster.create("t", shards=4)
        self.node = {node.admin.NodeShow(pb.NodeShowRequest(), timeout=10).node.id: node for node in self.cluster.nodes}
        for shard, members in ((16, "3,4,5"), (17, "2,4,5"), (18, "1,2,5"), (19, "1,2,3")):
            if self.members()[shard] != set(map(int, members.split(","))):
                self.command("shard", "place", str(shard), "--voters", members, "--wait")

    def running(self):
        return [node for node in self.cluster.nodes if node.alive]

    def command(self, *words, check=True):
        return cli(*words, address=",".join(node.rpc for node in self.running()), check=check)

    def recover(self, *words, check=True):
        return self.command("shard", "unsafe-recover", *words, check=check)

    def refused(self, text, *words):
        answer = self.recover(*words, check=False)
        self.assertNotEqual(answer.returncode, 0)
        self.assertIn(text, answer.stderr)

    def members(self):
        shards = self.running()[0].admin.MapGet(pb.MapGetRequest(), timeout=10).shards
        return {shard.id: set() if shard.targets else {item.node for item in shard.replicas} for shard in shards}

    def lose(self):
        """Kills nodes 4 and 5, and returns the plan."""
        self.node[4].kill()
        self.node[5].kill()
        plans = []

        def has_plan():
            plans.append(self.command("--format", "json", "shard", "unsafe-recover", "--gone", "4,5", check=False))
            return plans[-1].returncode == 0 and "refused" not in plans[-1].stdout
        wait(has_plan, 30, "a plan")
        return json.loads(plans[-1].stdout)

    def wait_until_repaired(self):
        try:
            wait(lambda: all(members == {1, 2, 3} for members in self.members().values()), 90, "three voters of each shard")
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.members()}\n{self.command('op', 'list').stdout}") from None

    def test_plan_fence_and_audit(self):
        with Load(self.cluster, "t") as load:
            load.wait_for_progress()
        self.refused("is not gone", "--gone", "4,5")
        self.refused("--gone", "16")
        plan = self.lose()
        self.assertEqual([(it["shard"], it["recovery"]["survivor"]) for it in plan["shards"]], [(16, 3), (17, 2)])
        self.assertIn(f"--confirm {plan['token']}", self.recover("--gone", "5,4").stdout)
        self.refused("needs no recovery", "18", "--gone", "4,5")
        self.refused("node 4 does not answer", "16", "--gone", "5")
        self.refused("the catalog has no majority", "--gone", "3,4,5")
        self.refused("--reason", "--gone", "4,5", "--confirm", plan["token"])
        self.refused("token does not match", "16", "--gone", "4,5", "--confirm", plan["token"], "--reason", "fire")
        self.assertEqual(self.members()[16], {3, 4, 5})

        self.assertIn("shard 17 continues on node 2", self.recover("--gone", "4,5", "--confirm", plan["token"], "--reason", "fire").stdout)
        self.wait_until_repaired()
        load.check(self.cluster, self.cluster.nodes.index(self.node[1]))
        self.assertRegex(self.command("shard", "show", "16").stdout, "recovered unsafely at .* of node 3: fire")
        self.assertIn("shard.unsafe_recovery", "".join(node.log_text() for node in self.running()))
        expected = "Shard 17 was recovered unsafely from node 2", "Node 4 was declared lost", "Node 5 was declared lost"
        wait(lambda: all(text in self.command("report").stdout for text in expected), 30, "the recovery in the report")
        self.assertIn("every shard has a quorum", self.recover("--gone", "4,5").stdout)

        # A lost node stops itself, also after a new node has taken its place.
        for number in (4, 5):
            self.node[number].start()
            wait(lambda: not self.node[number].alive, 30, "the end of a lost node")
            self.assertIn("cannot come back", self.node[number].log_text())
            nodes = self.cluster.nodes
            nodes.append(Node(pathlib.Path(self.cluster.directory.name), len(nodes) + 1, free_ports(2), [self.node[1].peer]))
            nodes[-1].start()
            wait(lambda: "node.ready" in nodes[-1].log_text(), 60, "a new node")
        self.assertIn("given its place up", self.command("op", "why", "node", "4").stdout)

    def test_the_order_outlasts_kills(self):
        put(self.node[1], "t", b"\0", b"kept")
        wait(lambda: len({it.last for it in self.node[1].admin.ShardShow(pb.ShardShowRequest(shard=16), timeout=10).replicas}) == 1)
        self.lose()
        for shard in (16, 17):
            request = pb.ShardUnsafeRecoverRequest(shard=shard, gone=[4, 5], reason="drill")
            request.confirm = self.node[1].admin.ShardUnsafeRecover(request, timeout=20).token
            self.node[1].admin.ShardUnsafeRecover(request, timeout=20)
        # First with the orders just given, then while the survivors get replicas.
        for _ in range(2):
            for number in (1, 2, 3):
                self.node[number].kill()
            for number in (1, 2, 3):
                self.node[number].start()
            wait(lambda: self.command("kv", "get", "t", "\\x00", check=False).stdout.strip() == "kept", 60, "the value")
        self.wait_until_repaired()


if __name__ == "__main__":
    unittest.main()
