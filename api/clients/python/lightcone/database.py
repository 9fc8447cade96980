# SPDX-License-Identifier: Apache-2.0
"""The blocking API."""
import os
import sys
import threading
from collections.abc import Callable, Coroutine, Generator, Iterable
from typing import Any, Concatenate, cast

from . import lightcone_pb2 as pb
from .client import BaseDatabase, Client
from .collection import BaseCollection, Documents
from .effects import Effect
from .expiry import Duration
from .facade import P, T, U, blocking, iterating, wrapped
from .json_values import GetJson, PutJson
from .lock import Lock
from .mirror import BaseMirror, Replica
from .runtime_threads import Threads, run
from .subscription import Subscription
from .transaction import Transaction
from .watch import Watch


def connect(url: str | None = None, *, timeout: Duration = 30, certs: str | os.PathLike[str] | None = None, token: str | None = None,
            token_file: str | os.PathLike[str] | None = None) -> "Database":
    """Opens `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]` (default: $LIGHTCONE_URL). Connects on first use.

    `timeout` limits each call and its retries, in seconds; `math.inf` = no limit.
    `certs` is the TLS certificate directory, as `DIR` or `prefer:DIR`, or `off`. It defaults to the URL's `tls`, then $LIGHTCONE_CERTS.
    `token` (default: $LIGHTCONE_TOKEN) authenticates the user if the directory has only ca.crt.
    `token_file` (default: $LIGHTCONE_TOKEN_FILE) contains the token instead, and is reread as the token is renewed.
    """
    return Database(Client(Threads(), url, timeout, certs, token, token_file))


def _opening(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]], kind: Callable[[T], U]) -> Callable[Concatenate[Any, P], U]:
    return wrapped(method, lambda coroutine: kind(run(coroutine)))


class Consumer(Generator[Effect, None, None]):
    """An iterator over outbox messages. It unsubscribes when it is closed or no longer referenced."""

    def __init__(self, core: Subscription) -> None:
        self._core = core

    def close(self) -> None:
        """Stops the loop. If another thread is processing a message, that message stays alive until it is finished."""
        run(self._core.close())

    def send(self, value: None) -> Effect:
        if (message := run(self._core.next())) is None:
            raise StopIteration
        return message

    def throw(self, *error: Any) -> Effect:
        self.close()
        return self.__iter__().throw(*error)

    def __iter__(self) -> Generator[Effect, None, None]:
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


class Mirror(BaseMirror):
    __doc__ = BaseMirror.__doc__

    wait_for = blocking(Replica.wait_for)

    def close(self) -> None:
        """Stops following the database. Later reads fail."""
        self._core.close()

    def __enter__(self) -> "Mirror":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()


class Collection(BaseCollection):
    __doc__ = BaseCollection.__doc__

    get = blocking(Documents.get)
    get_document = blocking(Documents.get_document)
    get_many = blocking(Documents.get_many)
    find = blocking(Documents.find)
    count = blocking(Documents.count)
    insert = blocking(Documents.insert)
    insert_many = blocking(Documents.insert_many)
    put = blocking(Documents.put)
    update = blocking(Documents.update)
    delete = blocking(Documents.delete)
    create_index = blocking(Documents.create_index)
    drop_index = blocking(Documents.drop_index)
    indexes = blocking(Documents.indexes)
    verify = blocking(Documents.verify)


class Database(BaseDatabase):
    """A thread-safe handle to a keyspace. Each call accepts its own `timeout` and a W3C `traceparent`."""

    def __enter__(self) -> "Database":
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def transact(self, function: Callable[[Transaction], T], *, when: Iterable[pb.Condition] = (), note: str = "", timeout: Duration | None = None,
                 traceparent: str | None = None) -> T:
        """Runs the function in a transaction and returns its result. Commits once if all conditions hold; an exception rolls back.

        The function is retried after a conflict or node failure, so it should have no side effects.
        It must use its transaction: a read or write on a database raises FailedPrecondition, except within `outside_transaction`.
        """
        result: T = run(self._core.transact(Transaction, function, when, note, timeout, traceparent))
        return result

    def collection(self, name: str) -> Collection:
        """Returns a handle to the collection of that name, which needs no creation."""
        return Collection(Documents(self._core, name))

    close = blocking(Client.close)
    home = blocking(Client.home)
    get = blocking(Client.get)
    get_json = cast(GetJson, blocking(Client.get_json))
    get_many = blocking(Client.get_many)
    get_row = blocking(Client.get_row)
    get_rows = blocking(Client.get_rows)
    scan = iterating(Client.scan)
    scan_pages = iterating(Client.scan_pages)
    get_partial = blocking(Client.get_partial)
    scan_partial = iterating(Client.scan_partial)
    count = blocking(Client.count)
    history = iterating(Client.history)
    put = blocking(Client.put)
    put_json = cast(PutJson, blocking(Client.put_json))
    delete = blocking(Client.delete)
    delete_range = blocking(Client.delete_range)
    delete_prefix = blocking(Client.delete_prefix)
    clear_range = blocking(Client.clear_range)
    clear_prefix = blocking(Client.clear_prefix)
    add = blocking(Client.add)
    increment = blocking(Client.increment)
    set_counter = blocking(Client.set_counter)
    commit = blocking(Client.commit)
    settle = blocking(Client.settle)
    consume = wrapped(Client.consume, Consumer)
    work = blocking(Client.work)
    watch = wrapped(Client.watch, Watch)
    watch_key = wrapped(Client.watch_key, Watch)
    mirror = _opening(Client.mirror, Mirror)
    backlog = blocking(Client.backlog)
    dead_letters = iterating(Client.dead_letters)
    requeue_dead_letters = blocking(Client.requeue_dead_letters)
    drop_dead_letters = blocking(Client.drop_dead_letters)
    cancel_messages = blocking(Client.cancel_messages)
    lock = _opening(Client.lock, Lock)
    campaign = _opening(Client.campaign, Lock)
    leader = blocking(Client.leader)
    observe = iterating(Client.observe)
    create_keyspace = blocking(Client.create_keyspace)
    create_topic = blocking(Client.create_topic)
    delete_topic = blocking(Client.delete_topic)
