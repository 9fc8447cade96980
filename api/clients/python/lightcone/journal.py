# SPDX-License-Identifier: Apache-2.0
"""What a transaction has sent, and what its function has seen of the responses.

A node adds each page of a scan to the read set. To drop the rows that the function never reached, the requests are replayed on a second
stream, at the same snapshot and with exact limits. That stream may commit only if it returns what the function saw.
"""
import hashlib

from . import lightcone_pb2 as pb

PAGE_ROWS = 1000


class Entry:
    """One request. It keeps only a digest of the rows, so a long scan needs little memory."""

    def __init__(self, request: pb.TransactRequest) -> None:
        self._request = request
        self._digest = hashlib.sha256()
        self._count = 0
        self._end: tuple[bool, bytes] | None = None  # set once the function has asked for more than the page has

    def see_row(self, row: pb.ReadRow | pb.ScanRow) -> None:
        # The version identifies a stored value. The transaction's own writes have none.
        self._digest.update(repr((row.key if isinstance(row, pb.ScanRow) else row.found, row.version or row.value)).encode())
        self._count += 1

    def see_end(self, page: pb.TransactRows) -> None:
        self._end = (page.more, page.resume)

    def is_partly_read(self) -> bool:
        return self._request.HasField("scan") and self._end is None and self._count < (self._request.scan.limit or PAGE_ROWS)

    def narrowed(self) -> pb.TransactRequest:
        """Returns the request to replay. It takes no locks, because the first stream still holds them."""
        if self._request.HasField("get"):
            return pb.TransactRequest(get=pb.TransactGet(keys=self._request.get.keys))
        if not self.is_partly_read():
            return self._request
        request = pb.TransactRequest(scan=self._request.scan)
        request.scan.limit = max(1, self._count)
        return request

    def matches(self, page: pb.TransactRows) -> bool:
        other = Entry(self._request)
        for row in page.rows or page.scanned:
            other.see_row(row)
        return other._digest.digest() == self._digest.digest() and self._end in (None, (page.more, page.resume))
