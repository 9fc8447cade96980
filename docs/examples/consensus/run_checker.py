# SPDX-License-Identifier: Apache-2.0
"""Checks a run of any protocol, from what its clients saw and what its honest replicas executed."""
import functools
import math
from collections.abc import Sequence
from dataclasses import dataclass

from kv_machine import Request


@dataclass
class Call:
    request: Request
    start: float
    end: float = math.inf
    result: str | None = None  # None until the call returns


def check(calls: Sequence[Call], executed: set[tuple[int, str]], copies: Sequence[dict[str, str]]) -> set[str]:
    """Returns the violations. `executed` holds (log position, entry), and `copies` each replica's final data."""
    by_key = [[call for call in calls if call.request.key == key] for key in {call.request.key for call in calls}]
    possible = {None, "", "ok", "mismatch", *(call.request.value for call in calls)}
    violations = {
        "forked": len({position for position, _ in executed}) < len(executed),
        "fabricated": any(call.result not in possible for call in calls),
        "diverged": any(copy != copies[0] for copy in copies),
        "nonlinearizable": not all(map(is_linearizable, by_key)),
        "stalled": any(call.result is None for call in calls),
    }
    return {name for name, found in violations.items() if found}


def is_linearizable(calls: Sequence[Call]) -> bool:
    """Searches for an order of the calls on one key that respects real time and explains every result."""
    @functools.cache
    def search(remaining: frozenset[int], value: str) -> bool:
        first_end = min((calls[i].end for i in remaining), default=math.inf)
        if first_end == math.inf:
            return True  # A call that never returned need not have taken effect.
        for i in remaining:
            result, after = _register(calls[i].request, value)
            if calls[i].start <= first_end and calls[i].result in (None, result) and search(remaining - {i}, after):
                return True
        return False
    return search(frozenset(range(len(calls))), "")


def _register(request: Request, value: str) -> tuple[str, str]:
    """The specification, independent of Machine. Returns the result and the next value."""
    if request.action == "get":
        return value, value
    if request.action == "set" or request.expected == value:
        return "ok", request.value
    return "mismatch", value
