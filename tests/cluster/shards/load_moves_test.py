# SPDX-License-Identifier: Apache-2.0
"""Real load moves replicas to a node that joins, and the commands say why."""
import json
import pathlib
import subprocess
import unittest
from typing import Any

from cluster import LIGHTCONE, Cluster, Node, cli, free_ports, wait


class LoadMovesTest(unittest.TestCase):
    def test_load_moves_a_replica_to_a_new_node(self) -> None:
        cluster = self.enterContext(Cluster()).found().create("bench", shards=4)

        def text(*words: str) -> str:
            return cli(*words, address=cluster.addresses).stdout

        def ask(*words: str) -> Any:
            return json.loads(text("--format", "json", *words))

        moves: list[Any] = []

        def moved() -> bool:
            self.assertIsNone(bench.poll())
            moves.extend(it for it in ask("op", "list")["operations"] if it["cause"] == "moved")
            return bool(moves)

        def holders(shard_id: int) -> list[int]:
            return [replica.node for it in cluster.shards("bench", cluster.nodes[0]) if it.id == shard_id for replica in it.replicas]

        text("cluster", "settings", "splits=off", "balance=off", "ranges.busy_percent=1", "ranges.busy_ms=2s", "placement.settle_ms=0")
        command = [LIGHTCONE, "bench", "--address", cluster.addresses, "--op", "put", "--keys", "1000", "--outstanding", "4", "--seconds", "600"]
        bench = self.enterContext(subprocess.Popen(command, stdout=subprocess.DEVNULL))
        self.addCleanup(bench.kill)
        cluster.nodes.append(Node(pathlib.Path(cluster.directory.name), 4, free_ports(2), [node.peer for node in cluster.nodes]))
        cluster.nodes[3].start()
        cluster.wait_until_whole(60)
        wait(lambda: len(ask("shard", "hot")["hot_shards"]) == 4, 60, "load on all shards")
        text("cluster", "settings", "balance=on")
        wait(moved, 120, "a move by load")

        move = moves[0]
        why = r"a replica moved from node [123] to node 4 to spread load: their shard loops were \d+% and \d+% busy"
        self.assertRegex(move["why"], why)
        wait(lambda: 4 in holders(move["id"]), 30, "a replica on the new node")
        wait(lambda: "to spread load" in text("shard", "why", str(move["id"])), 30, "the reason in `shard why`")
        wait(lambda: move["id"] in [it["shard"] for it in ask("shard", "hot")["moves"]], 30, "the move in `shard hot`")
        self.assertRegex(text("shard", "hot"), r"Shard \d+: .* to spread load")
        self.assertRegex(text("op", "why", "node", "4"), r"its shard loop is \d+% busy; per second, it leads \d+ requests and applies [1-9]")


if __name__ == "__main__":
    unittest.main()
