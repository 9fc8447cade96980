# SPDX-License-Identifier: Apache-2.0
"""Notices writes that a transaction's function makes on the database instead of on its transaction."""
import contextlib
import contextvars
from collections.abc import Callable, Sequence

from . import outcome, warn
from . import lightcone_pb2 as pb
from .call import Call
from .errors import FailedPrecondition, named

Span = tuple[bytes, bytes, bool]  # start, end (empty = unbounded), and whether the end is included

_WRITES_MAX = 1000
_ADVICE = "write through the transaction, or after it"
_current: contextvars.ContextVar["Scope | None"] = contextvars.ContextVar("lightcone_transaction", default=None)


def _reaches(span: Span, key: bytes) -> bool:
    return key <= span[1] if span[2] else not span[1] or key < span[1]


class Scope:
    """One run of a transaction's function, including the tasks that it starts, until it returns."""

    def __init__(self, call: Call, outer: list["Scope"]) -> None:
        self.reads: dict[bytes | int, Span] = {}  # by key, or by the number of a scan request
        self.outer, self.is_open = outer, False
        self._call = call
        self._writes: list[Span] = []

    def __enter__(self) -> None:
        self._token, self.is_open = _current.set(self), True

    def __exit__(self, *error: object) -> None:
        self.is_open = False
        with contextlib.suppress(ValueError):  # An abandoned coroutine is closed in another context.
            _current.reset(self._token)

    def record(self, call: Call, mutations: Sequence[pb.Mutation]) -> None:
        """A write before the first read is part of the snapshot, so it cannot conflict."""
        if self.reads and (call.nodes.cluster.id, call.full_name) == (self._call.nodes.cluster.id, self._call.full_name):
            for mutation in mutations:
                if len(self._writes) < _WRITES_MAX and (kind := mutation.WhichOneof("kind")) not in ("emit", "consume"):
                    key = outcome.key_of(mutation)
                    self._writes.append((key, mutation.delete_range.end, False) if kind == "delete_range" else (key, key, True))

    def check(self) -> None:
        """After a conflict, raises an error if the function itself has changed what it read."""
        for write in self._writes:
            if any(_reaches(read, write[0]) and _reaches(write, read[0]) for read in self.reads.values()):
                error = FailedPrecondition(f"{named(write[0])}: the transaction conflicts with a write that its own function made outside it; "
                                           f"that write was committed, and the transaction was rolled back: {_ADVICE}", key=write[0])
                error.reason = "WRITE_OUTSIDE_TRANSACTION"
                raise error


def enclosing() -> list[Scope]:
    scope = _current.get()
    return [] if scope is None else [it for it in (scope, *scope.outer) if it.is_open]


def notice(call: Call, mutations: Sequence[pb.Mutation], outer: list[Scope] | None = None) -> Callable[[], None]:
    """Warns if a transaction's function is about to commit the mutations. Returns a function to call once they are committed."""
    if scopes := (outer or enclosing()) if mutations else []:
        warn.about_argument(f"a write bypasses the enclosing transaction, so it is not rolled back, and a retry repeats it: {_ADVICE}")

    def record() -> None:
        for scope in scopes:
            scope.record(call, mutations)
    return record
