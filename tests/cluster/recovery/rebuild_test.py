# SPDX-License-Identifier: Apache-2.0
"""`cluster unsafe-recover` rebuilds a cluster from its last nodes."""
import json
import os
import pathlib
import unittest
from unittest import mock

from bank_load import Transfers, balances
from cluster import Cluster, Node, cli, free_ports, move, wait
from log_lines import lines
from secure import SecureCluster
from stubs import pb


class RebuildTest(unittest.TestCase):
    def begin(self, cluster):
        self.cluster = self.enterContext(cluster).found().create("t", 3, splits=[b"A", b"a"])
        self.survivor = cluster.nodes[0]
        if isinstance(cluster, SecureCluster):
            self.enterContext(mock.patch.dict(os.environ, LIGHTCONE_CERTS=str(cluster.root)))
        self.command("kv put t key kept")

    def command(self, line, check=True):
        return cli(*line.split(), address=self.survivor.rpc, check=check)

    def refused(self, line, text):
        done = self.command(line, check=False)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(text, done.stderr)

    def shards(self):
        return self.survivor.admin.MapGet(pb.MapGetRequest(), timeout=10).shards

    def lose_others(self, caught_up=True):
        def has_equal_logs(shard):
            return len({it.last for it in self.survivor.admin.ShardShow(pb.ShardShowRequest(shard=shard.id), timeout=10).replicas}) == 1
        wait(lambda: not caught_up or all(map(has_equal_logs, self.shards())), 30, "equal logs")
        for node in self.cluster.nodes:
            if node.alive and node is not self.survivor:
                node.kill()

    def plan(self, gone="2,3"):
        line = f"cluster unsafe-recover --gone {gone} --format json"
        wait(lambda: self.command(line, check=False).returncode == 0, 30, "a plan")
        return json.loads(self.command(line).stdout)

    def recover(self, gone="2,3"):
        return self.command(f"cluster unsafe-recover --gone {gone} --confirm {self.plan(gone)['token']} --force --reason fire").stdout

    def restart(self):
        self.survivor.kill()
        self.survivor.start()
        wait(lambda: self.command("node list", check=False).returncode == 0, 30, "the restart")

    def replicate(self):
        """Joins two nodes, and waits for three voters everywhere."""
        self.command("cluster settings catalog.grow_after_ms=1000 disks.low_percent=0 disks.full_percent=0")
        for _ in range(2):
            number = len(self.cluster.nodes) + 1
            extra = f"tls: {{dir: {self.cluster.pki.node(f'n{number}')}}}" if self.survivor.credentials else ""
            node = Node(pathlib.Path(self.cluster.directory.name), number, free_ports(2), [self.survivor.peer], extra)
            node.credentials = self.survivor.credentials
            self.cluster.nodes.append(node)
            node.start()
            wait(lambda: lines(node, "node.ready"), 60, "a new node")
        wait(lambda: all(len(it.replicas) == 3 and not it.targets for it in self.shards() if it.id <= 18), 60, "three voters")

    def expect_row(self, options=""):
        self.assertEqual(self.command(f"kv get t key {options}").stdout.strip(), "kept")

    def test_plan_recovery_and_repair(self):
        self.begin(Cluster(3))
        self.refused("cluster unsafe-recover --gone 2,3", "is not gone")
        with Transfers(self.cluster, "t") as bank:
            wait(lambda: bank.committed > 200, 60, "transfers")
            self.lose_others(caught_up=False)
        plan = self.plan()
        self.refused("kv get t key --timeout 1000", "node 1 is isolated")
        self.refused("shard unsafe-recover --gone 2,3", "cluster unsafe-recover")
        self.assertIn("node 1 is isolated", self.command("cluster status", check=False).stdout)
        confirm = f"--gone 2,3 --confirm {plan['token']} --reason fire"
        for options, text in (("", "--gone 2,3"), ("--gone 2", "--gone 2,3"), ("--gone 1,2,3", "the survivor"), ("--gone 2,", "node ids"),
                              ("--confirm yes", "the token"), (confirm, "--force")):
            self.refused(f"cluster unsafe-recover {options}", text)
        self.restart()
        (keyspace,) = self.plan()["keyspaces"]
        self.assertEqual((keyspace["name"], keyspace["shards"], keyspace["lost_shards"]), ("t", 3, []))
        self.refused(f"cluster unsafe-recover {confirm} --force", "not the token")

        self.assertEqual([(it["start"], it["end"], it["state"], it["node"]) for it in keyspace["ranges"]],
                         [("", "A", "recovered", 1), ("A", "a", "recovered", 1), ("a", None, "recovered", 1)])
        self.assertIn("recovered from node 1", self.recover())
        accounts = balances(self.command(f"kv export t --at {keyspace['complete_until']}").stdout)
        self.assertEqual((len(accounts), sum(accounts)), (12, 0))
        self.assertRegex(self.command("shard show 16").stdout, "recovered unsafely at .* of node 1: fire")
        expected = "The cluster was recovered unsafely from node 1", "Node 2 was declared lost", "Node 3 was declared lost"
        wait(lambda: all(text in self.command("report").stdout for text in expected), 30, "the recovery in the report")
        for node in self.cluster.nodes[1:]:
            node.start()
            wait(lambda: not node.alive, 30, "the end of a former peer")
            self.assertIn("cannot come back", node.log_text())
        self.replicate()
        self.command("cluster status --wait-healthy")
        self.survivor.kill()
        self.survivor = self.cluster.nodes[-1]
        self.expect_row()
        self.command("keyspace create new")
        self.command("kv put new key value")

    def test_the_reported_time_outlasts_the_retention_period(self):
        def write(name):
            mutations = [pb.Mutation(put=pb.Put(key=b"key", value=b"later"))]
            return self.survivor.data_service.Commit(pb.CommitRequest(keyspace=name, mutations=mutations), timeout=30).timestamp

        self.begin(Cluster(3))
        self.command("keyspace alter t --retention 10s")
        for key in "0Aa0Aa":
            self.command(f"kv put t {key} value")
        self.lose_others()
        self.restart()
        (keyspace,) = self.plan()["keyspaces"]
        self.recover()
        write("t")
        self.command("keyspace create other")
        self.command("keyspace alter other --retention 10s")
        collected = f"kv get other key --at {write('other') - 1}"
        wait(lambda: "retention" in self.command(collected, check=False).stderr, 60, "GC in a keyspace that was not recovered")
        self.assertIn("kept", self.command(f"kv export t --at {keyspace['complete_until']}").stdout)

    def test_users_a_kill_after_the_commit_point_and_a_second_recovery(self):
        self.begin(SecureCluster(3))
        self.command("grant add ann reader t")
        ann = f"--certs {self.cluster.pki.client('ann')}"
        self.lose_others()
        token = self.plan()["token"]
        confirm = f"cluster unsafe-recover --gone 2,3 --confirm {token} --force --reason fire"
        self.refused(f"{confirm} {ann}", "needs the admin role")
        self.survivor.admin.ClusterUnsafeRecover(pb.ClusterUnsafeRecoverRequest(gone=[2, 3], confirm=int(token, 16), reason="fire"), timeout=20)
        self.restart()
        self.assertIn("recovered from node 1", self.command(confirm).stdout)
        self.expect_row(ann)
        self.replicate()

        self.survivor = self.cluster.nodes[-1]
        self.lose_others()
        self.restart()
        self.assertIn("recovered from node 1005", self.recover("1,1004"))
        self.replicate()
        self.expect_row(ann)
        self.refused(f"kv put t key other {ann} --format json", "PERMISSION_DENIED")
        self.command("token create ann")

    def test_region_policies_hold_and_shards_without_a_copy_are_lost(self):
        self.begin(Cluster(3))
        folder = f"{self.cluster.directory.name}/backups"
        self.command("keyspace create away --replicas 1 --shards 1 --regions region2")
        self.command("keyspace create home --replicas 3 --shards 1 --regions region1,region2,region3")
        self.command("kv put away key saved")
        self.command("kv put home key kept")
        self.command(f"backup create away --to {folder}")
        self.lose_others()
        self.assertEqual({it["name"]: it["lost_shards"] for it in self.plan()["keyspaces"]}, {"t": [], "away": [19], "home": []})
        self.assertIn("Lost shards of keyspace away: 19\n", self.recover())
        self.assertRegex(self.command("kv get away key --timeout 1000", check=False).stderr, "DEADLINE_EXCEEDED|UNAVAILABLE")
        self.replicate()
        (home,) = self.cluster.shards("home", self.survivor)
        self.assertEqual([it.node for it in (*home.replicas, *home.targets)], [1])

        replacement = self.cluster.nodes[1]
        replacement.data.rename(f"{replacement.data}.lost")
        replacement.log.unlink()
        replacement.start()
        wait(lambda: lines(replacement, "node.ready"), 60, "a new node in region2")
        self.command(f"backup restore {folder} --into away --replace --swap")
        self.assertEqual(self.command("kv get away key").stdout.strip(), "saved")

    def test_a_former_peer_cannot_stop_the_survivor(self):
        """Nodes 1 and 2 have each given the other up. Node 1 asks its seeds because a new peer is down."""
        self.check_former_peer(at_new_address=False)

    # Regression: a former peer at the address of a new node stopped the survivor of a recovery.
    def test_a_former_peer_at_the_address_of_a_new_node(self):
        self.check_former_peer(at_new_address=True)

    def check_former_peer(self, at_new_address):
        self.begin(Cluster(3))
        first, second, _ = self.cluster.nodes
        self.lose_others()
        self.recover()
        self.replicate()
        first.stop()  # stores the addresses of the new nodes
        self.survivor = second
        self.cluster.nodes[-1].kill()
        if at_new_address:
            move(second, self.cluster.nodes[-1].peer)
        else:
            move(first, first.peer, join=[second.peer])
        self.cluster.nodes[-2].kill()
        second.start()
        self.recover("1,3")
        first.log.unlink()
        first.start()
        wait(lambda: not first.alive or any("REMOVED" in str(it) for it in lines(second, "transport.refused")), 30, "a refusal")
        self.cluster.nodes[-2].start()
        wait(lambda: not first.alive or lines(first, "node.ready"), 30, "the start")
        self.assertEqual(first.process.poll(), None)
        self.survivor = first
        self.expect_row()
