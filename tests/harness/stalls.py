# SPDX-License-Identifier: Apache-2.0
"""For tests that expect an exact list of faults: a stall of the machine is a real fault that the test did not inject."""
import functools
import os
import threading
import time
import unittest
from collections.abc import Callable

STALL_S = 0.4
TICK_S = 0.02
ATTEMPTS = 3


class StallMeter:
    """Measures the longest time that a thread had to wait for any one processor."""

    def __init__(self) -> None:
        self._longest = dict.fromkeys(os.sched_getaffinity(0), 0.0)
        self._done = threading.Event()
        self._threads = [threading.Thread(target=self._watch, args=(cpu, time.monotonic())) for cpu in self._longest]
        for thread in self._threads:
            thread.start()

    def _watch(self, cpu: int, last: float) -> None:
        os.sched_setaffinity(0, {cpu})
        done = False
        while not done:
            done = self._done.wait(TICK_S)
            now = time.monotonic()
            self._longest[cpu], last = max(self._longest[cpu], now - last), now

    def stop(self) -> float:
        self._done.set()
        for thread in self._threads:
            thread.join()
        return max(self._longest.values())


def repeat_after_stall(test: Callable[[unittest.TestCase], None]) -> Callable[[unittest.TestCase], None]:
    """Repeats a failed test only if a stall was measured during it. The test must not depend on setUp."""
    @functools.wraps(test)
    def run(case: unittest.TestCase) -> None:
        for _ in range(ATTEMPTS - 1):
            meter = StallMeter()
            try:
                return test(case)
            except AssertionError as error:
                if (stall := meter.stop()) < STALL_S:
                    raise
                print(f"repeating after a stall of {stall:.1f} s: {error}", flush=True)
            finally:
                meter.stop()
            case.doCleanups()
        return test(case)
    return run
