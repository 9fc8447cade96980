# SPDX-License-Identifier: Apache-2.0
"""Inspects and amends a topic's messages without consuming them."""
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .call import Call
from .errors import AbortedRetry, InvalidArgument, NotFound
from .values import Key, expect, key_after, to_key


class Backlog(NamedTuple):
    """The numbers of messages in a topic."""
    pending: int  # including running and scheduled messages
    dead: int  # dead letters
    size: int  # of pending messages and dead letters, in bytes
    consumers: int
    oldest_age: float  # seconds since the oldest pending message was committed


class DeadLetter(NamedTuple):
    """An outbox message that reached its topic's limit of deliveries or rejections."""
    topic: str
    key: bytes
    payload: bytes
    headers: dict[str, str]
    id: str
    position: str
    timestamp: int  # of the commit that emitted the message
    dead_at: int  # a timestamp
    reason: str


async def measure(call: Call, topic: str) -> Backlog:
    call.expect_slow_response()
    for it in (await call.ask("Tally", pb.OutboxTallyRequest(keyspace=call.keyspace, topic=topic))).topics:
        if it.topic == topic:
            return Backlog(it.effects, it.dead, it.bytes, it.consumers, it.oldest_age_us / 1e6)
    raise NotFound(f'keyspace "{call.keyspace}" has no topic "{topic}"')


class _Listing:
    def __init__(self, call: Call, topic: str, key: Key | None, is_dead: bool = True) -> None:
        start = b"" if key is None else to_key(key)
        if key is not None and not start:
            raise InvalidArgument("the key must not be empty")
        self._call, self._is_closed = call, False
        self._request = pb.OutboxShowRequest(keyspace=call.keyspace, topic=expect(topic, str, "the topic"), start=start,
                                             end=start and key_after(start), dead=is_dead)

    async def next_page(self) -> list[pb.WaitingEffect] | None:
        if self._is_closed:
            return None
        self._call.renew()
        page: pb.OutboxShowResponse = await self._call.ask("Show", self._request)
        self._request.resume, self._is_closed = page.resume, self._is_closed or not page.resume
        return list(page.effects)

    def close(self) -> None:
        self._is_closed = True


class DeadLetters(_Listing):
    async def next(self) -> list[DeadLetter] | None:
        if (page := await self.next_page()) is None:
            return None
        return [DeadLetter(self._request.topic, it.effect.key, it.effect.payload, dict(it.effect.headers), it.id, it.position, it.timestamp,
                           it.buried, it.reason) for it in page]


async def amend(call: Call, topic: str, key: Key | None, amendment: pb.Amendment) -> int:
    listing, count = _Listing(call, topic, key, is_dead=amendment != pb.AMENDMENT_SKIP), 0
    while (page := await listing.next_page()) is not None:
        request = pb.OutboxAmendRequest(keyspace=call.keyspace, amendment=amendment,
                                        effects=[pb.EffectRef(topic=topic, key=it.effect.key, position=it.position) for it in page])
        while page:
            response: pb.OutboxAmendResponse = await call.ask("Amend", request)
            count += response.amended
            if not response.locked:
                break
            await call.recover(AbortedRetry("a transaction in progress holds the key of a message"))
    return count
