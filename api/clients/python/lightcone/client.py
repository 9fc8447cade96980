# SPDX-License-Identifier: Apache-2.0
"""The operations on a keyspace. `database` exposes them as blocking calls, and `aio` as coroutines."""
import contextlib
import copy
import math
import os
from collections.abc import Callable, Iterable
from typing import Any

from . import admin, backlog, batcher, bypass, clearing, credentials, encoding, fork, holder, homes, json_values, mutations, outcome, transaction
from . import lightcone_pb2 as pb
from .backlog import Backlog, DeadLetter
from .call import Call, check_timeout
from .cluster import Cluster
from .consistency import Level, snapshot_fields
from .cursor import Cursor
from .effects import Effect
from .errors import Cancelled, InvalidArgument
from .expiry import Duration, Instant, to_ms, to_optional_ttl_ms, to_timestamp
from .history import Version, Versions
from .holder import Leader
from .lock import Ownership, acquire
from .mirror import Replica
from .nodes import Nodes
from .partial import Missing, PartialScan, partial_fields, partial_rows
from .row import Pair, Row, rows_of
from .runtime import Event, Runtime
from .scan import PairScan, Remainder, Scan
from .subscription import Subscription
from .url import parse
from .values import Data, Key, expect, is_late_retry, key_after, new_txn_id, range_of, to_bytes, to_int, to_key, to_keys, to_txn_id, watched_range
from .watch import Feed
from .worker import Worker

_ROOM_MAX = 4096
_KEEPALIVE = 3600


class BaseDatabase:
    def __init__(self, core: "Client") -> None:
        self._core = core

    @property
    def keyspace(self) -> str:
        """The name of the keyspace. Assigning it affects only later calls."""
        return self._core.keyspace

    @keyspace.setter
    def keyspace(self, name: str) -> None:
        self._core = copy.copy(self._core)  # Copies of this handle keep their keyspace.
        self._core.keyspace = name


class Client:
    def __init__(self, runtime: Runtime, url: str | None, timeout: Duration, certs: str | os.PathLike[str] | None, token: str | None,
                 token_file: str | os.PathLike[str] | None) -> None:
        fork.check()
        addresses, self.keyspace, tls = parse(os.environ.get("LIGHTCONE_URL", "") if url is None else expect(url, str, "the URL"))
        chosen = credentials.choose(("" if certs is None else os.fspath(certs)) or tls, token, "" if token_file is None else os.fspath(token_file))
        self.nodes = Nodes(runtime, Cluster(runtime, addresses), chosen, batcher.read_mode())
        self._timeout = check_timeout(timeout)

    async def close(self) -> None:
        """Flushes acknowledgments and closes all connections. Loops over streams stop, locks are lost, and other pending calls fail."""
        if fork.is_unsafe:  # The connections are the parent's.
            return
        try:
            subscriptions = list(self.nodes.subscriptions)
            for subscription in subscriptions:
                subscription.leave()
            for subscription in subscriptions:
                await subscription.finish()
            await self.nodes.finish_batches()
        finally:
            self.nodes.close()
        await self.nodes.runtime.drain()

    def _call(self, timeout: Duration | None, traceparent: str | None, no_bare_name: str = "") -> Call:
        fork.check()
        call = Call(self.nodes, self.keyspace, self._timeout if timeout is None else check_timeout(timeout), traceparent, no_bare_name)
        call.is_strict = timeout is not None
        return call

    def _reading(self, timeout: Duration | None, traceparent: str | None, at: Instant, level: Level | None, max_staleness: Duration | None,
                 at_least: Instant) -> tuple[Call, dict[str, Any]]:
        """Returns the call, and the request fields that select its snapshot."""
        if not at and max_staleness is None and level != "any":  # A past or stale snapshot cannot be mistaken for part of a transaction.
            bypass.check()
        call = self._call(timeout, traceparent, homes.needs_full_name("a session token (at_least)") if at_least else "")
        return call, snapshot_fields(self.nodes.newest, at, level, max_staleness, at_least)

    def _writing(self, timeout: Duration | None, traceparent: str | None, no_bare_name: str = "") -> Call:
        bypass.check()
        return self._call(timeout, traceparent, no_bare_name)

    def _locking(self, timeout: Duration | None, traceparent: str | None) -> Call:
        bypass.check("use locks around the transaction")
        if "@" in self.keyspace:
            raise homes.refusal(self.keyspace, homes.NO_LOCKS)
        call = self._call(timeout, traceparent, homes.NO_LOCKS)
        call.is_urgent = True
        return call

    async def home(self, *, timeout: Duration | None = None, traceparent: str | None = None) -> str | None:
        """Returns the full name, such as "carts@eu", of the home that this database uses; None for an ordinary keyspace."""
        call = self._call(timeout, traceparent)
        if "@" not in call.full_name:
            with contextlib.suppress(InvalidArgument):  # A node checks the name before it rejects a read without keys.
                await call.ask("Read", pb.ReadRequest(keyspace=self.keyspace))
        return call.full_name if "@" in call.full_name else None

    # --- Reads ---

    async def _read(self, call: Call, fields: dict[str, Any], keys: list[bytes]) -> pb.ReadResponse:
        is_plain = len(keys) == len(fields) == 1
        request = encoding.get(keys[0], fields["hlc"]) if is_plain else pb.ReadRequest(keyspace=self.keyspace, keys=keys, **fields)
        response: pb.ReadResponse = await call.ask("Read", request) if keys else pb.ReadResponse()
        self.nodes.observe(response.header.certificate.timestamp)
        return response

    async def get(self, key: Key, *, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                  at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> bytes | None:
        """Returns the latest value, or the value at timestamp `at`; None if not found.

        A weaker `consistency`, or `max_staleness`, allows follower reads. `at_least` is a lower bound for the snapshot.
        """
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        row = (await self._read(call, snapshot, [to_key(key)])).rows[0]
        return row.value if row.found else None

    async def get_json(self, key: Key, *, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                       at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> Any:
        """Like `get`, but decodes the value as JSON."""
        value = await self.get(key, at=at, consistency=consistency, max_staleness=max_staleness, at_least=at_least, timeout=timeout,
                               traceparent=traceparent)
        return json_values.decode(value, to_key(key))

    async def get_many(self, keys: Iterable[Key], *, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                       at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> list[bytes | None]:
        """Reads up to 1000 keys from a single snapshot. Returns their values in the same order, with None for a missing key."""
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        response = await self._read(call, snapshot, to_keys(keys))
        return [row.value if row.found else None for row in response.rows]

    async def get_row(self, key: Key, *, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                      at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> Row | None:
        """Like `get`, but includes the version and expiry time."""
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        wanted = [to_key(key)]
        return rows_of(wanted, (await self._read(call, snapshot, wanted)).rows)[0]

    async def get_rows(self, keys: Iterable[Key], *, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                       at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> list[Row | None]:
        """Like `get_many`, but includes the versions and expiry times."""
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        wanted = to_keys(keys)
        return rows_of(wanted, (await self._read(call, snapshot, wanted)).rows)

    def scan(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None, after: Key | None = None, limit: int | None = None,
             reverse: bool = False, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
             at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> Cursor[Row]:
        """Yields the rows that have the prefix and lie in [start, end), in key order, from a single snapshot.

        To paginate in either direction, pass the last key of the previous page as `after`.
        """
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        return Scan(call, Remainder(prefix, start, end, after, limit, reverse), snapshot)

    def scan_pages(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None, after: Key | None = None,
                   limit: int | None = None, reverse: bool = False, at: Instant = 0, consistency: Level | None = None,
                   max_staleness: Duration | None = None, at_least: Instant = 0, timeout: Duration | None = None,
                   traceparent: str | None = None) -> Cursor[list[Pair]]:
        """Like `scan`, but cheaper: yields nonempty lists of plain (key, value) tuples."""
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        return PairScan(call, Remainder(prefix, start, end, after, limit, reverse), snapshot)

    async def get_partial(self, keys: Iterable[Key], *, shard_timeout: Duration = 3, at: Instant = 0, consistency: Level | None = None,
                          max_staleness: Duration | None = None, at_least: Instant = 0, timeout: Duration | None = None,
                          traceparent: str | None = None) -> list[Row | Missing | None]:
        """Like `get_rows`, but returns a `Missing` for each key whose shard does not serve it within `shard_timeout`."""
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        wanted = to_keys(keys)
        request = pb.ReadRequest(keyspace=self.keyspace, keys=wanted, **partial_fields(call, shard_timeout), **snapshot)
        response: pb.ReadResponse = await call.ask("Read", request) if wanted else pb.ReadResponse()
        self.nodes.observe(response.header.certificate.timestamp)
        return partial_rows(wanted, response)

    def scan_partial(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None, after: Key | None = None,
                     limit: int | None = None, reverse: bool = False, shard_timeout: Duration = 3, at: Instant = 0,
                     consistency: Level | None = None, max_staleness: Duration | None = None, at_least: Instant = 0,
                     timeout: Duration | None = None, traceparent: str | None = None) -> Cursor[Row | Missing]:
        """Like `scan`, but yields a `Missing` in place of each range that cannot be read. `limit` counts only rows."""
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        return PartialScan(call, Remainder(prefix, start, end, after, limit, reverse), snapshot, shard_timeout)

    async def count(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None,
                    at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                    at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Counts the rows that `scan` would yield, without transferring them."""
        call, snapshot = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        if (bounds := range_of(prefix, start, end)) is None:
            return 0
        call.expect_slow_response()
        response: pb.CountResponse = await call.ask("Count", pb.CountRequest(keyspace=self.keyspace, start=bounds[0], end=bounds[1], **snapshot))
        self.nodes.observe(response.header.certificate.timestamp)
        return response.count

    def history(self, key: Key, *, before: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> Cursor[Version]:
        """Yields a key's retained versions and their writers, newest first. With `before`, only those below that timestamp."""
        return Versions(self._call(timeout, traceparent), to_key(key), to_timestamp(before, "before"))

    # --- Writes ---

    async def put(self, key: Key, value: Data, *, ttl: Duration | None = None, expires_at: Instant | None = None, when: Iterable[pb.Condition] = (),
                  note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Writes a key if all conditions in `when` hold, and returns the commit timestamp.

        The key expires `ttl` seconds after the commit or at `expires_at` (default: the keyspace's TTL). `ttl=math.inf` disables expiry.
        """
        if ttl is None and expires_at is None and when == () and note == "":
            request = encoding.put(to_key(key), to_bytes(value, "value"), new_txn_id(), self.nodes.newest)
            return (await outcome.commit(self._writing(timeout, traceparent), request, may_settle=True)).timestamp
        return await self.commit(mutations.put(key, value, ttl=ttl, expires_at=expires_at), when=when, note=note, timeout=timeout,
                                 traceparent=traceparent)

    async def put_json(self, key: Key, value: object, *, ttl: Duration | None = None, expires_at: Instant | None = None,
                       when: Iterable[pb.Condition] = (), note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Like `put`, but encodes the value as JSON."""
        return await self.put(key, json_values.encode(value), ttl=ttl, expires_at=expires_at, when=when, note=note, timeout=timeout,
                              traceparent=traceparent)

    async def delete(self, key: Key, *, note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Deletes a key, and returns the commit timestamp. A missing key is not an error."""
        return await self.commit(mutations.delete(key), note=note, timeout=timeout, traceparent=traceparent)

    async def delete_range(self, start: Key, end: Key, *, note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Atomically deletes the keys in [start, end). Fails if a shard has more than 10,000 of them; see `clear_range`."""
        return await self.commit(mutations.delete_range(start, end), note=note, timeout=timeout, traceparent=traceparent)

    async def delete_prefix(self, prefix: Key, *, note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Like `delete_range`, for the keys with a nonempty prefix."""
        return await self.commit(mutations.delete_prefix(prefix), note=note, timeout=timeout, traceparent=traceparent)

    async def clear_range(self, start: Key, end: Key, *, timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Deletes any number of keys in [start, end), and returns how many. Not atomic: it works in steps, each with its own timeout."""
        return await clearing.clear(self._writing(timeout, traceparent), mutations.delete_range(start, end).delete_range)

    async def clear_prefix(self, prefix: Key, *, timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Like `clear_range`, for the keys with a nonempty prefix."""
        return await clearing.clear(self._writing(timeout, traceparent), mutations.delete_prefix(prefix).delete_range)

    async def add(self, key: Key, amount: int, *, ttl: Duration | None = None, min: int | None = None, max: int | None = None,
                  note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Like `increment`, but returns the commit timestamp, not the sum."""
        return await self.commit(mutations.add(key, amount, ttl=ttl, min=min, max=max), note=note, timeout=timeout, traceparent=traceparent)

    async def increment(self, key: Key, amount: int = 1, *, ttl: Duration | None = None, min: int | None = None, max: int | None = None,
                        note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Adds to a counter, which is read as decimal text, and returns its new value. Raises ConditionFailed beyond a bound.

        `ttl` counts from the increment that creates the counter. The keyspace's default TTL never applies to counters.
        """
        mutation = mutations.increment(key, amount, ttl, min, max)
        mutation.increment.returns_value = True
        request = pb.CommitRequest(keyspace=self.keyspace, txn_id=new_txn_id(), mutations=[mutation], hlc=self.nodes.newest,
                                   note=expect(note, str, "the note"))
        return await outcome.increment(self._writing(timeout, traceparent), request)

    async def set_counter(self, key: Key, value: int, *, note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Replaces any value with a counter that does not expire."""
        return await self.commit(mutations.set_counter(key, value), note=note, timeout=timeout, traceparent=traceparent)

    async def commit(self, *parts: pb.Mutation, when: Iterable[pb.Condition] = (), txn_id: bytes | None = None,
                     note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Applies the mutations atomically, in order and once, if all conditions hold. Returns the commit timestamp.

        A 16-byte `txn_id` makes the call idempotent for 24 hours: retries return the original outcome.
        A `note` of up to 128 bytes is stored with the new versions; see `history`.
        """
        for part in parts:
            expect(part, pb.Mutation, "each positional argument of commit")
        request = pb.CommitRequest(keyspace=self.keyspace, txn_id=new_txn_id() if txn_id is None else to_txn_id(txn_id), mutations=parts,
                                   conditions=mutations.to_conditions(when), hlc=self.nodes.newest, in_order=len(parts) > 1,
                                   note=expect(note, str, "the note"), settle=txn_id is not None and is_late_retry(txn_id))
        call = self._writing(timeout, traceparent, "" if txn_id is None else homes.needs_full_name("a transaction ID"))
        if not parts and not request.conditions:
            if self.nodes.closed.is_set():
                raise Cancelled("the database is closed")
            return self.nodes.newest
        committed = await outcome.commit(call, request, may_settle=txn_id is None)
        return committed.timestamp

    async def transact(self, kind: type[transaction.BaseTransaction], function: Callable[..., Any], when: Iterable[pb.Condition],
                       note: str, timeout: Duration | None, traceparent: str | None) -> Any:
        call = self._writing(timeout, traceparent)
        return await transaction.run(call, kind, function, mutations.to_conditions(when), expect(note, str, "the note"))

    async def settle(self, txn_id: bytes, key: Key, *, timeout: Duration | None = None, traceparent: str | None = None) -> int | None:
        """Resolves an UnknownOutcome. Returns the commit timestamp, or None if the transaction is permanently aborted.

        Outcomes are kept for 24 hours. After that, it raises UnknownOutcome with the reason OUTCOME_EXPIRED.
        """
        status = await outcome.settle(self._call(timeout, traceparent, homes.needs_full_name("a transaction ID")), to_txn_id(txn_id), to_key(key))
        self.nodes.observe(status.timestamp)
        return status.timestamp if status.result == pb.COMMIT_RESULT_COMMITTED else None

    # --- Streams ---

    def consume(self, topic: str, *, room: int | None = 16, keepalive: Duration = _KEEPALIVE,
                timeout: Duration | None = None, traceparent: str | None = None) -> Subscription:
        """Yields a topic's outbox messages at least once. Acknowledge each one; `room` is the prefetch limit.

        Prefetched messages are kept alive, and so is the current one, for up to `keepalive` seconds.
        """
        room = 0 if room is None else to_int(room, "room", 0, _ROOM_MAX)  # 0 = the node's default
        return Subscription(self._call(timeout, traceparent), expect(topic, str, "the topic"), room, check_timeout(keepalive, "keepalive"))

    async def work(self, topic: str, handler: Callable[[Effect], object], *, concurrency: int = 1, room: int | None = None,
                   keepalive: Duration = _KEEPALIVE, stop: Event | None = None, on_error: Callable[[Exception, Effect], object] | None = None,
                   timeout: Duration | None = None, traceparent: str | None = None) -> None:
        """Runs the handler on each message. Returning acknowledges it; an exception is logged or passed to `on_error`, and retries it.

        A handler that runs for longer than `keepalive` is reported and loses its slot. With asyncio, it is also canceled.
        Stops when `stop` is set or, without `stop` and on the main thread, at SIGTERM or SIGINT. Running handlers finish first.
        """
        to_int(concurrency, "concurrency", 1, _ROOM_MAX)
        room = concurrency if room is None else to_int(room, "room", concurrency, _ROOM_MAX)
        subscription = self.consume(topic, room=room, keepalive=keepalive, timeout=timeout, traceparent=traceparent)
        await Worker(self.nodes.runtime, subscription, handler, on_error, stop).run(concurrency)

    def watch(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None, after: Instant | None = None,
              old_values: bool = False, expirations: bool | None = None, atomic_restores: bool = False, writers: bool = False,
              oldest: bool = False, timeout: Duration | None = None, traceparent: str | None = None) -> Feed:
        """Streams changes to the keys that have the prefix and lie in [start, end), later than timestamp `after` (default: when it starts).

        Expiry is delivered as a deletion, unless `expirations` is False.
        `atomic_restores` buffers an in-place restore in memory, and delivers it in one batch.
        `writers` sets `Change.writers`. `oldest`, or `after=0`, starts at the oldest retained change.
        """
        bounds = watched_range(prefix, start, end)
        request = pb.WatchRequest(keyspace=self.keyspace, start=bounds[0], end=bounds[1], after=to_timestamp(after, "after", sentinel_max=1),
                                  old_values=expect(old_values, bool, "old_values"), atomic_restores=expect(atomic_restores, bool, "atomic_restores"),
                                  expirations=expirations is None or expect(expirations, bool, "expirations"),
                                  writers=expect(writers, bool, "writers"), oldest=expect(oldest, bool, "oldest") or after == 0)
        if request.oldest:
            if request.after:
                raise InvalidArgument("a watch takes after or oldest, not both")
            request.after = 1
        call = self._call(timeout, traceparent, homes.needs_full_name("a watch position (after)") if request.after > 1 else "")
        return Feed(call, request)

    def watch_key(self, key: Key, *, after: Instant | None = None, old_values: bool = False, expirations: bool | None = None,
                  atomic_restores: bool = False, writers: bool = False, oldest: bool = False, timeout: Duration | None = None,
                  traceparent: str | None = None) -> Feed:
        """Like `watch`, for exactly one key."""
        if not (key := to_key(key)):
            raise InvalidArgument("the key must not be empty")
        return self.watch(start=key, end=key_after(key), after=after, old_values=old_values, expirations=expirations,
                          atomic_restores=atomic_restores, writers=writers, oldest=oldest, timeout=timeout, traceparent=traceparent)

    async def mirror(self, prefix: Key = b"", *, start: Key | None = None, end: Key | None = None, timeout: Duration | None = None,
                     traceparent: str | None = None) -> Replica:
        """Loads a key range into a read-only map that keeps itself up to date. Its reads fail after `timeout` without progress."""
        replica = Replica(self._call(timeout, traceparent), *watched_range(prefix, start, end))
        await replica.open()
        return replica

    # --- Queues ---

    async def backlog(self, topic: str, *, timeout: Duration | None = None, traceparent: str | None = None) -> Backlog:
        """Counts a topic's messages. This scans the messages of all topics in the keyspace."""
        return await backlog.measure(self._call(timeout, traceparent), expect(topic, str, "the topic"))

    def dead_letters(self, topic: str, key: Key | None = None, *, timeout: Duration | None = None,
                     traceparent: str | None = None) -> Cursor[DeadLetter]:
        """Yields the dead letters of a topic, or of one of its keys, in key order."""
        return backlog.DeadLetters(self._call(timeout, traceparent), topic, key)

    async def requeue_dead_letters(self, topic: str, key: Key | None = None, *, timeout: Duration | None = None,
                                   traceparent: str | None = None) -> int:
        """Makes dead letters pending again, and returns how many. Not atomic."""
        return await backlog.amend(self._writing(timeout, traceparent), topic, key, pb.AMENDMENT_BACK)

    async def drop_dead_letters(self, topic: str, key: Key | None = None, *, timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Deletes dead letters, and returns how many. Not atomic."""
        return await backlog.amend(self._writing(timeout, traceparent), topic, key, pb.AMENDMENT_DROP)

    async def cancel_messages(self, topic: str, key: Key, *, timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Deletes a key's pending messages, including scheduled ones, and returns how many. It does not stop a running handler."""
        return await backlog.amend(self._writing(timeout, traceparent), topic, to_key(key), pb.AMENDMENT_SKIP)

    # --- Locks ---

    async def lock(self, key: Key, *, ttl: Duration = 15, wait: Duration = math.inf, on_lost: Callable[[], object] | None = None,
                   timeout: Duration | None = None, traceparent: str | None = None) -> Ownership:
        """Acquires a lock and renews it in the background. Raises LockBusy after `wait` seconds; 0 tries once.

        The lock expires `ttl` seconds after its last renewal. If it is lost, the renewal thread or task calls `on_lost`.
        """
        return await acquire(self._locking(timeout, traceparent), to_key(key), None, ttl=ttl, wait=wait, on_lost=on_lost)

    async def campaign(self, key: Key, text: str, *, ttl: Duration = 15, wait: Duration = math.inf, on_lost: Callable[[], object] | None = None,
                       timeout: Duration | None = None, traceparent: str | None = None) -> Ownership:
        """Like `lock`, but publishes `text`, such as the leader's address."""
        if not isinstance(text, str):
            raise TypeError(f"the text must be a string, not {type(text).__name__}")
        return await acquire(self._locking(timeout, traceparent), to_key(key), text, ttl=ttl, wait=wait, on_lost=on_lost)

    async def leader(self, key: Key, *, timeout: Duration | None = None, traceparent: str | None = None) -> Leader | None:
        """Returns the election's leader or the lock's holder, if any."""
        return await holder.read(self._locking(timeout, traceparent), to_key(key))

    def observe(self, key: Key, *, timeout: Duration | None = None, traceparent: str | None = None) -> Cursor[Leader | None]:
        """Yields the result of `leader` now and after each change. Short-lived leaders may be skipped."""
        return holder.Observer(self._locking(timeout, traceparent), to_key(key))

    # --- Administration ---

    async def create_keyspace(self, name: str | None = None, *, replicas: int | None = None, shards: int | None = None, splits: Iterable[Key] = (),
                              ttl: Duration | None = None, text_keys: bool = True, strict: bool | None = None, timeout: Duration | None = None,
                              traceparent: str | None = None) -> bool:
        """Creates a keyspace (default: the URL's). Returns False if it exists; any `replicas`, `ttl` or `strict` given must then match.

        `shards` are spread over keys that are text or, with `text_keys=False`, over all byte values.
        A new keyspace is strictly serializable, unless `strict` is False.
        """
        request = pb.KeyspaceCreateRequest(name=self.keyspace if name is None else expect(name, str, "the name"),
                                           replicas=0 if replicas is None else to_int(replicas, "replicas", 1, 255),
                                           shard_count=0 if shards is None else to_int(shards, "shards", 1, 4096),
                                           splits=to_keys(splits, "splits"), ttl_ms=to_optional_ttl_ms(ttl),
                                           text_keys=expect(text_keys, bool, "text_keys") and shards is not None)
        request.strict = strict is None or expect(strict, bool, "strict")  # not the default on a node of release 0.5
        request.no_strict = not request.strict
        if request.shard_count and request.splits:
            raise InvalidArgument("a keyspace takes shards or splits, not both")
        return await admin.create_keyspace(self._call(timeout, traceparent), request, checks_ttl=ttl is not None, checks_mode=strict is not None)

    async def create_topic(self, name: str, *, deliveries_max: int | None = None, refusals_max: int | None = None, visibility: Duration | None = None,
                           bytes_max: int | None = None, timeout: Duration | None = None, traceparent: str | None = None) -> bool:
        """Creates a topic, or returns False if it exists. Applies the given settings in both cases."""
        limits = (("deliveries_max", deliveries_max, 0, 1000), ("refusals_max", refusals_max, 0, 1000), ("bytes_max", bytes_max, 1, 2**63))
        settings = {field: to_int(value, field, low, high) for field, value, low, high in limits if value is not None}
        if visibility is not None:
            settings["visibility_ms"] = to_ms(visibility, "visibility", 100, 12 * 3600_000)
        return await admin.create_topic(self._call(timeout, traceparent), expect(name, str, "the name"), settings)

    async def delete_topic(self, name: str, *, force: bool = False, timeout: Duration | None = None, traceparent: str | None = None) -> bool:
        """Deletes a topic, or returns False if there is none. Without `force`, it fails if it finds messages or dead letters.

        Stop producers first: a message emitted during the call can be discarded either way.
        """
        return await admin.delete_topic(self._writing(timeout, traceparent), expect(name, str, "the name"), expect(force, bool, "force"))
