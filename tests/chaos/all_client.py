# SPDX-License-Identifier: Apache-2.0
"""Records the commits of the shipped Python client, and settles those with an unknown outcome."""
import collections
import contextlib
import math
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any
from unittest import mock

import lightcone
from lightcone.lock import Ownership
from lightcone.outcome import commit as send_commit

from all_history import ABORTED, COMMITTED, REFUSED, UNKNOWN, Add, Commit, Consume, Emit, Expect, History, Member, Op, Put, Retry, Row, View

Part = Any  # a lightcone.Mutation or a lightcone.Condition
send_acquire = Ownership._acquire


def _op_of(part: Part) -> Op:
    if isinstance(part, lightcone.Condition):
        return Expect(part.key, {"absent": None, "value_equals": part.value_equals}[part.WhichOneof("test")])
    kind = part.WhichOneof("kind")
    body = getattr(part, kind)
    match kind:
        case "put" | "put_expiring" | "delete":
            return Put(body.key, getattr(body, "value", None), getattr(body, "ttl_ms", 0))
        case "merge" if body.element:
            return Member(body.key, body.element, body.remove)
        case "merge":
            return Add(body.key, body.amount, body.min.value if body.HasField("min") else -math.inf,
                       body.max.value if body.HasField("max") else math.inf)
        case "emit":
            return Emit(body.key, body.payload)
        case "consume":
            return Consume(body.key, body.position)
    raise NotImplementedError(f"the model has no {kind}")


def rows_of(rows: Iterable[Any]) -> dict[bytes, Row]:
    return {row.key: Row(row.value, row.expires_at) for row in rows if row}


def separate(parts: list[Part]) -> tuple[list[Part], list[Part]]:
    """Returns the mutations and the conditions."""
    return [part for part in parts if isinstance(part, lightcone.Mutation)], [part for part in parts if isinstance(part, lightcone.Condition)]


class Recorder:
    def __init__(self, history: History, keyspace: str) -> None:
        self.history, self.keyspace = history, keyspace
        self.timestamps: list[int] = []  # of the acknowledged commits
        self.answered: list[Any] = []  # the requests that were committed or refused
        self.unsettled: collections.deque[Commit] = collections.deque()
        self._firsts: dict[bytes, Commit] = {}

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        """Hooks in below Database.commit, so that the history also has the commits that locks make, in the background or in the node."""
        with mock.patch("lightcone.outcome.commit", self._commit), mock.patch.object(Ownership, "_acquire", lambda *it: self._acquire(*it)):
            yield

    def _add(self, commit: Commit) -> None:
        self.history.append(commit)
        if commit.outcome == COMMITTED:
            self.timestamps.append(commit.timestamp)
        elif commit.outcome == UNKNOWN:
            self.unsettled.append(commit)

    @contextlib.contextmanager
    def _recording(self, commit: Commit, first: Commit) -> Iterator[None]:
        try:
            yield
            commit.outcome = COMMITTED
        except lightcone.LightconeError as error:
            commit.outcome = {"CONDITION_FAILED": REFUSED, "UNKNOWN_OUTCOME": UNKNOWN}.get(error.status, ABORTED)
            commit.key = error.key
            raise
        finally:
            commit.end = time.time()
            if commit is first:
                self._add(commit)
            elif commit.outcome in (COMMITTED, REFUSED):
                self.history.append(Retry(first, commit))

    async def _commit(self, call: Any, request: Any, may_settle: bool) -> Any:
        if call.keyspace != self.keyspace:  # not part of the model
            return await send_commit(call, request, may_settle)
        commit = Commit(request.txn_id, [_op_of(part) for part in (*request.conditions, *request.mutations)], time.time(), note=request.note)
        try:
            with self._recording(commit, self._firsts.setdefault(commit.txn_id, commit)):
                response = await send_commit(call, request, may_settle)
                commit.timestamp = response.timestamp
            return response
        finally:
            if commit.outcome in (COMMITTED, REFUSED):
                self.answered.append(request)

    async def _acquire(self, lock: Ownership, wait: float, txn_id: bytes) -> int:
        commit = Commit(txn_id, [Expect(lock.key, None), _op_of(lock._put)], time.time(), key=lock.key)
        try:
            commit.timestamp = await send_acquire(lock, wait, txn_id)
            commit.outcome = COMMITTED if commit.timestamp else REFUSED
            return commit.timestamp
        except lightcone.LightconeError:  # The lock may have been taken and given back.
            commit.outcome = UNKNOWN
            raise
        finally:
            commit.end = time.time()
            self._add(commit)

    def transact(self, db: lightcone.Database, read: Callable[[lightcone.Transaction], list[View]], parts: list[Part], note: str) -> None:
        """Records the last attempt. If an earlier one was applied too, the cluster will differ from the model."""
        mutations, conditions = separate(parts)
        commit = Commit(b"", [_op_of(part) for part in parts], time.time(), note=note)

        def attempt(txn: lightcone.Transaction) -> lightcone.Transaction:
            commit.txn_id, commit.views = txn.id, read(txn)
            for mutation in mutations:
                txn._write(mutation)  # Transaction has no public call for sets.
            return txn
        with self._recording(commit, commit):
            commit.timestamp = db.transact(attempt, when=conditions, note=note).timestamp or 0

    def settle(self, db: lightcone.Database) -> None:
        """Only one thread may call this."""
        while self.unsettled:
            commit = self.unsettled[0]
            commit.timestamp = db.settle(commit.txn_id, commit.key) or 0
            commit.outcome, commit.end = COMMITTED if commit.timestamp else ABORTED, time.time()
            self.unsettled.popleft()
