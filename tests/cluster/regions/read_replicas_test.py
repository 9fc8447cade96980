# SPDX-License-Identifier: Apache-2.0
"""Read replicas and the maximum read age: three nodes in `home` and two in `far`, all 50 ms apart."""
import json
import pathlib
import tempfile
import unittest
from typing import Any

import grpc

from apart import wires
from cluster import Cluster, Node, cli, detail, free_ports, put, wait
from stubs import pb

POLICY = ("--regions", "home", "--read-regions", "far", "--max-read-age", "4s")


class ReadReplicasTest(unittest.TestCase):
    def setUp(self) -> None:
        ends = [f"127.0.0.1:{port}" for port in free_ports(5)]
        self.cluster = Cluster(5, advertise=[(end, None) for end in ends])
        self.home, self.far = self.cluster.nodes[:3], self.cluster.nodes[3:]
        for node in self.cluster.nodes:
            node.config.write_text(node.config.read_text().replace(f"region{node.number}", "far" if node in self.far else "home"))
        self.enterContext(wires(50, {end: node.peer for end, node in zip(ends, self.cluster.nodes)}))
        self.enterContext(self.cluster).found(deadline=90)
        self.nodes = self.cluster.node_ids()
        self.assertIn("read regions far, max read age 4s", self.cli("keyspace", "create", "t", "--shards", "1", *POLICY, "--wait"))
        put(self.home[0], "t", b"a", b"1")
        put(self.home[0], "t", b"z", b"1")

    def cli(self, *words: Any, code: int = 0) -> str:
        done = cli(*map(str, words), address=self.home[0].rpc, check=False, timeout=180)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return str(done.stdout + done.stderr)

    def shards(self, name: str = "t") -> Any:
        return self.cluster.shards(name, self.home[0])

    def learners(self, name: str = "t") -> list[int]:
        return [it.node for shard in self.shards(name) for it in shard.replicas if it.role == pb.REPLICA_ROLE_LEARNER]

    def read(self, node: Node, timeout: float = 30) -> Any:
        return node.data_service.Read.future(pb.ReadRequest(keyspace="t", keys=[b"a", b"z"], consistency=pb.CONSISTENCY_ANY), timeout=timeout)

    def wait_for_follower_reads(self, node: Node) -> None:
        def is_served() -> bool:
            response = self.read(node).result()
            return response.header.certificate.method == pb.CERTIFICATE_METHOD_APPLIED and [row.value for row in response.rows] == [b"1"] * 2
        wait(is_served, 60, "a follower read")

    def test_a_read_replica_is_split_repaired_and_decommissioned(self) -> None:
        first, = self.learners()
        second, = (number for number, node in self.nodes.items() if node in self.far and number != first)
        self.assertIn(f"read region far has a learner on node {first}", self.cli("shard", "why", self.shards()[0].id))
        self.cli("shard", "split", self.shards()[0].id, "m")
        wait(lambda: self.learners() == [first] * 2, 60, "a learner of each half")
        self.wait_for_follower_reads(self.nodes[first])
        self.assertIn("2 shards would have no replica in read region far while", self.cli("node", "drain", first, "--plan"))
        self.assertNotIn("read region", self.cli("node", "decommission", first, "--plan"))
        self.cli("cluster", "settings", "nodes.dead_after_ms=10000")
        self.nodes[first].kill()
        wait(lambda: self.learners() == [second] * 2, 120, "the repair")
        self.wait_for_follower_reads(self.nodes[second])
        self.nodes[first].start()
        wait(lambda: "read region" not in cli("node", "decommission", str(second), "--plan", address=self.home[0].rpc, check=False).stdout, 60)
        self.cli("node", "decommission", second, "--wait")
        wait(lambda: self.learners() == [first] * 2, 120, "the move")
        self.assertIn('no node is in region "mars"', self.cli("keyspace", "alter", "t", "--read-regions", "mars"))
        wait(lambda: "violation of --read-regions" in cli("cluster", "status", address=self.home[0].rpc, check=False).stdout, 60, "the audit")
        self.assertNotIn(", read regions", self.cli("keyspace", "alter", "t", "--read-regions", "none", "--wait"))
        self.assertEqual(self.learners(), [])

    # Regression: these requests were carried out.
    def test_no_replica_is_added_outside_the_regions(self) -> None:
        left = self.shards()[0].id
        one, two, three = (number for number, node in self.nodes.items() if node in self.home)
        reader, = self.learners()
        spare, = set(self.nodes) - {one, two, three, reader}
        refusal = "node {} is outside the keyspace's --regions".format
        for more in (), ("--plan",):
            self.assertIn(refusal(spare), self.cli("shard", "move", left, "--from", three, "--to", spare, *more, code=1))
        self.assertIn(refusal(reader), self.cli("shard", "place", left, "--voters", f"{one},{two},{reader}", code=1))
        self.cli("shard", "move", left, "--from", reader, "--to", spare, "--wait")
        self.cli("keyspace", "alter", "t", "--regions", "any", "--read-regions", "none", "--wait")
        self.cli("cluster", "settings", "repair=off", "balance=off", "merges=off")
        self.cli("shard", "split", left, "m")
        wait(lambda: len(self.shards()) == 2, 60, "the split")
        self.cli("shard", "place", left, "--voters", spare, "--wait")
        self.cli("shard", "place", self.shards()[1].id, "--voters", one, "--wait")

        # A replica that is outside already may stay, or move back.
        self.cli("keyspace", "alter", "t", "--regions", "home")
        self.assertIn("1 shard has a replica outside --regions", self.cli("keyspace", "show", "t"))
        self.assertIn(refusal(reader), self.cli("shard", "place", left, "--voters", spare, "--learners", reader, code=1))
        self.assertIn("outside the keyspace's --regions", self.cli("shard", "merge", left, code=1))
        self.cli("shard", "place", left, "--voters", f"{one},{two},{spare}", "--wait")
        self.cli("shard", "move", left, "--from", spare, "--to", three, "--wait")
        self.assertNotIn("outside --regions", self.cli("keyspace", "show", "t"))

        # Like a repair, a move stays in the shard's present regions if the listed ones have no node.
        self.cli("keyspace", "alter", "t", "--regions", "mars")
        self.cli("shard", "move", self.shards()[1].id, "--from", one, "--to", two, "--wait")
        self.assertIn(refusal(spare), self.cli("shard", "move", left, "--from", three, "--to", spare, code=1))

    def test_an_isolated_region_serves_reads_up_to_the_maximum_age(self) -> None:
        learner = self.nodes[self.learners()[0]]
        self.wait_for_follower_reads(learner)
        self.cli("keyspace", "create", "lax", "--shards", "1", *POLICY, "--wait")
        self.assertNotIn("max read age", self.cli("keyspace", "alter", "lax", "--max-read-age", "none"))
        put(self.home[0], "lax", b"a", b"1")
        lax = pb.ReadRequest(keyspace="lax", keys=[b"a"], consistency=pb.CONSISTENCY_ANY)
        wait(lambda: all(node.data_service.Read(lax, timeout=30).rows[0].found for node in self.far))
        wait(lambda: all(node.data_service.Read(lax, timeout=30).header.certificate.method == pb.CERTIFICATE_METHOD_APPLIED for node in self.far))
        for node in self.home:
            node.kill()
        wait(lambda: self.read(learner, 2).code() == grpc.StatusCode.DEADLINE_EXCEEDED, 60, "a refusal")
        stale = self.read(learner, 5)
        self.assertIn("maximum read age", stale.details())
        self.assertEqual(detail(stale).reason, "READ_AGE_EXCEEDED")
        refusal = cli("kv", "get", "t", "a", "--consistency", "any", "--timeout", "5s", address=learner.rpc, check=False).stderr
        self.assertRegex(refusal, "maximum read age.*\n  next: try another node")
        for node in self.far * 8:  # Only one of them has the learner.
            self.assertEqual(node.data_service.Read(lax, timeout=10).rows[0].value, b"1")
        for node in self.home:
            node.start()
        self.wait_for_follower_reads(learner)

    def test_shards_with_different_learners_merge(self) -> None:
        self.cli("shard", "split", self.shards()[0].id, "m")
        wait(lambda: len(self.learners()) == 2, 60, "a learner of each half")
        first, (left, right) = self.learners()[0], self.shards()
        second, = (number for number, node in self.nodes.items() if node in self.far and number != first)
        voters = ",".join(str(number) for number, node in self.nodes.items() if node in self.home)
        self.cli("shard", "place", right.id, "--voters", voters, "--learners", second, "--wait")
        self.cli("shard", "merge", left.id)
        wait(lambda: self.learners() == [first], 60, "one learner")
        self.wait_for_follower_reads(self.nodes[first])

    def test_backups_keep_the_policy(self) -> None:
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "backup"
        self.cli("backup", "create", "t", "--to", folder)
        self.cli("backup", "restore", folder, "--into", "same")
        self.cli("backup", "restore", folder, "--into", "plain", "--ignore-policy")
        policies = {it["name"]: it["policy"] for it in json.loads(self.cli("keyspace", "list", "--format", "json"))["keyspaces"]}
        self.assertEqual((policies["same"]["read_regions"], policies["same"]["max_read_age_ms"]), ("far", 4000))
        self.assertEqual(sorted(policies["plain"]), ["leaders", "regions", "survive", "voters"])
        wait(lambda: self.learners("same"), 60, "a learner")
        self.cli("keyspace", "alter", "same", "--read-regions", "far,mars")
        self.assertIn("the source has --read-regions far, and the target far,mars",
                      self.cli("backup", "restore", folder, "--into", "same", "--replace", code=1))
