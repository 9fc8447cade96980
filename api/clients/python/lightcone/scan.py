# SPDX-License-Identifier: Apache-2.0
"""Range scans at a single snapshot, with failover."""
from typing import Any

from . import clock
from . import lightcone_pb2 as pb
from .call import Call
from .cursor import Resumable
from .page import Page
from .row import Pair, Row
from .values import Key, expect, range_of, to_int

_SMALL_PAGE_ROWS = 32  # also the ratio between page sizes
_GROW_WITHIN = 1.0  # seconds


class Remainder:
    """The part of a scan that has not been read yet."""

    def __init__(self, prefix: Key, start: Key | None = None, end: Key | None = None, after: Key | None = None, limit: int | None = None,
                 reverse: bool = False) -> None:
        self.reverse = expect(reverse, bool, "reverse")
        self.limit = 0 if limit is None else to_int(limit, "limit", 1, 2**63)  # 0 = none
        bounds = range_of(prefix, start, end, after, reverse)
        self.is_empty = bounds is None
        self.start, self.end = bounds or (b"", b"")

    def advance(self, count: int, page: pb.ScanResponse | pb.TransactRows) -> None:
        self.is_empty = not page.more or 0 < self.limit <= count
        self.limit = max(0, self.limit - count)
        if self.reverse:
            self.end = page.resume
        else:
            self.start = page.resume


class Pages(Resumable):
    def __init__(self, call: Call, remainder: Remainder, snapshot: dict[str, Any]) -> None:
        super().__init__(call, "Scan")
        self.timestamp: int = snapshot.get("at", 0)  # of the snapshot, once it is known
        self._remainder = rest = remainder
        self._request = pb.ScanRequest(keyspace=call.keyspace, start=rest.start, end=rest.end, limit=rest.limit, reverse=rest.reverse,
                                       one_snapshot=True, ends_at_limit=True, **snapshot)
        self._small_pages, self._counted_since = 0, 0.0

    def _resume(self) -> pb.ScanRequest:
        """The node's cursor keeps the scan in its keyspace after a rename."""
        return self._request

    def _shrink(self) -> bool:
        rows = self._request.page_rows
        self._request.page_rows = 1 if rows else _SMALL_PAGE_ROWS
        self._small_pages, self._counted_since = 0, clock.now()
        return rows != 1

    def _grow_if_fast(self) -> None:
        self._small_pages += 1
        if self._small_pages == _SMALL_PAGE_ROWS:
            if clock.now() - self._counted_since < _GROW_WITHIN:
                self._request.page_rows = _SMALL_PAGE_ROWS if self._request.page_rows == 1 else 0
                self._disconnect()
            self._small_pages, self._counted_since = 0, clock.now()

    async def _next_page(self) -> Page | None:
        page: Page | None = None if self._remainder.is_empty else await self._receive()
        if page is None:
            return None
        response, self._call.may_batch = page.response, False
        if (stream := self._stream) is not None and stream.is_batched:
            self._disconnect()
        self.timestamp = self.timestamp or response.header.certificate.timestamp
        self._call.nodes.observe(self.timestamp)
        self._remainder.advance(page.count, response)
        self._request.cursor = response.cursor
        if self._request.page_rows:
            self._grow_if_fast()
        return page


class Scan(Pages):
    async def next(self) -> list[Row] | None:
        page = await self._next_page()
        return None if page is None else page.rows


class PairScan(Pages):
    async def next(self) -> list[list[Pair]] | None:
        if (page := await self._next_page()) is None:
            return None
        return [page.pairs] if page.count else []
