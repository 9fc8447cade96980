# SPDX-License-Identifier: Apache-2.0
"""The asyncio runtime, on grpc.aio.

grpc.aio reports a locally closed call as CancelledError, and can swallow a real cancellation that races with a response.
Each call is therefore awaited in a task of its own, so that CancelledError in the core always means that the caller was canceled.
"""
import asyncio
import collections
import contextlib
import functools
import inspect
import math
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import grpc.aio

from . import clock, fork
from .errors import FailedPrecondition
from .pipe import CLOSED, FINISHED, PATH, Listener, Status, Ticket, status_of, take_message
from .runtime import HEALTH_CHECK, Decoder, Job, Metadata, Monitor, OnHeaders, TimeLeft, ReadTimeout, T
from .values import check_callable

_EXIT_WAIT = 1.0  # seconds for background tasks to notice that the database is closed
_CANCEL_WAIT = 0.01  # gRPC logs an error if a canceled call completes after its loop has closed.
_LATE = 0.05  # A timer this late shows that the loop was blocked.
_GRACE = 0.02  # The replies that arrived meanwhile then get this long to be read.
_SPLIT_MIN = 48  # replies in a message
_tasks: set[asyncio.Task[Any]] = set()  # The event loop keeps only weak references.


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _on_loop(loop: asyncio.AbstractEventLoop, function: Callable[..., object], *arguments: object) -> None:
    """Calls a function on the loop's thread. Acknowledgments and finalizers can come from any thread."""
    if _running_loop() is loop:
        function(*arguments)
    else:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            loop.call_soon_threadsafe(function, *arguments)


def _isolate(awaitable: Awaitable[T]) -> asyncio.Future[T]:
    async def wait() -> T:
        return await awaitable
    task = asyncio.create_task(wait())
    task.add_done_callback(lambda done: done.cancelled() or done.exception())  # Its caller may be gone.
    return task


async def _response(call: Any, on_headers: OnHeaders) -> Any:
    response = await call
    on_headers(await call.initial_metadata())
    return response


async def _responses(call: Any, on_headers: OnHeaders) -> AsyncIterator[Any]:
    has_headers = False
    async for response in call:
        if not has_headers:
            on_headers(await call.initial_metadata())
            has_headers = True
        yield response


def _result(task: asyncio.Future[T]) -> T:
    if task.cancelled():
        raise ConnectionAbortedError
    return task.result()


class _RealTimer:
    """Replaces `loop.call_later` while the loop's clock is mocked."""

    def __init__(self, loop: asyncio.AbstractEventLoop, delay: float, function: Callable[[], object]) -> None:
        self._is_canceled = False
        self._thread = threading.Timer(min(delay, threading.TIMEOUT_MAX), _on_loop, (loop, lambda: self._is_canceled or function()))
        self._thread.daemon = True
        self._thread.start()

    def cancel(self) -> None:
        self._is_canceled = True
        self._thread.cancel()


async def _wait(future: asyncio.Future[Any], timeout: float) -> None:
    """Like `asyncio.wait`, but also times out under a mocked clock."""
    if timeout == math.inf or not clock.is_mocked():
        await asyncio.wait([future], timeout=None if timeout == math.inf else timeout)
        return
    alarm = future.get_loop().create_future()
    timer = _RealTimer(future.get_loop(), timeout, lambda: _resolve(alarm))
    try:
        await asyncio.wait([future, alarm], return_when=asyncio.FIRST_COMPLETED)
    finally:
        timer.cancel()


async def _outlasts(task: asyncio.Future[Any], time_left: TimeLeft) -> bool:
    await _wait(task, time_left())
    while not task.done() and (left := time_left()) > 0:
        await _wait(task, left)
    return not task.done()


class _Monitor(Monitor):
    def __init__(self) -> None:
        super().__init__()
        self._waiters: set[asyncio.Future[None]] = set()

    def notify(self) -> None:
        while self._waiters:
            waiter = self._waiters.pop()
            _on_loop(waiter.get_loop(), waiter.set_result, None)

    async def until(self, predicate: Callable[[], object], timeout: float = math.inf) -> bool:
        deadline = clock.now() + timeout
        while True:
            with self:
                if predicate():
                    return True
                if (left := deadline - clock.now()) <= 0:
                    return False
                waiter = asyncio.get_running_loop().create_future()
                self._waiters.add(waiter)
            try:
                await _wait(waiter, left)
            finally:
                with self._mutex:
                    self._waiters.discard(waiter)


class _Stream:
    """A canceled `receive` loses nothing: the next one continues the same read."""

    def __init__(self, call: Any, requests: asyncio.Queue[bytes | None], on_headers: OnHeaders) -> None:
        self._call, self._requests = call, requests
        self._loop = asyncio.get_running_loop()
        self._responses = _responses(call, on_headers)
        self._read: asyncio.Future[Any] | None = None
        self._time_left: TimeLeft = float

    def send(self, request: bytes | None) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            self._loop.call_soon_threadsafe(self._requests.put_nowait, request)  # One path for all threads preserves the order.

    async def receive(self, time_left: TimeLeft) -> Any:
        if self._read is None:
            self._read, self._time_left = _isolate(anext(self._responses, None)), time_left
        read = self._read
        is_late = await _outlasts(read, self._time_left)
        self._read = None
        if is_late:
            self.cancel()
            raise ReadTimeout
        return _result(read)

    def cancel(self) -> None:
        _on_loop(self._loop, self._call.cancel)
        self.send(None)


def _resolve(*futures: asyncio.Future[None] | None) -> None:
    for future in futures:
        if future is not None and not future.done():
            future.set_result(None)


class _Pipe:
    """The writer runs after the tasks that are ready, so their items share a message."""

    def __init__(self, runtime: "Asyncio", call: Any, listener: Listener, on_headers: OnHeaders) -> None:
        self._runtime, self._call, self._listener, self._on_headers = runtime, call, listener, on_headers
        self._loop = asyncio.get_running_loop()
        self._queued: collections.deque[bytes] = collections.deque()
        self._has_more: asyncio.Future[None] | None = None  # set while the writer is idle
        self._timer: asyncio.TimerHandle | _RealTimer | None = None  # None after the end
        self._answered: list[asyncio.Future[None] | None] = []  # by the current message
        self._is_closing = False

    def start(self) -> None:
        self._runtime.serve(self._read).add_done_callback(lambda _: self._end(CLOSED))
        self._runtime.serve(self._write).add_done_callback(lambda task: task.cancelled() and self._call.cancel())
        self._tick(math.inf)

    def send(self, item: bytes) -> None:
        self._queued.append(item)
        if self._has_more is not None:
            _on_loop(self._loop, self._wake_writer)

    def wait(self, ticket: Ticket) -> asyncio.Future[None]:
        ticket.waiter = waiter = self._loop.create_future()
        if ticket.outcome is not None:
            waiter.set_result(None)
        return waiter

    def wake(self, ticket: Ticket) -> None:
        if isinstance(ticket.outcome, Status):
            _on_loop(self._loop, lambda: _resolve(ticket.waiter))
        else:
            self._answered.append(ticket.waiter)

    def fire_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._set_timer(0)

    def half_close(self) -> None:
        self._is_closing = True
        _on_loop(self._loop, self._wake_writer)

    def cancel(self) -> None:
        _on_loop(self._loop, self._call.cancel)

    def _set_timer(self, pause: float) -> None:
        self._tick_after(pause, clock.now() + pause + _LATE)

    def _tick_after(self, pause: float, late_at: float) -> None:
        tick = functools.partial(self._tick, late_at)
        self._timer = _RealTimer(self._loop, pause, tick) if clock.is_mocked() else self._loop.call_later(pause, tick)

    def _tick(self, late_at: float) -> None:
        if clock.now() > late_at:
            self._tick_after(_GRACE, math.inf)
        else:
            self._set_timer(self._listener.on_timer())

    def _wake_writer(self) -> None:
        _resolve(self._has_more)
        self._has_more = None

    def _wake_callers(self) -> None:
        """The writer runs between the halves of a large group, so the node works on one half's next requests while the other half runs."""
        waiters, self._answered = self._answered, []
        count = len(waiters) if len(waiters) < _SPLIT_MIN else len(waiters) // 2
        _resolve(*waiters[:count])
        if count < len(waiters):
            self._loop.call_soon(_resolve, *waiters[count:])

    def _end(self, status: Status) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            self._listener.on_end(status)
            self.cancel()
            self.half_close()

    async def _write(self) -> None:
        with contextlib.suppress(grpc.RpcError, grpc.aio.BaseError, asyncio.InvalidStateError):  # The reader reports why the call ended.
            while self._queued or not self._is_closing:
                self._has_more = has_more = self._loop.create_future()
                if not self._queued:
                    await has_more
                self._has_more = None
                while self._queued:
                    await self._call.write(take_message(self._queued))
            await self._call.done_writing()

    async def _read(self) -> None:
        try:
            async for message in _responses(self._call, self._on_headers):
                try:
                    self._listener.on_message(message)
                finally:
                    self._wake_callers()
            self._end(FINISHED)
        except grpc.RpcError as error:
            self._end(status_of(error))
        except asyncio.CancelledError:
            self._end(CLOSED)
            await _wait(asyncio.Future(), _CANCEL_WAIT)
            raise


class _HealthCheck:
    def __init__(self, call: Any, on_headers: OnHeaders) -> None:
        self._call, self._task = call, _isolate(_response(call, on_headers))

    async def wait(self, timeout: float) -> bool:
        await _wait(self._task, timeout)
        return self._task.done()

    def response(self) -> Any:
        return self._task.result() if self._task.done() and not self._task.cancelled() and self._task.exception() is None else None

    def cancel(self) -> None:
        self._call.cancel()


class _Channel:
    hands_off = has_solo_pipes = False

    def __init__(self, runtime: "Asyncio", channel: Any, on_headers: OnHeaders) -> None:
        self._runtime, self._channel, self._on_headers = runtime, fork.protect(channel), on_headers
        self._calls: set[Any] = set()  # Closing a grpc.aio channel does not cancel its streams.
        self._is_closed = False

    def _start(self, shape: Any, path: str, request: object, decode: Decoder, **options: object) -> Any:
        if self._is_closed:
            raise ConnectionAbortedError
        call = fork.protect(shape(path, response_deserializer=decode)(request, **options))
        self._calls.add(call)
        call.add_done_callback(self._calls.discard)
        return call

    async def unary(self, path: str, request: bytes, decode: Decoder, timeout: float, metadata: Metadata, time_left: TimeLeft | None) -> Any:
        call = self._start(self._channel.unary_unary, path, request, decode, timeout=clock.for_grpc(timeout), metadata=metadata)
        task = _isolate(_response(call, self._on_headers))
        try:
            if time_left is None:
                await asyncio.wait([task])
            elif await _outlasts(task, time_left):
                raise ReadTimeout
        except (asyncio.CancelledError, ReadTimeout):
            call.cancel()
            raise
        return _result(task)

    def stream(self, path: str, request: bytes | None, decode: Decoder, timeout: float | None, metadata: Metadata) -> _Stream:
        requests: asyncio.Queue[bytes | None] = asyncio.Queue()

        async def queued() -> AsyncIterator[bytes]:
            while (item := await requests.get()) is not None:
                yield item
        shape = self._channel.stream_stream if request is None else self._channel.unary_stream
        call = self._start(shape, path, queued() if request is None else request, decode, timeout=clock.for_grpc(timeout), metadata=metadata)
        return _Stream(call, requests, self._on_headers)

    def pipe(self, metadata: Metadata, listener: Listener, is_solo: bool) -> _Pipe:
        return _Pipe(self._runtime, self._start(self._channel.stream_stream, PATH, None, bytes, metadata=metadata), listener, self._on_headers)

    def check_health(self, request: bytes, metadata: Metadata) -> _HealthCheck:
        return _HealthCheck(self._start(self._channel.unary_unary, HEALTH_CHECK, request, bytes, metadata=metadata), self._on_headers)

    def is_connected(self) -> bool:
        return bool(self._channel.get_state() == grpc.ChannelConnectivity.READY)

    def close(self) -> None:
        self._is_closed = True
        self._runtime.clean_up(self._close)

    async def _close(self) -> None:
        for call in list(self._calls):
            call.cancel()
        await self._channel.close()
        await _wait(asyncio.Future(), _CANCEL_WAIT)


class Asyncio:
    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None  # that of the first call
        self._background: set[asyncio.Task[Any]] = set()
        self._cleanups: set[asyncio.Task[Any]] = set()

    def check(self) -> None:
        fork.check()
        loop = asyncio.get_running_loop()
        self._loop = self._loop or loop
        if loop is not self._loop:
            raise FailedPrecondition("the database belongs to another event loop: connect once per loop")

    def channel(self, target: str, credentials: Any, options: list[Any], on_headers: OnHeaders) -> _Channel:
        fork.connected.add(grpc.aio)  # Its poller thread can outlive all channels.
        channel = grpc.aio.secure_channel(target, credentials, options) if credentials else grpc.aio.insecure_channel(target, options)
        return _Channel(self, channel, on_headers)

    def monitor(self) -> Monitor:
        return _Monitor()

    def event(self) -> asyncio.Event:
        return asyncio.Event()

    def _start(self, job: Job, name: str, group: set[asyncio.Task[Any]]) -> asyncio.Task[Any]:
        self.check()
        task = asyncio.create_task(job(), name=f"lightcone-{name}")
        for tasks in (_tasks, group):
            tasks.add(task)
            task.add_done_callback(tasks.discard)
        return task

    def serve(self, job: Job) -> asyncio.Task[Any]:
        return self._start(job, "batch", self._background)

    def spawn(self, job: Job, name: str) -> Callable[[], object]:
        task = self._start(job, name, self._background)
        return lambda: task.get_loop().call_soon(task.cancel)  # A task that is canceled before its first step skips its `finally`.

    def clean_up(self, job: Job) -> None:
        if self._loop is not None:
            _on_loop(self._loop, self._start, job, "cleanup", self._cleanups)

    async def drain(self) -> None:
        if others := [task for task in self._background if task is not asyncio.current_task()]:
            await _wait(asyncio.gather(*others, return_exceptions=True), _EXIT_WAIT)
        while self._cleanups:
            await asyncio.wait(self._cleanups)

    def at_exit(self, job: Job) -> Callable[[], object]:
        return lambda: None  # asyncio.run cancels the remaining tasks and waits for them.

    def caller(self) -> Callable[[], bool]:
        task = asyncio.current_task()
        return lambda: task is not None and task is not asyncio.current_task() and not task.done()

    async def yield_now(self) -> None:
        await asyncio.sleep(0)

    async def offload(self, function: Callable[[], T]) -> T:
        return await asyncio.to_thread(function)

    def check_callback(self, function: object, name: str) -> None:
        check_callable(function, name)

    async def invoke(self, function: Callable[..., Any], *arguments: object) -> Any:
        result = function(*arguments)
        return await result if inspect.isawaitable(result) else result
