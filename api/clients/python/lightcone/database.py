# SPDX-License-Identifier: Apache-2.0
"""The blocking API."""
import contextlib
import os
import sys
import threading
from collections.abc import Callable, Coroutine, Generator, Iterable, Iterator
from typing import Any, Concatenate

from . import lightcone_pb2 as pb
from .attempt import Attempt
from .client import Client
from .cursor import Cursor
from .effects import Effect
from .expiry import Duration
from .facade import P, T, U, blocking, wrapped
from .lock import BaseLock, Ownership
from .mirror import BaseMirror, Replica
from .runtime_threads import Threads, run
from .subscription import Subscription
from .transaction import BaseTransaction
from .watch import Batch, Change, Feed


def connect(url: str | None = None, *, timeout: Duration = 30, certs: str | os.PathLike[str] | None = None, token: str | None = None) -> "Database":
    """Opens `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]` (default: $LIGHTCONE_URL). Connects on first use.

    `timeout` limits each call and its retries, in seconds; `math.inf` = no limit.
    `certs` is the TLS certificate directory, as `DIR` or `prefer:DIR`. It defaults to the URL's `tls`, then $LIGHTCONE_CERTS.
    `token` (default: $LIGHTCONE_TOKEN) authenticates the user if the directory has only ca.crt.
    """
    return Database(Client(Threads(), url, timeout, certs, token))


def _iterate(cursor: Cursor[T]) -> Generator[T, None, None]:
    with contextlib.closing(cursor):
        while (items := run(cursor.next())) is not None:
            yield from items


def _iterating(method: Callable[Concatenate[Any, P], Cursor[T]]) -> Callable[Concatenate[Any, P], Generator[T, None, None]]:
    return wrapped(method, lambda cursor: _iterate(cursor))


def _opening(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]], kind: Callable[[T], U]) -> Callable[Concatenate[Any, P], U]:
    return wrapped(method, lambda coroutine: kind(run(coroutine)))


class Transaction(BaseTransaction):
    __doc__ = BaseTransaction.__doc__

    get = blocking(Attempt.get)
    get_many = blocking(Attempt.get_many)
    get_row = blocking(Attempt.get_row)
    get_rows = blocking(Attempt.get_rows)
    scan = _iterating(Attempt.scan)
    count = blocking(Attempt.count)


class Consumer(Iterator[Effect]):
    """An iterator over outbox messages. It unsubscribes when it is closed or no longer referenced."""

    def __init__(self, core: Subscription) -> None:
        self._core = core

    close = blocking(Subscription.close)

    def __next__(self) -> Effect:
        if (message := run(self._core.next())) is None:
            raise StopIteration
        return message

    def __iter__(self) -> Iterator[Effect]:
        try:
            while (message := run(self._core.next())) is not None:
                yield message
        finally:
            if not sys.is_finalizing():
                self._core.move_on()

    def __enter__(self) -> "Consumer":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def __del__(self) -> None:
        if not sys.is_finalizing():
            self._core.leave()
            if threading.current_thread().name != "lightcone-consumer":  # The garbage collector can run on the thread to wait for.
                run(self._core.finish())


class Watch:
    """A change stream. Iterate it or `batches()` once; it then closes."""

    def __init__(self, core: Feed) -> None:
        self._core = core

    start = blocking(Feed.start)

    def batches(self) -> Iterator[Batch]:
        """Yields batches of zero or more whole commits, and the timestamp up to which delivery is complete."""
        with self:
            while (batch := run(self._core.next_batch())) is not None:
                yield batch

    def __iter__(self) -> Iterator[Change]:
        for changes, _ in self.batches():
            yield from changes

    def close(self) -> None:
        """Closes the watch, from any thread. A loop stops after its current batch."""
        self._core.close()

    def __enter__(self) -> "Watch":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def __del__(self) -> None:
        self.close()


class Mirror(BaseMirror):
    __doc__ = BaseMirror.__doc__

    wait_for = blocking(Replica.wait_for)

    def close(self) -> None:
        self._core.close()

    def __enter__(self) -> "Mirror":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()


class Lock(BaseLock):
    __doc__ = BaseLock.__doc__

    lost: threading.Event
    release = blocking(Ownership.release)

    def __enter__(self) -> "Lock":
        return self

    def __exit__(self, *error: object) -> None:
        self.release()


class Database:
    """A thread-safe handle to a keyspace. Each call accepts its own `timeout` and a W3C `traceparent`."""

    def __init__(self, core: Client) -> None:
        self.keyspace = core.keyspace
        self._core = core

    def __enter__(self) -> "Database":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def transact(self, function: Callable[[Transaction], T], *, when: Iterable[pb.Condition] = (), timeout: Duration | None = None,
                 traceparent: str | None = None) -> T:
        """Runs the function in a transaction and returns its result. Commits once if all conditions hold; an exception rolls back.

        The function is retried after a conflict or node failure, so it should have no side effects.
        """
        result: T = run(self._core.transact(Transaction, function, when, timeout, traceparent))
        return result

    close = blocking(Client.close)
    get = blocking(Client.get)
    get_many = blocking(Client.get_many)
    get_row = blocking(Client.get_row)
    get_rows = blocking(Client.get_rows)
    scan = _iterating(Client.scan)
    count = blocking(Client.count)
    put = blocking(Client.put)
    delete = blocking(Client.delete)
    delete_range = blocking(Client.delete_range)
    delete_prefix = blocking(Client.delete_prefix)
    add = blocking(Client.add)
    increment = blocking(Client.increment)
    set_counter = blocking(Client.set_counter)
    commit = blocking(Client.commit)
    settle = blocking(Client.settle)
    consume = wrapped(Client.consume, Consumer)
    work = blocking(Client.work)
    watch = wrapped(Client.watch, Watch)
    mirror = _opening(Client.mirror, Mirror)
    lock = _opening(Client.lock, Lock)
    campaign = _opening(Client.campaign, Lock)
    leader = blocking(Client.leader)
    observe = _iterating(Client.observe)
    create_keyspace = blocking(Client.create_keyspace)
    create_topic = blocking(Client.create_topic)
    delete_topic = blocking(Client.delete_topic)
