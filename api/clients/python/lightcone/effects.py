# SPDX-License-Identifier: Apache-2.0
"""Deliveries of a topic's effects, and the answers to them."""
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
    """One delivery. It keeps its place in the consumer's room until `done`, `later` or `refuse` is called, by any thread.

    An answer that is lost with its node, or given after the loop has ended, makes the effect come again.
    """

    def __init__(self, topic: str, delivery: pb.WaitingEffect, send: Callable[[pb.Answer], None]) -> None:
        self.topic = topic
        self.key = delivery.effect.key
        self.payload = delivery.effect.payload
        self.headers: dict[str, str] = dict(delivery.effect.headers)
        self.id = delivery.id  # an idempotency key
        self.position = delivery.position  # grows among the effects of one key
        self.timestamp = delivery.timestamp
        self.tries = delivery.tries
        self._send = send

    def __repr__(self) -> str:
        return f"Effect(topic={self.topic!r}, key={self.key!r}, position={self.position!r})"

    def _answer(self, answer: pb.Answer) -> None:
        answer.effect.key, answer.effect.position = self.key, self.position
        self._send(answer)

    def done(self) -> None:
        """Removes the effect. The next one of its key follows."""
        self._answer(pb.Answer(done=True))

    def later(self, seconds: float = 0) -> None:
        """Asks for the effect again after a time; with 0 after one that doubles with each try."""
        self._answer(pb.Answer(later_ms=math.ceil(seconds * 1000)))

    def refuse(self, reason: str) -> None:
        """Acts as `later`, but makes a dead letter after the topic's number of refusals."""
        self._answer(pb.Answer(refused=reason[:256] or "refused"))

    def working(self) -> None:
        """Starts the topic's visibility time anew."""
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
