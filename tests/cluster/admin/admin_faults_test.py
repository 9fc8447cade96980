# SPDX-License-Identifier: Apache-2.0
"""Admin calls with odd names, and during partitions, splits and elections."""
import unittest

import grpc

from cluster import cli, wait
from stubs import pb, rpc
from topic_case import TopicCase, consume, emit


def leads_catalog(node):
    replicas = node.admin.ShardShow(pb.ShardShowRequest(shard=1), timeout=30).replicas
    return any(replica.role == pb.RAFT_ROLE_LEADER for replica in replicas)


class AdminTest(TopicCase):
    # Regression: the name was cut at the NUL byte, so the call deleted another keyspace.
    def test_a_string_with_a_nul_byte_is_refused(self):
        admin, name = self.node().admin, self.name + "\0x"
        for done in (admin.KeyspaceDelete.future(pb.KeyspaceRetireRequest(keyspace=name), timeout=30),
                     admin.KeyspaceCreate.future(pb.KeyspaceCreateRequest(name="new\0x"), timeout=30),
                     admin.KeyspaceAlter.future(pb.KeyspaceAlterRequest(keyspace=self.name, policy=pb.Policy(survive="node\0")), timeout=30)):
            self.assertEqual(done.code(), grpc.StatusCode.INVALID_ARGUMENT)
            self.assertIn("NUL byte", done.details())
        admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="binary", splits=[b"a\0b"]), timeout=30)

    # Regression: `--ttl never` gave no warning, and a later put through the missing node expired.
    def test_alter_names_the_nodes_that_did_not_confirm(self):
        ids = self.cluster.node_ids()
        self.assertEqual(cli("keyspace", "alter", self.name, "--ttl", "1h", address=ids[1].rpc).stderr, "")
        self.cut_off(ids[3])
        for option, value, effect in (("--ttl", "never", "default TTL"), ("--retention", "48h", "retention")):
            done = cli("keyspace", "alter", self.name, option, value, address=ids[1].rpc)
            self.assertRegex(done.stderr, f"^[^\n]*node 3 has not confirmed the change.*previous {effect}[^\n]*\n$")


class FaultTest(TopicCase):
    # Regression: the messages stayed grouped for the shard that the node knew at first.
    def test_amend_follows_a_split(self):
        self.commit(emit(b"a"), emit(b"c"))
        request = pb.OutboxAmendRequest(keyspace=self.name, amendment=pb.AMENDMENT_SKIP, effects=[consume(it).consume for it in self.show()])
        first, _, behind = self.cluster.nodes
        shard = self.cluster.shards(self.name, first)[0].id
        self.cut_off(behind)
        split = pb.ShardSplitRequest(shard=shard, key=b"b")
        wait(lambda: first.admin.ShardSplit.future(split, timeout=30).code() == grpc.StatusCode.OK, 120, "the split")
        amended = rpc.OutboxStub(behind.channel).Amend.future(request, timeout=60)
        self.assertEqual(len(self.cluster.shards(self.name, behind)), 3)
        behind.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
        self.assertEqual((amended.result().amended, self.show()), (2, []))

    # Regression: the leader stepped down with the entry in its log, and its retry got an unexplained ALREADY_EXISTS.
    def test_a_creation_that_collides_with_itself_says_so(self):
        leader = self.cluster.leader_of(1, self.node())
        followers = [node for node in self.cluster.nodes if node is not leader]
        self.addCleanup(self.cluster.wait_until_whole)
        for node in followers:
            node.pause()
        created = leader.admin.KeyspaceCreate.future(pb.KeyspaceCreateRequest(name="once"), timeout=60)
        try:
            wait(lambda: not leads_catalog(leader), 60, "the leader to step down")
        finally:
            for node in followers:
                node.resume()
        if created.code() == grpc.StatusCode.ALREADY_EXISTS:
            self.assertIn("may have succeeded", created.details())
        else:
            self.assertIn(created.code(), (grpc.StatusCode.OK, grpc.StatusCode.UNKNOWN), created.details())

    # Regression: the retry ended with UNKNOWN_OUTCOME, so callers that accept ALREADY_EXISTS failed.
    def test_create_keyspace_stays_idempotent_during_a_failover(self):
        leader = self.cluster.leader_of(1, self.node())
        gateway = next(node for node in self.cluster.nodes if node is not leader)
        request = pb.KeyspaceCreateRequest(name=self.name)
        self.addCleanup(self.cluster.wait_until_whole)
        self.addCleanup(leader.resume)
        leader.pause()
        self.assertEqual(gateway.admin.KeyspaceCreate.future(request, timeout=60).code(), grpc.StatusCode.ALREADY_EXISTS)


if __name__ == "__main__":
    unittest.main()
