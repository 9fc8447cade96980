# SPDX-License-Identifier: Apache-2.0
"""The calls on a keyspace."""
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
    """Opens the keyspace of `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]`, or of $LIGHTCONE_URL. The first call dials.

    `timeout` is how many seconds a call keeps trying; `math.inf` is for ever.
    `certs` is `DIR` or `prefer:DIR`, a folder of certificates for TLS. It goes before the URL's `tls`, and that before $LIGHTCONE_CERTS.
    `token`, or else $LIGHTCONE_TOKEN, names the user if the folder has only ca.crt.
    """
    addresses, keyspace, tls = parse(os.environ.get("LIGHTCONE_URL", "") if url is None else url)
    return Database(Nodes(addresses, credentials.choose(os.fspath(certs or tls), token)), keyspace, check_timeout(timeout))


class Database:
    """A keyspace of a cluster. Threads may share it. Each call takes a `timeout` of its own, and a W3C `traceparent`."""

    def __init__(self, nodes: Nodes, keyspace: str, timeout: float) -> None:
        self.keyspace = keyspace
        self._nodes, self._timeout = nodes, timeout

    def __enter__(self) -> "Database":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the connections. Loops over `consume`, `watch` and `observe` end, locks are lost, and other calls under way fail."""
        self._nodes.close()

    def _call(self, timeout: float | None, traceparent: str | None) -> Call:
        return Call(self._nodes, self.keyspace, self._timeout if timeout is None else timeout, traceparent)

    def get(self, key: Data, *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> bytes | None:
        """Returns the newest value, or that at the timestamp `at`; None if there is none."""
        return self.get_many([key], at=at, timeout=timeout, traceparent=traceparent)[0]

    def get_many(self, keys: Iterable[Data], *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> list[bytes | None]:
        """Returns the values of up to 1000 keys at one snapshot."""
        return [row.value if row else None for row in self.get_rows(keys, at=at, timeout=timeout, traceparent=traceparent)]

    def get_row(self, key: Data, *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> Row | None:
        """Acts as `get`, and also tells when the key ends."""
        return self.get_rows([key], at=at, timeout=timeout, traceparent=traceparent)[0]

    def get_rows(self, keys: Iterable[Data], *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> list[Row | None]:
        request = pb.ReadRequest(keyspace=self.keyspace, keys=to_keys(keys), at=at, hlc=self._nodes.newest)
        if not request.keys:
            return []
        answer: pb.ReadResponse = self._call(timeout, traceparent).ask("Read", request)
        self._nodes.observe(answer.header.certificate.timestamp)
        return rows_of(request.keys, answer.rows)

    def scan(self, prefix: Data = b"", *, at: int = 0, timeout: float | None = None, traceparent: str | None = None) -> Iterator[Row]:
        """Yields keys and values in the order of the keys, at one snapshot: the present one, or that of `at`."""
        start, end = range_of(prefix)
        request = pb.ScanRequest(keyspace=self.keyspace, start=start, end=end, at=at, one_snapshot=True, hlc=self._nodes.newest)
        return scan.rows(self._call(timeout, traceparent), request)

    def put(self, key: Data, value: Data, *, ttl: Duration | None = None, expires_at: End | None = None, timeout: float | None = None,
            traceparent: str | None = None) -> int:
        """Writes a key, which ends `ttl` seconds after the commit, at `expires_at`, or else by the keyspace's default."""
        return self.commit(mutations.put(key, value, ttl=ttl, expires_at=expires_at), timeout=timeout, traceparent=traceparent)

    def delete(self, key: Data, *, timeout: float | None = None, traceparent: str | None = None) -> int:
        return self.commit(mutations.delete(key), timeout=timeout, traceparent=traceparent)

    def add(self, key: Data, amount: int, *, min: int | None = None, max: int | None = None, timeout: float | None = None,
            traceparent: str | None = None) -> int:
        """Adds to a counter, which reads as decimal text. Returns the commit's timestamp, not the sum."""
        return self.commit(mutations.add(key, amount, min=min, max=max), timeout=timeout, traceparent=traceparent)

    def commit(self, *parts: pb.Mutation, when: Iterable[pb.Condition] = (), txn_id: bytes | None = None, timeout: float | None = None,
               traceparent: str | None = None) -> int:
        """Applies all mutations if all conditions hold, once. Returns the commit's timestamp.

        A `txn_id` of 16 bytes makes the call idempotent for 24 hours: a repeat is told the first outcome.
        """
        if txn_id is not None and len(txn_id) != 16:
            raise InvalidArgument(f"txn_id has {len(txn_id)} bytes instead of 16")
        request = pb.CommitRequest(keyspace=self.keyspace, txn_id=txn_id or os.urandom(16), mutations=parts, conditions=when, hlc=self._nodes.newest)
        return outcome.commit(self._call(timeout, traceparent), request, may_settle=txn_id is None)

    def transact(self, function: Callable[[Transaction], Result], *, when: Iterable[pb.Condition] = (), timeout: float | None = None,
                 traceparent: str | None = None) -> Result:
        """Runs the function and commits its writes if all conditions hold, once. Returns its result; an exception of its own commits nothing.

        The function runs again after a conflict or a lost node, so it should change nothing but the transaction.
        """
        return transaction.run(self._call(timeout, traceparent), function, list(when))

    def settle(self, txn_id: bytes, key: Data, *, timeout: float | None = None, traceparent: str | None = None) -> int | None:
        """Ends the doubt of an UnknownOutcome. Returns the commit's timestamp, or None: it was not applied, and never will be."""
        told = outcome.settle(self._call(timeout, traceparent), txn_id, to_bytes(key, "key"))
        self._nodes.observe(told.timestamp)
        return told.timestamp if told.result == pb.COMMIT_RESULT_COMMITTED else None

    def consume(self, topic: str, *, room: int = 16, timeout: float | None = None, traceparent: str | None = None) -> Generator[Effect, None, None]:
        """Yields the effects of a topic, each at least once. Answer each one: at most `room` are without an answer."""
        return effects.deliveries(self._call(timeout, traceparent), topic, room)

    def watch(self, prefix: Data = b"", *, after: int = 0, timeout: float | None = None, traceparent: str | None = None) -> Watch:
        """Shows the changes under a prefix: from the watch's start on, or those above the timestamp `after`."""
        start, end = range_of(prefix)
        return Watch(self._call(timeout, traceparent), pb.WatchRequest(keyspace=self.keyspace, start=start, end=end, after=after))

    def lock(self, key: Data, *, ttl: Duration = 15, wait: Duration = math.inf, on_lost: Callable[[], object] | None = None,
             timeout: float | None = None, traceparent: str | None = None) -> Lock:
        """Takes a lock, and keeps it in the background. Raises LockBusy after `wait` seconds; with 0 it tries once.

        `ttl` is how long the lock outlives an owner that has died. The keeping thread calls `on_lost` if the lock is lost.
        """
        return lock.take(self._call(timeout, traceparent), to_bytes(key, "key"), None, ttl=ttl, wait=wait, on_lost=on_lost)

    def campaign(self, key: Data, text: str, *, ttl: Duration = 15, wait: Duration = math.inf, on_lost: Callable[[], object] | None = None,
                 timeout: float | None = None, traceparent: str | None = None) -> Lock:
        """Acts as `lock`, and shows others a text, such as the leader's address."""
        if not isinstance(text, str):
            raise TypeError(f"the text must be text, not {type(text).__name__}")
        return lock.take(self._call(timeout, traceparent), to_bytes(key, "key"), text, ttl=ttl, wait=wait, on_lost=on_lost)

    def leader(self, key: Data, *, timeout: float | None = None, traceparent: str | None = None) -> Leader | None:
        """Returns the leader of an election, or the holder of a lock; None if there is none."""
        return holder.read(self._call(timeout, traceparent), to_bytes(key, "key"))[0]

    def observe(self, key: Data, *, timeout: float | None = None, traceparent: str | None = None) -> Generator[Leader | None, None, None]:
        """Yields what `leader` returns, now and after each change. It may skip a leader that stayed only for a moment."""
        return holder.observe(self._call(timeout, traceparent), to_bytes(key, "key"))
