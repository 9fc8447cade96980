# SPDX-License-Identifier: Apache-2.0
"""Interactive transactions and their retry loop."""
from collections.abc import Callable, Mapping
from typing import Any, cast, overload

from . import bypass, mutations, outcome
from . import lightcone_pb2 as pb
from .attempt import Attempt, History
from .call import Call, is_settled, leaves_doubt, may_repeat
from .effects import Effect
from .errors import AbortedRetry, ResourceExhausted
from .expiry import Duration, Instant
from .facade import blocking, iterating
from .json_values import GetJson
from .values import Data, Key, PlainKey, T, TypedKey, new_txn_id


class BaseTransaction:
    """One attempt of `Database.transact`. Reads see a single snapshot plus the transaction's own writes.

    Writes are buffered, so their errors surface at the next read or the commit.
    """

    def __init__(self, core: Attempt) -> None:
        self.id = core.id  # 16 bytes; `lightcone trace` takes `id.hex()`
        self.timestamp: int | None = None  # commit timestamp, set after the writes commit
        self._core = core

    def put(self, key: Key, value: Data, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> None:
        """Writes a key. It expires `ttl` seconds after the commit or at `expires_at` (default: the keyspace's TTL)."""
        self._write(mutations.put(key, value, ttl=ttl, expires_at=expires_at))

    @overload
    def put_json(self, key: TypedKey[T], value: T, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> None: ...

    @overload
    def put_json(self, key: PlainKey, value: object, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> None: ...

    def put_json(self, key: Any, value: object, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> None:
        """Like `put`, but encodes the value as JSON."""
        self._write(mutations.put_json(key, value, ttl=ttl, expires_at=expires_at))

    def delete(self, key: Key) -> None:
        """Deletes a key. A missing key is not an error."""
        self._write(mutations.delete(key))

    def delete_range(self, start: Key, end: Key) -> None:
        """Deletes the keys in [start, end). The commit fails if a shard has more than 10,000 of them."""
        self._write(mutations.delete_range(start, end))

    def delete_prefix(self, prefix: Key) -> None:
        """Like `delete_range`, for the keys with a nonempty prefix."""
        self._write(mutations.delete_prefix(prefix))

    def add(self, key: Key, amount: int, *, ttl: Duration | None = None, min: int | None = None, max: int | None = None) -> None:
        """Increments a counter without reading it, so concurrent increments do not conflict. The commit fails if a bound would be exceeded."""
        self._write(mutations.add(key, amount, ttl=ttl, min=min, max=max))

    def set_counter(self, key: Key, value: int) -> None:
        """Replaces any value with a counter that does not expire."""
        self._write(mutations.set_counter(key, value))

    def add_element(self, key: Key, element: Data) -> None:
        """Adds an element to a set. A transaction can change one element of each set."""
        self._write(mutations.add_element(key, element))

    def remove_element(self, key: Key, element: Data) -> None:
        """Removes an element from a set. A transaction can change one element of each set."""
        self._write(mutations.remove_element(key, element))

    def emit(self, topic: str, key: Key, payload: Data = b"", *, headers: Mapping[str, str] | None = None, not_before: Instant | None = None) -> None:
        """Adds an outbox message to a topic. It is delivered only if the transaction commits, in order per key, and not before `not_before`."""
        self._write(mutations.emit(topic, key, payload, headers=headers, not_before=not_before))

    def consume(self, effect: Effect) -> None:
        """Removes an outbox message. The commit fails if the message is already gone, so the transaction applies once per message."""
        self._write(mutations.consume(effect))

    def _write(self, mutation: pb.Mutation) -> None:
        self._core.write(mutation)


class Transaction(BaseTransaction):
    __doc__ = BaseTransaction.__doc__

    get = blocking(Attempt.get)
    get_json = cast(GetJson, blocking(Attempt.get_json))
    get_many = blocking(Attempt.get_many)
    get_row = blocking(Attempt.get_row)
    get_rows = blocking(Attempt.get_rows)
    scan = iterating(Attempt.scan)
    scan_pages = iterating(Attempt.scan_pages)
    count = blocking(Attempt.count)


async def run(call: Call, kind: type[BaseTransaction], function: Callable[..., Any], when: list[pb.Condition], note: str) -> Any:
    call.nodes.runtime.check_callback(function, "a transaction function")
    tested, history = pb.CommitRequest(conditions=when), History()
    while True:
        attempt = Attempt(call, history)
        txn = kind(attempt)
        try:
            with bypass.inside_transaction():
                result = await call.nodes.runtime.invoke(function, txn)
            if (committed := await attempt.commit(when, note)) is not None:
                txn.timestamp = outcome.timestamp_of(call, committed, tested, attempt.guarded)
            else:
                await attempt.abandon()
            return result
        except Exception:
            if attempt.has_merged_reads and isinstance(attempt.failure, ResourceExhausted) and not attempt.is_commit_sent:
                history.merges_reads = False  # Merged reads can exceed a limit that the application's own calls would not.
                continue
            # The function may have caught or wrapped the failure, so the attempt's own record decides.
            error = attempt.failure
            if error is None or not (attempt.is_commit_sent or may_repeat(error)):
                await attempt.abandon()
                raise
        finally:
            attempt.close()
        if attempt.is_commit_sent and leaves_doubt(error):
            call.leave_node()
            status = await outcome.resolve(call, history.txn_id, error.key or outcome.home_of(list(attempt.firsts.values()), when))
            if status.result != pb.COMMIT_RESULT_ABORTED:
                txn.timestamp = outcome.timestamp_of(call, status, tested, attempt.guarded)
                return result
            history.txn_id, error = new_txn_id(), outcome.without_doubt(error)
        elif is_settled(error):  # An operator has settled the id.
            history.txn_id, error = new_txn_id(), AbortedRetry(error.message, address=error.address)
        await call.recover(error)
