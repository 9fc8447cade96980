#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The `shard merge` command and its RPC: output, retries, refusals, progress and cancellation."""
import concurrent.futures
import json
import subprocess
import unittest

import grpc

from cluster import Cluster, cli, wait
from stubs import pb


class ShardMergeCommandTest(unittest.TestCase):
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(1)).found()

    def command(self, line: str, check: bool = True) -> "subprocess.CompletedProcess[str]":
        done: subprocess.CompletedProcess[str] = cli(*line.split(), address=self.cluster.addresses, check=check)
        return done

    def shards(self, name: str) -> list[int]:
        return [shard.id for shard in Cluster.shards(name, self.cluster.nodes[0])]

    def create(self, name: str) -> list[int]:
        self.command(f"keyspace create {name} --shards 3 --replicas 1")
        return self.shards(name)

    def test_a_retried_request_merges_one_neighbor(self) -> None:
        left, right, last = self.create("retried")
        self.assertEqual(json.loads(self.command(f"shard merge {left} --format json").stdout), {"shard": left, "absorbed": right, "done": True})
        self.assertTrue(self.cluster.nodes[0].admin.ShardMerge(pb.ShardMergeRequest(shard=left, right=right), timeout=30).done)
        self.assertEqual(self.shards("retried"), [left, last])
        self.assertIn(f"now belongs to shard {left}", self.command(f"shard why {right}").stdout)
        for verb in ("merge", "show"):
            self.assertRegex(self.command(f"shard {verb} {right}", check=False).stderr, f"no such shard.*now belongs to shard {left}")
        self.assertEqual(self.command(f"shard merge {left}").stdout, f"shard {last} merged into shard {left}\n")

    def test_refusals_name_their_cause(self) -> None:
        left, right, last = self.create("refused")
        for shard, cause in ((last, "last of its keyspace"), (1, "the catalog"), (9999, "no such shard")):
            done = self.command(f"shard merge {shard}", check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(cause, done.stderr)
        with self.assertRaisesRegex(grpc.RpcError, f"is shard {right}, not {last}"):
            self.cluster.nodes[0].admin.ShardMerge(pb.ShardMergeRequest(shard=left, right=last), timeout=30)

    def test_a_blocked_merge_is_shown_and_canceled(self) -> None:
        left, right, last = self.create("blocked")
        keyspace = json.loads(self.command("shard list blocked --format json").stdout)["shards"][0]["keyspace_id"]
        self.cluster.nodes[0].admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=keyspace, pin=pb.Pin(id=1), ttl_ms=600000), timeout=30)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(self.command, f"shard merge {left}", False)
            wait(lambda: "has pin" in self.command("op list").stdout, 30, "the refusal")
            self.assertIn("merging", self.command("shard list blocked").stdout)
            self.assertEqual(json.loads(self.command("shard list blocked --format json").stdout)["shards"][1]["merge"], "planned")
            self.assertIn("is merging", self.command(f"shard merge {left} --no-wait").stdout)
            self.assertRegex(self.command(f"shard merge {left} --wait-seconds 200ms", check=False).stderr, "timed out: .*has pin")
            self.assertIn("another merge", self.command(f"shard merge {right}", check=False).stderr)
            self.assertIn("will not merge, unless", self.command(f"op cancel shard {left}").stdout)
        self.assertNotEqual(waiting.result().returncode, 0)
        self.assertIn("the merge was canceled", waiting.result().stderr)
        self.assertEqual(self.shards("blocked"), [left, right, last])


if __name__ == "__main__":
    unittest.main()
