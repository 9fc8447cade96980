# SPDX-License-Identifier: Apache-2.0
"""One attempt of a transaction, on one Transact stream. Requests that are queued together share a round trip."""
import dataclasses
import time
from collections.abc import Iterable, Iterator

from . import fork, wire
from . import lightcone_pb2 as pb
from .call import Call
from .cursor import Cursor
from .errors import DeadlineExceeded, FailedPrecondition, LightconeError, from_detail
from .journal import PAGE_ROWS, Entry
from .outcome import key_of
from .row import Row, row_of, rows_of
from .scan import Remainder
from .values import Key, expect, new_txn_id, to_keys

LOCKS_MAX = 100  # the node's limit
_SLOW_SECONDS = 0.1  # from the first read to the commit
_WRITE_BYTES_MAX = 1 << 20
_ITEMS_MAX = 1000  # keys or mutations per request
_ENDED = "the transaction has ended: use it only inside its function"


@dataclasses.dataclass
class History:
    """What one attempt passes to the next."""
    txn_id: bytes = dataclasses.field(default_factory=new_txn_id)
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

    def __post_init__(self) -> None:
        self.entry = Entry(self.request)


class Attempt:
    def __init__(self, call: Call, history: History) -> None:
        self.id = history.txn_id
        self.failure: LightconeError | None = None
        self.is_commit_sent = False
        self.has_merged_reads = False
        self.is_slow = False
        self.written: set[bytes] = set()
        self.read: set[bytes] = set()
        self.firsts: dict[str, pb.Mutation] = {}  # the first mutation of each kind, which determine the home shard
        self._call, self._history = call, history
        self._monitor = call.nodes.runtime.monitor()
        self._stream: wire.Stream | None = None
        self._spare: wire.Stream | None = None  # after a replay, the stream that does not commit
        self._journal: list[Entry] = []
        self._snapshot = 0
        self._first_read_at: float | None = None
        self._is_narrowed = False  # the commit will not validate unread rows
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
        """Like `Database.scan`. Only the range that you iterate over can conflict. A `limit` is cheaper than leaving the loop early."""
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
            self.written.add(key_of(mutation))
            self.firsts.setdefault(mutation.WhichOneof("kind"), mutation)

    async def fetch_page(self, rest: Remainder) -> Iterator[Row]:
        scan = pb.TransactScan(start=rest.start, end=rest.end, limit=min(rest.limit, PAGE_ROWS), reverse=rest.reverse)
        step = self._enqueue(pb.TransactRequest(scan=scan))
        page = (await self._complete(step)).rows
        rest.advance(len(page.scanned), page)
        return self._reveal(page, step.entry)

    def _reveal(self, page: pb.TransactRows, entry: Entry) -> Iterator[Row]:
        for row in (*page.scanned, None):
            with self._monitor:
                if self._is_narrowed and entry.is_partly_read():
                    raise FailedPrecondition(_ENDED)
                if row is None:
                    entry.see_end(page)
                    return
                entry.see_row(row)
                if len(self.read) < LOCKS_MAX:
                    self.read.add(row.key)
            yield row_of(row.key, row)

    async def commit(self, when: list[pb.Condition]) -> pb.CommitResponse | None:
        """A transaction without writes and conditions needs no commit: it has read a single snapshot."""
        self._check()
        if not self.firsts and not when:
            return None
        self.is_slow = self._first_read_at is not None and time.monotonic() - self._first_read_at > _SLOW_SECONDS
        if self._stream is None or len(self._queue) > 1:  # An unreachable node or a rejected bulk write must not leave the outcome in doubt.
            await self._complete(self._queue[-1])
        return (await self._complete(self._enqueue(pb.TransactRequest(commit=pb.TransactCommit(conditions=when))))).committed

    def close(self) -> None:
        if not fork.is_unsafe:
            with self._monitor:
                self._is_over = True
                for stream in filter(None, (self._stream, self._spare)):
                    stream.close()

    def _check(self) -> None:
        if self._is_over:
            raise FailedPrecondition(_ENDED)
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
            if self._queue[-1].request.HasField("commit"):
                await self._narrow()
            stream, steps = self._send()
            for step in steps:
                response = await stream.receive(self._call.patience())
                if response.HasField("error"):
                    raise from_detail(response.error, stream.link.address)
                self._history.begin = self._history.begin or response.begun.begin
                self._call.nodes.observe(response.rows.snapshot)
                self._record(step, response)
        except LightconeError as error:
            self.failure = error
            raise
        except BaseException:  # Unread responses would be mistaken for those of later requests.
            self.failure = FailedPrecondition("an earlier call in this transaction was interrupted")
            raise

    def _record(self, step: _Step, response: pb.TransactResponse) -> None:
        if response.rows.snapshot and not self._snapshot:
            self._snapshot, self._first_read_at = response.rows.snapshot, time.monotonic()
        for row in response.rows.rows:
            step.entry.see_row(row)
        if not step.request.HasField("begin"):
            self._journal.append(step.entry)
        step.response = response

    async def _narrow(self) -> None:
        """Switches to a stream without the unread rows; see `journal`. If the node rejects the replay, the first stream is still valid."""
        with self._monitor:
            if not any(entry.is_partly_read() for entry in self._journal):
                return
            self._is_narrowed = True
            stream = self._spare = self._call.open("Transact")
        begin = pb.TransactBegin(keyspace=self._call.keyspace, txn_id=self.id, begin=self._history.begin, snapshot=self._snapshot,
                                 hlc=self._call.nodes.newest)
        entries = [Entry(pb.TransactRequest(begin=self._call.addressed(begin))), *self._journal]
        for entry in entries:
            stream.send(entry.narrowed())
        for entry in entries:
            response = await stream.receive(self._call.patience())
            if response.HasField("error") or not entry.matches(response.rows):
                return
        with self._monitor:
            self._stream, self._spare = stream, self._stream

    def _send(self) -> tuple[wire.Stream, list[_Step]]:
        if self._call.left() <= 0:
            raise DeadlineExceeded("the transaction took longer than its timeout")
        with self._monitor:
            self._check()
            steps, self._queue = self._queue, []
            if self._stream is None:
                self._call.addressed(steps[0].request.begin).hlc = self._call.nodes.newest
                self._stream = self._call.open("Transact")
            for step in steps:
                self._stream.send(step.request)
                self.is_commit_sent |= step.request.HasField("commit")
            return self._stream, steps


class _Scan:
    """Returns one row at a time, so that the journal knows how far the function has read."""

    def __init__(self, attempt: Attempt, remainder: Remainder) -> None:
        self._attempt, self._remainder = attempt, remainder
        self._page: Iterator[Row] = iter(())

    async def next(self) -> list[Row] | None:
        while (row := next(self._page, None)) is None:
            if self._remainder.is_empty:
                return None
            self._page = await self._attempt.fetch_page(self._remainder)
        return [row]

    def close(self) -> None:
        self._remainder.is_empty, self._page = True, iter(())
