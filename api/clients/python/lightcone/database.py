# SPDX-License-Identifier: Apache-2.0
"""Operations on a keyspace."""
import math
import os
from collections.abc import Callable, Generator, Iterable, Iterator

from . import credentials, effects, holder, lock, mutations, outcome, scan, transaction
from . import lightcone_pb2 as pb
from .call import Call, check_timeout
from .effects import Effect
from .errors import InvalidArgument
from .expiry import Duration, End
from .holder import Leader
from .lock import Lock
from .nodes import Nodes
from .row import Row, rows_of
from .transaction import Result, Transaction
from .url import parse
from .values import Data, range_of, to_bytes, to_keys
from .watch import Watch


def connect(url: str | None = None, *, timeout: float = 30, certs: str | os.PathLike[str] | None = None,
            token: str | None = None) -> "Database":
    """Opens `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]` (default: $LIGHTCONE_URL). Connects on first use.

    `timeout` limits each call and its retries, in seconds; `math.inf` = no limit.
    `certs` is the TLS certificate directory, as `DIR` or `prefer:DIR`. It defaults to the URL's `tls`, then $LIGHTCONE_CERTS.
    `token` (default: $LIGHTCONE_TOKEN) authenticates the user if the directory has only ca.crt.
    """
    addresses, keyspace, tls = parse(os.environ.get("LIGHTCONE_URL", "") if url is None else url)
    return Database(Nodes(addresses, credentials.choose(os.fspath(certs or tls), token)), keyspace, check_timeout(timeout))


class Database:
    """A thread-safe handle to a keyspace. Each call accepts its own `timeout` and a W3C `traceparent`."""

    def __init__(self, nodes: Nodes, keyspace: str, timeout: float) -> None:
        self.keyspace = keyspace
        self._nodes, self._timeout = nodes, timeout

    def __enter__(self) -> "Database":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes all connections. `consume`, `watch` and `observe` loops stop, locks are lost, and other pending calls fail."""
        self._nodes.close()

    def _call(self, timeout: float | None, traceparent: str | None) -> Call:
        return Call(self._nodes, self.keyspace, self._timeout if timeout is None else timeout, traceparent)

    def get(self, key: Data, *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> bytes | None:
        """Returns the latest value, or the value at timestamp `at`; None if not found."""
        return self.get_many([key], at=at, timeout=timeout, traceparent=traceparent)[0]

    def get_many(self, keys: Iterable[Data], *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> list[bytes | None]:
        """Reads up to 1000 keys from a single snapshot."""
        return [row.value if row else None for row in self.get_rows(keys, at=at, timeout=timeout, traceparent=traceparent)]

    def get_row(self, key: Data, *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> Row | None:
        """Like `get`, but includes the expiry time."""
        return self.get_rows([key], at=at, timeout=timeout, traceparent=traceparent)[0]

    def get_rows(self, keys: Iterable[Data], *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> list[Row | None]:
        request = pb.ReadRequest(keyspace=self.keyspace, keys=to_keys(keys), at=at, hlc=self._nodes.newest)
        if not request.keys:
            return []
        answer: pb.ReadResponse = self._call(timeout, traceparent).ask("Read", request)
        self._nodes.observe(answer.header.certificate.timestamp)
        return rows_of(request.keys, answer.rows)

    def scan(self, prefix: Data = b"", *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> Iterator[Row]:
        """Yields rows in key order from a single snapshot, taken now or at timestamp `at`."""
        start, end = range_of(prefix)
        request = pb.ScanRequest(keyspace=self.keyspace, start=start, end=end, at=at, one_snapshot=True, hlc=self._nodes.newest)
        return scan.rows(self._call(timeout, traceparent), request)

    def put(self, key: Data, value: Data, *, ttl: Duration | None = None, expires_at: End | None = None, timeout: float | None = None,
            traceparent: str | None = None) -> int:
        """Writes a key. It expires `ttl` seconds after the commit or at `expires_at` (default: the keyspace's TTL)."""
        return self.commit(mutations.put(key, value, ttl=ttl, expires_at=expires_at), timeout=timeout, traceparent=traceparent)

    def delete(self, key: Data, *, timeout: float | None = None, traceparent: str | None = None) -> int:
        return self.commit(mutations.delete(key), timeout=timeout, traceparent=traceparent)

    def add(self, key: Data, amount: int, *, min: int | None = None, max: int | None = None, timeout: float | None = None,
            traceparent: str | None = None) -> int:
        """Increments a counter, which is read as decimal text. Returns the commit timestamp, not the sum."""
        return self.commit(mutations.add(key, amount, min=min, max=max), timeout=timeout, traceparent=traceparent)

    def commit(self, *parts: pb.Mutation, when: Iterable[pb.Condition] = (), txn_id: bytes | None = None, timeout: float | None = None,
               traceparent: str | None = None) -> int:
        """Applies the mutations atomically, once, if all conditions hold. Returns the commit timestamp.

        A 16-byte `txn_id` makes the call idempotent for 24 hours: retries return the original outcome.
        """
        if txn_id is not None and len(txn_id) != 16:
            raise InvalidArgument(f"txn_id has {len(txn_id)} bytes instead of 16")
        request = pb.CommitRequest(keyspace=self.keyspace, txn_id=txn_id or os.urandom(16), mutations=parts, conditions=when, hlc=self._nodes.newest)
        return outcome.commit(self._call(timeout, traceparent), request, may_settle=txn_id is None)

    def transact(self, function: Callable[[Transaction], Result], *, when: Iterable[pb.Condition] = (), timeout: float | None = None,
                 traceparent: str | None = None) -> Result:
        """Runs the function in a transaction and returns its result. Commits once if all conditions hold; an exception rolls back.

        The function is retried after a conflict or node failure, so it should have no side effects.
        """
        return transaction.run(self._call(timeout, traceparent), function, list(when))

    def settle(self, txn_id: bytes, key: Data, *, timeout: float | None = None, traceparent: str | None = None) -> int | None:
        """Resolves an UnknownOutcome. Returns the commit timestamp, or None if the transaction is permanently aborted."""
        told = outcome.settle(self._call(timeout, traceparent), txn_id, to_bytes(key, "key"))
        self._nodes.observe(told.timestamp)
        return told.timestamp if told.result == pb.COMMIT_RESULT_COMMITTED else None

    def consume(self, topic: str, *, room: int = 16, timeout: float | None = None, traceparent: str | None = None) -> Generator[Effect, None, None]:
        """Yields a topic's outbox messages at least once. Acknowledge each one; `room` is the prefetch limit."""
        return effects.deliveries(self._call(timeout, traceparent), topic, room)

    def watch(self, prefix: Data = b"", *, after: int = 0, timeout: float | None = None, traceparent: str | None = None) -> Watch:
        """Streams changes to keys with a prefix, later than timestamp `after` (default: when the watch starts)."""
        start, end = range_of(prefix)
        return Watch(self._call(timeout, traceparent), pb.WatchRequest(keyspace=self.keyspace, start=start, end=end, after=after))

    def lock(self, key: Data, *, ttl: Duration = 15, wait: Duration = math.inf, on_lost: Callable[[], object] | None = None,
             timeout: float | None = None, traceparent: str | None = None) -> Lock:
        """Acquires a lock and renews it in the background. Raises LockBusy after `wait` seconds; 0 tries once.

        The lock expires `ttl` seconds after its last renewal. If it is lost, the renewal thread calls `on_lost`.
        """
        return lock.take(self._call(timeout, traceparent), to_bytes(key, "key"), None, ttl=ttl, wait=wait, on_lost=on_lost)

    def campaign(self, key: Data, text: str, *, ttl: Duration = 15, wait: Duration = math.inf, on_lost: Callable[[], object] | None = None,
                 timeout: float | None = None, traceparent: str | None = None) -> Lock:
        """Like `lock`, but publishes `text`, such as the leader's address."""
        if not isinstance(text, str):
            raise TypeError(f"the text must be a string, not {type(text).__name__}")
        return lock.take(self._call(timeout, traceparent), to_bytes(key, "key"), text, ttl=ttl, wait=wait, on_lost=on_lost)

    def leader(self, key: Data, *, timeout: float | None = None, traceparent: str | None = None) -> Leader | None:
        """Returns the election's leader or the lock's holder, if any."""
        return holder.read(self._call(timeout, traceparent), to_bytes(key, "key"))[0]

    def observe(self, key: Data, *, timeout: float | None = None, traceparent: str | None = None) -> Generator[Leader | None, None, None]:
        """Yields the result of `leader` now and after each change. Short-lived leaders may be skipped."""
        return holder.observe(self._call(timeout, traceparent), to_bytes(key, "key"))
