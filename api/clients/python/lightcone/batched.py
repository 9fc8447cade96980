# SPDX-License-Identifier: Apache-2.0
"""Reads, commits, collection calls, scans and transactions as items of a Batch stream. To `wire`, they behave like separate gRPC calls."""
import collections
import math
import re
import threading
from typing import Any

import grpc
from google.protobuf.message import DecodeError  # type: ignore[import]

from . import lightcone_pb2 as pb
from .batch import Batch, Item
from .encoding import varint
from .errors import LightconeError, Unavailable
from .page import Page
from .pipe import CLOSED, Status
from .runtime import TimeLeft

STEPS_MAX = 64 << 10  # bytes in an item of a transaction, unless it has only one request
TOO_LARGE = re.compile(r"(?i)http.*status\D{0,8}413\b")
# The fields of BatchItem, whose names TransactRequest shares. All but a commit also set `accepts_parts`.
UNARY = {"Read": ("read", b"\x40\x01\x1a"), "Commit": ("commit", b"\x22"),
         "DocGet": ("doc_get", b"\x40\x01\x4a"), "DocWrite": ("doc_write", b"\x40\x01\x52"), "DocFind": ("doc_find", b"\x40\x01\x5a")}
_SCAN, _TRANSACT = b"\x32", b"\x3a"


class _Failure(grpc.RpcError):  # type: ignore[misc]
    def __init__(self, status: Status) -> None:
        self._status = status

    def code(self) -> grpc.StatusCode:
        return self._status.code

    def details(self) -> str:
        return self._status.details

    def trailing_metadata(self) -> Any:
        return self._status.trailers


def _stop_batching(batch: Batch, reason: str) -> LightconeError:
    batch.link.batcher.is_off = True
    error = Unavailable(f"the node or a proxy rejected a Batch stream: {reason}", address=batch.link.address)
    error._action = pb.ACTION_SAME_NODE
    return error


def response_of(batch: Batch, item: Item, name: str) -> Any:
    reply = item.outcome or CLOSED
    if isinstance(reply, Status):
        # A proxy's 413 may be due to another item, so it does not prove that this one was not applied.
        if reply.code == grpc.StatusCode.UNIMPLEMENTED or TOO_LARGE.search(reply.details):
            raise _stop_batching(batch, reply.details)
        # Canceling discards unread replies, but not the trailers behind them, which claim that an item without a reply was not applied.
        raise _Failure(reply._replace(trailers=()) if reply.code == CLOSED.code else reply)
    if reply.HasField(name):
        return getattr(reply, name)
    if not reply.HasField("error"):
        raise _stop_batching(batch, "the reply does not match the request")
    if name not in ("read", "commit") and (reply.error.status, reply.error.field) == ("INVALID_ARGUMENT", "request"):
        raise _stop_batching(batch, reply.error.message)
    raise batch.link.error_of(reply.error)


class Nested:
    """A stream within a Batch stream. A canceled `receive` loses nothing."""
    batch: Batch  # set once this has joined one

    def __init__(self, timeout: float | None) -> None:
        self._timeout_ms = 0 if timeout is None else math.ceil(1000 * timeout)
        self._requests: list[bytes] = []  # without a response
        self._item: Item | None = None
        self._is_canceled = False
        self._lock = threading.RLock()  # so that no item follows `cancel`

    def send(self, request: bytes | None) -> None:
        assert request is not None
        self._requests.append(request)

    def cancel(self) -> None:
        with self._lock:
            self._is_canceled = True
            try:
                if (item := self._item) is not None:
                    self.batch.drop(item)
                self._abandon()
            finally:
                self.batch.leave(self)

    def _abandon(self) -> None:
        """Notifies the node, if it holds anything for this stream."""

    async def _exchange(self, name: str, field: bytes, request: bytes, time_left: TimeLeft) -> Any:
        with self._lock:
            if self._is_canceled or (self._item is None and self.batch.status is not None):
                raise ConnectionAbortedError
            if (item := self._item) is None:
                item = self._item = self.batch.expect(time_left, time_left())
                self.batch.send(item.tag, field, request, self._timeout_ms)
        await self.batch.pipe.wait(item)
        self._item = None
        return response_of(self.batch, item, name)


class FirstPage(Nested):
    async def receive(self, time_left: TimeLeft) -> Any:
        try:
            return Page(await self._exchange("scan", _SCAN, self._requests[0], time_left))
        except DecodeError:
            raise _stop_batching(self.batch, "the reply is malformed") from None


class Steps(Nested):
    """A transaction. Its requests are sent when a response is needed."""

    def __init__(self, timeout: float | None) -> None:
        super().__init__(timeout)
        self._id = b""  # the encoded field, while the node may have the transaction
        self.responses: collections.deque[pb.TransactResponse] = collections.deque()  # received, but not yet returned

    async def receive(self, time_left: TimeLeft) -> Any:
        if not self.responses:
            self._id = self._id or b"\x08" + varint(next(self.batch.numbers))
            responses = (await self._exchange("transact", _TRANSACT, self._next_item(), time_left)).responses[:]
            if not responses:
                raise _stop_batching(self.batch, "the reply is empty")
            del self._requests[:len(responses)]
            self.responses.extend(responses)
            if responses[-1].HasField("committed"):
                self._id = b""
        return self.responses.popleft()

    def _next_item(self) -> bytes:
        fields, size = [self._id], 0
        for request in self._requests:
            if size and size + len(request) > STEPS_MAX:
                break
            fields += (b"\x12", varint(len(request)), request)
            size += len(request)
        return b"".join(fields)

    def _abandon(self) -> None:
        if self._id and self.batch.status is None:
            self.batch.send(next(self.batch.numbers), _TRANSACT, self._id)
