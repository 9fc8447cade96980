# SPDX-License-Identifier: Apache-2.0
"""Interactive transactions, one stream per attempt, and their retry loop."""
import dataclasses
import datetime
import inspect
import os
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TypeVar

from . import lightcone_pb2 as pb
from . import mutations, outcome, wire
from .call import Call, is_settled, leaves_doubt, may_repeat
from .effects import Effect
from .errors import AbortedRetry, DeadlineExceeded, FailedPrecondition, LightconeError, from_detail
from .expiry import Duration, End
from .row import Row, row_of, rows_of
from .values import Data, range_of, to_keys

Result = TypeVar("Result")

_UNSENT_BYTES_MAX = 1 << 20
_UNSENT_MAX = 1000
_CONTENDED_MAX = 8


@dataclasses.dataclass
class _Tries:
    """What one try leaves to the next."""
    txn_id: bytes
    begin: int = 0  # of the first try: the older of two transactions in conflict wins
    contended: list[bytes] = dataclasses.field(default_factory=list)  # keys to lock first, so that the try waits its turn


class Transaction:
    """One attempt of `Database.transact`. Reads see a single snapshot plus the transaction's own writes.

    Writes are buffered, so their errors surface at the next read or the commit.
    """

    def __init__(self, call: Call, tries: _Tries) -> None:
        self.id = tries.txn_id  # Pass it to `lightcone trace` in hex.
        self.timestamp: int | None = None  # commit timestamp, set after the writes commit
        self._call, self._tries = call, tries
        self._lock = threading.RLock()
        self._stream: wire.Stream | None = None
        self._failure: LightconeError | None = None
        self._is_over = False
        self._is_commit_sent = False
        self._read: set[bytes] = set()
        self._firsts: dict[str, pb.Mutation] = {}  # the first mutation of each kind: they decide on the home
        self._unsent: list[pb.Mutation] = []
        self._unsent_bytes = 0

    def get(self, key: Data) -> bytes | None:
        return self.get_many([key])[0]

    def get_many(self, keys: Iterable[Data]) -> list[bytes | None]:
        return [row.value if row else None for row in self.get_rows(keys)]

    def get_row(self, key: Data) -> Row | None:
        return self.get_rows([key])[0]

    def get_rows(self, keys: Iterable[Data]) -> list[Row | None]:
        wanted = to_keys(keys)
        if not wanted:
            return []
        self._read.update(wanted)
        return rows_of(wanted, self._ask(pb.TransactRequest(get=pb.TransactGet(keys=wanted))).rows.rows)

    def scan(self, prefix: Data = b"") -> Iterator[Row]:
        start, end = range_of(prefix)
        while True:
            page = self._ask(pb.TransactRequest(scan=pb.TransactScan(start=start, end=end))).rows
            yield from (row_of(row.key, row) for row in page.scanned)
            if not page.more:
                return
            start = page.resume

    def put(self, key: Data, value: Data, *, ttl: Duration | None = None, expires_at: End | None = None) -> None:
        self._write(mutations.put(key, value, ttl=ttl, expires_at=expires_at))

    def delete(self, key: Data) -> None:
        self._write(mutations.delete(key))

    def add(self, key: Data, amount: int, *, min: int | None = None, max: int | None = None) -> None:
        self._write(mutations.add(key, amount, min=min, max=max))

    def emit(self, topic: str, key: Data, payload: Data = b"", *, headers: Mapping[str, str] | None = None,
             not_before: datetime.datetime | None = None) -> None:
        self._write(mutations.emit(topic, key, payload, headers=headers, not_before=not_before))

    def consume(self, effect: Effect) -> None:
        self._write(mutations.consume(effect))

    def _check(self) -> None:
        if self._is_over:
            raise FailedPrecondition("the transaction has ended: use it only inside its function")
        if self._failure is not None:
            raise self._failure

    def _write(self, mutation: pb.Mutation) -> None:
        with self._lock:
            self._check()
            self._firsts.setdefault(mutation.WhichOneof("kind"), mutation)
            self._unsent.append(mutation)
            self._unsent_bytes += mutation.ByteSize()
            if self._unsent_bytes >= _UNSENT_BYTES_MAX or len(self._unsent) >= _UNSENT_MAX:
                self._ask()

    def _ask(self, *requests: pb.TransactRequest) -> pb.TransactResponse:
        """Sends what is due before the requests, and these. Returns the last answer. Any failure ends the try."""
        with self._lock:
            self._check()
            due = []
            if self._stream is None:
                due.append(pb.TransactRequest(begin=pb.TransactBegin(keyspace=self._call.keyspace, txn_id=self._tries.txn_id,
                                                                     begin=self._tries.begin, hlc=self._call.nodes.newest)))
                if self._tries.contended:
                    due.append(pb.TransactRequest(get=pb.TransactGet(keys=sorted(self._tries.contended), for_update=True)))
            if self._unsent:
                due.append(pb.TransactRequest(write=pb.TransactWrite(mutations=self._unsent)))
                self._unsent, self._unsent_bytes = [], 0
            try:
                return self._exchange([*due, *requests])
            except LightconeError as error:
                self._failure = error
                raise
            except BaseException:  # Answers are left in the stream, and would be taken for those of later requests.
                self._failure = FailedPrecondition("an earlier call in this transaction was interrupted")
                raise

    def _exchange(self, requests: list[pb.TransactRequest]) -> pb.TransactResponse:
        if self._call.left() <= 0:
            raise DeadlineExceeded("the transaction took longer than its timeout")
        stream = self._stream = self._stream or self._call.open("Transact")
        for request in requests:
            stream.send(request)
        self._is_commit_sent = requests[-1].HasField("commit")
        for _ in requests:
            answer: pb.TransactResponse = stream.receive(self._call.patience())
            if answer.HasField("error"):
                raise from_detail(answer.error, stream.link.address)
            self._tries.begin = self._tries.begin or answer.begun.begin
        self._call.nodes.observe(answer.rows.snapshot)
        return answer

    def _commit(self, when: list[pb.Condition]) -> pb.CommitResponse | None:
        """Commits the writes. Without writes and conditions there is nothing to do: what was read is one snapshot."""
        self._check()
        if not self._firsts and not when:
            return None
        if self._stream is None:  # A node that was never reached shall leave no doubt.
            self._ask()
        return self._ask(pb.TransactRequest(commit=pb.TransactCommit(conditions=when))).committed

    def _end(self) -> None:
        with self._lock:
            self._is_over = True
            if self._stream is not None:
                self._stream.close()


def run(call: Call, function: Callable[[Transaction], Result], when: list[pb.Condition]) -> Result:
    tested = pb.CommitRequest(conditions=when)
    tries = _Tries(os.urandom(16))
    while True:
        txn = Transaction(call, tries)
        try:
            result = function(txn)
            if inspect.iscoroutine(result) or inspect.isgenerator(result):
                raise TypeError("a transaction function must be synchronous, not a coroutine or generator")
            if (committed := txn._commit(when)) is not None:
                txn.timestamp = outcome.timestamp_of(call, committed, tested)
            return result
        except Exception:
            # The function may have caught the failure, or wrapped it: the transaction's own record decides.
            error = txn._failure
            if error is None or not (txn._is_commit_sent or may_repeat(error)):
                raise
        finally:
            txn._end()
        if txn._is_commit_sent and leaves_doubt(error):
            call.leave_node()
            told = outcome.resolve(call, tries.txn_id, error.key or outcome.home_of(list(txn._firsts.values()), when))
            if told.result != pb.COMMIT_RESULT_ABORTED:
                txn.timestamp = outcome.timestamp_of(call, told, tested)
                return result
            tries.txn_id, error = os.urandom(16), outcome.without_doubt(error)
        elif is_settled(error):  # An operator has settled the id.
            tries.txn_id, error = os.urandom(16), AbortedRetry(error.message, address=error.address)
        if isinstance(error, AbortedRetry) and error.key in txn._read and error.key not in tries.contended:
            tries.contended = [*tries.contended, error.key][-_CONTENDED_MAX:]
        call.recover(error)
