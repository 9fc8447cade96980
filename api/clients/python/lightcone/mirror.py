# SPDX-License-Identifier: Apache-2.0
"""An in-memory copy of a key range: a scan, followed by a watch."""
import contextlib
import copy
import sys
from collections.abc import ItemsView, Iterator, Mapping, ValuesView
from typing import Any

from . import fork
from . import lightcone_pb2 as pb
from .call import Call, check_timeout, may_repeat
from .errors import Cancelled, DeadlineExceeded, LightconeError, NotFound, SnapshotTooOld
from .expiry import Duration, Instant, to_timestamp
from .row import Row
from .scan import Remainder, Scan
from .values import Key, to_key
from .watch import Change, Feed

_RESOLVED_INTERVAL_MS = 1000
_RETRY_PAUSE = 0.5


class _Table:
    """The rows at one timestamp."""

    def __init__(self) -> None:
        self.values: dict[bytes, bytes] = {}
        self.timestamp = 0

    def apply(self, rows: list[Row] | list[Change], timestamp: int) -> None:
        for row in rows:
            if row.value is None:
                self.values.pop(row.key, None)
            else:
                self.values[row.key] = row.value
        self.timestamp = timestamp


class Replica:
    def __init__(self, call: Call, start: bytes, end: bytes) -> None:
        self._call, self._range = call, (start, end)
        self._monitor = call.nodes.runtime.monitor()
        self._table = _Table()
        self._error: LightconeError | None = None  # why the table is stale
        self._is_closed = False
        self._feed = self._new_feed()

    def _new_feed(self) -> Feed:
        start, end = self._range
        return Feed(self._call.sequel(), pb.WatchRequest(keyspace=self._call.keyspace, start=start, end=end, expirations=True,
                                                         atomic_restores=True, resolved_interval_ms=_RESOLVED_INTERVAL_MS))

    async def open(self) -> None:
        await self._load()
        self._call.nodes.runtime.spawn(self._follow, "mirror")

    async def _load(self) -> None:
        self._feed.close()
        self._feed, table = self._new_feed(), _Table()
        try:
            # The watch starts first, so that it need not catch up. The scan takes its own, later snapshot, which has all acknowledged writes.
            snapshot = {"at_least": await self._feed.start(), "hlc": self._call.nodes.newest}
            with contextlib.closing(Scan(self._call.sequel(), Remainder(b"", *self._range), snapshot)) as scan:
                while not self._is_closed and (rows := await scan.next()) is not None:
                    table.apply(rows, scan.timestamp)
        except BaseException:
            self._feed.close()
            raise
        with self._monitor:
            self._table, self._error = table, None
            self._monitor.notify()

    def _apply(self, changes: list[Change], resolved: int) -> None:
        with self._monitor:
            if resolved > self._table.timestamp:
                self._table.apply([change for change in changes if change.timestamp > self._table.timestamp], resolved)
                self._error = None
                self._monitor.notify()

    def _fail(self, error: LightconeError) -> None:
        with self._monitor:
            self._error = error
            self._monitor.notify()

    async def _follow(self) -> None:
        progress, must_reload = self._call.sequel(), False
        with contextlib.closing(self), self._call.nodes.at_close(self.close):
            while not self._is_closed:
                try:
                    before = self._table.timestamp
                    if must_reload:
                        await self._load()
                        must_reload = False
                    elif (batch := await self._feed.next_batch()) is not None:
                        self._apply(*batch)
                    if self._table.timestamp != before:
                        progress.renew()
                    elif progress.left() < -_RESOLVED_INTERVAL_MS / 1000:  # A node still sends heartbeats during a restore or an outage.
                        self._fail(DeadlineExceeded(f"the mirror has not advanced for {progress.timeout:g} s"))
                except LightconeError as error:
                    if must_reload or not isinstance(error, (SnapshotTooOld, NotFound)):  # Another keyspace may have taken the name.
                        self._fail(error)
                    must_reload = must_reload or not may_repeat(error)
                    await self._monitor.until(lambda: self._is_closed, _RETRY_PAUSE)

    @contextlib.contextmanager
    def reading(self) -> Iterator[_Table]:
        with self._monitor:
            if self._is_closed or self._call.nodes.closed.is_set():
                raise Cancelled("the mirror or the database is closed")
            if self._error is not None:
                raise copy.copy(self._error)  # A shared instance would collect every reader's traceback.
            yield self._table

    async def wait_for(self, timestamp: Instant, *, timeout: Duration | None = None) -> None:
        """Waits until the mirror includes all commits up to a timestamp, such as that of your own write."""
        target, seconds = to_timestamp(timestamp, "timestamp"), self._call.timeout if timeout is None else check_timeout(timeout)

        def is_decided() -> bool:
            return self._is_closed or (not may_repeat(self._error) if self._error else self._table.timestamp >= target)
        await self._monitor.until(is_decided, seconds)
        with self.reading() as table:
            if table.timestamp < target:
                raise DeadlineExceeded(f"the mirror did not reach timestamp {target} within {seconds:g} s")

    def close(self) -> None:
        if not fork.is_unsafe:
            with self._monitor:
                self._is_closed = True
                self._monitor.notify()
            self._feed.close()


class BaseMirror(Mapping[Any, bytes]):
    """A read-only map that follows the database, whole commits and restores at a time. Reads are local and thread-safe.

    While the mirror cannot follow the database, reads raise the cause instead of returning stale data.
    """

    def __init__(self, core: Replica) -> None:
        self._core = core

    @property
    def timestamp(self) -> int:
        """The contents equal a scan at this timestamp."""
        with self._core.reading() as table:
            return table.timestamp

    def snapshot(self) -> dict[bytes, bytes]:
        """Returns a consistent copy, in key order."""
        with self._core.reading() as table:
            items = list(table.values.items())
        return dict(sorted(items))

    def __getitem__(self, key: Key) -> bytes:
        with self._core.reading() as table:
            return table.values[to_key(key)]

    def __len__(self) -> int:
        with self._core.reading() as table:
            return len(table.values)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.snapshot())

    def items(self) -> ItemsView[bytes, bytes]:
        """Returns the keys and values of one snapshot, in key order."""
        return self.snapshot().items()

    def values(self) -> ValuesView[bytes]:
        """Returns the values of one snapshot, in key order."""
        return self.snapshot().values()

    def __del__(self) -> None:
        if not sys.is_finalizing():
            self._core.close()
