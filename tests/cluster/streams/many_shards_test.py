# SPDX-License-Identifier: Apache-2.0
"""The outbox's administrative calls ask many shards at once, and get the same results as from one."""
import unittest
from typing import Any

import grpc

from cluster import Cluster, wait
from stubs import pb, rpc
from topic_case import emit

SHARDS = 150
ROUND_MAX = 64


class ManyShardsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(3)).found()
        self.node = self.cluster.nodes[0]
        self.node.admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="shop", splits=[bytes([it]) for it in range(1, SHARDS)], replicas=1), timeout=60)
        self.node.admin.TopicCreate(pb.TopicCreateRequest(keyspace="shop", name="mail"), timeout=30)
        self.outbox = rpc.OutboxStub(self.node.channel)

    def show(self, **more: Any) -> list[Any]:
        request, messages = pb.OutboxShowRequest(keyspace="shop", topic="mail", **more), []
        while True:
            page = self.outbox.Show(request, timeout=30)
            messages += page.effects
            request.resume = page.resume
            if not page.resume:
                return messages

    def test_every_message_is_counted_shown_and_amended_once(self) -> None:
        # Some shards are empty, and some need several pages.
        counts = {shard: 700 if shard % 64 == 5 else shard % 3 for shard in range(SHARDS)}
        keys = [bytes([shard]) + (b"%03d" % number if number else b"") for shard, count in counts.items() for number in range(count) if shard]
        for first in range(0, len(keys), 50):
            self.node.data_service.Commit(pb.CommitRequest(keyspace="shop", mutations=map(emit, keys[first:first + 50])), timeout=30)
        tally = self.outbox.Tally(pb.OutboxTallyRequest(keyspace="shop"), timeout=30).topics[0]
        self.assertEqual((tally.effects, tally.keys_ready), (len(keys), len(keys)))
        for more in {}, {"limit": 37}, {"ready": True}:
            self.assertEqual([it.effect.key for it in self.show(**more)], keys)
        with self.assertRaisesRegex(grpc.RpcError, f"{len(keys)} pending messages"):
            self.node.admin.TopicDelete(pb.TopicDeleteRequest(keyspace="shop", name="mail"), timeout=30)
        refs = [pb.EffectRef(topic="mail", key=it.effect.key, position=it.position) for it in self.show()]
        for some in refs[0::3], refs[1::3], refs[2::3]:
            amended = self.outbox.Amend(pb.OutboxAmendRequest(keyspace="shop", amendment=pb.AMENDMENT_SKIP, effects=some), timeout=30)
            self.assertEqual((amended.amended, amended.absent), (len(some), 0))
        self.assertEqual(self.show(), [])
        self.node.admin.TopicDelete(pb.TopicDeleteRequest(keyspace="shop", name="mail"), timeout=30)

    # Regression: each shard was asked only after the one before it had answered.
    def test_a_silent_shard_holds_up_no_request_of_its_round(self) -> None:
        self.cluster.wait_until_whole()
        refs = [pb.EffectRef(topic="mail", key=bytes([it]), position=f"{1:016x}0000") for it in range(SHARDS)]
        calls = [(self.outbox.Tally, pb.OutboxTallyRequest(keyspace="shop")),
                 (self.outbox.Amend, pb.OutboxAmendRequest(keyspace="shop", amendment=pb.AMENDMENT_SKIP, effects=refs)),
                 (self.node.admin.TopicDelete, pb.TopicDeleteRequest(keyspace="shop", name="mail"))]
        self.cluster.nodes[2].kill()

        def in_flight() -> int:
            return int(self.node.admin.NodeShow(pb.NodeShowRequest(), timeout=30).calls_in_flight)
        for method, request in calls:
            wait(lambda: in_flight() < 5, 30, "the end of the previous call")
            call = method.future(request, timeout=3)
            wait(lambda: 10 <= in_flight() <= ROUND_MAX, 30, "requests to many shards")
            self.assertIsNotNone(call.exception())
