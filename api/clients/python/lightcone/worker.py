# SPDX-License-Identifier: Apache-2.0
"""The worker loop: concurrent handlers on one subscription, with graceful shutdown."""
import asyncio
import contextlib
import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any

from .effects import Effect
from .errors import Cancelled
from .runtime import Event, Runtime, log
from .subscription import Subscription

_POLL = 0.05  # seconds; neither a signal handler nor the application's event can notify a monitor


class _Signals:
    """Stops all workers of the main thread at the first SIGTERM or SIGINT. A second signal has its usual effect."""

    def __init__(self) -> None:
        self._events: set[Event] = set()
        self._previous: dict[int, Any] = {}

    def _restore(self) -> None:
        while self._previous:
            number, handler = self._previous.popitem()
            if signal.getsignal(number) == self._handle:
                signal.signal(number, handler)

    def _handle(self, number: int, frame: object) -> None:
        previous = self._previous.get(number)
        self._restore()
        for event in self._events:
            event.set()
        if number == signal.SIGTERM and callable(previous):  # The usual SIGINT handlers would abort the shutdown.
            previous(number, frame)

    @contextlib.contextmanager
    def setting(self, event: Event) -> Iterator[None]:
        self._events.add(event)
        for number in (signal.SIGTERM, signal.SIGINT):
            if number not in self._previous and signal.getsignal(number) is not None:
                self._previous[number] = signal.signal(number, self._handle)
        try:
            yield
        finally:
            self._events.discard(event)
            if not self._events:
                self._restore()


_signals = _Signals()


def _log_failure(error: Exception, message: Effect) -> None:
    log.error("the handler failed on delivery %d of %r", message.tries, message, exc_info=error)


class Worker:
    def __init__(self, runtime: Runtime, subscription: Subscription, handler: Callable[[Effect], object],
                 on_error: Callable[[Exception, Effect], object] | None, stop: Event | None) -> None:
        self._runtime, self._subscription, self._handler = runtime, subscription, handler
        self._on_error = _log_failure if on_error is None else on_error
        runtime.check_callback(handler, "the handler")
        runtime.check_callback(self._on_error, "on_error")
        if stop is not None and not hasattr(stop, "is_set"):
            raise TypeError(f"stop must be an Event, not {type(stop).__name__}")
        self._stop = stop or threading.Event()
        self._handles_signals = stop is None and threading.current_thread() is threading.main_thread()
        self._monitor = runtime.monitor()
        self._exits: list[BaseException | None] = []  # one per finished thread or task
        self._is_canceled = False

    async def run(self, concurrency: int) -> None:
        cancels = []
        with contextlib.ExitStack() as stack:
            if self._handles_signals:
                stack.enter_context(_signals.setting(self._stop))
            try:
                for _ in range(concurrency):
                    cancels.append(self._runtime.spawn(self._serve, "worker"))
                while not (self._stop.is_set() or self._exits):
                    await self._monitor.until(lambda: self._exits, _POLL)
                await self._join(len(cancels))
            except BaseException as error:
                self._is_canceled = True
                for cancel in cancels:
                    cancel()
                if not (self._stop.is_set() and isinstance(error, KeyboardInterrupt)):  # A second Ctrl-C does not wait.
                    await self._join(len(cancels))
                raise
            finally:
                await self._subscription.finish()
        if failure := next(filter(None, self._exits), None):
            raise failure

    async def _join(self, count: int) -> None:
        self._subscription.pause()
        await self._monitor.until(lambda: len(self._exits) == count)

    async def _serve(self) -> None:
        failure = None
        try:
            while (message := await self._subscription.take(True, lambda: not self._stop.is_set())) is not None:
                await self._handle(message)
        except BaseException as error:  # `run` raises it.
            failure = error
        with self._monitor:
            self._exits.append(failure)
            self._monitor.notify()

    async def _invoke(self, message: Effect) -> None:
        try:
            await self._runtime.invoke(self._handler, message)
        except asyncio.CancelledError as error:
            await self._runtime.yield_now()  # If all tasks were canceled together, `run` notices now.
            if self._is_canceled:
                raise
            raise Cancelled("the handler awaited something that was canceled") from error

    async def _handle(self, message: Effect) -> None:
        try:
            await self._invoke(message)
        except Exception as error:
            if not message._is_answered:
                message.later(reason=f"{type(error).__name__}: {error}")
            await self._runtime.invoke(self._on_error, error, message)
        else:
            if not message._is_answered:
                message.done()
