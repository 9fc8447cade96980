# SPDX-License-Identifier: Apache-2.0
"""Change streams. Each change arrives once, in commit order, even across node failures."""
import contextlib
from collections.abc import Generator, Iterator
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .call import HEARTBEAT, Call
from .errors import Cancelled, LightconeError


class _Triple(NamedTuple):
    key: bytes
    value: bytes | None  # None: the key was deleted
    timestamp: int


class Change(_Triple):
    """Unpacks and compares as (key, value, timestamp)."""
    expires_at = 0  # a timestamp; 0 = never. Expiry produces no event.


def _change_of(told: pb.Change) -> Change:
    change = Change(told.key, None if told.deleted else told.value, told.timestamp)
    if told.expires_at:
        change.expires_at = told.expires_at
    return change


def _follow(call: Call, request: pb.WatchRequest) -> Generator[tuple[list[Change], int], None, None]:
    call.renew()
    while not call.nodes.closed.is_set():
        held: list[Change] = []  # a part of one timestamp; it comes again after a break
        try:
            with contextlib.closing(call.open("Watch", request)) as stream:
                while True:
                    message = stream.receive(call.patience() + HEARTBEAT)
                    held += map(_change_of, message.changes)
                    request.after = resolved = max(request.after, message.resolved)
                    whole, held = [it for it in held if it.timestamp <= resolved], [it for it in held if it.timestamp > resolved]
                    yield whole, resolved
                    call.renew()
        except LightconeError as error:
            if not call.nodes.closed.is_set():
                call.recover(error)


class Watch:
    """A change stream. Iterate it or `batches()` once; it then closes."""

    def __init__(self, call: Call, request: pb.WatchRequest) -> None:
        self._batches = _follow(call, request)
        self._start: int | None = None

    def start(self) -> int:
        """Starts the watch before iteration. Returns the timestamp after which changes are delivered."""
        if self._start is None:
            first = next(self._batches, None)  # The first message has no changes.
            if first is None:
                raise Cancelled("the watch or the database is closed")
            self._start = first[1]
        return self._start

    def batches(self) -> Iterator[tuple[list[Change], int]]:
        """Yields batches of zero or more whole commits, and the timestamp up to which delivery is complete."""
        with contextlib.closing(self):
            for changes, resolved in self._batches:
                if self._start is None:
                    self._start = resolved
                yield changes, resolved

    def __iter__(self) -> Iterator[Change]:
        for changes, _ in self.batches():
            yield from changes

    def close(self) -> None:
        """Closes the watch. To interrupt a blocked loop, use `Database.close`."""
        self._batches.close()
