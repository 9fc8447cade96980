# SPDX-License-Identifier: Apache-2.0
"""Outbox messages."""
import math
from collections.abc import Callable

from . import bypass
from . import lightcone_pb2 as pb
from .expiry import Duration, to_ms
from .values import expect


def to_reason(text: str) -> str:
    return expect(text, str, "the reason").encode(errors="replace")[:256].decode(errors="ignore")


class Effect:
    """An outbox message. It counts toward the prefetch limit until any thread calls `done`, `later` or `refuse`.

    These calls queue a response, which is resent until a node confirms it. Closing the consumer or the database waits for that.
    """

    def __init__(self, topic: str, delivery: pb.WaitingEffect, answer: Callable[["Effect", pb.Answer], None]) -> None:
        self.topic = topic
        self.key = delivery.effect.key
        self.payload = delivery.effect.payload
        self.headers: dict[str, str] = dict(delivery.effect.headers)
        self.id = delivery.id  # an idempotency key
        self.position = delivery.position  # increases with each message of a key
        self.timestamp = delivery.timestamp  # of the commit that emitted the message
        self.tries = delivery.tries  # the number of this delivery attempt, from 1
        self._send = answer
        self._is_answered = False
        self._due = math.inf  # when its handler is overdue, even if it has answered

    def __repr__(self) -> str:
        return f"Effect(topic={self.topic!r}, key={self.key!r}, position={self.position!r})"

    def _answer(self, answer: pb.Answer) -> None:
        self._is_answered = True
        self._send(self, answer)

    def done(self) -> None:
        """Acknowledges and removes the message, unblocking its key."""
        bypass.check("use txn.consume(message)")
        self._answer(pb.Answer(done=True))

    def later(self, seconds: Duration = 0, *, reason: str = "") -> None:
        """Requests redelivery after a delay; 0 uses exponential backoff."""
        self._answer(pb.Answer(later_ms=to_ms(seconds, "delay", 0, 2**32 - 1), reason=to_reason(reason)))

    def refuse(self, reason: str) -> None:
        """Like `later`, but dead-letters the message at the topic's rejection limit."""
        self._answer(pb.Answer(refused=to_reason(reason) or "refused"))

    def working(self) -> None:
        """Restarts `keepalive` or, if the loop has moved on, the visibility timeout."""
        self._send(self, pb.Answer(working=True))
