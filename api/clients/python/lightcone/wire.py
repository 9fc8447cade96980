# SPDX-License-Identifier: Apache-2.0
"""Single gRPC calls at one node. Each failure leaves here as a LightconeError."""
import contextlib
import queue
import threading
import time
from collections.abc import Iterator
from typing import Any

import grpc

from . import lightcone_pb2 as pb
from . import liveness
from .errors import Cancelled, DeadlineExceeded, InvalidArgument, LightconeError, Unavailable, from_detail
from .nodes import Link, Nodes

Metadata = tuple[tuple[str, str], ...]

_MESSAGE_MAX = 17 << 20  # A node's gRPC refuses more without a detail, which would look like a lost answer.
_METHODS: dict[str, tuple[str, Any]] = {
    "Read": ("/lightcone.v1.Data/Read", pb.ReadResponse),
    "Scan": ("/lightcone.v1.Data/Scan", pb.ScanResponse),
    "Commit": ("/lightcone.v1.Data/Commit", pb.CommitResponse),
    "TxnStatus": ("/lightcone.v1.Data/TxnStatus", pb.TxnStatusResponse),
    "Transact": ("/lightcone.v1.Data/Transact", pb.TransactResponse),
    "Watch": ("/lightcone.v1.Data/Watch", pb.WatchResponse),
    "Subscribe": ("/lightcone.v1.Outbox/Subscribe", pb.SubscribeResponse),
}


def encode(request: Any) -> bytes:
    data: bytes = request.SerializeToString()
    if len(data) > _MESSAGE_MAX:
        error = InvalidArgument(f"the request has {len(data)} bytes; the limit is {_MESSAGE_MAX}")
        error.limit = _MESSAGE_MAX
        raise error
    return data


def _silence(link: Link) -> LightconeError:
    return DeadlineExceeded("the node did not respond in time", address=link.address)


def _frozen(link: Link) -> LightconeError:
    return Unavailable("the node is not responding", address=link.address)


@contextlib.contextmanager
def _translated(nodes: Nodes, link: Link) -> Iterator[None]:
    try:
        yield
    except grpc.RpcError as error:
        for name, value in error.trailing_metadata() or ():
            if name == "lightcone-error-bin":
                raise from_detail(pb.ErrorDetail.FromString(value), link.address) from None
        if nodes.closed.is_set():
            raise Cancelled("the database is closed") from None
        if link.is_frozen:
            raise _frozen(link) from None
        if error.code() == grpc.StatusCode.DEADLINE_EXCEEDED:
            raise _silence(link) from None
        raise Unavailable(f"the node cannot be reached: {error.details()}", address=link.address) from None
    except ValueError:  # gRPC raises it on a closed channel.
        if nodes.closed.is_set():
            raise Cancelled("the database is closed") from None
        if link.is_frozen:
            raise _frozen(link) from None
        raise


def greet(nodes: Nodes, link: Link, timeout: float) -> None:
    """Makes sure that the link has carried an answer."""
    if not link.has_answered:
        with _translated(nodes, link):
            link.channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=timeout)
        link.has_answered = True


def unary(nodes: Nodes, link: Link, method: str, request: bytes, timeout: float, metadata: Metadata) -> Any:
    path, kind = _METHODS[method]
    began = time.monotonic()
    with _translated(nodes, link):
        call = link.channel.unary_unary(path, response_deserializer=kind.FromString)
        answer = call(request, timeout=timeout, metadata=metadata + link.metadata)
    link.has_answered = True
    liveness.answered(nodes, link, time.monotonic() - began)
    return answer


class Stream:
    """A call that streams its answers. Without a `request` it streams its requests too. It gives the link back at its end."""

    def __init__(self, nodes: Nodes, link: Link, method: str, request: Any, timeout: float | None, metadata: Metadata) -> None:
        self.link = link
        self._nodes = nodes
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._is_silent = False
        path, kind = _METHODS[method]
        try:
            with _translated(nodes, link):
                shape = link.channel.stream_stream if request is None else link.channel.unary_stream
                requests = iter(self._requests.get, None) if request is None else encode(request)
                self._call = shape(path, response_deserializer=kind.FromString)(requests, timeout=timeout, metadata=metadata + link.metadata)
        except BaseException:
            nodes.give_back(link)
            raise

    def send(self, request: Any) -> None:
        self._requests.put(encode(request))

    def half_close(self) -> None:
        self._requests.put(None)

    def receive(self, patience: float) -> Any:
        """Returns the next message. The end of the stream, and a silence of `patience` seconds, are errors."""
        alarm = threading.Timer(patience, self._give_up)
        alarm.daemon = True
        alarm.start()
        try:
            with _translated(self._nodes, self.link):
                message = next(self._call, None)
        except Unavailable:
            if self._is_silent:
                raise _silence(self.link) from None
            raise
        finally:
            alarm.cancel()
        if message is None:
            raise Unavailable("the node closed the stream", address=self.link.address)
        self.link.answers += 1
        return message

    def _give_up(self) -> None:
        self._is_silent = True
        self._call.cancel()

    def close(self) -> None:
        self._call.cancel()
        self.half_close()
        self._nodes.give_back(self.link)
