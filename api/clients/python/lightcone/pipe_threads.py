# SPDX-License-Identifier: Apache-2.0
"""Batch streams for the blocking runtime.

A round trip on one of gRPC's public streams passes through three other threads, and costs twice as much CPU as a unary call. That pays off
if many callers share it. `Solo` does its I/O on the caller's thread instead, for half the cost of a unary call.
"""
import abc
import collections
import contextlib
import queue
import threading
from collections.abc import Iterator
from typing import Any

import grpc

from . import fork
from .pipe import CLOSED, FINISHED, PATH, Listener, Status, Ticket, status_of, take_message
from .runtime import Metadata, OnHeaders

_CODES = {code.value[0]: code for code in grpc.StatusCode}


class _Pipe(abc.ABC):
    def __init__(self, listener: Listener, on_headers: OnHeaders) -> None:
        self._listener, self._on_headers = listener, on_headers
        self._queued: collections.deque[bytes] = collections.deque()
        self._alarms: queue.SimpleQueue[None] = queue.SimpleQueue()  # Unlike an Event, it is safe in finalizers and signal handlers.
        self._has_ended = False

    def start(self) -> None:
        for target in (self._read, self._keep_time):
            threading.Thread(target=target, name="lightcone-batch", daemon=True).start()

    def fire_timer(self) -> None:
        self._alarms.put(None)

    @abc.abstractmethod
    def cancel(self) -> None: ...

    @abc.abstractmethod
    def _read(self) -> None: ...

    def _keep_time(self) -> None:
        while not self._has_ended:
            with contextlib.suppress(queue.Empty):
                self._alarms.get(timeout=self._listener.on_timer())

    def _end(self, status: Status) -> None:
        self._listener.on_end(status)
        self._has_ended = True
        self.fire_timer()
        self.cancel()


class Shared(_Pipe):
    def __init__(self, channel: Any, metadata: Metadata, listener: Listener, on_headers: OnHeaders) -> None:
        super().__init__(listener, on_headers)
        self._has_more: queue.SimpleQueue[bool] = queue.SimpleQueue()
        self._method, self._metadata = channel.stream_stream(PATH), metadata
        self._call: Any = None  # The reader starts it, because an interrupt during that would wedge the channel.
        self._is_canceled = False

    def send(self, item: bytes) -> None:
        self._queued.append(item)
        self._has_more.put(True)

    async def wait(self, ticket: Ticket) -> None:
        lock = threading.Lock()
        lock.acquire()
        ticket.waiter = lock
        if ticket.outcome is None:
            lock.acquire()

    def wake(self, ticket: Ticket) -> None:
        if ticket.waiter is not None:
            ticket.waiter.release()

    def half_close(self) -> None:
        self._has_more.put(False)

    def cancel(self) -> None:
        self._is_canceled = True
        if self._call is not None:
            self._call.cancel()
        self.half_close()

    def _messages(self) -> Iterator[bytes]:
        while self._has_more.get():
            while self._queued:
                yield take_message(self._queued)

    def _read(self) -> None:
        status = CLOSED
        try:
            self._call = fork.protect(self._method(self._messages(), metadata=self._metadata))
            if self._is_canceled:
                return
            self._on_headers(self._call.initial_metadata())
            for message in self._call:
                self._listener.on_message(message)
            status = FINISHED
        except grpc.RpcError as error:
            status = status_of(error)
        except (ValueError, RuntimeError):  # The channel is closed, or no thread can start.
            pass
        finally:
            self._end(status)


class Solo(_Pipe):
    """Serves one caller at a time, because a timeout or an interrupt can end a wait only by canceling the stream.

    It uses the private API beneath gRPC's blocking unary calls. If that has changed, the constructor raises AttributeError or TypeError.
    """

    def __init__(self, channel: Any, metadata: Metadata, listener: Listener, on_headers: OnHeaders) -> None:
        super().__init__(listener, on_headers)
        core = grpc._cython.cygrpc
        self._sending, self._receiving = core.SendMessageOperation, core.ReceiveMessageOperation
        self._half_closing = core.SendCloseFromClientOperation(0)
        first = [((core.SendInitialMetadataOperation(metadata, 0), core.ReceiveStatusOnClientOperation(0)), "status"),
                 ((core.ReceiveInitialMetadataOperation(0),), "headers")]
        self._closing: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._turn = threading.Lock()  # guards the fields below
        self._due = {"status", "headers"}  # operations in progress; gRPC frees the call after the last one, so polling then would crash
        self._status: Status | None = None
        self._may_read = True
        self._call = channel._channel.segregated_call(0, PATH.encode(), None, None, metadata, None, first)

    def send(self, item: bytes) -> None:
        self._queued.append(item)
        if not self._turn.locked():
            with self._turn:
                try:
                    self._write()
                except BaseException:
                    self._give_up()
                    raise

    async def wait(self, ticket: Ticket) -> None:
        if ticket.outcome is not None:
            return
        with self._turn:
            try:
                while ticket.outcome is None and self._due:
                    self._poll()
            except BaseException:
                self._give_up()
                raise

    def wake(self, ticket: Ticket) -> None:
        if isinstance(ticket.outcome, Status):
            self.cancel()

    def half_close(self) -> None:
        self._closing.put(None)

    def cancel(self) -> None:
        self._call.cancel(CLOSED.code.value[0], CLOSED.details)
        self._closing.put(None)

    def _give_up(self) -> None:
        """After an exception from a signal handler, there is no telling which operations are left."""
        self._due.clear()
        self._end(CLOSED)

    def _begin(self, operation: object, kind: str) -> None:
        if "status" in self._due and self._call.operate((operation,), kind):
            self._due.add(kind)

    def _write(self) -> None:
        if self._queued and "write" not in self._due:
            self._begin(self._sending(take_message(self._queued), 0), "write")

    def _poll(self) -> None:
        self._write()
        if self._may_read and "read" not in self._due:
            self._begin(self._receiving(0), "read")
        event = self._call.next_event()
        self._due.remove(event.tag)
        if event.tag == "read":
            message = event.batch_operations[0].message()
            self._may_read = message is not None
            if self._may_read:
                self._listener.on_message(message)
        elif event.tag == "headers":
            self._on_headers(event.batch_operations[0].initial_metadata())
        elif event.tag == "status":
            status = event.batch_operations[1]
            code = _CODES.get(status.code(), grpc.StatusCode.UNKNOWN)
            self._status = FINISHED if code == FINISHED.code else Status(code, status.details() or "", status.trailing_metadata())
        if self._status is not None and "read" not in self._due:
            self._end(self._status)

    def _read(self) -> None:
        """Reads what remains after the last caller."""
        self._closing.get()
        with self._turn:
            try:
                self._queued.clear()
                while "write" in self._due:
                    self._poll()
                self._begin(self._half_closing, "write")
                while self._due:
                    self._poll()
            finally:
                self._give_up()
