# SPDX-License-Identifier: Apache-2.0
"""The base class for tests of shard merges. Each test gets a keyspace with boundaries at `h` and `p`."""
import json
from typing import Any

import resharding
from cluster import Cluster, wait
from resharding import DEADLINE
from stubs import pb
from topic_case import TopicCase, put

KEYS = (b"a", b"k", b"z")  # one per initial shard


class MergeCase(TopicCase):
    size = 3

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(cls.size, http=True)).found()

    def setUp(self) -> None:
        self.gateway = self.cluster.nodes[0]
        super().setUp()

    def tearDown(self) -> None:
        for node in self.cluster.nodes:
            self.assertTrue(node.alive, node.log_text()[-3000:])
            self.assertEqual([line for line in node.log_text().splitlines() if "replica.digest." in line or "apply.contradiction" in line], [])

    def node(self) -> Any:
        return self.gateway

    def ask(self, *words: Any) -> Any:
        return json.loads(self.cli("--format", "json", *words, timeout=DEADLINE).stdout)

    def refused(self, pattern: str, *words: Any) -> None:
        done = self.cli(*words, check=False, timeout=DEADLINE)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertRegex(done.stderr, pattern)

    def write(self, value: bytes) -> int:
        return int(self.commit(*(put(key, value) for key in KEYS)).timestamp)

    def rows(self, name: str = "", **more: Any) -> dict[bytes, bytes]:
        pages = self.gateway.data_service.Scan(pb.ScanRequest(keyspace=name or self.name, **more), timeout=DEADLINE, wait_for_ready=True)
        return {row.key: row.value for page in pages for row in page.rows}

    def shard(self, key: bytes) -> Any:
        return resharding.shard_at(self.gateway, self.name, key)

    def boundaries(self) -> list[bytes]:
        return resharding.boundaries(self.gateway, self.name)

    def merge(self, *keys: bytes) -> None:
        resharding.merge_at(self.gateway, self.name, *keys)

    def split(self, *keys: bytes) -> None:
        resharding.split_at(self.gateway, self.name, *keys)

    def start_merge(self, key: bytes) -> None:
        request = pb.ShardMergeRequest(shard=resharding.shard_before(self.gateway, self.name, key).id, right=self.shard(key).id)
        self.gateway.admin.ShardMerge(request, timeout=DEADLINE)

    def wait_until_merged(self, key: bytes) -> None:
        wait(lambda: key not in self.boundaries(), DEADLINE, f"no boundary at {key!r}")

    def wait_for_reason(self, key: bytes, word: str) -> None:
        """Waits until `op why` explains with this word why the merge at `key` is blocked."""
        wait(lambda: any(word in it["why"] for it in self.ask("op", "why", "shard", self.shard(key).id)["operations"]), DEADLINE, word)
        self.assertIn(key, self.boundaries())

    def pin(self, key: bytes, release: bool = False) -> None:
        change = {"release": 7} if release else {"pin": pb.Pin(id=7, owner="test"), "ttl_ms": 600000}
        keyspace = int.from_bytes(self.shard(key).start[:4], "big")
        self.gateway.admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=keyspace, key=key, **change), timeout=DEADLINE)

    def check_no_stray_replicas(self) -> None:
        def is_clean() -> bool:
            listed = [it.node for shard in self.gateway.admin.MapGet(pb.MapGetRequest(), timeout=30).shards for it in shard.replicas]
            return all(node.admin.NodeShow(pb.NodeShowRequest(), timeout=30).replica_count == listed.count(number)
                       for number, node in self.cluster.node_ids().items())
        wait(is_clean, DEADLINE, "only the replicas that the catalog lists")

    def check_replicas_agree(self) -> None:
        """Waits for a new digest from every replica of the keyspace, and compares them."""
        def replicas(shard: Any) -> Any:
            return self.gateway.admin.ShardShow(pb.ShardShowRequest(shard=shard.id), timeout=30).replicas

        def agrees(shard: Any, after: int) -> bool:
            self.commit(pb.Mutation(delete=pb.Delete(key=shard.start[4:] + b"\0")))  # idle shards compute no digest
            digests = {(it.digest_index, it.digest) for it in replicas(shard)}
            self.assertEqual(len(digests), len(dict(digests)), digests)
            return len(digests) == 1 and digests.pop()[0] > after
        shards = [(shard, max(it.commit for it in replicas(shard))) for shard in Cluster.shards(self.name, self.gateway)]
        wait(lambda: all([agrees(*item) for item in shards]), DEADLINE, "a digest from every replica")
        self.check_no_stray_replicas()
