# SPDX-License-Identifier: Apache-2.0
"""Bounds the requests in flight, and admits the rest in order. A waiting request has no connection yet, so it can take any transport.

A request that is stalled, as behind a lock or an unavailable shard, gives up its place, so that it does not hold up the others.
"""
import collections
import threading
import time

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


class Slot:
    def __init__(self, throttle: "Throttle", size: int) -> None:
        self.throttle, self.size = throttle, size
        self.began = 0.0
        self.admitted: Flag | None = None

    def leave(self, has_succeeded: bool = False) -> None:
        self.throttle.leave(self, has_succeeded)


class Throttle:
    def __init__(self, runtime: Runtime, moving_max: int | None = None) -> None:
        self.calls = self.bytes = 0  # in flight
        self.progress_at = 0.0  # when a request last succeeded
        self._runtime, self._moving_max = runtime, moving_max
        self._latency = 0.0  # rises at once, and falls slowly
        self._waiting: collections.OrderedDict[Slot, None] = collections.OrderedDict()  # in order of arrival
        self._moving: collections.OrderedDict[Slot, None] = collections.OrderedDict()  # in order of admission
        self._stalled: set[Slot] = set()
        self._is_ticking = False
        self._lock = threading.RLock()

    def _has_room(self, size: int) -> bool:
        calls, moving_max = self.calls, self._moving_max or CALLS_MAX
        return not calls or (len(self._moving) < moving_max and calls < WITH_STALLED_MAX and self.bytes + size <= BYTES_MAX)

    def _admit(self, slot: Slot) -> Slot:
        slot.began, self._moving[slot] = time.monotonic(), None
        self.calls, self.bytes = len(self._moving) + len(self._stalled), self.bytes + slot.size
        return slot

    def _wake(self, silent_step: int = 0) -> None:
        now = time.monotonic()
        age, count = (STALL, silent_step) if now - self.progress_at > STALL else (max(STALL, _STALL_FACTOR * self._latency), len(self._moving))
        while count > 0 and self._moving and now - next(iter(self._moving)).began > age:
            self._stalled.add(self._moving.popitem(last=False)[0])
            count -= 1
        while self._waiting and self._has_room(next(iter(self._waiting)).size):
            if admitted := self._admit(self._waiting.popitem(last=False)[0]).admitted:
                admitted.set()

    async def _tick(self) -> None:
        while True:
            await Flag(self._runtime.monitor()).wait(_TICK)
            with self._lock:
                self._wake(_SILENT_STEP)
                self._is_ticking = bool(self._waiting)
                if not self._is_ticking:
                    return

    def skip_queue(self) -> Slot:
        with self._lock:
            return self._admit(Slot(self, 0))

    async def enter(self, size: int, timeout: float, is_strict: bool, goes_first: bool) -> Slot | None:
        """Returns None on timeout. Unless `is_strict`, the timeout restarts whenever another request succeeds."""
        slot, left, is_admitted = Slot(self, size), timeout, False
        with self._lock:
            if not self._waiting and self._has_room(size):
                return self._admit(slot)
            if not self._is_ticking:
                self._runtime.spawn(self._tick, "throttle")
                self._is_ticking = True
            turn = slot.admitted = Flag(self._runtime.monitor())
            self._waiting[slot] = None
            self._waiting.move_to_end(slot, last=not goes_first)
            self._wake()
        try:
            while left > 0 and not (is_admitted := await turn.wait(left)):
                left = 0 if is_strict else self.progress_at + timeout - time.monotonic()
            return slot if is_admitted else None
        finally:
            if not is_admitted:
                slot.leave()

    def leave(self, slot: Slot, has_succeeded: bool) -> None:
        """Does nothing the second time."""
        with self._lock:
            if has_succeeded:
                self.progress_at = time.monotonic()
                self._latency = max(self.progress_at - slot.began, self._latency * _DECAY)
            if slot in self._moving or slot in self._stalled:
                self.bytes -= slot.size
            self._waiting.pop(slot, None)
            self._moving.pop(slot, None)
            self._stalled.discard(slot)
            self.calls = len(self._moving) + len(self._stalled)
            if self._waiting:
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
