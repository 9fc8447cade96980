# SPDX-License-Identifier: Apache-2.0
"""Shard merges while nodes crash, freeze and are replaced, and between distant nodes."""
import os
import time
from typing import Any

from apart import cluster_apart
from bank_load import Transfers, balances
from cluster import Node, transfer, wait
from load import Load
from merge_case import KEYS, MergeCase
from resharding import DEADLINE
from stubs import pb
from topic_case import put


class CrashTest(MergeCase):
    def crash(self, *nodes: Node) -> None:
        for node in nodes:
            self.assertTrue(node.alive, node.log_text()[-3000:])
            node.kill()
        for node in nodes:
            node.start()
        self.cluster.wait_until_whole(DEADLINE)

    def test_all_nodes_crash_right_after_a_merge(self) -> None:
        # Initial and split-off shards absorb each other in all four combinations.
        for splits, key in (((), b"h"), ((b"c", b"j"), b"j"), ((), b"p"), ((), b"c")):
            self.split(*splits)
            self.write(key)
            self.merge(key)
            self.commit(put(b"k", b"after"))
            self.crash(*self.cluster.nodes)
            self.assertEqual(self.rows(), {b"a": key, b"k": b"after", b"z": key})
            self.wait_until_merged(key)
        self.check_replicas_agree()

    def test_nodes_crash_during_merges(self) -> None:
        with Load(self.cluster, self.name) as load, Transfers(self.cluster, self.name):
            for turn in range(6):
                self.split(b"p")
                load.wait_for_progress(10, DEADLINE)
                leader = self.cluster.leader_of(self.shard(b"k").id, self.gateway)
                self.start_merge(b"p")
                end = time.monotonic() + (0, DEADLINE, DEADLINE)[turn % 3]
                while self.shard(b"z").merge == pb.SHARD_MERGE_STATE_PLANNED and time.monotonic() < end:
                    time.sleep(0.001)
                self.crash(*(self.cluster.nodes if turn % 2 else [leader]))
                self.wait_until_merged(b"p")
        load.check(self.cluster, 0)
        self.assertEqual(sum(balances(self.cli("kv", "export", self.name).stdout)), 0)
        self.check_replicas_agree()

    def reshape(self) -> None:
        """Reuses boundaries, so that the absent node's replicas share start keys with newer shards."""
        for change, keys in ((self.merge, (b"p", b"h")), (self.split, (b"h", b"t", b"p")), (self.merge, (b"t",))):
            self.write(os.urandom(4))
            change(*keys)
        self.write(b"last")

    def check_caught_up(self, node: Node) -> None:
        self.cluster.wait_until_whole(DEADLINE)
        self.check_replicas_agree()
        number = next(number for number, it in self.cluster.node_ids().items() if it is node)
        for key in KEYS:
            transfer(self.cluster, self.shard(key).id, number)
        self.assertEqual(self.rows(), dict.fromkeys(KEYS, b"last"))

    def test_a_node_is_down_through_merges_and_splits(self) -> None:
        absent = self.cluster.nodes[2]
        self.write(b"first")
        absent.kill()
        try:
            self.reshape()
        finally:
            absent.start()
        self.check_caught_up(absent)

    def test_a_node_is_frozen_through_merges_and_splits(self) -> None:
        absent = self.cluster.nodes[1]
        self.write(b"first")
        absent.pause()
        try:
            self.reshape()
        finally:
            absent.resume()
        self.check_caught_up(absent)


class MoveTest(MergeCase):
    size = 4

    def place(self, key: bytes, voters: str) -> None:
        self.cli("shard", "place", self.shard(key).id, "--voters", voters, "--wait", timeout=DEADLINE)

    def voters(self, key: bytes) -> set[int]:
        return {it.node for it in self.shard(key).replicas}

    def test_retries_get_their_first_outcome(self) -> None:
        def send(txn_id: bytes, keys: tuple[bytes, ...], conditions: list[Any]) -> tuple[int, int]:
            adds = [pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_COUNTER, amount=1)) for key in keys]
            answer = self.commit(*adds, conditions=conditions, txn_id=txn_id)
            return answer.result, answer.timestamp

        def commit_each() -> list[Any]:
            requests = [(os.urandom(16), keys, conditions) for keys in ((b"a",), (b"e",), (b"e", b"a"), (b"a", b"e", b"z"))
                        for conditions in ([], [pb.Condition(key=b"f", value_equals=b"v")])]
            return [(request, send(*request)) for request in requests]
        self.place(b"a", "1,2,3")
        outcomes = commit_each()
        self.split(b"d")
        outcomes += commit_each()
        self.commit(put(b"f"))  # the refused commits would now succeed
        rows = self.rows()
        self.place(b"a", "1,2,4")  # node 4 gets both halves as snapshots
        for change in (self.merge, self.split, self.merge):
            change(b"d")
            for leader in (1, 4):
                transfer(self.cluster, self.shard(b"e").id, leader)
                self.assertEqual([(request, send(*request)) for request, _ in outcomes], outcomes)
        self.assertEqual((self.rows(), self.voters(b"e")), (rows, {1, 2, 4}))
        self.check_replicas_agree()

    def test_a_pending_merge_excludes_splits_and_moves_until_it_is_canceled(self) -> None:
        self.pin(b"k")
        self.start_merge(b"h")
        self.wait_for_reason(b"h", "pin")
        for key in "ak":
            self.refused("merg", "shard", "split", self.shard(key.encode()).id, key)
        others = ",".join(map(str, {1, 2, 3, 4} - {min(self.voters(b"k"))}))
        self.refused("merg", "shard", "place", self.shard(b"k").id, "--voters", others)
        self.cli("op", "cancel", "shard", self.shard(b"a").id)
        self.pin(b"k", release=True)
        self.place(b"k", others)
        self.split(b"a", b"k")
        self.assertEqual(self.boundaries(), [b"a", b"h", b"k", b"p"])

    def test_a_repair_is_not_held_up_by_a_pending_merge(self) -> None:
        self.write(b"1")
        self.pin(b"k")
        self.start_merge(b"h")
        self.wait_for_reason(b"h", "pin")
        lost = max(self.voters(b"a"))
        node = self.cluster.node_ids()[lost]
        self.addCleanup(self.cli, "cluster", "settings", "nodes.dead_after_ms=default")
        self.cli("cluster", "settings", "nodes.dead_after_ms=5s", "disks.low_percent=0", "disks.full_percent=0")
        node.kill()
        try:
            wait(lambda: not any(lost in self.voters(key) or self.shard(key).targets for key in KEYS), DEADLINE, "the repair")
            self.assertFalse(self.shard(b"k").merge)
            self.pin(b"k", release=True)
            self.merge(b"h")
        finally:
            node.start()
        self.cluster.wait_until_whole(DEADLINE)
        self.check_no_stray_replicas()
        self.assertEqual(self.rows(), dict.fromkeys(KEYS, b"1"))


class DistanceTest(MergeCase):
    splits = [b"A", b"p"]  # between the accounts

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(cluster_apart(75))

    def test_a_merge_outwaits_prepared_transactions(self) -> None:
        with Transfers(self.cluster, self.name) as transfers:
            for key in self.splits:
                goal = transfers.committed + 10
                wait(lambda: transfers.committed > goal, DEADLINE, "transfers")
                self.merge(key)
        self.assertEqual(sum(balances(self.cli("kv", "export", self.name).stdout)), 0)
