# SPDX-License-Identifier: Apache-2.0
"""The blocking runtime. Its coroutines never suspend, and background jobs are daemon threads."""
import atexit
import contextlib
import functools
import gc
import inspect
import math
import operator
import queue
import sys
import threading
from collections.abc import Callable, Coroutine
from typing import Any

import grpc
import grpc.experimental.gevent

from . import clock, fork, pipe_threads
from .pipe import Listener, Pipe
from .runtime import HEALTH_CHECK, Decoder, Job, Metadata, Monitor, OnHeaders, TimeLeft, ReadTimeout, T
from .values import check_callable

_GEVENT_POLL = 5.0  # seconds
_READY = grpc.ChannelConnectivity.READY.value[0]


class _CallbackStopped(Exception):
    """Carries a callback's StopIteration, which coroutines would turn into a RuntimeError."""


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine of the core on the calling thread."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    except _CallbackStopped as carrier:
        raise carrier.args[0] from None
    raise AssertionError("a coroutine of the blocking client was suspended")


@functools.cache
def _enable_gevent() -> None:
    grpc.experimental.gevent.init_gevent()
    # gRPC wakes each waiter ten times a second for the sake of signals, but handles one event per turn of gevent's loop. A few hundred
    # waiters then starve all calls. gevent handles signals anyway, and gRPC has no public setting.
    if sys.modules["gevent.monkey"].is_module_patched("threading") and not fork.has_python_handlers():
        setattr(sys.modules.get("grpc._common", grpc), "MAXIMUM_WAIT_TIMEOUT", _GEVENT_POLL)


def _adapt_to_gevent() -> bool:
    """gRPC's threads are greenlets in a patched process. Unless gRPC knows, each of them blocks all others while it polls."""
    if (monkey := sys.modules.get("gevent.monkey")) and any(map(monkey.is_module_patched, ("threading", "socket"))):
        _enable_gevent()
        return True
    return False


# A Condition is entered and left in Python code, where KeyboardInterrupt can leave it locked. This one goes straight to its lock.
_AtomicCondition = type("_AtomicCondition", (threading.Condition,),
                        {name: property(operator.attrgetter(f"_lock.{name}")) for name in ("__enter__", "__exit__")})


def _guard_against_interrupts(channel: Any) -> list[threading.Condition]:
    """gRPC sends while it holds the channel's Condition, so a signal at that time would block all other threads forever."""
    held = gc.get_referents(*gc.get_referents(getattr(channel, "_channel", None)))
    conditions = [it for it in held if type(it) is threading.Condition and hasattr(it, "_lock")]
    for condition in conditions:
        condition.__class__ = _AtomicCondition
    return conditions


class _Monitor(Monitor):
    def __init__(self) -> None:
        super().__init__()
        self._condition = threading.Condition(self._mutex)

    def notify(self) -> None:
        self._condition.notify_all()

    async def until(self, predicate: Callable[[], object], timeout: float = math.inf) -> bool:
        with self:
            return bool(self._condition.wait_for(predicate, None if timeout > threading.TIMEOUT_MAX else timeout))


class _Watchdog:
    """Times out stream reads, for which gRPC has no timeout. One thread serves a channel, and exits when it is idle."""

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._deadlines: dict[_Stream, float] = {}
        self._wake_at: float | None = None  # None: there is no thread

    def arm(self, stream: "_Stream") -> None:
        with self._condition:
            deadline = self._deadlines[stream] = clock.now() + stream.time_left()
            if self._wake_at is None:
                if not sys.is_finalizing():
                    threading.Thread(target=self._run, name="lightcone-watchdog", daemon=True).start()
                self._wake_at = deadline
            elif deadline < self._wake_at:
                self._condition.notify()

    def disarm(self, stream: "_Stream") -> None:
        with self._condition:
            self._deadlines.pop(stream, None)

    def close(self) -> None:
        with self._condition:
            self._deadlines.clear()
            self._condition.notify()

    def _expire(self) -> None:
        for stream, deadline in list(self._deadlines.items()):
            if deadline > clock.now():
                continue
            if (left := stream.time_left()) > 0:
                self._deadlines[stream] = clock.now() + left
            else:
                del self._deadlines[stream]
                stream.has_timed_out = True
                stream.cancel()

    def _run(self) -> None:
        with self._condition:
            while self._deadlines:
                self._wake_at = min(self._deadlines.values())
                self._condition.wait(self._wake_at - clock.now())
                self._expire()
            self._wake_at = None


class _Stream:
    def __init__(self, call: Any, requests: queue.SimpleQueue[bytes | None], watchdog: _Watchdog, on_headers: OnHeaders) -> None:
        self.has_timed_out = False
        self._on_headers: OnHeaders | None = on_headers
        self.time_left: TimeLeft = float
        self._call, self._requests, self._watchdog = fork.protect(call), requests, watchdog

    def send(self, request: bytes | None) -> None:
        self._requests.put(request)

    async def receive(self, time_left: TimeLeft) -> Any:
        self.time_left = time_left
        self._watchdog.arm(self)
        try:
            response = next(self._call, None)
            if self._on_headers and response is not None:
                self._on_headers(self._call.initial_metadata())
                self._on_headers = None
            return response
        except grpc.RpcError:
            if self.has_timed_out:
                raise ReadTimeout from None
            raise
        finally:
            self._watchdog.disarm(self)

    def cancel(self) -> None:
        self._call.cancel()
        self.send(None)


class _HealthCheck:
    def __init__(self, future: Any, on_headers: OnHeaders) -> None:
        self._future, self._on_headers = fork.protect(future), on_headers

    async def wait(self, timeout: float) -> bool:
        with contextlib.suppress(grpc.FutureTimeoutError, grpc.FutureCancelledError):
            self._future.exception(timeout)
        return bool(self._future.done())

    def response(self) -> bytes | None:
        if not self._future.done() or self._future.code() != grpc.StatusCode.OK:
            return None
        self._on_headers(self._future.initial_metadata())
        response: bytes = self._future.result()
        return response

    def cancel(self) -> None:
        self._future.cancel()


class _Channel:
    def __init__(self, channel: Any, has_gevent: bool, on_headers: OnHeaders) -> None:
        self._on_headers = on_headers
        self._conditions = _guard_against_interrupts(channel)
        self.hands_off, self.has_solo_pipes = True, not has_gevent  # gevent polls on other threads in any case.
        self._channel, self._watchdog = fork.protect(channel), _Watchdog()
        self._methods: dict[str, Any] = {}

    async def unary(self, path: str, request: bytes, decode: Decoder, timeout: float, metadata: Metadata, time_left: TimeLeft | None) -> Any:
        if path not in self._methods:
            self._methods[path] = self._channel.unary_unary(path, response_deserializer=decode)
        if time_left is None or sys.is_finalizing():  # A future needs a thread.
            response, call = self._methods[path].with_call(request, timeout=clock.for_grpc(timeout), metadata=metadata)
            self._on_headers(call.initial_metadata())
            return response
        future = fork.protect(self._methods[path].future(request, timeout=clock.for_grpc(timeout), metadata=metadata))
        try:
            # Waiting in `result` wakes the thread ten times a second. Hundreds of them starve the one thread that receives responses.
            pending = threading.Lock()
            pending.acquire()
            future.add_done_callback(lambda _: pending.release())
            is_main = threading.current_thread() is threading.main_thread()  # Not every interrupt ends a wait.
            while (left := time_left()) > 0:
                if pending.acquire(timeout=min(left, 0.1) if is_main else left):
                    response = future.result()
                    self._on_headers(future.initial_metadata())
                    return response
            raise ReadTimeout
        except grpc.FutureCancelledError:
            raise ConnectionAbortedError from None
        finally:
            future.cancel()

    def stream(self, path: str, request: bytes | None, decode: Decoder, timeout: float | None, metadata: Metadata) -> _Stream:
        requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        method = (self._channel.stream_stream if request is None else self._channel.unary_stream)(path, response_deserializer=decode)
        call = method(iter(requests.get, None) if request is None else request, timeout=clock.for_grpc(timeout), metadata=metadata)
        return _Stream(call, requests, self._watchdog, self._on_headers)

    def pipe(self, metadata: Metadata, listener: Listener, is_solo: bool) -> Pipe:
        if not is_solo:
            return pipe_threads.Shared(self._channel, metadata, listener, self._on_headers)
        try:
            return pipe_threads.Solo(self._channel, metadata, listener, self._on_headers)
        except (AttributeError, TypeError) as error:
            self.has_solo_pipes = False
            raise NotImplementedError from error

    def check_health(self, request: bytes, metadata: Metadata) -> _HealthCheck:
        return _HealthCheck(self._channel.unary_unary(HEALTH_CHECK).future(request, metadata=metadata), self._on_headers)

    def is_connected(self) -> bool:
        if sys.is_finalizing():  # Each call begins here. Other threads have been stopped, possibly while they held the channel's lock.
            for condition in self._conditions:
                threading.Condition.__init__(condition)
        try:  # The public API would need a polling thread.
            return bool(self._channel._channel.check_connectivity_state(False) == _READY)
        except AttributeError:
            return True
        except ValueError:  # Another thread has closed it.
            return False

    def close(self) -> None:
        if not sys.is_finalizing():  # With a stream open, gRPC would wait for a thread that no longer runs.
            self._channel.close()
            self._watchdog.close()


class Threads:
    def __init__(self) -> None:
        _adapt_to_gevent()

    def check(self) -> None:
        fork.check()

    def channel(self, target: str, credentials: Any, options: list[Any], on_headers: OnHeaders) -> _Channel:
        has_gevent = _adapt_to_gevent()
        channel = grpc.secure_channel(target, credentials, options) if credentials else grpc.insecure_channel(target, options)
        return _Channel(channel, has_gevent, on_headers)

    def monitor(self) -> Monitor:
        return _Monitor()

    def event(self) -> threading.Event:
        return threading.Event()

    def spawn(self, job: Job, name: str) -> Callable[[], object]:
        threading.Thread(target=lambda: run(job()), name=f"lightcone-{name}", daemon=True).start()
        return lambda: None

    def clean_up(self, job: Job) -> None:
        run(job())

    async def drain(self) -> None:
        """Cleanups have already run inline."""

    def at_exit(self, job: Job) -> Callable[[], object]:
        hook = atexit.register(lambda: run(job()))
        return lambda: atexit.unregister(hook)

    def caller(self) -> Callable[[], bool]:
        thread = threading.current_thread()
        return lambda: thread is not threading.current_thread() and thread.is_alive()

    async def yield_now(self) -> None:
        """Threads are preempted."""

    async def offload(self, function: Callable[[], T]) -> T:
        return function()

    def check_callback(self, function: object, name: str) -> None:
        check_callable(function, name)
        if inspect.iscoroutinefunction(function):
            raise TypeError(f"{name} must be synchronous, not a coroutine function; use lightcone.aio for asyncio")

    async def invoke(self, function: Callable[..., Any], *arguments: object) -> Any:
        try:
            result = function(*arguments)
        except StopIteration as stop:
            raise _CallbackStopped(stop) from stop
        if inspect.iscoroutine(result) or inspect.isgenerator(result):
            result.close()
            raise TypeError("the function must be synchronous, not a coroutine or generator")
        return result
