# SPDX-License-Identifier: Apache-2.0
"""Single gRPC calls at one node. Each failure leaves here as a LightconeError."""
import math
import sys
import threading
from collections.abc import Callable
from typing import Any

import grpc

from . import batched, clock, finalizing, fork, liveness, warn
from . import lightcone_pb2 as pb
from .batch import Batch
from .errors import Cancelled, DeadlineExceeded, FailedPrecondition, InvalidArgument, NotSupported, ResourceExhausted, Unavailable
from .nodes import Link, Nodes
from .page import Page
from .runtime import HEALTH_CHECK, Metadata, TimeLeft, ReadTimeout
from .runtime import Stream as RawStream
from .throttle import SMALL_MAX, Slot

_MESSAGE_MAX = 17 << 20  # A node's gRPC refuses more without a detail, which would look like a lost answer.
_SERVICES = {
    "Data": ["Read", "Scan", "Count", "Commit", "TxnStatus", "Transact", "Watch", "Hello", "Acquire", "Observe",
             "DocGet", "DocWrite", "DocFind", "IndexList", "IndexChange", "IndexVerify"],
    "Outbox": ["Subscribe", "Show", "Tally", "Amend"],
    "Admin": ["KeyspaceCreate", "KeyspaceList", "TopicCreate", "TopicAlter", "TopicDelete", "TopicList", "ClusterStatus", "KeyHistory"],
}
_METHODS = {method: (f"/lightcone.v1.{service}/{method}",
                     getattr(pb, pb.DESCRIPTOR.services_by_name[service].methods_by_name[method].output_type.name).FromString)
            for service, methods in _SERVICES.items() for method in methods} | {"Check": (HEALTH_CHECK, bytes)}
_METHODS["Scan"] = (_METHODS["Scan"][0], Page)
_PROXY_LIMIT = 1 << 20  # nginx's default. Once a response has begun, it resets the stream instead of sending 413.
_FAILURES = (grpc.RpcError, ReadTimeout, ConnectionAbortedError, ValueError)  # Blocking gRPC raises ValueError on a closed channel.

finalizing.protect(getattr(pb, name) for name in pb.DESCRIPTOR.message_types_by_name)


def is_admin(method: str) -> bool:
    return method in _SERVICES["Admin"] and method != "KeyHistory"  # That one reads data, so it goes to a home.


def encode(request: Any) -> bytes:
    """Takes a message or its encoding. Partial serialization skips only the search for required fields."""
    data: bytes = request if type(request) is bytes else request.SerializePartialToString()
    if len(data) > _MESSAGE_MAX:
        error = InvalidArgument(f"the request has {len(data)} bytes; the limit is {_MESSAGE_MAX}")
        error.limit = _MESSAGE_MAX
        raise error
    return data


def _translate(nodes: Nodes, link: Link, method: str, error: Exception) -> Exception:
    code, details = None, "the call was closed"
    if isinstance(error, grpc.RpcError):
        code, details = error.code(), error.details()
        for name, value in error.trailing_metadata() or ():
            if name == "lightcone-error-bin":
                reported = link.error_of(pb.ErrorDetail.FromString(value))
                if reported.reason == "WRONG_CLUSTER":
                    nodes.cluster.foreign.add(link.address)
                if (is_admin(method) or method in ("Amend", "IndexChange", "IndexVerify")) and reported._action == pb.ACTION_GIVE_UP:
                    reported._action = type(reported)._action  # A node cannot know that this package repeats only idempotent changes.
                return reported
    if nodes.closed.is_set():
        return Cancelled("the database is closed")
    if link.abandoned:
        return Unavailable(link.abandoned, address=link.address)
    if code == grpc.StatusCode.UNIMPLEMENTED and method == "Hello":
        return NotSupported(details, address=link.address)
    if batched.TOO_LARGE.search(details or ""):
        return ResourceExhausted("a proxy rejected the request as too large (HTTP status 413); raise its limit, such as nginx's client_max_body_size",
                                 address=link.address)
    if isinstance(error, ReadTimeout) or code == grpc.StatusCode.DEADLINE_EXCEEDED:
        return DeadlineExceeded("the node did not respond in time", address=link.address)
    if isinstance(error, ValueError) and not link.is_closed:
        return error
    return Unavailable(f"the node cannot be reached: {details}", address=link.address)


def _time_left(link: Link, silence: Callable[[], float], limit: float, deadline: float = math.inf) -> TimeLeft:
    """Runs out after `silence` seconds in which no request gets a response, or after `limit` seconds in all.

    Both start over while a large response is arriving. The deadline is fixed.
    """
    began = clock.now()

    def left() -> float:
        since = max(began, link.meter.receiving_at)
        return min(max(since, link.progress_at) + silence(), since + limit, deadline) - clock.now()
    return left


async def unary(nodes: Nodes, link: Link, method: str, request: bytes, timeout: float, metadata: Metadata = (),
                silence: Callable[[], float] | None = None, limit: float = math.inf) -> Any:
    path, decode = _METHODS[method]
    began, time_left = clock.now(), _time_left(link, silence, limit) if silence else None
    try:
        answer = await link.channel.unary(path, request, decode, timeout, metadata + link.metadata + nodes.cluster.metadata, time_left)
    except _FAILURES as error:
        raise _translate(nodes, link, method, error) from None
    finally:
        link.meter.has_delivered = True
    return _accept(nodes, link, answer, began)


async def item(nodes: Nodes, batch: Batch, method: str, request: bytes, timeout: float, silence: Callable[[], float],
               bounds: tuple[float, float], deadline: float) -> Any:
    """Like `unary`, on a Batch stream. `timeout` is for the node. The client's own timeout lies within the bounds."""
    link, began, (name, field) = batch.link, clock.now(), batched.UNARY[method]
    sent = batch.expect(_time_left(link, silence, bounds[1], deadline), bounds[0])
    try:
        # The margin lets the node's verdict arrive in time.
        batch.send(sent.tag, field, request, math.ceil(1000 * timeout - 500 if timeout > 5 else 900 * timeout))
        await batch.pipe.wait(sent)
        answer = batched.response_of(batch, sent, name)
    except BaseException as error:
        batch.drop(sent)
        if isinstance(error, _FAILURES):
            raise _translate(nodes, link, method, error) from None
        raise
    return _accept(nodes, link, answer, began)


def _accept(nodes: Nodes, link: Link, answer: Any, began: float) -> Any:
    link.has_answered, link.progress_at = True, clock.now()
    liveness.answered(nodes, link, link.progress_at - began)
    if header := getattr(answer, "header", None):
        warn.from_node(header.warning)
    return answer


class Stream:
    """A call that streams its answers. Without a `request` it streams its requests too. Closing it releases the link."""

    def __init__(self, nodes: Nodes, link: Link, method: str, request: Any, timeout: float | None, metadata: Metadata, may_batch: bool) -> None:
        self.link = link
        self.is_batched = False  # a scan then has only one page
        self.slot: Slot | None = None  # held until the first response
        self.place: Slot | None = None  # held until `close`
        self._has_responded = False  # to the last `receive`
        self.has_finished = False  # the node responded to a half-close with OK
        self._nodes, self._method = nodes, method
        self._deadline = math.inf if timeout is None else clock.now() + timeout
        self._is_half_closed = False
        self.sent = 0  # bytes
        self._closing = threading.Lock()  # never released, so that only the first `close` has an effect
        path, decode = _METHODS[method]
        try:
            if sys.is_finalizing():  # gRPC would wait forever for its thread to start.
                raise FailedPrecondition("a scan, transaction or stream cannot start while the interpreter is exiting; use atexit instead of __del__")
            data = None if request is None else encode(request)
            nested = self._nest(data, timeout) if may_batch and len(data or b"") <= SMALL_MAX else None
            self._call = nested or link.channel.stream(path, data, decode, timeout, metadata + link.metadata + nodes.cluster.metadata)
        except BaseException as error:
            nodes.give_back(link)
            if isinstance(error, _FAILURES):
                raise _translate(nodes, link, method, error) from None
            raise
        if method == "Watch":
            link.meter.watches.add(id(self))

    def _nest(self, request: bytes | None, timeout: float | None) -> RawStream | None:
        nested: batched.Steps | batched.FirstPage = batched.Steps(timeout) if request is None else batched.FirstPage(timeout)
        if (batch := self.link.batcher.join(self._nodes, self.link, nested, self._nodes.throttles.calls, is_unary=False)) is None:
            return None
        nested.batch, self.is_batched = batch, True
        if request is not None:
            nested.send(request)
        return nested

    def send(self, request: Any) -> None:
        self._call.send(data := encode(request))
        self.sent += len(data)

    def half_close(self) -> None:
        self._is_half_closed = True
        self._call.send(None)

    def buffered(self) -> Any:
        """Returns a transaction's next response if it arrived with the previous one."""
        return self._call.responses.popleft() if isinstance(self._call, batched.Steps) and self._call.responses else None

    async def receive(self, silence: float, limit: float = 0) -> Any:
        """Returns the next message, or None if the stream ends after a half-close.

        Waits for `silence` seconds, or for up to `limit` while other requests on the link get responses.
        """
        self._nodes.runtime.check()
        slot, self.slot, message = self.slot, None, None
        if not slot and self._method == "Transact":  # A transaction that has begun goes ahead of new ones.
            slot = Slot(self._nodes.throttles.steps)
            slot.throttle.try_enter(slot, skips_queue=True)
        deadline = clock.now() + limit if self._method == "Scan" and self.link.meter.watches else self._deadline
        try:
            message = await self._call.receive(_time_left(self.link, lambda: silence, max(silence, limit), deadline))
        except _FAILURES as error:
            failure = _translate(self._nodes, self.link, self._method, error)
            if self.sent > _PROXY_LIMIT and isinstance(failure, Unavailable) and "RST_STREAM" in failure.message:
                failure = Unavailable(f"the stream was reset after {self.sent} bytes; a proxy may limit its size, as nginx's "
                                      "client_max_body_size does", address=self.link.address)
            raise failure from None
        finally:
            self._has_responded, self.link.meter.has_delivered = message is not None, True
            if slot:
                slot.leave(self._has_responded)
        if message is None and not self._is_half_closed:
            raise Unavailable("the node closed the stream", address=self.link.address)
        self.has_finished = message is None
        self.link.answers += 1
        if limit:
            self.link.progress_at = clock.now()
        return message

    def close(self) -> None:
        if not (sys.is_finalizing() or fork.is_unsafe) and self._closing.acquire(blocking=False):
            self._call.cancel()
            self.link.meter.watches.discard(id(self))
            if slot := self.slot:
                slot.leave()
            if self.place:
                self.place.leave(self._has_responded)
            self._nodes.give_back(self.link)
