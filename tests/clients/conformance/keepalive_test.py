# SPDX-License-Identifier: Apache-2.0
"""Both ends close a connection whose peer is frozen, although its host still acknowledges every byte.

Regression: with gRPC 1.83, that took ten minutes.
"""
import queue
import threading
import time
from typing import Any

from case import LONG, SHORT, Case, Keyspace, for_clients, start_cluster
from cluster import channel, free_ports, wait
from drivers import Driver
from relay import Message
from stubs import pb, rpc
from tunnel import Tunnel


class Balancer(Tunnel):
    def __init__(self, target: str | None) -> None:
        self._pumps: set[threading.Thread] = set()
        self._frozen: set[threading.Thread] = set()
        self._thawed = threading.Event()
        super().__init__(target, on_download=self._carry)

    def _carry(self, size: int, total: int) -> None:
        self._pumps.add(threading.current_thread())
        if threading.current_thread() in self._frozen:
            self._thawed.wait()

    def freeze(self) -> None:
        """Withholds what the node sends on the open connections. New ones work."""
        self._frozen = set(self._pumps)

    def close(self) -> None:
        self._thawed.set()
        super().close()


class OneAddress:
    def setUp(self) -> None:
        # The node advertises the balancer, so that no client bypasses it.
        self.balancer, (peer,) = self.keep(Balancer(None)), free_ports(1)
        self.cluster = start_cluster(self.enterContext, advertise=[(f"127.0.0.1:{peer}", self.balancer.address)])
        self.stored = Keyspace(self.cluster)
        self.balancer.lead_to(self.stored.node.rpc)


class Reads(OneAddress):
    def test_a_read_gets_a_new_connection(self) -> None:
        self.stored.write({b"a": b"1"})
        db = self.connect(self.balancer, timeout_ms=LONG)
        self.assertEqual(db.get(b"a"), b"1")
        self.balancer.freeze()
        self.assertEqual(db.get(b"a"), b"1")


class WatchTest(OneAddress, Case):
    client = "C"

    def frozen_watch(self, timeout_ms: int) -> Driver:
        db = self.connect(self.balancer, timeout_ms=timeout_ms)
        db("watch", name="watch", prefix=b"a")
        self.balancer.freeze()
        self.stored.write({b"a": b"1"})
        return db

    def test_a_watch_gets_a_new_connection(self) -> None:
        self.assertEqual(self.frozen_watch(LONG).next("watch")["value"], b"1")

    def test_the_error_has_the_clients_own_words(self) -> None:
        self.assertEqual(self.fails("UNAVAILABLE", self.frozen_watch(SHORT).next, "watch").message, "the node stopped responding")


class SlowCallTest(OneAddress, Case):
    client = "C"

    def test_a_call_may_be_silent_while_pings_are_answered(self) -> None:
        def delay(message: Message) -> None:
            if message.items("read") and len(relay.requests("Batch")) == 1:
                time.sleep(40)
            message.forward()
        self.balancer.lead_to((relay := self.relay(delay)).address)
        self.assertIsNone(self.connect(self.balancer, timeout_ms=LONG).get(b"a"))
        self.assertEqual(len(relay.requests("Batch")), 1)


class NodeTest(Case):
    def subscribe(self, address: str) -> Any:
        requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        requests.put(pb.SubscribeRequest(keyspace=self.stored.name, topic="mails"))
        self.addCleanup(requests.put, None)
        self.enterContext(link := channel(address))
        return rpc.OutboxStub(link).Subscribe(iter(requests.get, None))

    def consumers(self) -> int:
        return rpc.OutboxStub(self.stored.node.channel).Tally(pb.OutboxTallyRequest(keyspace=self.stored.name), timeout=60).topics[0].consumers

    def test_a_frozen_consumer_is_dropped_but_a_quiet_one_stays(self) -> None:
        quiet = self.subscribe(self.stored.node.rpc)
        wait(lambda: self.consumers() == 1, 60, "the first consumer")
        frozen = self.subscribe((balancer := self.keep(Balancer(self.stored.node.rpc))).address)
        self.addCleanup(frozen.cancel)
        wait(lambda: self.consumers() == 2, 60, "the second consumer")
        balancer.freeze()
        wait(lambda: self.consumers() < 2, 180, "keepalive")
        self.stored.emit(b"a")
        self.assertEqual(next(it.effect.key for batch in quiet for it in batch.effects), b"a")


for_clients(globals(), Reads, ("C", "BatchedC"))
