# SPDX-License-Identifier: Apache-2.0
"""Byzantine replicas. Each wraps honest code, and holds no private key but its own."""
import random
from collections.abc import Collection
from dataclasses import dataclass, replace

from kv_machine import Machine, Reply, Request
from pbft_messages import Committed, NewView, Prepare, Prepared, Proposal, Snapshot, ViewChange
from sans_io import Node, Replica
from wire_format import Message, Record


class FalseWitness(Node):
    """Follows the protocol, but instantly gives every client a wrong result. All such liars give the same one."""

    def __init__(self, replica: Replica) -> None:
        super().__init__(replica.identity)
        self.replica = replica

    def receive(self, record: Record) -> None:
        if isinstance(record, Request):
            self.send(record.sender, self.identity.sign(Reply(record.digest, "a lie")))
        self.replica.receive(record)

    def tick(self) -> None:
        self.replica.tick()

    def drain(self) -> list[tuple[int, Record]]:
        return super().drain() + [(to, each) for to, each in self.replica.drain() if not isinstance(each, Reply)]


class Forger(FalseWitness):
    """Also tries to erase committed requests, with false evidence in PBFT's view changes and catch-up."""

    def __init__(self, replica: Replica, seed: int) -> None:
        super().__init__(replica)
        self.random = random.Random(seed)

    def drain(self) -> list[tuple[int, Record]]:
        return [(to, self._forge(record)) for to, record in super().drain()]

    def _forge(self, record: Record) -> Record:
        match record:
            case ViewChange():
                claimed = self.random.choice([record.prepared, ()])  # Hiding certificates cannot be detected.
                return self.identity.sign(replace(record, prepared=tuple(map(self._forge_prepared, claimed))))
            case NewView():
                return self.identity.sign(replace(record, proposals=tuple(map(self._erase, record.proposals))))
            case Committed():
                return replace(record, proposal=self._erase(record.proposal))
            case Snapshot():
                return replace(record, state=Machine().dump())
        return record

    def _erase(self, proposal: Proposal) -> Proposal:
        """The result is properly signed only if this liar was the primary."""
        return replace(self.identity.sign(replace(proposal, request=None)), sender=proposal.sender)

    def _forge_prepared(self, real: Prepared) -> Prepared:
        proposal = self._erase(real.proposal)
        own = self.identity.sign(Prepare(*proposal.subject))
        impersonated = tuple(replace(own, sender=vote.sender) for vote in real.votes)
        return Prepared(proposal, self.random.choice([impersonated, (own,) * len(real.votes), real.votes]))


@dataclass(frozen=True)
class Whisper(Record):
    """A record between colluding liars, meant for one of their two faces."""
    face: int
    record: Record


class TwoFaced(Node):
    """Runs two replicas under one identity: one for nodes and clients with even IDs, and one for the rest.

    As a leader, it proposes different requests for the same position. As a backup, it votes for both.
    """

    def __init__(self, even: Replica, odd: Replica, accomplices: Collection[int]) -> None:
        super().__init__(even.identity)
        self.faces = (even, odd)
        self.accomplices = accomplices

    def receive(self, record: Record) -> None:
        if isinstance(record, Whisper):
            self.faces[record.face].receive(record.record)
        elif isinstance(record, Message):
            self.faces[record.sender % 2].receive(record)

    def tick(self) -> None:
        for replica in self.faces:
            replica.tick()

    def drain(self) -> list[tuple[int, Record]]:
        for face, replica in enumerate(self.faces):
            for to, record in replica.drain():
                if to in self.accomplices:
                    self.send(to, Whisper(face, record))
                elif to % 2 == face:
                    self.send(to, record)
        return super().drain()
