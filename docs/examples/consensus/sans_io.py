# SPDX-License-Identifier: Apache-2.0
"""The interface between a protocol and its driver, which is either the simulator or the TCP transport."""
import abc
from collections.abc import Callable

from kv_machine import Machine
from wire_format import Identity, Record

TICK_MS = 10


class Node(abc.ABC):
    """Uses no clock, socket or file. The driver calls receive() or tick(), and then sends what drain() returns."""

    def __init__(self, identity: Identity) -> None:
        self.identity = identity
        self.id = identity.node
        self._outbox: list[tuple[int, Record]] = []

    @abc.abstractmethod
    def receive(self, record: Record) -> None:
        """Handles a record, which may be late or a duplicate."""

    @abc.abstractmethod
    def tick(self) -> None:
        """Advances time by TICK_MS."""

    def send(self, to: int, record: Record) -> None:
        self._outbox.append((to, record))

    def drain(self) -> list[tuple[int, Record]]:
        sent, self._outbox = self._outbox, []
        return sent


class Replica(Node):
    """Replicas have the IDs from 0 to size - 1. Higher IDs belong to clients."""

    def __init__(self, identity: Identity, size: int) -> None:
        super().__init__(identity)
        self.peers = [node for node in range(size) if node != self.id]
        self.machine = Machine()
        self.on_execute: Callable[[int, str], None] = lambda position, entry: None  # for the checker

    def reply(self, client: int) -> None:
        self.send(client, self.identity.sign(self.machine.last_reply(client)))
