# SPDX-License-Identifier: Apache-2.0
"""The worker loop: concurrent handlers on one subscription, with graceful shutdown."""
import asyncio
import contextlib
import dataclasses
import functools
import inspect
import signal
import threading
from collections.abc import Callable, Iterator
from typing import Any

from . import clock
from .effects import Effect
from .errors import Cancelled, DeadlineExceeded, ResourceExhausted
from .runtime import Event, Runtime, log
from .subscription import Subscription

_POLL = 0.05  # seconds; neither a signal handler nor the application's event can notify a monitor
_OVERDUE_MAX = 100  # handlers that have lost their slots and are still running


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


@dataclasses.dataclass(eq=False)
class _Slot:
    """A thread or task that runs one handler at a time."""
    cancel: Callable[[], object] = object
    message: Effect | None = None
    has_started: bool = False  # A task that is canceled before its first step never runs.
    is_interrupted: bool = False  # so the handler may return without having finished

    def interrupt(self) -> None:
        self.is_interrupted = bool(self.cancel())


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
        self._slots: set[_Slot] = set()
        self._overdue: set[_Slot] = set()  # replaced, but still running
        self._exits: list[BaseException | None] = []  # one per finished slot
        self._is_canceled = False

    async def run(self, concurrency: int) -> None:
        with contextlib.ExitStack() as stack:
            if self._handles_signals:
                stack.enter_context(_signals.setting(self._stop))
            try:
                for _ in range(concurrency):
                    self._add_slot()
                await self._supervise(lambda: self._stop.is_set() or self._exits)
                await self._join()
            except BaseException as error:
                self._is_canceled = True
                for slot in self._slots.copy():
                    slot.interrupt()
                if not (self._stop.is_set() and isinstance(error, KeyboardInterrupt)):  # A second Ctrl-C does not wait.
                    await self._join()
                raise
            finally:
                await self._subscription.finish()
        if failure := next(filter(None, self._exits), None):
            raise failure

    def _add_slot(self, overdue: Effect | None = None) -> None:
        with self._monitor:
            slot = _Slot()
            slot.cancel = self._runtime.spawn(functools.partial(self._serve, slot, overdue), "worker")
            self._slots.add(slot)

    async def _join(self) -> None:
        self._subscription.pause()
        await self._supervise(lambda: all(self._is_canceled and not slot.has_started for slot in self._slots))

    async def _supervise(self, is_done: Callable[[], object]) -> None:
        while not await self._monitor.until(is_done, _POLL):
            with self._monitor:
                now = clock.now()
                for slot in [slot for slot in self._slots if slot.message and now >= slot.message._due]:
                    self._replace(slot)

    def _replace(self, slot: _Slot) -> None:
        self._slots.remove(slot)
        self._overdue.add(slot)
        self._subscription.renew()  # gives up the message
        slot.interrupt()
        self._add_slot(slot.message)

    async def _report(self, overdue: Effect) -> None:
        error = DeadlineExceeded("the handler is overdue and has lost its slot; for long jobs, raise keepalive or call working()", key=overdue.key)
        await self._runtime.invoke(self._on_error, error, overdue)
        if not await self._monitor.until(lambda: len(self._overdue) <= _OVERDUE_MAX, 1):  # Canceled tasks need a moment.
            raise ResourceExhausted(f"the worker cannot go on: more than {_OVERDUE_MAX} overdue handlers are still running")

    async def _serve(self, slot: _Slot, overdue: Effect | None) -> None:
        failure, slot.has_started = None, True
        try:
            if overdue is not None:
                await self._report(overdue)
            while (message := await self._subscription.take(True, lambda: not self._stop.is_set())) is not None:
                slot.message = message
                await self._handle(slot, message)
                with self._monitor:
                    slot.message = None
                    if slot in self._overdue:
                        break
        except BaseException as error:  # `run` raises it.
            failure = error
        with self._monitor:
            if slot in self._slots or isinstance(failure, Exception):
                self._exits.append(failure)
            self._slots.discard(slot)
            self._overdue.discard(slot)
            self._monitor.notify()

    async def _invoke(self, slot: _Slot, message: Effect) -> None:
        try:
            result = await self._runtime.invoke(self._handler, message)
        except asyncio.CancelledError as error:
            await self._runtime.yield_now()  # If all tasks were canceled together, `run` notices now.
            if self._is_canceled or slot in self._overdue:
                raise
            raise Cancelled("the handler awaited something that was canceled") from error
        if inspect.iscoroutine(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError(f"the handler returned {result!r} instead of running it; await it or iterate over it")

    async def _handle(self, slot: _Slot, message: Effect) -> None:
        try:
            await self._invoke(slot, message)
        except Exception as error:
            if not (message._is_answered or slot in self._overdue):
                message.later(reason=f"{type(error).__name__}: {error}")
            await self._runtime.invoke(self._on_error, error, message)
        else:
            if not (message._is_answered or slot.is_interrupted):
                message.done()
