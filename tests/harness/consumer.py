# SPDX-License-Identifier: Apache-2.0
"""A subscriber of a topic through the generated gRPC stubs."""
import itertools
import queue
from typing import Any

from cluster import Node
from stubs import pb, rpc
from topic_case import TopicCase, consume


class Consumer:
    def __init__(self, test: TopicCase, node: Node | None = None, topic: str = "mail", **more: Any) -> None:
        self.requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self.requests.put(pb.SubscribeRequest(keyspace=test.name, topic=topic, **more))
        self.call = rpc.OutboxStub((node or test.node()).channel).Subscribe(iter(self.requests.get, None), timeout=90)
        self.deliveries = (delivery for batch in self.call for delivery in batch.effects)
        test.addCleanup(self.requests.put, None)
        test.addCleanup(self.call.cancel)

    def take(self, count: int = 1, **outcome: Any) -> list[Any]:
        taken = []
        for delivery in itertools.islice(self.deliveries, count):
            taken.append(delivery)
            if outcome:
                self.requests.put(pb.SubscribeRequest(answers=[pb.Answer(effect=consume(delivery).consume, **outcome)]))
        return taken

    def leave(self) -> list[Any]:
        self.requests.put(None)
        return list(self.deliveries)
