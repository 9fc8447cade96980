# SPDX-License-Identifier: Apache-2.0
"""Bounds the requests in flight, and admits the rest in order. A waiting request has no connection yet, so it can take any transport.

A request that is stalled, as behind a lock or an unavailable shard, gives up its place, so that it does not hold up the others.

KeyboardInterrupt can strike at any function call. So no call separates updates that belong together, and a slot that is garbage collected
gives up its place.
"""
import collections
import threading
import weakref
from typing import Any

from . import clock
from .runtime import Flag, Runtime

CALLS_MAX = 256
WITH_STALLED_MAX = 2048  # A node allows 4,096 calls per connection.
BYTES_MAX = 8 << 20  # A larger request runs alone.
SMALL_MAX = 4096  # bytes
STALL = 1.0  # seconds, at least
_STALL_FACTOR = 4  # times the usual latency
_DECAY = 0.95
_TICK = 0.25
_SILENT_STEP = 32  # Requests that count as stalled per tick if none succeeds, which may also be due to overload.


class _Entry(weakref.ref["Slot"]):
    """What a throttle keeps of a slot."""
    __slots__ = ("size", "began")
    __hash__ = object.__hash__
    size: int
    began: float


class Slot:
    __slots__ = ("throttle", "entry", "__weakref__")

    def __init__(self, throttle: "Throttle", size: int = 0) -> None:
        entry = _Entry(self, throttle.lost.add)  # Python code in a finalizer would swallow KeyboardInterrupt.
        entry.size = size
        self.throttle = throttle
        self.entry: _Entry | None = entry

    def leave(self, has_succeeded: bool = False) -> None:
        """Does nothing the second time."""
        if (entry := self.entry) is not None:
            self.throttle.remove(entry, has_succeeded)
            self.entry = None


class Throttle:
    def __init__(self, runtime: Runtime, moving_max: int | None = None) -> None:
        self.calls = self.bytes = 0  # in flight
        self.progress_at = 0.0  # when a request last succeeded
        self.lost: set[Any] = set()  # the entries of slots that were collected without leaving
        self._runtime, self._moving_max = runtime, moving_max
        self._latency = 0.0  # rises at once, and falls slowly
        self._waiting: collections.OrderedDict[_Entry, Flag] = collections.OrderedDict()  # in order of arrival
        self._moving: collections.OrderedDict[_Entry, None] = collections.OrderedDict()  # in order of admission
        self._stalled: collections.OrderedDict[_Entry, None] = collections.OrderedDict()
        self._is_ticking = False
        self._lock = threading.RLock()

    def _has_room(self, size: int) -> bool:
        calls, moving_max = self.calls, self._moving_max or CALLS_MAX
        return not calls or (len(self._moving) < moving_max and calls < WITH_STALLED_MAX and self.bytes + size <= BYTES_MAX)

    def _admit(self, entry: _Entry) -> None:
        entry.began = clock.now()
        if entry not in self._moving and entry not in self._stalled:
            self._moving[entry] = None
            self.calls += 1
            self.bytes += entry.size

    def _reclaim(self) -> None:
        for entry in self.lost.copy():
            self.remove(entry, False)
            self.lost.discard(entry)

    def _wake(self, silent_step: int = 0) -> None:
        now = clock.now()
        age, count = (STALL, silent_step) if now - self.progress_at > STALL else (max(STALL, _STALL_FACTOR * self._latency), len(self._moving))
        while count > 0 and self._moving and now - (entry := next(iter(self._moving))).began > age:
            del self._moving[entry]
            self._stalled[entry] = None
            count -= 1
        while self._waiting:
            entry, turn = next(iter(self._waiting.items()))
            if entry not in self._moving and entry not in self._stalled and not self._has_room(entry.size):
                return
            self._admit(entry)
            turn.set()
            self._waiting.pop(entry, None)

    async def _tick(self) -> None:
        while True:
            await Flag(self._runtime.monitor()).wait(_TICK)
            with self._lock:
                self._reclaim()
                self._wake(_SILENT_STEP)
                self._is_ticking = bool(self._waiting)
                if not self._is_ticking:
                    return

    def try_enter(self, slot: Slot, skips_queue: bool = False) -> bool:
        assert slot.entry is not None
        with self._lock:
            if self.lost:
                self._reclaim()
            if skips_queue or (not self._waiting and self._has_room(slot.entry.size)):
                self._admit(slot.entry)
                return True
            return False

    async def wait(self, slot: Slot, timeout: float, is_strict: bool, goes_first: bool) -> bool:
        """Returns False on timeout. Unless `is_strict`, that restarts whenever another request succeeds. The slot must leave either way."""
        assert slot.entry is not None
        turn, left = Flag(self._runtime.monitor()), timeout
        with self._lock:
            if not self._is_ticking:
                self._runtime.spawn(self._tick, "throttle")
                self._is_ticking = True
            self._waiting[slot.entry] = turn
            self._waiting.move_to_end(slot.entry, last=not goes_first)
            self._wake()
        while left > 0:
            if await turn.wait(left):
                return True
            left = 0 if is_strict else self.progress_at + timeout - clock.now()
        return False

    def remove(self, entry: _Entry, has_succeeded: bool) -> None:
        with self._lock:
            if has_succeeded:
                self.progress_at = clock.now()
                latest, usual = self.progress_at - entry.began, self._latency * _DECAY
                self._latency = latest if latest > usual else usual
            if entry in (group := self._moving) or entry in (group := self._stalled):
                del group[entry]
                self.calls -= 1
                self.bytes -= entry.size
            if self._waiting:
                self._waiting.pop(entry, None)
                self._wake()


class Throttles:
    """Large requests have their own queue, because a few stalled ones can use up BYTES_MAX. So does Acquire, which may wait for long."""

    def __init__(self, runtime: Runtime) -> None:
        self.small, self.large, self.locks = Throttle(runtime), Throttle(runtime), Throttle(runtime)
        self.steps = Throttle(runtime)  # of transactions, which may be waiting for one whose function is making another call
        self.transactions = Throttle(runtime, WITH_STALLED_MAX)  # Open ones must leave room for the calls that their functions make.
        self._by_method = {"Acquire": self.locks, "Transact": self.steps}

    @property
    def calls(self) -> int:
        return self.small.calls + self.large.calls + self.locks.calls + self.steps.calls

    @property
    def bytes(self) -> int:
        return self.small.bytes + self.large.bytes

    def of(self, method: str, size: int) -> Throttle:
        return self._by_method.get(method) or (self.small if size <= SMALL_MAX else self.large)
