# SPDX-License-Identifier: Apache-2.0
"""Reads and watches a lock's holder or an election's leader."""
import re
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .call import HEARTBEAT, Call
from .cursor import Resumable
from .errors import InvalidArgument, LightconeError, named

_VALUE = re.compile(rb"([0-9a-f]{32})(?: (.*))?", re.DOTALL)


class Leader(NamedTuple):
    """The leader of an election, or the holder of a lock."""
    owner: str
    text: str  # as given to `campaign`
    expires_at: int  # a timestamp that advances with each renewal


def leader_of(response: pb.AcquireResponse | pb.ObserveResponse) -> Leader | None:
    found = response.holder
    return Leader(found.owner, found.text.decode(errors="replace"), found.expires_at) if response.HasField("holder") else None


async def read(call: Call, key: bytes) -> Leader | None:
    call.renew()
    answer: pb.ReadResponse = await call.ask("Read", pb.ReadRequest(keyspace=call.keyspace, keys=[key], hlc=call.nodes.newest))
    call.nodes.observe(answer.header.certificate.timestamp)
    row = answer.rows[0]
    if not row.found:
        return None
    if not (parts := _VALUE.fullmatch(row.value)):
        raise InvalidArgument(f"{named(key)}: the key holds a value that is not a lock", key=key)
    return Leader(parts[1].decode(), (parts[2] or b"").decode(errors="replace"), row.expires_at)


class Observer(Resumable):
    def __init__(self, call: Call, key: bytes) -> None:
        super().__init__(call, "Observe", HEARTBEAT)
        self._key = key
        self._owner: str | None = None

    def _resume(self) -> pb.ObserveRequest:
        return pb.ObserveRequest(keyspace=self._call.keyspace, key=self._key, hlc=self._call.nodes.newest)

    async def next(self) -> list[Leader | None] | None:
        try:
            response = await self._receive()
        except LightconeError:
            if self._call.nodes.closed.is_set():
                return None
            raise
        if response is None or self._is_closed:
            return None
        self._call.nodes.observe(response.header.certificate.timestamp)
        leader = leader_of(response)
        previous, self._owner = self._owner, leader.owner if leader else ""
        return [] if self._owner == previous else [leader]
