# SPDX-License-Identifier: Apache-2.0
"""The I/O interface of the client's core, which is written once, as coroutines.

`runtime_asyncio` suspends these coroutines. `runtime_threads` blocks inside them instead, so it needs no event loop.
"""
import abc
import logging
import math
import operator
import threading
from collections.abc import Callable, Coroutine, Iterable
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from . import fork
from .pipe import Listener, Pipe

T = TypeVar("T")
Job = Callable[[], Coroutine[Any, Any, object]]
Metadata = tuple[tuple[str, str], ...]
Headers = Iterable[tuple[str, str]] | None  # of a response
OnHeaders = Callable[[Headers], None]
Decoder = Callable[[bytes], Any]
TimeLeft = Callable[[], float]  # returns the seconds left to wait, which can grow

HEALTH_CHECK = "/grpc.health.v1.Health/Check"
NOT_SERVING = b"\x08\x02"  # its response
log = logging.getLogger("lightcone")


class ReadTimeout(Exception):
    """Not TimeoutError, which an application's signal handler may raise during a call."""


class Event(Protocol):
    """A threading.Event or an asyncio.Event."""

    def is_set(self) -> bool: ...

    def set(self) -> None: ...


class Monitor(abc.ABC):
    """A reentrant mutex with a condition variable. Never await while holding it."""

    def __init__(self) -> None:
        self._mutex = threading.RLock()

    if TYPE_CHECKING:
        def __enter__(self) -> object: ...

        def __exit__(self, *error: object) -> None: ...
    else:  # `with` gets the mutex's own methods. In Python code, KeyboardInterrupt could leave it locked.
        @property
        def __enter__(self) -> Callable[[], object]:
            fork.check()  # The thread that held the mutex may not exist in a child.
            return self._mutex.acquire

        __exit__ = property(operator.attrgetter("_mutex.__exit__"))

    @abc.abstractmethod
    def notify(self) -> None:
        """Wakes all waiters. The caller holds the mutex."""

    @abc.abstractmethod
    async def until(self, predicate: Callable[[], object], timeout: float = math.inf) -> bool:
        """Evaluates the predicate under the mutex until it is true. Returns False on timeout."""


class Flag:
    """An event that the core can wait for."""

    def __init__(self, monitor: Monitor) -> None:
        self._monitor, self._is_set = monitor, False

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        with self._monitor:
            self._is_set = True
            self._monitor.notify()

    async def wait(self, timeout: float) -> bool:
        return await self._monitor.until(self.is_set, timeout)


class Stream(Protocol):
    def send(self, request: bytes | None) -> None:
        """Queues a request. None half-closes the stream."""

    async def receive(self, time_left: TimeLeft) -> Any:
        """Returns the next response, or None at the end. A timeout cancels the stream and raises ReadTimeout."""

    def cancel(self) -> None: ...


class HealthCheck(Protocol):
    async def wait(self, timeout: float) -> bool:
        """Returns whether the check has finished."""

    def response(self) -> bytes | None:
        """Returns None while the check is pending, or if it failed."""

    def cancel(self) -> None: ...


class Channel(Protocol):
    """Calls raise grpc.RpcError or, once the channel or stream is closed locally, possibly ConnectionAbortedError."""
    hands_off: bool  # a shared pipe involves other threads, so it is slower than a unary call unless many callers use it
    has_solo_pipes: bool

    async def unary(self, path: str, request: bytes, decode: Decoder, timeout: float, metadata: Metadata, time_left: TimeLeft | None) -> Any:
        """Raises ReadTimeout if `time_left` runs out before the timeout."""

    def stream(self, path: str, request: bytes | None, decode: Decoder, timeout: float | None, metadata: Metadata) -> Stream:
        """Opens a server stream or, without a request, a bidirectional one."""

    def pipe(self, metadata: Metadata, listener: Listener, is_solo: bool) -> Pipe:
        """Opens a Batch stream. Raises NotImplementedError if solo pipes turn out to be unavailable."""

    def check_health(self, request: bytes, metadata: Metadata) -> HealthCheck: ...

    def is_connected(self) -> bool: ...

    def close(self) -> None: ...


class Runtime(Protocol):
    def check(self) -> None:
        """Raises an error if the caller is in the wrong process or event loop."""

    def channel(self, target: str, credentials: Any, options: list[Any], on_headers: OnHeaders) -> Channel:
        """The channel reports the headers of each call before its first response."""

    def monitor(self) -> Monitor: ...

    def event(self) -> Any:
        """Returns an Event for the application."""

    def spawn(self, job: Job, name: str) -> Callable[[], object]:
        """Starts a thread or task. Returns a function that cancels it, if it is a task."""

    def clean_up(self, job: Job) -> None:
        """Runs a job that must survive the caller's cancellation: inline, or as a task that `drain` waits for."""

    async def drain(self) -> None: ...

    def at_exit(self, job: Job) -> Callable[[], object]:
        """Runs a job before background threads die with the process. Returns a function that unregisters it."""

    def caller(self) -> Callable[[], bool]:
        """Returns a function that is true if it is called from another thread or task while this one is alive."""

    async def yield_now(self) -> None:
        """Lets other ready tasks run."""

    async def offload(self, function: Callable[[], T]) -> T:
        """Calls a function that blocks."""

    def check_callback(self, function: object, name: str) -> None:
        """Raises TypeError unless `invoke` can run the function."""

    async def invoke(self, function: Callable[..., Any], *arguments: object) -> Any:
        """Runs an application callback to completion."""
