# SPDX-License-Identifier: Apache-2.0
"""Reads and watches a lock's holder or an election's leader."""
import contextlib
import math
import re
import time
from collections.abc import Generator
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


def read(call: Call, key: bytes) -> tuple[Leader | None, pb.ResponseHeader]:
    call.renew()
    answer: pb.ReadResponse = call.ask("Read", pb.ReadRequest(keyspace=call.keyspace, keys=[key], hlc=call.nodes.newest))
    call.nodes.observe(answer.header.certificate.timestamp)
    row = answer.rows[0]
    if not row.found:
        return None, answer.header
    if not (parts := _VALUE.fullmatch(row.value)):
        raise InvalidArgument(f"{named(key)}: the key holds a value that is not a lock", key=key)
    return Leader(parts[1].decode(), (parts[2] or b"").decode(errors="replace"), row.expires_at), answer.header


def pause(call: Call, key: bytes, holder: Leader | None, header: pb.ResponseHeader, limit: float = math.inf) -> None:
    """Waits until the key may differ from what `read` has told, for at most `limit` seconds."""
    after = header.certificate.timestamp
    left = ((holder.expires_at - max(after, header.hlc)) >> 12) / 1e6 if holder and holder.expires_at else _PAUSE_MAX
    end = time.monotonic() + min(max(left, _PAUSE_MIN), _PAUSE_MAX, limit)
    request = pb.WatchRequest(keyspace=call.keyspace, start=key, end=key + b"\0", after=after)
    try:
        with contextlib.closing(call.open("Watch", request)) as stream:
            while time.monotonic() < end and not stream.receive(end - time.monotonic()).changes:
                pass
    except LightconeError:  # The watch is only a hint. The next read meets what is wrong.
        if not call.is_node_frozen():
            call.nodes.closed.wait(max(0, end - time.monotonic()))


def observe(call: Call, key: bytes) -> Generator[Leader | None, None, None]:
    shown: str | None = None
    while not call.nodes.closed.is_set():
        try:
            leader, header = read(call, key)
        except LightconeError:
            if call.nodes.closed.is_set():
                return
            raise
        owner = leader.owner if leader else ""
        if owner != shown:
            shown = owner
            yield leader
        pause(call, key, leader, header)
