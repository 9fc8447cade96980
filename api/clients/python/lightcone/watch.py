# SPDX-License-Identifier: Apache-2.0
"""Change streams. Each change arrives once, in commit order, even across node failures."""
import collections
import itertools
from collections.abc import Iterator
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .call import HEARTBEAT, Call
from .cursor import Resumable
from .errors import Cancelled, LightconeError
from .facade import blocking
from .history import Writer, writers_of
from .homes import Other, others_of
from .runtime_threads import run


class _Triple(NamedTuple):
    key: bytes
    value: bytes | None  # None if the key was deleted or has expired
    timestamp: int


class Change(_Triple):
    """A write or deletion that a watch delivers. Unpacks and compares as a (key, value, timestamp) tuple."""
    expires_at = 0  # a timestamp; 0 = never
    expired = False  # the deletion is an expiry
    old_value: bytes | None = None  # with `old_values`, if the key existed
    others: tuple[Other, ...] = ()  # concurrent values in an active-active keyspace, newest first
    writers: tuple[Writer, ...] = ()  # with `writers`, if any were recorded


Batch = tuple[list[Change], int]


def _change_of(event: pb.Change) -> Change:
    change = Change(event.key, None if event.deleted else event.value, event.timestamp)
    if event.expires_at:
        change.expires_at = event.expires_at
    if event.expired:
        change.expired = True
    if event.HasField("old") and event.old.found:
        change.old_value = event.old.value
    if event.others:
        change.others = others_of(event.others)
    if event.writers:
        change.writers = writers_of(event.writers)
    return change


class Feed(Resumable):
    def __init__(self, call: Call, request: pb.WatchRequest) -> None:
        super().__init__(call, "Watch", HEARTBEAT)
        self._request = request
        request.cursors = True
        self._unresolved: list[Change] = []
        self._start: int | None = None
        self.unread: collections.deque[Change] = collections.deque()  # the rest of the batch that is being read change by change

    def _resume(self) -> pb.WatchRequest:
        self._unresolved = []  # The new stream sends them again.
        return self._request

    async def start(self) -> int:
        """Starts the watch before iteration. Returns the timestamp after which changes are delivered."""
        if self._start is None:
            await self.next_batch()  # The first response has no changes.
        if self._start is None:
            raise Cancelled("the watch or the database is closed")
        return self._start

    async def next_batch(self) -> Batch | None:
        if rest := list(self.unread):
            self.unread.clear()
            return rest, self._request.after
        try:
            if (response := await self._receive()) is None:
                return None
        except LightconeError:
            if self._call.nodes.closed.is_set():
                return None
            raise
        self._unresolved.extend(map(_change_of, response.changes))
        if response.cursor:
            self._request.cursor = response.cursor
        self._request.after = resolved = max(self._request.after, response.resolved)
        changes = list(itertools.takewhile(lambda change: change.timestamp <= resolved, self._unresolved))
        del self._unresolved[:len(changes)]
        if self._start is None:
            self._start, self._request.oldest = resolved, False
        return changes, resolved

    async def next(self) -> list[Change] | None:
        batch = await self.next_batch()
        return None if batch is None else batch[0]


class Watch(Iterator[Change]):
    """An iterator over changes. It closes after an error, after a loop over `batches()`, or when it is no longer referenced."""

    def __init__(self, core: Feed) -> None:
        self._core = core

    start = blocking(Feed.start)

    def batches(self) -> Iterator[Batch]:
        """Yields batches of zero or more whole commits, and the timestamp up to which delivery is complete."""
        with self:
            while (batch := run(self._core.next_batch())) is not None:
                yield batch

    def __next__(self) -> Change:
        unread = self._core.unread
        try:
            while not unread:
                if (changes := run(self._core.next())) is None:
                    raise StopIteration
                unread.extend(changes)
        except BaseException:  # After an interrupt, a response may be lost, so the watch must not continue.
            self.close()
            raise
        return unread.popleft()

    def close(self) -> None:
        """Closes the watch, from any thread. A loop stops after its current batch."""
        self._core.close()

    def __enter__(self) -> "Watch":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def __del__(self) -> None:
        self.close()
