# SPDX-License-Identifier: Apache-2.0
"""Calls a collection through a driver."""
import json
from collections.abc import Callable
from typing import Any

CLIENTS = ("Python", "Asyncio", "JavaScript", "Go")
RELEASED = ("ReleasedPython", "ReleasedJavaScript", "ReleasedGo")  # of release 0.5
STATUSES = {"ALREADY_EXISTS": "DUPLICATE", "DUPLICATE": "DUPLICATE", "CONDITION_FAILED": "CONDITION_FAILED", "NOT_FOUND": "NOT_FOUND",
            "INDEX_INCOMPLETE": "FAILED_PRECONDITION"}


class Rejected(AssertionError):
    """A document or a value was rejected. The drivers of release 0.5 report no status."""

    def __init__(self, rejected: str, index: str, message: str, status: str = "") -> None:
        super().__init__(message)
        assert status in ("", STATUSES.get(rejected, "INVALID_ARGUMENT")), f"{rejected} has the status {status}: {message}"
        self.reason, self.index = rejected, index


def call(method: str, *arguments: Any, **options: Any) -> dict[str, Any]:
    return {"method": method, "arguments": arguments, **{name: value for name, value in options.items() if value is not None}}


class Collection:
    """Has the methods of the Python client's. `ask` is a driver, or the argument of a transaction's body."""

    def __init__(self, ask: Callable[..., dict[str, Any]], name: str = "users") -> None:
        self.ask, self.name = ask, name

    def at_once(self, *calls: dict[str, Any]) -> list[dict[str, Any]]:
        return json.loads(self.ask("collection", name=self.name, calls=json.dumps(calls, ensure_ascii=False))["results"])

    def __getattr__(self, method: str) -> Callable[..., Any]:
        def run(*arguments: Any, **options: Any) -> Any:
            answer, = self.at_once(call(method, *arguments, **options))
            if "rejected" in answer:
                raise Rejected(**answer)
            return answer["result"]
        return run

    def keys(self, *arguments: Any, **options: Any) -> list[Any]:
        return [key for key, _, _ in self.find(*arguments, **options)]
