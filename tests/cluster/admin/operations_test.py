# SPDX-License-Identifier: Apache-2.0
"""A cluster that grows, heals and shrinks by itself, on real processes under load, with times of seconds."""
import json
import pathlib
import threading
import unittest

import grpc

from cluster import Cluster, Node, cli, free_ports, get, put, wait
from load import FIRST_BYTES, Load
from stubs import pb

# The disk of the machine that tests may be nearly full.
SHORT = ["nodes.dead_after_ms=4000", "catalog.replace_after_ms=3000", "catalog.grow_after_ms=500", "placement.rest_ms=1000",
         "placement.settle_ms=1000", "disks.low_percent=0", "disks.full_percent=0"]


class OperationsTest(unittest.TestCase):
    def begin(self, count, *settings):
        self.cluster = Cluster(count).__enter__()
        self.addCleanup(self.cluster.__exit__, None, None, None)
        self.cluster.found()
        self.command("cluster", "settings", *settings)
        return self.cluster

    def running(self):
        return [node for node in self.cluster.nodes if node.alive]

    def command(self, *words, check=True):
        return cli(*words, address=",".join(node.rpc for node in self.running()), check=check, timeout=150)

    def ask(self, *words):
        return json.loads(self.command("--format", "json", *words).stdout)

    def join(self):
        """Starts a node, whose number becomes its id."""
        nodes = self.cluster.nodes
        node = Node(pathlib.Path(self.cluster.directory.name), len(nodes) + 1, free_ports(2), [item.peer for item in self.running()])
        nodes.append(node)
        node.start()
        wait(lambda: "node.ready" in node.log_text(), 60, "a new node that is ready")
        return node

    def voters(self):
        """Returns the voters of each shard that is not moving; None for one that is."""
        shards = self.running()[0].admin.MapGet(pb.MapGetRequest(), timeout=10).shards
        return {shard.id: None if shard.targets else {item.node for item in shard.replicas if item.role == pb.REPLICA_ROLE_VOTER}
                for shard in shards}

    def wait_for(self, condition, what):
        def holds():
            voters = self.voters()
            return None not in voters.values() and 1 in voters and condition(voters)
        try:
            wait(holds, 90, what)
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.voters()}\n{self.command('op', 'list').stdout}") from None

    def leads(self, node):
        return node.admin.NodeShow(pb.NodeShowRequest(), timeout=10).leader_count

    def test_one_node_becomes_five_and_follows_a_policy(self):
        cluster = self.begin(1, *SHORT)
        cluster.create("t", shards=10, replicas=0)
        self.assertIn("keyspace t wants 3 voters", self.command("cluster", "status").stdout)
        self.assertIn("1 of 3 voters; add a node", self.command("op", "why", "keyspace", "t").stdout)
        with Load(cluster, "t") as load:
            for _ in range(4):
                self.join()

            def spread(voters):
                held = [sum(node in members for shard, members in voters.items() if shard != 1) for node in range(1, 6)]
                return len(voters[1]) == 5 and sum(held) == 30 and max(held) - min(held) <= 2
            self.wait_for(spread, "five voters of the catalogue, and replicas on all nodes")
            wait(lambda: max(self.leads(node) for node in cluster.nodes) <= 5, 60, "leaders on several nodes")
            self.command("keyspace", "alter", "t", "--regions", "region2,region3,region4", "--leaders", "region4", "--wait")
            self.wait_for(lambda voters: all(members == {2, 3, 4} for shard, members in voters.items() if shard != 1), "the policy")
            wait(lambda: self.leads(cluster.nodes[3]) >= 10, 60, "all leaders in their region")
            self.assertIn("its region is not allowed", self.command("node", "decommission", "2", "--plan").stdout)
            self.command("node", "decommission", "1", "5", "--wait")
            load.wait_for_progress()
        load.check(cluster, 1)
        self.assertEqual(self.voters()[1], {2, 3, 4})
        self.assertEqual([node["id"] for node in self.ask("node", "list")["nodes"]], [2, 3, 4])
        self.assertEqual(self.ask("keyspace", "list")["keyspaces"][0]["policy"]["leaders"], "region4")
        self.assertIn("3 voters, 3 alive, 3 wanted", self.command("shard", "why", "16").stdout)
        for words, code, text in ((["op", "cancel", "node", "1"], 1, "node 1 is decommissioned"), (["op", "why", "node", "9"], 1, "no node 9"),
                                  (["op", "why", "table", "9"], 2, "not one of node"), (["node", "drain", "2", "2"], 1, "twice"),
                                  (["node", "decommission", "2", "3", "4"], 1, "no node would be left"),
                                  (["keyspace", "alter", "t", "--voters", "4"], 1, "odd"),
                                  (["keyspace", "alter", "t", "--leaders", "mars"], 1, "none of the regions allowed")):
            done = self.command(*words, check=False)
            self.assertEqual(done.returncode, code, words)
            self.assertIn(text, done.stderr)

    def test_every_founder_is_lost_for_good_in_turn(self):
        cluster = self.begin(3, *SHORT)
        cluster.create("t", shards=4)
        for number, founder in sorted(cluster.node_ids().items()):
            put(self.running()[-1], "t", b"before %d" % number, b"kept")
            self.join()
            founder.kill()
            self.wait_for(lambda voters: all(number not in members and len(members) == 3 for members in voters.values()),
                          f"all shards without node {number}")
        self.assertIn("node 3, dead", self.command("cluster", "status").stdout)
        late = self.join()
        for node in self.running():
            node.kill()
        for node in cluster.nodes[3:]:
            node.start()
        wait(lambda: self.command("node", "decommission", "1", "2", "3", "--wait", check=False).returncode == 0, 90, "the decommission")
        self.command("cluster", "status", "--wait-healthy", "--timeout", "90000")
        for number in (1, 2, 3):
            self.assertEqual(get(late, "t", b"before %d" % number, timeout=30), b"kept")

    def test_a_voter_that_was_replaced_lets_go_and_can_vote_again(self):
        cluster = self.begin(3, "balance=off", *SHORT)
        ids = cluster.node_ids()
        self.join()
        ids[3].kill()
        self.wait_for(lambda voters: voters[1] == {1, 2, 4}, "node 4 in the place of node 3")
        ids[3].start()
        cluster.wait_until_whole()
        wait(lambda: ids[3].admin.NodeShow(pb.NodeShowRequest(), timeout=10).replica_count == 0, 60, "node 3 without a replica")
        self.command("node", "decommission", "1", "--wait")
        self.assertEqual(self.voters()[1], {2, 3, 4})
        ids[1].kill()
        ids[2].kill()
        wait(lambda: self.command("cluster", "settings", "leaders=off", check=False).returncode == 0, 60, "a change by nodes 3 and 4")

    def test_a_rolling_restart_costs_no_call(self):
        cluster = self.begin(4, "placement.settle_ms=1000")
        cluster.create("t", shards=12)
        ids = cluster.node_ids()
        gateway, failures, written, stop = ids[4], [], [], threading.Event()

        def write():
            while not stop.is_set():
                try:
                    written.append(put(gateway, "t", b"%c" % FIRST_BYTES[len(written) % len(FIRST_BYTES)], b"v", timeout=30))
                except grpc.RpcError as error:
                    failures.append(error)
        writer = threading.Thread(target=write)
        writer.start()
        try:
            for number in (1, 2, 3):
                self.assertIn("can be stopped", self.command("node", "drain", str(number)).stdout)
                self.assertEqual(self.leads(ids[number]), 0)
                self.assertIn("no majority", self.command("node", "drain", str(number % 3 + 1), check=False).stderr)
                ids[number].stop()
                ids[number].start()
                self.command("cluster", "status", "--wait-healthy", "--timeout", "90000")
                wait(lambda: all(node["state"] == "live" for node in self.ask("node", "list")["nodes"]), 60, "the end of the drain")
            wait(lambda: self.leads(ids[3]) > 0, 60, "leaders that return")
        finally:
            stop.set()
            writer.join()
        self.assertEqual(failures, [])
        self.assertTrue(written)
        self.command("node", "drain", "4")
        self.assertIn(("node", 4, "drained"), [(item["subject"], item["id"], item["cause"]) for item in self.ask("op", "list")["operations"]])
        self.command("node", "undrain", "4")
        self.assertIn("it is live", self.command("op", "why", "node", "4").stdout)


if __name__ == "__main__":
    unittest.main()
