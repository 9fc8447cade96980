# SPDX-License-Identifier: Apache-2.0
"""Real processes under load: killed, paused and cut off nodes, a stranger's node, a control plane without majority."""
import time
import unittest

import grpc

from cluster import Cluster, cli, get, put, put_request, wait
from load import FIRST_BYTES, Load
from stubs import generated_id, pb


class FaultTest(unittest.TestCase):
    def cluster(self, count=3, **more):
        made = Cluster(count)
        made.__enter__()
        self.addCleanup(made.__exit__, None, None, None)
        return made.found().create("t", shards=4, **more)

    def loaded(self, cluster, load, node, least):
        load.check(cluster, node)
        self.assertGreater(load.acknowledged, least)
        self.assertGreater(load.reads, least)

    def test_the_kill_of_every_node_in_turn_loses_nothing(self):
        cluster = self.cluster()
        with Load(cluster, "t") as load:
            load.wait_for_progress()
            for node in cluster.nodes:
                node.kill()
                load.wait_for_progress()
                node.start()
                cluster.wait_until_whole()
                load.wait_for_progress()
        self.loaded(cluster, load, 2, 300)

    def test_all_nodes_killed_at_once_lose_nothing(self):
        cluster = self.cluster()
        with Load(cluster, "t") as load:
            for _ in range(2):
                load.wait_for_progress(100)
                for node in cluster.nodes:
                    node.process.kill()
                for node in cluster.nodes:
                    node.kill()
                    node.start()
                cluster.wait_until_whole()
                load.wait_for_progress(100)
        self.loaded(cluster, load, 1, 300)

    # Regression: a clean shutdown stopped the worker threads twice.
    def test_a_stop_in_good_order_gives_leaderships_away(self):
        cluster = self.cluster()
        with Load(cluster, "t") as load:
            for node in cluster.nodes:
                load.wait_for_progress()
                self.assertEqual(node.stop(), 0)
                load.wait_for_progress()
                node.start()
                cluster.wait_until_whole()
        self.loaded(cluster, load, 0, 150)

    def test_a_paused_leader_serves_nothing_stale(self):
        """Its lease runs out while it does not: what waits in its sockets is answered when others have moved on."""
        cluster = self.cluster()
        with Load(cluster, "t") as load:
            load.wait_for_progress(100)
            for number in (0, 2):
                shard = Cluster.shards("t", cluster.nodes[1])[number].id
                leader = cluster.leader_of(shard, cluster.nodes[1])
                leader.pause()
                try:
                    time.sleep(3)  # longer than support and lease
                    other = next(node for node in cluster.nodes if node is not leader)
                    put(other, "t", b"%c-paused" % FIRST_BYTES[number], b"by its successor", timeout=30)
                finally:
                    leader.resume()
                cluster.wait_until_whole()
                load.wait_for_progress(50)
        self.loaded(cluster, load, 0, 150)
        self.assertLess(load.longest_gap, 15)

    def test_a_leader_that_is_cut_off_serves_nothing_stale(self):
        cluster = self.cluster()
        ids = {node: number for number, node in cluster.node_ids().items()}
        with Load(cluster, "t") as load:
            load.wait_for_progress(100)
            shard = Cluster.shards("t", cluster.nodes[0])[1].id
            leader = cluster.leader_of(shard, cluster.nodes[0])
            others = [ids[node] for node in cluster.nodes if node is not leader]
            leader.admin.DevBlock(pb.DevBlockRequest(nodes=others), timeout=5)
            load.wait_for_progress(20)  # writers that dial the node that is cut off wait for nothing there
            time.sleep(2)
            leader.admin.DevBlock(pb.DevBlockRequest(), timeout=5)
            cluster.wait_until_whole()
            load.wait_for_progress(50)
        self.loaded(cluster, load, 0, 150)

    def test_a_commit_at_its_deadline_is_unknown_and_its_outcome_can_be_asked(self):
        cluster = self.cluster()
        put(cluster.nodes[0], "t", b"\x20-deadline", b"before")
        shard = Cluster.shards("t", cluster.nodes[0])[0].id
        leader = cluster.leader_of(shard, cluster.nodes[0])
        others = [node for node in cluster.nodes if node is not leader]
        txn = generated_id()
        request = put_request("t", b"\x20-deadline", b"after", txn_id=txn)
        for node in others:
            node.pause()
        try:
            # The earlier item has a longer timeout, so it is still waiting when the other one ends.
            items = [pb.BatchItem(tag=6, timeout_ms=50000, commit=put_request("t", b"\x20-patient", b"v", txn_id=generated_id())),
                     pb.BatchItem(tag=7, timeout_ms=500, commit=request)]
            stream = leader.data_service.Batch(iter([pb.BatchRequest(items=items)]), timeout=60)
            replies = next(stream).replies
        finally:
            for node in others:
                node.resume()
        self.assertEqual([reply.tag for reply in replies], [7], replies)
        self.assertEqual([reply.tag for message in stream for reply in message.replies], [6])
        self.assertEqual(replies[0].error.status, "UNKNOWN_OUTCOME", replies)
        self.assertEqual(replies[0].error.txn_id, txn)
        cluster.wait_until_whole()
        first = others[0].data_service.Commit(request, timeout=20)
        again = others[1].data_service.Commit(request, timeout=20)
        self.assertEqual(first.result, pb.COMMIT_RESULT_COMMITTED)
        self.assertEqual((first.result, first.timestamp), (again.result, again.timestamp))
        asked = pb.TxnStatusRequest(keyspace="t", txn_id=txn, key=b"\x20-deadline")
        status = leader.data_service.TxnStatus(asked, timeout=20)
        self.assertEqual((status.known, status.timestamp), (True, first.timestamp))
        self.assertEqual(get(leader, "t", b"\x20-deadline"), b"after")

    # Regression: errors generated by the gRPC client were documented as "not applied".
    def test_the_word_of_a_node_comes_before_the_clients_own_deadline(self):
        """gRPC's libraries make DEADLINE_EXCEEDED up: without an ErrorDetail nobody knows how a commit stands."""
        cluster = self.cluster()
        key, txn = b"\x20-word", generated_id()
        put(cluster.nodes[0], "t", key, b"before")
        leader = cluster.leader_of(Cluster.shards("t", cluster.nodes[0])[0].id, cluster.nodes[0])
        others = [node for node in cluster.nodes if node is not leader]
        service = leader.data_service
        calls = {"Commit": (service.Commit, put_request("t", key, b"after", txn_id=txn)),
                 "Read": (service.Read, pb.ReadRequest(keyspace="t", keys=[key])),
                 "TxnStatus": (service.TxnStatus, pb.TxnStatusRequest(keyspace="t", key=key, txn_id=generated_id()))}
        words = {}
        for node in others:
            node.pause()
        try:
            waiting = {}
            for name, (call, request) in calls.items():
                waiting[name] = call.future(request, timeout=5)
                time.sleep(2 if name == "Commit" else 0)  # reads go on while the lease lasts
            for name, answer in waiting.items():
                self.assertIsNotNone(answer.exception())
                words[name] = [pb.ErrorDetail.FromString(value) for said, value in answer.trailing_metadata() or ()
                               if said == "lightcone-error-bin"]
        finally:
            for node in others:
                node.resume()
        self.assertEqual({name: len(word) for name, word in words.items()}, dict.fromkeys(calls, 1))
        self.assertEqual((words["Commit"][0].status, words["Commit"][0].txn_id), ("UNKNOWN_OUTCOME", txn))

    def test_a_member_that_is_missing_when_the_cluster_is_founded_is_named(self):
        """A keyspace that names its replicas gets no fewer because of it."""
        cluster = Cluster(3)
        cluster.__enter__()
        self.addCleanup(cluster.__exit__, None, None, None)
        admin = cluster.nodes[0].admin

        def all_asked():
            with self.assertRaises(grpc.RpcError) as caught:
                admin.ClusterInit(pb.ClusterInitRequest(replicas=5), timeout=5)
            return "only 3 of the nodes" in caught.exception.details()
        wait(all_asked, 30, "three nodes that know each other")
        late = cluster.nodes[2]
        late.pause()
        self.assertIn(f"member at {late.peer} has not responded",
                      cli("cluster", "init", "--replicas", "3", address=cluster.nodes[0].rpc).stderr)
        with self.assertRaises(grpc.RpcError) as caught:
            admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="t", replicas=3), timeout=10)
        self.assertEqual(caught.exception.code(), grpc.StatusCode.FAILED_PRECONDITION)
        self.assertIn("3 wanted, but 2 nodes", caught.exception.details())
        late.resume()
        self.assertEqual(admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="t"), timeout=10).keyspace.replicas, 3)

    def test_a_node_of_another_cluster_is_refused(self):
        cluster = self.cluster()
        victim = cluster.nodes[2]
        with Cluster(1) as other:
            other.found()
            stranger = other.nodes[0]
            self.assertEqual(stranger.stop(), 0)
            victim.kill()
            # The stranger comes up where the others expect the victim, and is told of them, too.
            text = stranger.config.read_text().replace(stranger.peer, victim.peer)
            stranger.config.write_text(f"{text}join: [{cluster.nodes[0].peer}]\n")
            stranger.start()
            wait(lambda: "CLUSTER" in cluster.nodes[0].log_text() + stranger.log_text().upper(), 20, "a refusal in a log")
            other.wait_until_whole()
            known = stranger.admin.NodeList(pb.NodeListRequest(), timeout=5).nodes
            self.assertEqual(len(known), 1)
            for first in FIRST_BYTES:
                put(cluster.nodes[0], "t", b"%c-stranger" % first, b"fine")
            self.assertEqual(stranger.stop(), 0)
        victim.start()
        cluster.wait_until_whole()
        known = cluster.nodes[0].admin.NodeList(pb.NodeListRequest(), timeout=5).nodes
        self.assertEqual(sorted(item.id for item in known), [1, 2, 3])
        for first in FIRST_BYTES:
            self.assertEqual(get(victim, "t", b"%c-stranger" % first), b"fine")

    # Regression: frequent RPCs kept postponing housekeeping, so a node never joined.
    def test_a_node_that_joins_later_becomes_a_gateway(self):
        cluster = Cluster(4)
        self.addCleanup(cluster.__exit__, None, None, None)
        late = cluster.nodes.pop()
        cluster.__enter__()
        cluster.found().create("t", shards=4)
        cluster.nodes.append(late)
        late.start()
        cluster.wait_until_whole()
        put(late, "t", b"\x20-late", b"here")
        self.assertEqual(get(cluster.nodes[1], "t", b"\x20-late"), b"here")
        self.assertEqual(late.stop(), 0)
        late.start()
        cluster.wait_until_whole()
        self.assertEqual(get(late, "t", b"\x20-late"), b"here")

    def test_data_goes_on_while_the_control_plane_has_no_majority(self):
        cluster = Cluster(5)
        cluster.__enter__()
        self.addCleanup(cluster.__exit__, None, None, None)
        cluster.found(replicas=3).create("t", shards=4, replicas=5)
        group = cluster.nodes[0].admin.ShardShow(pb.ShardShowRequest(shard=1), timeout=5).shard.replicas
        ids = cluster.node_ids()
        with Load(cluster, "t") as load:
            load.wait_for_progress()
            for replica in list(group)[:2]:
                ids[replica.node].kill()
            alive = [node for node in cluster.nodes if node.alive]
            load.wait_for_progress(100)
            with self.assertRaises(grpc.RpcError) as caught:
                alive[0].admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="late"), timeout=3)
            self.assertIn(caught.exception.code(), (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.UNAVAILABLE,
                                                    grpc.StatusCode.UNKNOWN))
            load.wait_for_progress(100)
            for node in cluster.nodes:
                if not node.alive:
                    node.start()
            cluster.wait_until_whole()
            load.wait_for_progress()
        self.loaded(cluster, load, 0, 150)
        cluster.create("later", shards=2, node=4)
        put(cluster.nodes[3], "later", b"a", b"b")


if __name__ == "__main__":
    unittest.main(verbosity=2)
