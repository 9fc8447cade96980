# SPDX-License-Identifier: Apache-2.0
"""Reads and watches a lock's holder or an election's leader."""
import contextlib
import math
import re
import time
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .call import Call
from .errors import InvalidArgument, LightconeError

_VALUE = re.compile(rb"([0-9a-f]{32})(?: (.*))?", re.DOTALL)
_PAUSE_MIN = 0.02
_PAUSE_MAX = 2.0  # The cluster's clock may jump ahead, and end the key sooner.


class Leader(NamedTuple):
    owner: str
    text: str
    expires_at: int  # a timestamp that advances with each renewal


def named(key: bytes) -> str:
    return f'"{key.decode(errors="backslashreplace")}"'


async def read(call: Call, key: bytes) -> tuple[Leader | None, pb.ResponseHeader]:
    call.renew()
    answer: pb.ReadResponse = await call.ask("Read", pb.ReadRequest(keyspace=call.keyspace, keys=[key], hlc=call.nodes.newest))
    call.nodes.observe(answer.header.certificate.timestamp)
    row = answer.rows[0]
    if not row.found:
        return None, answer.header
    if not (parts := _VALUE.fullmatch(row.value)):
        raise InvalidArgument(f"{named(key)}: the key holds a value that is not a lock", key=key)
    return Leader(parts[1].decode(), (parts[2] or b"").decode(errors="replace"), row.expires_at), answer.header


async def pause(call: Call, key: bytes, holder: Leader | None, header: pb.ResponseHeader, limit: float = math.inf) -> None:
    """Waits until the key may differ from what `read` has told, for at most `limit` seconds."""
    after = header.certificate.timestamp
    left = ((holder.expires_at - max(after, header.hlc)) >> 12) / 1e6 if holder and holder.expires_at else _PAUSE_MAX
    end = time.monotonic() + min(max(left, _PAUSE_MIN), _PAUSE_MAX, limit)
    request = pb.WatchRequest(keyspace=call.keyspace, start=key, end=key + b"\0", after=after)
    try:
        with contextlib.closing(call.open("Watch", request)) as stream:
            while time.monotonic() < end and not (await stream.receive(end - time.monotonic())).changes:
                pass
    except LightconeError:  # The watch is only a hint. The next read meets what is wrong.
        if not call.is_node_frozen():
            await call.nodes.closed.wait(max(0, end - time.monotonic()))


class Observer:
    def __init__(self, call: Call, key: bytes) -> None:
        self._call, self._key = call, key
        self._last: tuple[Leader | None, pb.ResponseHeader] | None = None
        self._owner: str | None = None
        self._is_closed = False

    async def next(self) -> list[Leader | None] | None:
        last, self._last = self._last, None
        if last and not self._is_closed:
            await pause(self._call, self._key, *last)
        if self._is_closed:
            return None
        try:
            leader, _ = self._last = await read(self._call, self._key)
        except LightconeError:
            if self._call.nodes.closed.is_set():
                return None
            raise
        previous, self._owner = self._owner, leader.owner if leader else ""
        return [] if self._owner == previous else [leader]

    def close(self) -> None:
        self._is_closed = True
