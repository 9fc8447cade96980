# SPDX-License-Identifier: Apache-2.0
"""Refuses the calls that a transaction's function makes on a database instead of on its transaction.

Such a write is repeated by each retry and survives a rollback. Such a read is not validated, so an update can be lost.
"""
import contextlib
import contextvars
from collections.abc import Iterator

from .errors import FailedPrecondition


class _Scope:
    """One run of a transaction's function. The tasks that it starts inherit it, and may outlive it."""
    is_open = True


_current: contextvars.ContextVar[_Scope | None] = contextvars.ContextVar("lightcone_transaction", default=None)


@contextlib.contextmanager
def _entering(scope: _Scope | None) -> Iterator[None]:
    token = None
    try:  # Even KeyboardInterrupt must not leave the thread inside a transaction.
        token = _current.set(scope)
        yield
    finally:
        if scope is not None:
            scope.is_open = False
        if token is not None:
            with contextlib.suppress(ValueError):  # An abandoned coroutine is closed in another context.
                _current.reset(token)


def inside_transaction() -> contextlib.AbstractContextManager[None]:
    return _entering(_Scope())


def outside_transaction() -> contextlib.AbstractContextManager[None]:
    """Lets a `with` block in a transaction's function, and the tasks that the block starts, use a database directly.

    Their reads are not validated, and their writes are not rolled back. Each retry of the function repeats them.
    """
    return _entering(None)


def check(advice: str = "use the function's txn, or collection.within(txn)") -> None:
    if (scope := _current.get()) is not None and scope.is_open:
        error = FailedPrecondition(f"this call is inside a transaction's function, but would not be part of that transaction: {advice}, "
                                   "or step outside with `with lightcone.outside_transaction():`")
        error.reason = "OUTSIDE_TRANSACTION"
        raise error
