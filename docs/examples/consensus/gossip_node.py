# SPDX-License-Identifier: Apache-2.0
"""A gossip store. A replica answers from its own copy, and regularly pushes that copy to a random peer."""
import random
from dataclasses import dataclass

from kv_machine import Request
from sans_io import Replica
from wire_format import Identity, Message, Record

GOSSIP_TICKS = 5


@dataclass(frozen=True, order=True)
class Version(Record):
    """The last writer wins, by Lamport clock and then by node."""
    clock: int
    writer: int
    key: str
    value: str


@dataclass(frozen=True)
class Rumor(Message):
    versions: tuple[Version, ...]


class GossipReplica(Replica):
    def __init__(self, identity: Identity, size: int, seed: int) -> None:
        super().__init__(identity, size)
        self.random = random.Random(seed)
        self.versions: dict[str, Version] = {}
        self.clock = 0
        self.ticks = 0

    def receive(self, record: Record) -> None:
        if isinstance(record, Rumor):
            for version in record.versions:
                self._merge(version)
        elif isinstance(record, Request):
            is_new_write = self.machine.execute(record) and record.action != "get"
            if is_new_write and self.machine.last_reply(record.sender).result == "ok":
                self._merge(Version(self.clock + 1, self.id, record.key, record.value))
            self.reply(record.sender)

    def tick(self) -> None:
        self.ticks += 1
        if self.ticks % GOSSIP_TICKS == 0:
            self.send(self.random.choice(self.peers), self.identity.sign(Rumor(tuple(self.versions.values()))))

    def _merge(self, version: Version) -> None:
        self.clock = max(self.clock, version.clock)
        winner = self.versions[version.key] = max(version, self.versions.get(version.key, version))
        self.machine.values[winner.key] = winner.value
