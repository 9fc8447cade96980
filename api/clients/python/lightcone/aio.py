# SPDX-License-Identifier: Apache-2.0
"""The asyncio API. It has the calls of the blocking one; mutations, conditions and errors come from `lightcone`."""
import asyncio
import collections
import functools
import inspect
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator, Iterable
from typing import Any, Concatenate, TypeVar, cast, overload

from . import lightcone_pb2 as pb
from .attempt import Attempt
from .client import BaseDatabase, Client
from .collection import BaseCollection, Documents
from .cursor import Cursor
from .effects import Effect
from .expiry import Duration
from .facade import P, T, U, awaitable, wrapped
from .json_values import AsyncGetJson, AsyncPutJson
from .lock import BaseLock, Ownership
from .mirror import BaseMirror, Replica
from .runtime_asyncio import Asyncio
from .subscription import Subscription
from .transaction import BaseTransaction
from .watch import Batch, Change, Feed

__all__ = ["connect", "Database", "Transaction", "Collection", "Consumer", "Watch", "Mirror", "Lock", "Stream"]

_Self = TypeVar("_Self")


def connect(url: str | None = None, *, timeout: Duration = 30, certs: str | os.PathLike[str] | None = None, token: str | None = None,
            token_file: str | os.PathLike[str] | None = None) -> "Database":
    """Like `lightcone.connect`. The database belongs to the event loop of its first call. Awaiting the result is optional."""
    return Database(Client(Asyncio(), url, timeout, certs, token, token_file))


class _Closing:
    close: Callable[..., Coroutine[Any, Any, None]]

    async def aclose(self) -> None:
        """The same as `close`, for `contextlib.aclosing`."""
        await self.close()

    async def __aenter__(self: _Self) -> _Self:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()


class _Opening(Coroutine[Any, Any, T]):
    """A coroutine that also works directly in `async with`."""

    def __init__(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self._coroutine = coroutine

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *error: Any) -> Any:
        return self._coroutine.throw(*error)

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, T]:
        return self._coroutine.__await__()

    async def __aenter__(self) -> T:
        result = await self._coroutine
        self._resource: Any = result
        return result

    async def __aexit__(self, *error: object) -> None:
        await self._resource.__aexit__(*error)


def _opening(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]], kind: Callable[[T], U]) -> Callable[Concatenate[Any, P], _Opening[U]]:
    async def finish(coroutine: Coroutine[Any, Any, T]) -> U:
        return kind(await coroutine)
    return wrapped(method, lambda coroutine: _Opening(finish(coroutine)))


class Stream(_Closing, AsyncIterator[T]):
    """An async iterator that loses nothing when a wait for it is canceled. It closes when it is no longer referenced."""

    def __init__(self, cursor: Cursor[T]) -> None:
        self._cursor = cursor
        self._items: collections.deque[T] = collections.deque()
        self._turn = asyncio.Lock()

    async def __anext__(self) -> T:
        while not self._items:
            async with self._turn:
                if self._items:
                    break
                if (items := await self._cursor.next()) is None:
                    self._cursor.close()
                    raise StopAsyncIteration
                self._items.extend(items)
        return self._items.popleft()

    async def close(self) -> None:
        """Ends the iteration, and releases the stream."""
        self._cursor.close()

    def __del__(self) -> None:
        self._cursor.close()


def _iterating(method: Callable[Concatenate[Any, P], Cursor[T]]) -> Callable[Concatenate[Any, P], Stream[T]]:
    return wrapped(method, lambda cursor: Stream(cursor))


class _Loop:
    """A cursor over single items. It references the owner, which would otherwise close."""

    def __init__(self, owner: object, fetch: Callable[[], Awaitable[Any]], leave: Callable[[], None]) -> None:
        self._owner, self._fetch, self._leave = owner, fetch, leave

    async def next(self) -> list[Any] | None:
        return None if (item := await self._fetch()) is None else [item]

    def close(self) -> None:
        self._leave()


def _read(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    """Like `awaitable`, but registers the coroutine at once, so that the transaction notices if it is never awaited."""
    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, T]:
        async def read() -> T:
            try:
                return await method(self._core, *args, **kwargs)
            finally:
                self._core.coroutines.discard(coroutine)
        self._core.coroutines.add(coroutine := read())
        return coroutine
    if mark := getattr(inspect, "markcoroutinefunction", None):  # for mocks
        mark(call)
    else:
        vars(call)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return call


class Transaction(BaseTransaction):
    """Reads are awaited, and concurrent ones share a round trip. Writes are buffered, so they are not awaited."""

    get = _read(Attempt.get)
    get_json = cast(AsyncGetJson, _read(Attempt.get_json))
    get_many = _read(Attempt.get_many)
    get_row = _read(Attempt.get_row)
    get_rows = _read(Attempt.get_rows)
    scan = _iterating(Attempt.scan)
    scan_pages = _iterating(Attempt.scan_pages)
    count = _read(Attempt.count)


class Collection(BaseCollection):
    __doc__ = BaseCollection.__doc__

    get = _read(Documents.get)
    get_document = _read(Documents.get_document)
    get_many = _read(Documents.get_many)
    find = _read(Documents.find)
    count = _read(Documents.count)
    insert = _read(Documents.insert)
    insert_many = _read(Documents.insert_many)
    put = _read(Documents.put)
    update = _read(Documents.update)
    delete = _read(Documents.delete)
    create_index = awaitable(Documents.create_index)
    drop_index = awaitable(Documents.drop_index)
    indexes = awaitable(Documents.indexes)
    verify = awaitable(Documents.verify)


class Consumer(_Closing, AsyncIterator[Effect]):
    """An async iterator over outbox messages. It unsubscribes when it is closed or no longer referenced."""

    def __init__(self, core: Subscription) -> None:
        self._core = core

    close = awaitable(Subscription.close)

    async def __anext__(self) -> Effect:
        if (message := await self._core.next()) is None:
            raise StopAsyncIteration
        return message

    def __aiter__(self) -> Stream[Effect]:
        return Stream(_Loop(self, self._core.next, self._core.move_on))

    def __del__(self) -> None:
        self._core.leave()


class Watch(Stream[Change]):
    """A change stream. Iterate either it or `batches()`."""

    def __init__(self, core: Feed) -> None:
        super().__init__(core)
        self._core, self._items = core, core.unread

    start = awaitable(Feed.start)

    def batches(self) -> Stream[Batch]:
        """Yields batches of zero or more whole commits, and the timestamp up to which delivery is complete."""
        return Stream(_Loop(self, self._core.next_batch, self._core.close))


class Mirror(_Closing, BaseMirror):
    __doc__ = BaseMirror.__doc__

    wait_for = awaitable(Replica.wait_for)

    async def close(self) -> None:
        """Stops following the database. Later reads fail."""
        self._core.close()


class Lock(BaseLock):
    __doc__ = BaseLock.__doc__

    lost: asyncio.Event
    release = awaitable(Ownership.release)

    async def __aenter__(self) -> "Lock":
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.release()


class Database(_Closing, BaseDatabase):
    """A handle to a keyspace, shared by the tasks of one event loop. A canceled commit is applied either completely or not at all."""

    def __await__(self) -> Generator[Any, None, "Database"]:
        return self.__aenter__().__await__()

    @overload
    async def transact(self, function: Callable[[Transaction], Awaitable[T]], *, when: Iterable[pb.Condition] = (), note: str = "",
                       timeout: Duration | None = None, traceparent: str | None = None) -> T: ...

    @overload
    async def transact(self, function: Callable[[Transaction], None], *, when: Iterable[pb.Condition] = (), note: str = "",
                       timeout: Duration | None = None, traceparent: str | None = None) -> None: ...

    async def transact(self, function: Callable[[Transaction], Any], *, when: Iterable[pb.Condition] = (), note: str = "",
                       timeout: Duration | None = None, traceparent: str | None = None) -> Any:
        """Runs the function in a transaction and returns its result. Commits once if all conditions hold; an exception rolls back.

        The function is retried after a conflict or node failure, so it should have no side effects.
        It must use its transaction: a read or write on a database raises FailedPrecondition, except within `outside_transaction`.
        """
        return await self._core.transact(Transaction, function, when, note, timeout, traceparent)

    def collection(self, name: str) -> Collection:
        """Like `lightcone.Database.collection`. Await all its calls, even the writes within a transaction."""
        return Collection(Documents(self._core, name))

    close = awaitable(Client.close)
    home = awaitable(Client.home)
    get = awaitable(Client.get)
    get_json = cast(AsyncGetJson, awaitable(Client.get_json))
    get_many = awaitable(Client.get_many)
    get_row = awaitable(Client.get_row)
    get_rows = awaitable(Client.get_rows)
    scan = _iterating(Client.scan)
    scan_pages = _iterating(Client.scan_pages)
    get_partial = awaitable(Client.get_partial)
    scan_partial = _iterating(Client.scan_partial)
    count = awaitable(Client.count)
    history = _iterating(Client.history)
    put = awaitable(Client.put)
    put_json = cast(AsyncPutJson, awaitable(Client.put_json))
    delete = awaitable(Client.delete)
    delete_range = awaitable(Client.delete_range)
    delete_prefix = awaitable(Client.delete_prefix)
    clear_range = awaitable(Client.clear_range)
    clear_prefix = awaitable(Client.clear_prefix)
    add = awaitable(Client.add)
    increment = awaitable(Client.increment)
    set_counter = awaitable(Client.set_counter)
    commit = awaitable(Client.commit)
    settle = awaitable(Client.settle)
    consume = wrapped(Client.consume, Consumer)
    work = awaitable(Client.work)
    watch = wrapped(Client.watch, Watch)
    watch_key = wrapped(Client.watch_key, Watch)
    mirror = _opening(Client.mirror, Mirror)
    backlog = awaitable(Client.backlog)
    dead_letters = _iterating(Client.dead_letters)
    requeue_dead_letters = awaitable(Client.requeue_dead_letters)
    drop_dead_letters = awaitable(Client.drop_dead_letters)
    cancel_messages = awaitable(Client.cancel_messages)
    lock = _opening(Client.lock, Lock)
    campaign = _opening(Client.campaign, Lock)
    leader = awaitable(Client.leader)
    observe = _iterating(Client.observe)
    create_keyspace = awaitable(Client.create_keyspace)
    create_topic = awaitable(Client.create_topic)
    delete_topic = awaitable(Client.delete_topic)
