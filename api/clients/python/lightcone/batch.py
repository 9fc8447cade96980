# SPDX-License-Identifier: Apache-2.0
"""One Batch stream: it matches replies to items, times items out, and decides when to close.

It takes no locks, so a signal handler or finalizer that interrupts a caller cannot block the reader. Whoever removes an item from `_pending`
sets its outcome. Where two threads can race, each writes its own field before it reads the other's.
"""
import itertools
import math
import weakref
from typing import TYPE_CHECKING, Any

from google.protobuf.message import DecodeError  # type: ignore[import]

from . import clock
from . import lightcone_pb2 as pb
from .encoding import varint
from .page import BatchReply, BatchResponse
from .pipe import CLOSED, TIMED_OUT, Status, Ticket
from .runtime import Flag, Metadata, TimeLeft, Runtime

if TYPE_CHECKING:
    from .nodes import Link

IDLE = 0.5  # seconds
_AGE_MAX = 60.0
_CLOSE_WAIT = 2.0  # for the node's response to a half-close
_SENT_MAX = 512 << 10  # nginx's default cuts a stream at 1 MB.
_USERS_MAX = 2048  # Each has one item pending at most. A node stops reading at 4,096, which would also hold up the item that releases a lock.
_REPLY_MAX = 32 << 20
_GARBLED = CLOSED._replace(details="its reply is malformed or too large")


class Item(Ticket):
    def __init__(self, tag: int, time_left: TimeLeft) -> None:
        self.tag, self.time_left = tag, time_left


class Batch:
    def __init__(self, runtime: Runtime, link: "Link", metadata: Metadata, is_solo: bool) -> None:
        self.link = link
        self.numbers = itertools.count(1)  # for tags and transactions
        self.is_retired = False  # it takes no new users
        self.status: Status | None = None  # set at the end
        self.ended = Flag(runtime.monitor())
        self._is_solo = is_solo
        self._users: set[weakref.ref[object]] = set()  # calls and transactions; an interrupted one may never leave
        self._pending: dict[int, Item] = {}
        self._dropped: set[int] = set()  # tags whose replies are outstanding but unwanted
        self._parts = bytearray()
        self._sent = 0  # bytes
        self._opened_at = self._used_at = clock.now()
        self._timer_at = self._cancel_at = math.inf
        self.pipe = link.channel.pipe(metadata, self, is_solo)

    def join(self, user: object) -> bool:
        self._users.add(weakref.ref(user))
        if (self._is_solo and len(self._users) > 1) or self.is_retired:
            self.leave(user)
            return False
        if len(self._users) >= _USERS_MAX:
            self.is_retired = True
        return True

    def leave(self, user: object) -> None:
        self._users.discard(weakref.ref(user))
        if self.is_retired:
            self.retire()

    def retire(self) -> None:
        self.is_retired = True
        if not self._users and self._cancel_at == math.inf:
            self._cancel_at = clock.now() + _CLOSE_WAIT
            if self._dropped:
                self.pipe.cancel()
            else:
                self.pipe.half_close()

    @property
    def is_in_use(self) -> bool:
        return bool(self._users)

    def send(self, tag: int, field: bytes, request: bytes, timeout_ms: int = 0) -> None:
        """Encodes the item by hand, because the request is already encoded."""
        item = b"\x08%b\x10%b%b%b%b" % (varint(tag), varint(timeout_ms), field, varint(len(request)), request)
        self._sent += len(item) + 8  # with the framing
        if self._sent > _SENT_MAX:
            self.is_retired = True
        self.pipe.send(b"\x0a%b%b" % (varint(len(item)), item))

    def expect(self, time_left: TimeLeft, seconds_min: float) -> Item:
        """Returns an item to send. Its timeout is at least `seconds_min`."""
        item = Item(next(self.numbers), time_left)
        self._pending[item.tag] = item
        self._used_at = clock.now()
        if self.status is not None:
            self._finish(item.tag, self.status)
        elif self._used_at + seconds_min < self._timer_at:
            self.pipe.fire_timer()
        return item

    def drop(self, item: Item, status: Status = CLOSED) -> None:
        """Also retires the stream: only its end stops the node's work, and the node stops reading a stream that has too much."""
        if item.tag in self._pending:
            self._dropped.add(item.tag)
            self.is_retired = True
            self._finish(item.tag, status)

    def _finish(self, tag: int, outcome: Any) -> None:
        self.link.meter.has_delivered = True
        if (item := self._pending.pop(tag, None)) is None:
            self._dropped.discard(tag)
        else:
            item.outcome = outcome
            self.pipe.wake(item)

    def _add_part(self, reply: pb.BatchReply) -> None:
        self.link.progress_at = clock.now()
        self.link.answers += 1
        if len(self._parts) > _REPLY_MAX:
            raise DecodeError
        self._parts += reply.part
        if not reply.more_parts:
            whole, self._parts = bytes(self._parts), bytearray()
            self._finish(reply.tag, BatchReply.FromString(whole))

    def on_message(self, message: bytes) -> None:
        try:
            for reply in BatchResponse.FromString(message).replies:
                if reply.HasField("part"):
                    self._add_part(reply)
                else:
                    self._finish(reply.tag, reply)
        except DecodeError:
            self.on_end(_GARBLED)
            self.pipe.cancel()

    def on_timer(self) -> float:
        now, pause = clock.now(), IDLE / 2
        self._timer_at = now + pause
        for item in self._pending.copy().values():
            if (left := item.time_left()) > 0:
                pause = min(pause, left)
            else:
                self.drop(item, TIMED_OUT)
        self._users.difference_update([user for user in self._users.copy() if user() is None])
        if now > self._cancel_at:
            self.pipe.cancel()
        elif now - self._opened_at > _AGE_MAX or (now - self._used_at > IDLE and not self._users):
            self.retire()
        self._timer_at = now + pause
        return pause

    def on_end(self, status: Status) -> None:
        self.is_retired, self.status = True, self.status or status
        for tag in self._pending.copy():
            self._finish(tag, self.status)
        self.ended.set()
