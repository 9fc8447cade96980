# SPDX-License-Identifier: Apache-2.0
"""Reads and scans that return what is reachable."""
import dataclasses
import math
from typing import Any

from . import lightcone_pb2 as pb
from .call import Call
from .expiry import Duration, to_ms
from .row import Row, row_of
from .scan import Pages, Remainder


@dataclasses.dataclass(frozen=True)
class Missing:
    """The key range [start, end) could not be read. It may or may not contain rows. An empty bound is unbounded."""
    start: bytes
    end: bytes
    shard: int  # 0 = unknown
    status: str
    message: str

    def __bool__(self) -> bool:
        """Raises, because `if row:` would take it for either a found or an absent row."""
        raise TypeError(f"the key could not be read; check `isinstance(row, lightcone.Missing)` first ({self.message})")


def _missing(message: pb.MissingRange) -> Missing:
    return Missing(message.start, message.end, message.shard, message.status, message.message)


def partial_fields(call: Call, shard_timeout: Duration) -> dict[str, Any]:
    """Returns the request fields, and lets the call wait for several rounds of requests to shards."""
    call.expect_slow_response()
    return {"partial": True, "shard_timeout_ms": math.ceil(min(to_ms(shard_timeout, "shard_timeout", 1, 5000), call.timeout * 1000 / 3))}


def partial_rows(keys: list[bytes], response: pb.ReadResponse) -> list[Row | Missing | None]:
    ranges = [_missing(message) for message in response.missing]
    return [next(it for it in ranges if it.start <= key < it.end) if row.missing else row_of(key, row) if row.found else None
            for key, row in zip(keys, response.rows)]


class PartialScan(Pages):
    def __init__(self, call: Call, remainder: Remainder, snapshot: dict[str, Any], shard_timeout: Duration) -> None:
        super().__init__(call, remainder, snapshot)
        self._partial = pb.ScanRequest(**partial_fields(call, shard_timeout))

    def _resume(self) -> pb.ScanRequest:
        request = super()._resume()
        request.MergeFrom(self._partial)
        return request

    async def next(self) -> list[Row | Missing] | None:
        if (page := await self._next_page()) is None:
            return None
        if page.response.partial_token:
            self._partial.partial_token = page.response.partial_token
        if page.response.HasField("missing"):
            return [_missing(page.response.missing)]
        return [*page.rows]
