# SPDX-License-Identifier: Apache-2.0
"""The I/O interface of a Batch stream. Each runtime has its own way to write, read, wait and keep time at little cost per request."""
import collections
from collections.abc import Awaitable
from typing import Any, NamedTuple, Protocol

import grpc

PATH = "/lightcone.v1.Data/Batch"
_ITEMS_MAX = 4096  # per message
_BYTES_MAX = 256 << 10  # A larger item is sent alone.


class Status(NamedTuple):
    """Why an item gets no reply."""
    code: grpc.StatusCode
    details: str
    trailers: Any = ()


CLOSED = Status(grpc.StatusCode.CANCELLED, "the call was closed")
FINISHED = Status(grpc.StatusCode.OK, "it closed the stream")
TIMED_OUT = Status(grpc.StatusCode.DEADLINE_EXCEEDED, "")


class Ticket:
    outcome: Any = None  # a BatchReply or a Status; set once
    waiter: Any = None  # belongs to the pipe


class Listener(Protocol):
    def on_message(self, message: bytes) -> None: ...

    def on_timer(self) -> float:
        """Returns the seconds until the next call."""

    def on_end(self, status: Status) -> None:
        """Only the first call counts."""


class Pipe(Protocol):
    """These methods also work after the end. Finalizers call `send`, `wake`, `half_close` and `cancel` from any thread."""

    def start(self) -> None:
        """Begins to call the listener."""

    def send(self, item: bytes) -> None:
        """Queues a BatchRequest with one item."""

    def wait(self, ticket: Ticket) -> Awaitable[None]:
        """Completes when the ticket has an outcome."""

    def wake(self, ticket: Ticket) -> None:
        """Reports that it has one."""

    def fire_timer(self) -> None: ...

    def half_close(self) -> None: ...

    def cancel(self) -> None: ...


def status_of(error: Any) -> Status:
    return Status(error.code(), error.details() or "", error.trailing_metadata())


def take_message(queued: collections.deque[bytes]) -> bytes:
    """Protobuf merges concatenated messages."""
    items = [queued.popleft()]
    size = len(items[0])
    while queued and len(items) < _ITEMS_MAX and (size := size + len(queued[0])) <= _BYTES_MAX:
        items.append(queued.popleft())
    return b"".join(items)
