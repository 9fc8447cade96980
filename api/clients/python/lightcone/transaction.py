# SPDX-License-Identifier: Apache-2.0
"""Interactive transactions and their retry loop."""
from collections.abc import Callable, Mapping
from typing import Any

from . import default_ttl, mutations, outcome
from . import lightcone_pb2 as pb
from .attempt import LOCKS_MAX, Attempt, History
from .call import Call, is_settled, leaves_doubt, may_repeat
from .effects import Effect
from .errors import AbortedRetry, InvalidArgument, LightconeError, PermissionDenied, ResourceExhausted
from .expiry import Duration, Instant
from .facade import blocking, iterating
from .values import Data, Key, new_txn_id

_LOCKING_AFTER = 4  # conflicts
_STARVING_AFTER = 8  # conflicts


class BaseTransaction:
    """One attempt of `Database.transact`. Reads see a single snapshot plus the transaction's own writes.

    Writes are buffered, so their errors surface at the next read or the commit.
    """

    def __init__(self, core: Attempt) -> None:
        self.id = core.id  # Pass it to `lightcone trace` in hex.
        self.timestamp: int | None = None  # commit timestamp, set after the writes commit
        self._core = core

    def put(self, key: Key, value: Data, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> None:
        self._write(mutations.put(key, value, ttl=ttl, expires_at=expires_at))

    def delete(self, key: Key) -> None:
        self._write(mutations.delete(key))

    def delete_range(self, start: Key, end: Key) -> None:
        self._write(mutations.delete_range(start, end))

    def delete_prefix(self, prefix: Key) -> None:
        self._write(mutations.delete_prefix(prefix))

    def add(self, key: Key, amount: int, *, ttl: Duration | None = None, min: int | None = None, max: int | None = None) -> None:
        self._write(mutations.add(key, amount, ttl=ttl, min=min, max=max))

    def set_counter(self, key: Key, value: int) -> None:
        self._write(mutations.set_counter(key, value))

    def add_element(self, key: Key, element: Data) -> None:
        self._write(mutations.add_element(key, element))

    def remove_element(self, key: Key, element: Data) -> None:
        self._write(mutations.remove_element(key, element))

    def emit(self, topic: str, key: Key, payload: Data = b"", *, headers: Mapping[str, str] | None = None, not_before: Instant | None = None) -> None:
        self._write(mutations.emit(topic, key, payload, headers=headers, not_before=not_before))

    def consume(self, effect: Effect) -> None:
        self._write(mutations.consume(effect))

    def _write(self, mutation: pb.Mutation) -> None:
        self._core.write(mutation)


class Transaction(BaseTransaction):
    __doc__ = BaseTransaction.__doc__

    get = blocking(Attempt.get)
    get_many = blocking(Attempt.get_many)
    get_row = blocking(Attempt.get_row)
    get_rows = blocking(Attempt.get_rows)
    scan = iterating(Attempt.scan)
    count = blocking(Attempt.count)


def _drop_optimization(history: History, attempt: Attempt) -> bool:
    """Merged reads and automatic locks can exceed a limit or grant that the application's own calls would not. Returns whether to retry."""
    if not isinstance(attempt.failure, (InvalidArgument, PermissionDenied, ResourceExhausted)) or attempt.is_commit_sent or attempt.failure._homes:
        return False
    if attempt.has_merged_reads:
        history.merges_reads = False
    elif history.contended:
        history.contended, history.locks_keys = [], False
    else:
        return False
    return True


def _note_conflict(history: History, attempt: Attempt, error: LightconeError) -> None:
    """Locks are exclusive, whereas readers share their turn in the node's commit queue. So a key that is only read is locked late."""
    if not (isinstance(error, AbortedRetry) and history.locks_keys):
        return
    history.conflicts += _LOCKING_AFTER if attempt.is_slow else 1  # A slow attempt would miss its turn.
    first = [error.key] if error.key in attempt.read and (error.key in attempt.written or history.conflicts >= _LOCKING_AFTER) else []
    others = sorted(attempt.read) if history.conflicts >= _STARVING_AFTER else []
    history.contended = list(dict.fromkeys([*first, *history.contended, *others]))[:LOCKS_MAX]


async def run(call: Call, kind: type[BaseTransaction], function: Callable[..., Any], when: list[pb.Condition]) -> Any:
    call.nodes.runtime.check_callback(function, "a transaction function")
    tested, history = pb.CommitRequest(conditions=when), History()
    while True:
        attempt = Attempt(call, history)
        txn = kind(attempt)
        try:
            result = await call.nodes.runtime.invoke(function, txn)
            if (committed := await attempt.commit(when)) is not None:
                txn.timestamp = outcome.timestamp_of(call, committed, tested)
                await default_ttl.warn_if_skipped(call, attempt.firsts.values())
            return result
        except Exception:
            if _drop_optimization(history, attempt):
                continue
            # The function may have caught or wrapped the failure, so the attempt's own record decides.
            error = attempt.failure
            if error is None or not (attempt.is_commit_sent or may_repeat(error)):
                raise
        finally:
            attempt.close()
        if attempt.is_commit_sent and leaves_doubt(error):
            call.leave_node()
            status = await outcome.resolve(call, history.txn_id, error.key or outcome.home_of(list(attempt.firsts.values()), when))
            if status.result != pb.COMMIT_RESULT_ABORTED:
                txn.timestamp = outcome.timestamp_of(call, status, tested)
                await default_ttl.warn_if_skipped(call, attempt.firsts.values())
                return result
            history.txn_id, error = new_txn_id(), outcome.without_doubt(error)
        elif is_settled(error):  # An operator has settled the id.
            history.txn_id, error = new_txn_id(), AbortedRetry(error.message, address=error.address)
        _note_conflict(history, attempt, error)
        await call.recover(error)
