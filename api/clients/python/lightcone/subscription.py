# SPDX-License-Identifier: Apache-2.0
"""Drives a consumer's `Leases` over Outbox.Subscribe. One background job reads the stream, and another renews the leases."""
import asyncio
import contextlib
import math
from collections.abc import Callable

from . import clock, fork, wire
from . import lightcone_pb2 as pb
from .call import HEARTBEAT, Call, may_repeat
from .effects import Effect
from .errors import LightconeError
from .leases import Leases
from .runtime import log

_ANSWERS_MAX = 1000  # per request
_FLUSH_WAIT = 30.0  # seconds that closing waits for the application's answers
_LEAVE_WAIT = 5.0  # the same, if there are none
_HEARTBEAT_MS = 2000  # A request is sent twice as often.
_RETRY_PAUSE = 0.25
_FLUSH_TURNS = 8  # of the event loop, for grpc.aio to finish one write and start the next


class Subscription:
    def __init__(self, call: Call, topic: str, room: int, keepalive: float) -> None:
        self._call, self._topic, self._room = call, topic, room
        self._runtime = call.nodes.runtime
        self._monitor = self._runtime.monitor()
        self._leases = Leases(keepalive)
        self._stream: wire.Stream | None = None  # set while answers can be sent
        self._error: LightconeError | None = None  # cleared when a node responds again
        self._current: tuple[Effect, Callable[[], bool]] | None = None  # the loop's message, and Runtime.caller() of the loop
        self._has_connected = False
        self._is_reading = False
        self._is_paused = False  # the application gets no more messages
        self._is_leaving = False
        self._leave_by = math.inf

    # --- The application ---

    async def take(self, outlasts_outages: bool = False, may_start: Callable[[], bool] = lambda: True) -> Effect | None:
        """Returns the next message, or None once the subscription is paused. Cancellation loses no message."""
        def has_failed() -> bool:
            return self._error is not None and not (outlasts_outages and self._has_connected and may_repeat(self._error))
        self._start()
        for _ in range(_FLUSH_TURNS):  # Answers and renewals go out before the next job can block the loop.
            await self._runtime.yield_now()
        while True:
            with self._monitor:
                if self._error is not None and has_failed():
                    error, self._error = self._error, None
                    raise error
                if self._is_paused or not may_start():
                    return None
                if self._leases.prefetched:
                    return self._leases.take(clock.now())
            await self._monitor.until(lambda: self._leases.prefetched or self._is_paused or has_failed())

    async def next(self) -> Effect | None:
        """Like `take`, for a loop that processes one message at a time."""
        self.move_on()
        try:
            message = await self.take()
        except LightconeError:
            await self.finish()
            raise
        if message is None:
            await self.finish()
        else:
            self._current = message, self._runtime.caller()
        return message

    def move_on(self) -> None:
        """Notes that the loop is no longer processing its message."""
        if (current := self._current) and not fork.is_unsafe:
            with self._monitor:
                self._current = None
                self._leases.abandon(current[0], clock.now())
                if self._is_paused:
                    self.leave()

    def _answer(self, message: Effect, answer: pb.Answer) -> None:
        with self._monitor:
            self._leases.answer(message, answer, clock.now())
            if self._is_paused and self._current and not self._leases.is_running(self._current[0]):
                self.leave()
            self._flush()
            if self._is_reading or answer.working:
                return
            self._is_reading = True
        self._runtime.clean_up(self._send_late_answers)

    def pause(self) -> None:
        with self._monitor:
            self._is_paused = True
            self._monitor.notify()

    def leave(self) -> None:
        """Returns all held messages and starts to unsubscribe."""
        if fork.is_unsafe:
            return
        with self._monitor:
            if not self._is_leaving:
                self._is_leaving, self._error = True, None
                self._leave_by = clock.now() + min(self._call.timeout, _FLUSH_WAIT)
                self.pause()
                self._flush()

    async def finish(self) -> None:
        """Unsubscribes, and waits until the answers are confirmed."""
        if fork.is_unsafe:
            return
        self.leave()
        if not await self._monitor.until(lambda: not self._is_reading, min(_LEAVE_WAIT, self._leave_by - clock.now())):
            await self._monitor.until(lambda: not (self._is_reading and self._leases.unconfirmed()), self._leave_by - clock.now())

    async def close(self) -> None:
        """Stops the loop. If another thread or task is processing a message, that message stays alive until it is finished."""
        if fork.is_unsafe:
            return
        with self._monitor:
            self.pause()
            if self._current and self._leases.is_running(self._current[0]) and self._current[1]():
                return
        await self.finish()

    # --- The background jobs ---

    def _start(self) -> None:
        self._runtime.check()
        with self._monitor:
            if not (self._is_reading or self._is_paused):
                self._is_reading = True
                self._call.nodes.subscriptions.add(self)
                self._runtime.spawn(self._run, "consumer")
                self._runtime.spawn(self._keep_alive, "keepalive")

    def _flush(self) -> None:
        if self._is_leaving:
            self._leases.release_all()
        if (stream := self._stream) is None:
            return
        while answers := self._leases.outgoing(_ANSWERS_MAX):
            stream.send(pb.SubscribeRequest(answers=answers))
        if self._is_leaving:
            stream.send(pb.SubscribeRequest(received=self._leases.received))
            stream.half_close()
            self._stream = None

    def renew(self) -> None:
        with self._monitor:
            self._leases.renew(clock.now())
            self._flush()

    async def _keep_alive(self) -> None:
        renewed_at = clock.now()
        while not self._is_leaving:
            visibility = self._leases.visibility
            left = min(renewed_at + visibility / 3 - clock.now(), _HEARTBEAT_MS / 2000)
            has_changed = await self._monitor.until(lambda: self._is_leaving or self._leases.visibility != visibility, left)
            with self._monitor:
                if has_changed or clock.now() >= renewed_at + visibility / 3:
                    renewed_at = clock.now()
                    self.renew()
                if self._stream is not None:
                    self._stream.send(pb.SubscribeRequest())

    async def _run(self) -> None:
        unregister = self._runtime.at_exit(self.finish)
        try:
            await self._read(self._call)
        finally:
            unregister()
            self._call.nodes.subscriptions.discard(self)

    async def _send_late_answers(self) -> None:
        """Uses a connection of its own, because the database may be closed."""
        self._leave_by = clock.now() + min(self._call.timeout, _FLUSH_WAIT)
        with contextlib.closing(self._call.nodes.clone()) as nodes:
            await self._read(Call(nodes, self._call.keyspace, self._call.timeout, None))

    async def _read(self, call: Call) -> None:
        try:
            try:
                await self._reconnect(call)
            except asyncio.CancelledError:  # The event loop is shutting down, and waits for this task.
                self.leave()
                await self._reconnect(call)
                raise
        except LightconeError as error:
            self._give_up(None if call.nodes.closed.is_set() else error)
        except (Exception, KeyboardInterrupt) as error:
            self._give_up(LightconeError(f"the consumer failed: {error!r}"))
            raise

    def _give_up(self, error: LightconeError | None) -> None:
        with self._monitor:
            if count := self._leases.unconfirmed():
                log.warning("%d acknowledgments on topic %s were not confirmed, so their messages may be redelivered: %s",
                            count, self._topic, error or "the consumer is closed")
            if not self._is_leaving:
                self.leave()
                self._error = error
            self._is_reading = False
            self._monitor.notify()

    async def _reconnect(self, call: Call) -> None:
        call.renew()
        while True:
            with self._monitor:
                if self._is_leaving and (not self._leases.unconfirmed() or clock.now() >= self._leave_by):
                    return self._give_up(None)
            try:
                await self._subscribe(call)
            except LightconeError as error:
                await self._recover(call, error)

    async def _recover(self, call: Call, error: LightconeError) -> None:
        """Keeps trying after the timeout: the outage may be over before the application asks for its next message."""
        try:
            await call.recover(error)
        except LightconeError as final:
            if not may_repeat(final):
                raise
            with self._monitor:
                if not self._is_leaving:
                    log.warning("the consumer of topic %s is disconnected: %s", self._topic, final)
                    self._error = final
                    self._monitor.notify()
            await call.nodes.closed.wait(_RETRY_PAUSE)
            call.renew()

    async def _subscribe(self, call: Call) -> None:
        with contextlib.closing(await call.open("Subscribe")) as stream:
            try:
                with self._monitor:
                    self._leases.on_connect(clock.now())
                    answers = self._leases.outgoing(_ANSWERS_MAX)
                    stream.send(call.addressed(pb.SubscribeRequest(keyspace=call.keyspace, topic=self._topic, confirm=True, answers=answers,
                                                                   room=1 if self._is_leaving else self._room, heartbeat_ms=_HEARTBEAT_MS)))
                    self._stream = stream
                    self._flush()
                while (response := await stream.receive(call.attempt_timeout() + HEARTBEAT)) is not None:
                    self._on_response(response)
                    call.renew()
            finally:
                with self._monitor:
                    self._stream = None
                    self._leases.on_end(stream.has_finished)

    def _on_response(self, response: pb.SubscribeResponse) -> None:
        with self._monitor:
            self._has_connected, self._error = True, None
            self._leases.on_response(response)
            if not self._is_leaving:  # Otherwise the node takes them back.
                for delivery in response.effects:
                    self._leases.on_delivery(Effect(self._topic, delivery, self._answer), clock.now())
                self._flush()
            self._monitor.notify()
