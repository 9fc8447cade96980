# SPDX-License-Identifier: Apache-2.0
"""The Batch streams of one connection, and the choice between them and a separate call."""
import os
import sys
import threading
from typing import TYPE_CHECKING

from . import clock, collector
from .batch import IDLE, Batch
from .errors import InvalidArgument
from .pipe import CLOSED

if TYPE_CHECKING:
    from .nodes import Link, Nodes

_BUSY_CALLS = 32
_BUSY_GAP = 0.1  # seconds between them, at most
_SOLO_MAX = 4  # With more threads than this in a call, sharing a stream is cheaper.
_SHARED = -1
_FINISH_WAIT = 0.25


def read_mode() -> str:
    if (mode := os.environ.get("LIGHTCONE_BATCH") or "auto") not in ("auto", "always", "never"):
        raise InvalidArgument(f"LIGHTCONE_BATCH must be auto, always or never, not {mode!r}")
    return mode


class Batcher:
    def __init__(self) -> None:
        self.is_off = False
        self._current: dict[int, Batch] = {}  # by lane: _SHARED, or the number of a solo stream
        self._opened: list[Batch] = []
        self._opening = threading.RLock()
        self._streak, self._called_at = 0, 0.0

    def join(self, nodes: "Nodes", link: "Link", user: object, calls: int, is_unary: bool) -> Batch | None:
        """Returns a stream that the user must leave, or None for a separate call. `calls` are in flight, including this one."""
        if self.is_off or nodes.batch_mode == "never" or not link.is_greeted or sys.is_finalizing():
            return None
        is_auto = nodes.batch_mode == "auto"
        if is_auto and not self._is_busy():
            return None
        is_collecting = collector.is_running()  # A finalizer may be running on a thread that the shared stream needs.
        if (calls <= _SOLO_MAX or is_collecting) and link.channel.hands_off:
            for lane in range(_SOLO_MAX):
                if link.channel.has_solo_pipes and (batch := self._join(nodes, link, user, lane)):
                    return batch
            if is_collecting or (is_auto and is_unary):
                return None
        return self._join(nodes, link, user, _SHARED)

    def _is_busy(self) -> bool:
        now = clock.now()
        self._streak = self._streak + 1 if now - self._called_at < (_BUSY_GAP if self._streak < _BUSY_CALLS else IDLE) else 1
        self._called_at = now
        return self._streak >= _BUSY_CALLS

    def _join(self, nodes: "Nodes", link: "Link", user: object, lane: int) -> Batch | None:
        if (batch := self._current.get(lane)) is None or batch.is_retired:
            with self._opening:
                if (batch := self._current.get(lane)) is None or batch.is_retired:
                    batch = self._open(nodes, link, lane)
        return batch if batch is not None and batch.join(user) else None

    def _open(self, nodes: "Nodes", link: "Link", lane: int) -> Batch | None:
        batch = None
        try:
            batch = Batch(nodes.runtime, link, link.metadata + nodes.cluster.metadata, lane != _SHARED)
            self._opened = [it for it in self._opened if it.status is None] + [batch]
            batch.pipe.start()
        except BaseException as error:
            if batch is not None:
                batch.pipe.cancel()
                batch.on_end(CLOSED)
            if not isinstance(error, (ValueError, ConnectionAbortedError, RuntimeError)):  # The channel is closed, or no thread can start.
                raise
            if not isinstance(error, NotImplementedError):
                self.is_off = True
            return None
        self._current[lane] = batch
        return batch

    async def finish(self, waits_for_calls: bool) -> None:
        """Gives the streams a moment to end in order. The node counts a canceled stream as an error."""
        self.is_off, deadline = True, clock.now() + _FINISH_WAIT
        batches = [] if sys.is_finalizing() else self._opened
        for batch in batches:
            batch.retire()
        for batch in batches:
            if waits_for_calls or not batch.is_in_use:
                await batch.ended.wait(max(0, deadline - clock.now()))

    def close(self) -> None:
        batches, self._opened, self._current = self._opened, [], {}
        for batch in batches:
            if batch.status is None and not sys.is_finalizing():
                batch.pipe.cancel()
