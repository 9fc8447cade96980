# SPDX-License-Identifier: Apache-2.0
"""One attempt of a transaction, on one Transact stream. Requests that are queued together share a round trip."""
import dataclasses
import os
from collections.abc import Iterable

from . import fork, wire
from . import lightcone_pb2 as pb
from .call import Call
from .cursor import Cursor
from .errors import DeadlineExceeded, FailedPrecondition, LightconeError, from_detail
from .row import Row, row_of, rows_of
from .scan import Remainder
from .values import Key, expect, to_keys

_WRITE_BYTES_MAX = 1 << 20
_ITEMS_MAX = 1000  # keys, mutations or rows per request


@dataclasses.dataclass
class History:
    """What one attempt passes to the next."""
    txn_id: bytes = dataclasses.field(default_factory=lambda: os.urandom(16))
    begin: int = 0  # of the first attempt: the older of two conflicting transactions wins
    conflicts: int = 0
    contended: list[bytes] = dataclasses.field(default_factory=list)  # keys to lock first, so that the attempt waits its turn
    merges_reads: bool = True
    locks_keys: bool = True


@dataclasses.dataclass
class _Step:
    request: pb.TransactRequest
    response: pb.TransactResponse | None = None
    size: int = 0  # of the mutations


class Attempt:
    def __init__(self, call: Call, history: History) -> None:
        self.id = history.txn_id
        self.failure: LightconeError | None = None
        self.is_commit_sent = False
        self.has_merged_reads = False
        self.read: set[bytes] = set()
        self.firsts: dict[str, pb.Mutation] = {}  # the first mutation of each kind, which determine the home shard
        self._call, self._history = call, history
        self._monitor = call.nodes.runtime.monitor()
        self._stream: wire.Stream | None = None
        self._queue = [_Step(pb.TransactRequest(begin=pb.TransactBegin(keyspace=call.keyspace, txn_id=self.id, begin=history.begin)))]
        if history.contended:
            self._queue.append(_Step(pb.TransactRequest(get=pb.TransactGet(keys=sorted(history.contended), for_update=True))))
        self._is_busy = False  # a caller is exchanging messages on behalf of all
        self._is_over = False

    async def get(self, key: Key, *, for_update: bool = False) -> bytes | None:
        """Returns the value, or None. `for_update` locks the key until the transaction finishes, which avoids retries."""
        return (await self.get_many([key], for_update=for_update))[0]

    async def get_many(self, keys: Iterable[Key], *, for_update: bool = False) -> list[bytes | None]:
        return [row.value if row else None for row in await self.get_rows(keys, for_update=for_update)]

    async def get_row(self, key: Key, *, for_update: bool = False) -> Row | None:
        return (await self.get_rows([key], for_update=for_update))[0]

    async def get_rows(self, keys: Iterable[Key], *, for_update: bool = False) -> list[Row | None]:
        expect(for_update, bool, "for_update")
        if not (wanted := to_keys(keys)):
            return []
        with self._monitor:
            self.read.update(wanted)
            step = self._last("get") if self._history.merges_reads else None
            if step and step.request.get.for_update == for_update and len(step.request.get.keys) + len(wanted) <= _ITEMS_MAX:
                self.has_merged_reads = True
            else:
                step = self._enqueue(pb.TransactRequest(get=pb.TransactGet(for_update=for_update)))
            offset = len(step.request.get.keys)
            step.request.get.keys.extend(wanted)
        return rows_of(wanted, (await self._complete(step)).rows.rows[offset:offset + len(wanted)])

    def scan(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None, after: Key | None = None, limit: int | None = None,
             reverse: bool = False) -> Cursor[Row]:
        """Like `Database.scan`. With a `limit`, only writes up to the last row returned can conflict."""
        return _Scan(self, Remainder(prefix, start, end, after, limit, reverse))

    async def count(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None) -> int:
        """Counts keys by scanning them, so any write to the range conflicts."""
        scan, count = self.scan(prefix, start=start, end=end), 0
        while (rows := await scan.next()) is not None:
            count += len(rows)
        return count

    def write(self, mutation: pb.Mutation) -> None:
        with self._monitor:
            step = self._last("write")
            if not step or step.size >= _WRITE_BYTES_MAX or len(step.request.write.mutations) >= _ITEMS_MAX:
                step = self._enqueue(pb.TransactRequest())
            step.request.write.mutations.append(mutation)
            step.size += mutation.ByteSize()
            self.firsts.setdefault(mutation.WhichOneof("kind"), mutation)

    async def ask(self, request: pb.TransactRequest) -> pb.TransactResponse:
        return await self._complete(self._enqueue(request))

    async def commit(self, when: list[pb.Condition]) -> pb.CommitResponse | None:
        """A transaction without writes and conditions needs no commit: it has read a single snapshot."""
        self._check()
        if not self.firsts and not when:
            return None
        if self._stream is None or len(self._queue) > 1:  # An unreachable node or a rejected bulk write must not leave the outcome in doubt.
            await self._complete(self._queue[-1])
        return (await self.ask(pb.TransactRequest(commit=pb.TransactCommit(conditions=when)))).committed

    def close(self) -> None:
        if not fork.is_unsafe:
            with self._monitor:
                self._is_over = True
                if self._stream is not None:
                    self._stream.close()

    def _check(self) -> None:
        if self._is_over:
            raise FailedPrecondition("the transaction has ended: use it only inside its function")
        if self.failure is not None:
            raise self.failure

    def _last(self, kind: str) -> _Step | None:
        self._check()
        return self._queue[-1] if self._queue and self._queue[-1].request.WhichOneof("request") == kind else None

    def _enqueue(self, request: pb.TransactRequest) -> _Step:
        with self._monitor:
            self._check()
            self._queue.append(_Step(request))
            return self._queue[-1]

    async def _complete(self, step: _Step) -> pb.TransactResponse:
        has_claimed = False

        def is_answered_or_claimed() -> bool:
            nonlocal has_claimed
            if step.response is None and not self._is_busy:
                has_claimed = self._is_busy = True
            return has_claimed or step.response is not None
        try:
            await self._monitor.until(is_answered_or_claimed)
            if has_claimed:
                await self._call.nodes.runtime.yield_now()  # Concurrent reads join the queue.
                await self._exchange()
        finally:
            if has_claimed:
                with self._monitor:
                    self._is_busy = False
                    self._monitor.notify()
        assert step.response is not None
        return step.response

    async def _exchange(self) -> None:
        """Sends the whole queue, then reads the responses. Any failure ends the attempt."""
        self._check()
        try:
            stream, steps = self._send()
            for step in steps:
                response = await stream.receive(self._call.patience())
                if response.HasField("error"):
                    raise from_detail(response.error, stream.link.address)
                self._history.begin = self._history.begin or response.begun.begin
                self._call.nodes.observe(response.rows.snapshot)
                step.response = response
        except LightconeError as error:
            self.failure = error
            raise
        except BaseException:  # Unread responses would be mistaken for those of later requests.
            self.failure = FailedPrecondition("an earlier call in this transaction was interrupted")
            raise

    def _send(self) -> tuple[wire.Stream, list[_Step]]:
        if self._call.left() <= 0:
            raise DeadlineExceeded("the transaction took longer than its timeout")
        with self._monitor:
            self._check()
            steps, self._queue = self._queue, []
            if self._stream is None:
                steps[0].request.begin.hlc = self._call.nodes.newest
                self._stream = self._call.open("Transact")
            for step in steps:
                self._stream.send(step.request)
                self.is_commit_sent |= step.request.HasField("commit")
            return self._stream, steps


class _Scan:
    def __init__(self, attempt: Attempt, remainder: Remainder) -> None:
        self._attempt, self._remainder = attempt, remainder

    async def next(self) -> list[Row] | None:
        if (rest := self._remainder).is_empty:
            return None
        request = pb.TransactScan(start=rest.start, end=rest.end, limit=min(rest.limit, _ITEMS_MAX), reverse=rest.reverse)
        page = (await self._attempt.ask(pb.TransactRequest(scan=request))).rows
        rest.advance(len(page.scanned), page)
        return [row_of(row.key, row) for row in page.scanned]

    def close(self) -> None:
        self._remainder.is_empty = True
