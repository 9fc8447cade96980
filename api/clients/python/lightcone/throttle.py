# SPDX-License-Identifier: Apache-2.0
"""Bounds the unary calls in flight, and admits the rest in order. A waiting call has no connection yet, so it can take any transport."""
import collections
import threading
import time

from .runtime import Flag, Runtime

CALLS_MAX = 256
BYTES_MAX = 8 << 20  # A larger request runs alone.


class Throttle:
    def __init__(self, runtime: Runtime) -> None:
        self.calls = 0
        self.bytes = 0
        self.progress_at = 0.0  # when a call last succeeded
        self._runtime = runtime
        self._waiting: collections.OrderedDict[Flag, int] = collections.OrderedDict()  # request sizes, in order of arrival
        self._lock = threading.RLock()

    def _admits(self, size: int) -> bool:
        if self.calls and (self.calls >= CALLS_MAX or self.bytes + size > BYTES_MAX):
            return False
        self.calls, self.bytes = self.calls + 1, self.bytes + size
        return True

    def _wake(self) -> None:
        while self._waiting and self._admits(self._waiting[turn := next(iter(self._waiting))]):
            del self._waiting[turn]
            turn.set()

    async def enter(self, size: int, timeout: float, is_strict: bool) -> bool:
        """Returns False on timeout. Unless `is_strict`, the timeout restarts whenever another call succeeds."""
        with self._lock:
            if not self._waiting and self._admits(size):
                return True
            turn = Flag(self._runtime.monitor())
            self._waiting[turn] = size
        left, is_admitted = timeout, False
        try:
            while left > 0 and not (is_admitted := await turn.wait(left)):
                left = 0 if is_strict else self.progress_at + timeout - time.monotonic()
            return is_admitted
        finally:
            if not is_admitted:
                with self._lock:
                    if self._waiting.pop(turn, None) is None:
                        self.leave(size)
                    self._wake()

    def leave(self, size: int) -> None:
        with self._lock:
            self.calls, self.bytes = self.calls - 1, self.bytes - size
            self._wake()
