# SPDX-License-Identifier: Apache-2.0
"""A consumer's state, without I/O: the messages that it holds, and the answers that no node has confirmed."""
import collections
import dataclasses
import weakref
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .effects import Effect

_Id = tuple[bytes, str]


@dataclasses.dataclass
class _Lease:
    message: Effect
    deadline: float
    is_abandoned: bool = False


class _Pending(NamedTuple):
    answer: pb.Answer
    is_explicit: bool  # from the application


class _Sent(NamedTuple):
    number: int  # within the stream, from 1
    answer: pb.Answer


def _id(message: Effect | pb.EffectRef) -> _Id:
    return message.key, message.position


class Leases:
    def __init__(self, keepalive: float) -> None:
        self.visibility = 30.0
        self.prefetched: dict[_Id, _Lease] = {}
        self.started: dict[_Id, _Lease] = {}
        self.received = 0  # deliveries on this stream
        self._keepalive = keepalive
        self._taken_at = 0.0
        self._pending: dict[_Id, _Pending] = {}
        self._overdue: weakref.WeakSet[Effect] = weakref.WeakSet()  # given up by `renew`, and not yet answered by the application
        self._unsent: list[pb.Answer] = []
        self._sent: collections.deque[_Sent] = collections.deque()
        self._sent_count = 0

    @property
    def _allowance(self) -> float:
        return max(self._keepalive, self.visibility)

    def unconfirmed(self) -> int:
        """Counts the application's answers that could still be lost."""
        return sum(pending.is_explicit for pending in self._pending.values())

    def _queue(self, message: Effect, answer: pb.Answer, is_explicit: bool = False) -> None:
        answer.effect.key, answer.effect.position, answer.tries = message.key, message.position, message.tries
        self._unsent.append(answer)
        if not answer.working:
            self.prefetched.pop(_id(message), None)
            self.started.pop(_id(message), None)
            self._pending[_id(message)] = _Pending(answer, is_explicit)

    def _hand_back(self, message: Effect) -> None:
        self._queue(message, pb.Answer(later_ms=1, unstarted=True))

    def _lease_of(self, message: Effect) -> _Lease | None:
        lease = self.started.get(_id(message))
        return lease if lease and lease.message is message else None

    # --- The application ---

    def take(self, now: float) -> Effect:
        message = self.prefetched.pop(next(iter(self.prefetched))).message
        message._due = now + self._allowance
        self.started[_id(message)] = _Lease(message, message._due)
        self._taken_at = now
        return message

    def is_running(self, message: Effect) -> bool:
        return self._lease_of(message) is not None

    def abandon(self, message: Effect, now: float) -> None:
        """Allows one more visibility timeout, since the message may have been passed to another thread."""
        if lease := self._lease_of(message):
            lease.deadline, lease.is_abandoned = now + self.visibility, True

    def answer(self, message: Effect, answer: pb.Answer, now: float) -> None:
        lease, pending = self._lease_of(message), self._pending.get(_id(message))
        held, is_done = self.started.get(_id(message)) or self.prefetched.get(_id(message)), pending and pending.answer.done
        if answer.working:
            message._due = now + self._allowance
            if lease:
                lease.deadline = now + self.visibility if lease.is_abandoned else message._due
        elif message in self._overdue and not (answer.done or is_done):  # A node counts one answer per delivery, so answer the next one.
            self._overdue.remove(message)
            message.tries = max(message.tries + 1, held.message.tries if held else 0)
            self._queue(message, answer, is_explicit=True)
        elif answer.done or lease or not (held or is_done):
            self._queue(message, answer, is_explicit=True)

    def release_all(self) -> None:
        """Leaves the started messages unanswered, since a node counts only the first answer to a delivery."""
        self.started.clear()
        for lease in list(self.prefetched.values()):
            self._hand_back(lease.message)

    def renew(self, now: float) -> None:
        """Extends the leases, except for overdue messages and those that are stuck behind a long job."""
        for lease in list(self.started.values()):
            if now >= lease.deadline:  # A timeout at the node would not free the prefetch slot.
                self._queue(lease.message, pb.Answer(later_ms=0, reason="not acknowledged in time"))
                self._overdue.add(lease.message)
        for lease in list(self.prefetched.values()):
            if now >= max(lease.deadline, self._taken_at + self.visibility):
                self._hand_back(lease.message)
        for lease in (*self.started.values(), *self.prefetched.values()):
            self._queue(lease.message, pb.Answer(working=True))

    # --- The stream ---

    def outgoing(self, limit: int) -> list[pb.Answer]:
        """Returns the answers to send next."""
        answers, self._unsent = self._unsent[:limit], self._unsent[limit:]
        self._sent.extend(_Sent(number, answer) for number, answer in enumerate(answers, self._sent_count + 1) if not answer.working)
        self._sent_count += len(answers)
        return answers

    def _forget(self, answer: pb.Answer) -> None:
        if (pending := self._pending.get(_id(answer.effect))) and pending.answer is answer:
            del self._pending[_id(answer.effect)]

    def on_response(self, response: pb.SubscribeResponse) -> None:
        self.visibility = response.visibility_ms / 1000 or self.visibility
        while self._sent and self._sent[0].number <= response.confirmed:
            self._forget(self._sent.popleft().answer)

    def on_delivery(self, message: Effect, now: float) -> None:
        self.received += 1
        pending = self._pending.get(_id(message))
        if lease := self.started.get(_id(message)) or self.prefetched.get(_id(message)):
            lease.message.tries = max(lease.message.tries, message.tries)
        elif pending and (pending.answer.done or pending.answer.tries >= message.tries):
            self._unsent.append(pending.answer)  # The delivery crossed the answer, and occupies a prefetch slot.
        else:
            self._pending.pop(_id(message), None)
            self.prefetched[_id(message)] = _Lease(message, now + self.visibility)

    def on_end(self, is_clean: bool) -> None:
        """A clean end confirms everything sent. After any other, the prefetched messages may be with another consumer."""
        if is_clean:
            for sent in self._sent:
                self._forget(sent.answer)
        for lease in list(self.prefetched.values()):
            self._hand_back(lease.message)
        self._sent.clear()

    def on_connect(self, now: float) -> None:
        self.received = self._sent_count = 0
        self._unsent = [pending.answer for pending in self._pending.values()]
        self.renew(now)
