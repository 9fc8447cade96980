# SPDX-License-Identifier: Apache-2.0
"""Decides when to return to a node that the URL lists earlier. Calls drive it, so an idle client has no timer and opens no connection."""
import math

_INTERVAL_MIN, _INTERVAL_MAX = 3.0, 300.0  # seconds between probes
_PROBATION = 60.0  # A failover this soon after a return doubles the interval.


class Failback:
    def __init__(self) -> None:
        self._interval = _INTERVAL_MIN
        self._due = math.inf
        self._has_passed = False
        self._returned_at: float | None = None

    def on_failover(self, now: float) -> None:
        if self._returned_at is not None:
            self._interval = min(2 * self._interval, _INTERVAL_MAX) if now - self._returned_at < _PROBATION else _INTERVAL_MIN
        self._due, self._has_passed, self._returned_at = now + self._interval, False, None

    def starts_probe(self, now: float) -> bool:
        if now < self._due:
            return False
        self._due = now + self._interval
        return True

    def on_probe(self, has_passed: bool, now: float) -> bool:
        """Returns whether to move back. That takes two successful probes in a row."""
        is_stable = has_passed and self._has_passed
        self._has_passed = has_passed and not is_stable
        if is_stable:
            self._returned_at = now
        return is_stable
