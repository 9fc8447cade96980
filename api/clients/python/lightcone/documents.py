# SPDX-License-Identifier: Apache-2.0
"""Reads and writes the documents of a collection, together with their index entries."""
import contextlib
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, NamedTuple

from . import json_values, mutations
from . import lightcone_pb2 as pb
from .attempt import Attempt
from .client import Client
from .cursor import Cursor
from .errors import ConditionFailed, Duplicate
from .expiry import Duration, Instant
from .indexes import Entry, Index, Schema, from_primary, parse_document, to_primary
from .row import Pair, Row
from .subspace import Subspace
from .transaction import BaseTransaction
from .tuples import pack
from .values import T, expect, key_after, to_int

_READ_DOCUMENTS = 15  # of up to 1 MiB each, which fit in one response
_PAGE_ENTRIES = 1000
_DEPTH_MAX = 256  # The parser of every client can read this many levels.


class Document(NamedTuple):
    """A result of `find`."""
    key: Any
    value: Any
    cursor: str  # Pass it as `after` to continue past this document.


async def read_rows(reader: Attempt | Client, keys: Sequence[bytes], **options: Any) -> list[Row | None]:
    return [row for at in range(0, len(keys), _READ_DOCUMENTS) for row in await reader.get_rows(keys[at:at + _READ_DOCUMENTS], **options)]


async def read_pairs(scan: Cursor[list[Pair]]) -> list[Pair]:
    pairs: list[Pair] = []
    with contextlib.closing(scan):
        while (pages := await scan.next()) is not None:
            pairs += [pair for page in pages for pair in page]
    return pairs


class Documents:
    def __init__(self, client: Client, name: str, drive: Callable[[Coroutine[Any, Any, Any]], Any]) -> None:
        """`drive` turns a coroutine of the core into what the runtime expects a transaction function to return."""
        self.client, self.name, self._drive = client, expect(name, str, "the name"), drive
        self.space: Subspace[Any] = Subspace(name, "doc")
        self.schema_key = pack((name, "schema"))
        self.attempt: Attempt | None = None
        self._schema = Schema(name, None)  # the latest one seen, which each call validates
        self._is_inserting = False  # the last put found no document

    @property
    def coroutines(self) -> set[Coroutine[Any, Any, Any]]:
        """Where asyncio registers its calls, so that a transaction notices one that is never awaited."""
        return set() if self.attempt is None else self.attempt.coroutines

    async def transact(self, work: Callable[[Attempt], Coroutine[Any, Any, T]], timeout: Duration | None) -> T:
        if (attempt := self.attempt) is None:
            result: T = await self.client.transact(BaseTransaction, lambda txn: self._drive(work(txn._core)), (), "", timeout, None)
            return result
        if timeout is not None:
            raise TypeError("a call within a transaction takes no timeout; pass it to transact")
        return await attempt.exclusively(work)

    def schema_of(self, stored: bytes | None) -> Schema:
        if (schema := self._schema).stored != stored:
            schema = self._schema = Schema(self.name, stored)
        return schema

    async def read_schema(self, txn: Attempt) -> Schema:
        return self.schema_of(await txn.get(self.schema_key))

    async def resolve(self, reader: Attempt | Client, index: Index, entries: Sequence[Pair], **options: Any) -> list[Document]:
        """Returns the documents of the entries, without those that a raw write has changed or deleted."""
        found = []
        for (key, primary), row in zip(entries, await read_rows(reader, [self.space.prefix + primary for _, primary in entries], **options)):
            if (document := index.match(key, primary, row.value if row else None)) is not None:
                found.append(Document(from_primary(primary), document, key.hex()))
        return found

    async def check_unique(self, txn: Attempt, entries: Sequence[Entry]) -> None:
        claims = [entry for entry in entries if entry.is_unique]
        keys = [entry.key for entry in claims]
        holders = dict(zip(keys, await txn.get_many(keys)))
        for key, primary, _, index in claims:
            if (holder := holders[key]) is not None and holder != primary and await self.resolve(txn, index, [(key, holder)]):
                first, second, value = map(from_primary, (holder, primary, key[len(index.prefix):]))
                raise index.error(Duplicate, "DUPLICATE", f"documents {first!r} and {second!r} cannot both have {value!r}")
            holders[key] = primary

    async def get(self, key: Any, *, timeout: Duration | None = None) -> Any:
        """Returns a document, or None. A key is a tuple element, such as a string or an integer, or a tuple of them."""
        row_key = self.space.prefix + to_primary(key)
        if self.attempt is None:
            return await self.client.get_json(row_key, timeout=timeout)
        return await self.transact(lambda txn: txn.get_json(row_key), timeout)

    async def put(self, key: Any, document: Any, *, ttl: Duration | None = None, expires_at: Instant | None = None,
                  timeout: Duration | None = None) -> None:
        """Creates or replaces a document. Raises Duplicate or InvalidArgument, and writes nothing, if an index rejects it."""
        primary, value = to_primary(key), json_values.encode(document, _DEPTH_MAX)
        if (stored := parse_document(value)) is None:
            raise TypeError(f"a document must be a dict, not {type(document).__name__}")

        def puts(entries: list[Entry]) -> list[pb.Mutation]:
            pairs = [(self.space.prefix + primary, value), *((entry.key, primary) for entry in entries)]
            return [mutations.put(*pair, ttl=ttl, expires_at=expires_at) for pair in pairs]
        if not (self.attempt is None and self._is_inserting and await self._insert(primary, stored, puts, timeout)):
            self._is_inserting = not await self.transact(lambda txn: self._replace(txn, primary, stored, puts), timeout)

    async def delete(self, key: Any, *, timeout: Duration | None = None) -> bool:
        """Deletes a document, and returns whether it existed."""
        primary = to_primary(key)
        return await self.transact(lambda txn: self._replace(txn, primary, None, lambda _: [mutations.delete(self.space.prefix + primary)]), timeout)

    async def _insert(self, primary: bytes, document: dict[str, Any], puts: Callable[[list[Entry]], list[pb.Mutation]],
                      timeout: Duration | None) -> bool:
        """Writes a new document in one round trip. Returns False if that takes a transaction after all."""
        schema = self._schema
        entries = [entry for index in schema.indexes if (entry := index.entry_if_valid(document, primary))]
        if len(entries) == len(schema.indexes):
            when = [mutations.absent(self.space.prefix + primary), *(mutations.absent(entry.key) for entry in entries if entry.is_unique),
                    mutations.absent(self.schema_key) if schema.stored is None else mutations.equals(self.schema_key, schema.stored)]
            with contextlib.suppress(ConditionFailed):
                await self.client.commit(*puts(entries), when=when, timeout=timeout)
                return True
        return False

    async def _replace(self, txn: Attempt, primary: bytes, document: dict[str, Any] | None,
                       writes: Callable[[list[Entry]], list[pb.Mutation]]) -> bool:
        """Returns whether the document existed. Unchanged entries are written too, so that they get its new expiry time."""
        stored, value = await txn.get_many([self.schema_key, self.space.prefix + primary])
        indexes, old = self.schema_of(stored).indexes, parse_document(value)
        entries = [] if document is None else [index.entry(document, primary) for index in indexes]
        await self.check_unique(txn, entries)
        obsolete = [entry for index in indexes if (entry := index.entry_if_valid(old, primary)) and entry not in entries]
        # Before its backfill, or after a raw write, a document may have a unique value whose entry belongs to another.
        unique = [entry.key for entry in obsolete if entry.is_unique]
        foreign = {key for key, holder in zip(unique, await txn.get_many(unique)) if holder != primary}
        txn.write(*writes(entries), *(mutations.delete(entry.key) for entry in obsolete if entry.key not in foreign))
        return value is not None

    async def find(self, index: str, *values: object, start: object = None, end: object = None, reverse: bool = False, limit: int | None = None,
                   after: str | None = None, timeout: Duration | None = None) -> list[Document]:
        """Returns the documents whose first indexed fields equal `values`, and whose next one lies in [start, end), in index order.

        To paginate in either direction, pass the `cursor` of the previous page's last document as `after`.
        """
        wanted = 2**63 if limit is None else to_int(limit, "limit", 1, 2**63)

        async def search(txn: Attempt) -> list[Document]:
            usable = (await self.read_schema(txn)).usable(index)
            low, high = usable.range(values, start, end, after, reverse)
            found: list[Document] = []
            while low < high and (size := min(wanted - len(found), _PAGE_ENTRIES)):
                entries = await read_pairs(txn.scan_pages(start=low, end=high, limit=size, reverse=reverse))
                found += await self.resolve(txn, usable, entries)
                if len(entries) < size:
                    break
                low, high = (low, entries[-1][0]) if reverse else (key_after(entries[-1][0]), high)
            return found
        is_lookup = self.attempt is None and start is None and end is None and after is None
        found = await self._look_up(index, values, timeout) if is_lookup else None
        return await self.transact(search, timeout) if found is None else found

    async def _look_up(self, name: str, values: Sequence[object], timeout: Duration | None) -> list[Document] | None:
        """Finds a unique value with two plain reads, or returns None. A document that has the value is the only one at that moment."""
        schema = self._schema
        if not (index := schema.named(name)) or not (key := index.unique_key(values)):
            return None
        stored, primary = await self.client.get_many([self.schema_key, key], timeout=timeout)
        if stored != schema.stored:
            return None
        return [] if primary is None else await self.resolve(self.client, index, [(key, primary)], timeout=timeout) or None
