# SPDX-License-Identifier: Apache-2.0
"""Outbox message delivery and acknowledgment."""
import contextlib
import math
import sys
import time
from collections.abc import Callable, Generator

from . import lightcone_pb2 as pb
from . import wire
from .call import HEARTBEAT, Call
from .errors import LightconeError


class Effect:
    """An outbox message. It counts toward the prefetch limit until any thread calls `done`, `later` or `refuse`.

    It is redelivered if the acknowledgment is lost in a node failure or sent after the loop exits.
    """

    def __init__(self, topic: str, delivery: pb.WaitingEffect, send: Callable[[pb.Answer], None]) -> None:
        self.topic = topic
        self.key = delivery.effect.key
        self.payload = delivery.effect.payload
        self.headers: dict[str, str] = dict(delivery.effect.headers)
        self.id = delivery.id  # an idempotency key
        self.position = delivery.position  # increases with each message of a key
        self.timestamp = delivery.timestamp
        self.tries = delivery.tries
        self._send = send

    def __repr__(self) -> str:
        return f"Effect(topic={self.topic!r}, key={self.key!r}, position={self.position!r})"

    def _answer(self, answer: pb.Answer) -> None:
        answer.effect.key, answer.effect.position = self.key, self.position
        self._send(answer)

    def done(self) -> None:
        """Acknowledges and removes the message, unblocking its key."""
        self._answer(pb.Answer(done=True))

    def later(self, seconds: float = 0) -> None:
        """Requests redelivery after a delay; 0 uses exponential backoff."""
        self._answer(pb.Answer(later_ms=math.ceil(seconds * 1000)))

    def refuse(self, reason: str) -> None:
        """Like `later`, but dead-letters the message at the topic's rejection limit."""
        self._answer(pb.Answer(refused=reason[:256] or "refused"))

    def working(self) -> None:
        """Restarts the visibility timeout."""
        self._answer(pb.Answer(working=True))


def _leave(stream: wire.Stream, patience: float) -> None:
    """Waits until the node has taken all answers, which it tells by ending the stream."""
    stream.half_close()
    end = time.monotonic() + patience
    with contextlib.suppress(LightconeError):
        while not sys.is_finalizing() and time.monotonic() < end:  # An interpreter that ends starts no thread.
            stream.receive(end - time.monotonic())


def deliveries(call: Call, topic: str, room: int) -> Generator[Effect, None, None]:
    stream: wire.Stream | None = None  # Answers go to the present one: they name an effect, not a delivery.

    def send(answer: pb.Answer) -> None:
        if (present := stream) is not None:
            present.send(pb.SubscribeRequest(answers=[answer]))

    call.renew()
    while not call.nodes.closed.is_set():
        try:
            with contextlib.closing(call.open("Subscribe")) as opened:
                opened.send(pb.SubscribeRequest(keyspace=call.keyspace, topic=topic, room=room))
                stream = opened
                try:
                    while True:
                        for delivery in opened.receive(call.patience() + HEARTBEAT).effects:
                            yield Effect(topic, delivery, send)
                            if call.nodes.closed.is_set():
                                return
                        call.renew()
                except GeneratorExit:
                    call.renew()
                    _leave(opened, call.patience() + HEARTBEAT)
                    raise
                finally:
                    stream = None
        except LightconeError as error:
            if not call.nodes.closed.is_set():
                call.recover(error)
