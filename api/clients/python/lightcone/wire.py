# SPDX-License-Identifier: Apache-2.0
"""Single gRPC calls at one node. Each failure leaves here as a LightconeError."""
import sys
import threading
import time
from typing import Any

import grpc

from . import fork, liveness
from . import lightcone_pb2 as pb
from .errors import Cancelled, DeadlineExceeded, InvalidArgument, NotSupported, Unavailable, from_detail
from .nodes import Link, Nodes
from .runtime import HEALTH_CHECK, Metadata, ReadTimeout

_MESSAGE_MAX = 17 << 20  # A node's gRPC refuses more without a detail, which would look like a lost answer.
_SERVICES = {
    "Data": ["Read", "Scan", "Count", "Commit", "TxnStatus", "Transact", "Watch"],
    "Outbox": ["Subscribe"],
    "Admin": ["KeyspaceCreate", "KeyspaceList", "TopicCreate", "TopicAlter", "TopicDelete", "TopicList"],
}
_METHODS = {method: (f"/lightcone.v1.{service}/{method}", getattr(pb, f"{method}Response").FromString)
            for service, methods in _SERVICES.items() for method in methods}
_FAILURES = (grpc.RpcError, ReadTimeout, ConnectionAbortedError, ValueError)  # Blocking gRPC raises ValueError on a closed channel.


def is_admin(method: str) -> bool:
    return method in _SERVICES["Admin"]


def encode(request: Any) -> bytes:
    data: bytes = request.SerializeToString()
    if len(data) > _MESSAGE_MAX:
        error = InvalidArgument(f"the request has {len(data)} bytes; the limit is {_MESSAGE_MAX}")
        error.limit = _MESSAGE_MAX
        raise error
    return data


def _translate(nodes: Nodes, link: Link, error: Exception) -> Exception:
    code, details = None, "the call was closed"
    if isinstance(error, grpc.RpcError):
        code, details = error.code(), error.details()
        for name, value in error.trailing_metadata() or ():
            if name == "lightcone-error-bin":
                return from_detail(pb.ErrorDetail.FromString(value), link.address)
    if nodes.closed.is_set():
        return Cancelled("the database is closed")
    if link.is_frozen:
        return Unavailable("the node is not responding", address=link.address)
    if isinstance(error, ReadTimeout) or code == grpc.StatusCode.DEADLINE_EXCEEDED:
        return DeadlineExceeded("the node did not respond in time", address=link.address)
    if isinstance(error, ValueError) and not link.is_closed:
        return error
    return Unavailable(f"the node cannot be reached: {details}", address=link.address)


async def greet(nodes: Nodes, link: Link, timeout: float) -> None:
    """Makes sure that the link has carried an answer."""
    if not link.has_answered:
        try:
            await link.channel.unary(HEALTH_CHECK, b"", bytes, timeout, ())
        except _FAILURES as error:
            raise _translate(nodes, link, error) from None
        link.has_answered = True


async def unary(nodes: Nodes, link: Link, method: str, request: bytes, timeout: float, metadata: Metadata) -> Any:
    path, decode = _METHODS[method]
    began = time.monotonic()
    try:
        answer = await link.channel.unary(path, request, decode, timeout, metadata + link.metadata)
    except _FAILURES as error:
        if method in ("Count", *_SERVICES["Admin"]) and isinstance(error, grpc.RpcError) and error.code() == grpc.StatusCode.UNIMPLEMENTED:
            raise NotSupported(f"the node does not support {method}: {error.details()}", address=link.address) from None
        raise _translate(nodes, link, error) from None
    link.has_answered = True
    liveness.answered(nodes, link, time.monotonic() - began)
    return answer


class Stream:
    """A call that streams its answers. Without a `request` it streams its requests too. Closing it releases the link."""

    def __init__(self, nodes: Nodes, link: Link, method: str, request: Any, timeout: float | None, metadata: Metadata) -> None:
        self.link = link
        self.has_finished = False  # the node responded to a half-close with OK
        self._nodes = nodes
        self._is_half_closed = False
        self._closing = threading.Lock()  # never released, so that only the first `close` has an effect
        path, decode = _METHODS[method]
        try:
            self._call = link.channel.stream(path, None if request is None else encode(request), decode, timeout, metadata + link.metadata)
        except BaseException as error:
            nodes.give_back(link)
            if isinstance(error, _FAILURES):
                raise _translate(nodes, link, error) from None
            raise

    def send(self, request: Any) -> None:
        self._call.send(encode(request))

    def half_close(self) -> None:
        self._is_half_closed = True
        self._call.send(None)

    async def receive(self, patience: float) -> Any:
        """Returns the next message, or None if the stream ends after a half-close. Silence for `patience` seconds is an error."""
        self._nodes.runtime.check()
        try:
            message = await self._call.receive(patience)
        except _FAILURES as error:
            raise _translate(self._nodes, self.link, error) from None
        if message is None and not self._is_half_closed:
            raise Unavailable("the node closed the stream", address=self.link.address)
        self.has_finished = message is None
        self.link.answers += 1
        return message

    def close(self) -> None:
        if not (sys.is_finalizing() or fork.is_unsafe) and self._closing.acquire(blocking=False):
            self._call.cancel()
            self._nodes.give_back(self.link)
