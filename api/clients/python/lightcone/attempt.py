# SPDX-License-Identifier: Apache-2.0
"""One attempt of a transaction, on one Transact stream. Requests that are queued together share a round trip."""
import dataclasses
import inspect
import itertools
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator, Sequence
from typing import Any, Generic, NamedTuple

from . import batched, documents, fork, json_values, warn, wire
from . import lightcone_pb2 as pb
from .call import Call
from .cursor import Cursor
from .errors import DeadlineExceeded, FailedPrecondition, LightconeError
from .row import Pair, Row, row_of, rows_of
from .scan import Remainder
from .values import Key, T, expect, new_txn_id, to_key, to_keys

_PAGE_ROWS = 1000
_WRITE_BYTES_MAX = 1 << 20
_ITEMS_MAX = 1000  # keys or mutations per request
_ENDED = "the transaction has ended: use it only inside its function, and await each call"
_UNFINISHED = ("the transaction was rolled back, because its function returned while it was still in use: await each read, and wait for "
               "all tasks and threads that use the transaction")


@dataclasses.dataclass
class History:
    """What one attempt passes to the next."""
    txn_id: bytes = dataclasses.field(default_factory=new_txn_id)
    begin: int = 0  # of the first attempt: the older of two conflicting transactions wins
    retry: bytes = b""  # the node's token, which replaces `begin`
    merges_reads: bool = True


@dataclasses.dataclass
class _Step:
    request: pb.TransactRequest
    response: pb.TransactResponse | None = None
    size: int = 0  # of the mutations


class _Page(NamedTuple):
    number: int  # of the scan request
    rows: Sequence[pb.ScanRow]


class Attempt:
    def __init__(self, call: Call, history: History) -> None:
        self.id = history.txn_id
        self.failure: LightconeError | None = None
        self.is_commit_sent = False
        self.has_merged_reads = False
        self.firsts: dict[str, pb.Mutation] = {}  # the first mutation of each kind, which determine the home shard
        self.guarded: list[pb.Mutation] = []  # those that can fail like a condition
        self.coroutines: set[Coroutine[Any, Any, Any]] = set()  # reads that asyncio may not have started
        self._call, self._history = call, history
        self._monitor = call.nodes.runtime.monitor()
        self._stream: wire.Stream | None = None
        self._scans = 0  # requests so far
        self._used: dict[int, int] = {}  # by scan request, the rows that the function has seen, until it has seen the end
        self._readers = 0  # calls that are waiting for a response
        self._has_returned = False  # the function has, so any further use is a mistake
        self._is_unfinished = False  # that mistake was made in time to roll back
        begin = pb.TransactBegin(keyspace=call.keyspace, txn_id=self.id, begin=history.begin, retry=history.retry)
        self._queue = [_Step(pb.TransactRequest(begin=begin))]
        self._is_busy = False  # a caller is exchanging messages on behalf of all
        self._is_over = False

    async def get(self, key: Key, *, for_update: bool = False) -> bytes | None:
        """Returns the value, or None. `for_update` locks the key until the transaction finishes, which avoids retries."""
        row, = await self._get([to_key(key)], for_update)
        return row.value if row.found else None

    async def get_many(self, keys: Iterable[Key], *, for_update: bool = False) -> list[bytes | None]:
        """Like `get`, for several keys in one round trip."""
        return [row.value if row else None for row in await self.get_rows(keys, for_update=for_update)]

    async def get_row(self, key: Key, *, for_update: bool = False) -> Row | None:
        """Like `get`, but includes the version and expiry time."""
        return (await self.get_rows([key], for_update=for_update))[0]

    async def get_rows(self, keys: Iterable[Key], *, for_update: bool = False) -> list[Row | None]:
        """Like `get_many`, but includes the versions and expiry times."""
        wanted = to_keys(keys)
        return rows_of(wanted, await self._get(wanted, for_update))

    async def _get(self, wanted: list[bytes], for_update: bool) -> list[pb.ReadRow]:
        expect(for_update, bool, "for_update")
        if not wanted:
            return []
        with self._monitor:
            self._check_open()
            step = self._last("get") if self._history.merges_reads else None
            if step and step.request.get.for_update == for_update and len(step.request.get.keys) + len(wanted) <= _ITEMS_MAX:
                self.has_merged_reads, offset = True, len(step.request.get.keys)
                step.request.get.keys.extend(wanted)
            else:
                step, offset = self._enqueue(pb.TransactRequest(get=pb.TransactGet(keys=wanted, for_update=for_update))), 0
            self._readers += 1
        return list((await self._read(step)).rows.rows[offset:offset + len(wanted)])

    async def get_json(self, key: Key, *, for_update: bool = False) -> Any:
        """Like `get`, but decodes the value as JSON."""
        return json_values.decode(await self.get(key, for_update=for_update), to_key(key))

    def scan(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None, after: Key | None = None, limit: int | None = None,
             reverse: bool = False) -> Cursor[Row]:
        """Like `Database.scan`. Only the range that you iterate over can conflict."""
        return _Scan(self._fetch_rows, Remainder(prefix, start, end, after, limit, reverse))

    def scan_pages(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None, after: Key | None = None,
                   limit: int | None = None, reverse: bool = False) -> Cursor[list[Pair]]:
        """Like `Database.scan_pages`. Every row of a page that you receive can conflict."""
        return _Scan(self._fetch_pairs, Remainder(prefix, start, end, after, limit, reverse))

    async def count(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None) -> int:
        """Counts keys by scanning them, so any write to the range conflicts."""
        scan, count = self.scan_pages(prefix, start=start, end=end), 0
        while (pages := await scan.next()) is not None:
            count += sum(map(len, pages))
        return count

    def write(self, *mutations: pb.Mutation) -> None:
        with self._monitor:
            self._check_open()
            for mutation in mutations:
                step = self._last("write")
                if not step or step.size >= _WRITE_BYTES_MAX or len(step.request.write.mutations) >= _ITEMS_MAX:
                    step = self._enqueue(pb.TransactRequest())
                step.request.write.mutations.append(mutation)
                step.size += mutation.ByteSize()
                self.firsts.setdefault(kind := mutation.WhichOneof("kind"), mutation)
                if kind in ("merge", "increment", "consume"):
                    self.guarded.append(mutation)

    async def ask(self, method: str, request: Any) -> Any:
        """Like `Call.ask`, for DocGet, DocWrite and DocFind."""
        name, _ = batched.UNARY[method]
        with self._monitor:
            self._check_open()
            step = self._enqueue(pb.TransactRequest(**{name: request}))
            self._readers += 1
        return getattr(await self._read(step), name)

    async def _read(self, step: _Step) -> pb.TransactResponse:
        try:
            return await self._complete(step)
        finally:
            with self._monitor:
                self._readers -= 1

    async def _fetch_rows(self, rest: Remainder) -> Iterator[Row]:
        page = await self._fetch(rest)
        return self._reveal(page, (row_of(row.key, row) for row in page.rows), 1)

    async def _fetch_pairs(self, rest: Remainder) -> Iterator[list[Pair]]:
        page = await self._fetch(rest)
        return self._reveal(page, [[(row.key, row.value) for row in page.rows]] if page.rows else [], len(page.rows))

    async def _fetch(self, rest: Remainder) -> _Page:
        scan = pb.TransactScan(start=rest.start, end=rest.end, limit=min(rest.limit, _PAGE_ROWS), reverse=rest.reverse)
        with self._monitor:
            self._check_open()
            step, number = self._enqueue(pb.TransactRequest(scan=scan)), self._scans
            self._scans, self._readers, self._used[number] = number + 1, self._readers + 1, 0
        page = (await self._read(step)).rows
        rest.advance(len(page.scanned), page)
        return _Page(number, page.scanned[:])

    def _reveal(self, page: _Page, items: Iterable[T], rows_each: int) -> Iterator[T]:
        for item in itertools.chain(items, [None]):
            with self._monitor:
                if self._has_returned and (self.is_commit_sent or not self._is_over):  # The commit does not validate unread rows.
                    self._check_open()
                if item is None:
                    del self._used[page.number]
                    return
                self._used[page.number] += rows_each
            yield item

    async def commit(self, when: list[pb.Condition], note: str) -> pb.CommitResponse | None:
        """A transaction without writes and conditions needs no commit: it has read a single snapshot."""
        with self._monitor:
            self._has_returned = True
            self._is_unfinished = self._readers > 0
        await self._call.nodes.runtime.yield_now()  # Tasks that the function has only created reveal themselves, unless they are canceled.
        with self._monitor:
            self._is_unfinished |= any(inspect.getcoroutinestate(it) != inspect.CORO_CLOSED for it in self.coroutines)
            self._check()
            if not self.firsts and not when:
                self._is_over = True
                return None
        if self._stream is None or len(self._queue) > 1:  # An unreachable node or a rejected bulk write must not leave the outcome in doubt.
            await self._complete(self._queue[-1])
        commit = pb.TransactCommit(conditions=when, note=note, used=[pb.ScanUse(scan=scan, rows=rows) for scan, rows in self._used.items()])
        committed = (await self._complete(self._enqueue(pb.TransactRequest(commit=commit)))).committed
        warn.from_node(committed.header.warning)
        return committed

    def close(self) -> None:
        if not fork.is_unsafe:
            with self._monitor:
                self._is_over = True
                if self._stream is not None:
                    self._stream.close()

    async def abandon(self) -> None:
        """Like `close`, but lets a Batch stream notify the node before the application can block the event loop."""
        self.close()
        await self._call.nodes.runtime.yield_now()

    def _check_open(self) -> None:
        """Guards each call of the application."""
        if self._has_returned:
            self._is_unfinished = True
            raise FailedPrecondition(_ENDED)
        self._check()

    def _check(self) -> None:
        if self._is_over:
            raise FailedPrecondition(_ENDED)
        if self.failure is not None:
            raise self.failure
        if self._is_unfinished:
            raise FailedPrecondition(_UNFINISHED)

    def _last(self, kind: str) -> _Step | None:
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
            stream, steps = await self._send()
            for step in steps:
                response = stream.buffered() or await stream.receive(self._call.attempt_timeout(), self._call.limit())
                if (kind := response.WhichOneof("response")) == "error":
                    raise stream.link.error_of(response.error)
                if kind == "begun":
                    self._history.begin = self._history.begin or response.begun.begin
                    self._history.retry = response.begun.retry or self._history.retry
                elif kind == "doc_write" and response.doc_write.result == pb.COMMIT_RESULT_COMMITTED and kind not in self.firsts:
                    first = step.request.doc_write.writes[0]
                    self.firsts[kind] = pb.Mutation(put=pb.Put(key=documents.row_key(first.collection, first.key)))
                elif kind == "rows":
                    self._call.nodes.observe(response.rows.snapshot)
                step.response = response
        except LightconeError as error:
            self.failure, self._history.retry = error, error._retry or self._history.retry
            raise
        except BaseException:  # Unread responses would be mistaken for those of later requests.
            self.failure = FailedPrecondition("an earlier call in this transaction was interrupted")
            raise

    async def _send(self) -> tuple[wire.Stream, list[_Step]]:
        if self._call.left() <= 0:
            raise DeadlineExceeded("the transaction took longer than its timeout")
        if self._stream is None:
            with self._monitor:
                self._call.may_batch &= sum(step.request.ByteSize() for step in self._queue) <= batched.STEPS_MAX
        opened = None if self._stream else await self._call.open("Transact")
        with self._monitor:
            if opened:
                self._call.addressed(self._queue[0].request.begin).hlc = self._call.nodes.newest
                self._stream = opened
                if self._is_over:
                    opened.close()
            self._check()
            assert self._stream is not None
            steps, self._queue = self._queue, []
            for step in steps:
                self._stream.send(step.request)
                self.is_commit_sent |= step.request.HasField("commit")
            self._call.may_batch &= self._stream.sent <= batched.STEPS_MAX  # for the next attempt
            return self._stream, steps


class _Scan(Generic[T]):
    """Returns one item at a time, so that the attempt knows how far the function has read."""

    def __init__(self, fetch: Callable[[Remainder], Awaitable[Iterator[T]]], remainder: Remainder) -> None:
        self._fetch, self._remainder = fetch, remainder
        self._page: Iterator[T] = iter(())

    async def next(self) -> list[T] | None:
        while (item := next(self._page, None)) is None:
            if self._remainder.is_empty:
                return None
            self._page = await self._fetch(self._remainder)
        return [item]

    def close(self) -> None:
        self._remainder.is_empty, self._page = True, iter(())
