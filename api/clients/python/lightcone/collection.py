# SPDX-License-Identifier: Apache-2.0
"""Builds, drops and verifies the indexes of a collection, in short transactions beside its writers."""
import copy
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from typing import Any, Literal, NamedTuple, TypeVar

from . import lightcone_pb2 as pb
from . import mutations
from .attempt import Attempt
from .documents import Documents, read_pairs, read_rows
from .errors import Duplicate, FailedPrecondition, InvalidArgument, NotSupported
from .indexes import FieldType, Index, Schema, from_primary, parse_document, to_fields
from .row import Row
from .subspace import Subspace
from .transaction import BaseTransaction
from .tuples import pack
from .values import expect

_STEP_ROWS = 100
_PROBLEMS_MAX = 1000
_END = b"\xff"  # after every tuple
_Self = TypeVar("_Self", bound="BaseCollection")

ProblemKind = Literal["invalid", "missing", "duplicate", "expiry", "stale"]


class Problem(NamedTuple):
    """A result of `verify`."""
    kind: ProblemKind
    index_name: str  # empty if the value is not a JSON object
    key: Any  # of the document


class Indexer(Documents):
    async def create_index(self, name: str, fields: Mapping[str, FieldType], *, unique: bool = False) -> bool:
        """Creates an index and waits until it is complete. Returns False if it existed. After an interruption, call it again.

        `fields` maps paths to types, as in {"address.city": "string"}. If a document does not fit, the index is dropped again.
        """
        definition = to_fields(fields), expect(unique, bool, "unique")
        self._check_unbound()
        if await self.client.home():
            raise NotSupported("an active-active keyspace cannot have indexes, because its homes would overwrite each other's entries")
        before, index = await self._alter(name, lambda schema, index: None if index else schema.adding(name, *definition))
        assert index is not None
        if (index.fields, index.is_unique) != definition:
            raise index.error(FailedPrecondition, "", "it exists with another definition; use a new name, or drop it first")
        if not index.is_ready:
            await self._build(index)
        return before is None

    async def drop_index(self, name: str) -> bool:
        """Drops an index and deletes its entries. Returns False if there was none. After an interruption, call it again."""
        self._check_unbound()
        before, _ = await self._alter(name, lambda schema, index: schema.dropping(index) if index else None)
        await self._sweep()
        return before is not None

    async def verify(self) -> list[Problem]:
        """Compares all documents with the complete indexes, and returns up to 1000 problems."""
        self._check_unbound()
        problems: list[Problem] = []

        async def check(prefix: bytes, compare: Callable[[Attempt, list[bytes]], Coroutine[Any, Any, list[Problem]]]) -> None:
            async def step(keys: list[bytes]) -> bytes:
                problems.extend(await self.transact(lambda txn: compare(txn, keys), None))
                return keys[-1] if len(problems) < _PROBLEMS_MAX else _END
            await self._walk(prefix, step)
        await check(self.space.prefix, self._check_documents)
        await check(pack((self.name, "index")), self._check_entries)
        return problems[:_PROBLEMS_MAX]

    def _check_unbound(self) -> None:
        if self.attempt is not None:
            raise FailedPrecondition("indexes cannot be created, dropped or verified within a transaction")

    async def _alter(self, name: str, change: Callable[[Schema, Index | None], bytes | None],
                     *more: pb.Mutation) -> tuple[Index | None, Index | None]:
        """Stores the schema that `change` returns, if any. Returns the index of that name before and after."""
        async def alter(txn: Attempt) -> tuple[Index | None, Index | None]:
            schema = await self.read_schema(txn)
            if (changed := change(schema, index := schema.named(name))) is None:
                return index, index
            txn.write(mutations.put(self.schema_key, changed, expires_at=0), *more)
            return index, Schema(self.name, changed).named(name)
        expect(name, str, "the name of an index")
        return await self.transact(alter, None)

    async def _walk(self, prefix: bytes, step: Callable[[list[bytes]], Awaitable[bytes]]) -> None:
        """Passes batches of keys to `step`, which returns the key to continue after.

        The scans are outside its transactions, and end at the last key that existed at the start, so inserts cannot hold it up.
        """
        async def keys(**options: Any) -> list[bytes]:
            return [key for key, _ in await read_pairs(self.client.scan_pages(prefix, **options))]
        after, last = None, await keys(limit=1, reverse=True)
        while last and (after is None or after < last[0]) and (batch := await keys(limit=_STEP_ROWS, after=after)):
            after = await step(batch)

    async def _build(self, index: Index) -> None:
        def completing(schema: Schema, current: Index | None) -> bytes:
            self._check_same(index, current)
            return schema.completing(index)
        try:
            await self._walk(self.space.prefix, lambda keys: self.transact(lambda txn: self._backfill(txn, index, keys), None))
        except (Duplicate, InvalidArgument) as error:
            if not error.from_node:  # The index would go on rejecting the writes of deployments that do not know it.
                await self._alter(index.name, lambda schema, it: schema.dropping(it) if it and it.id == index.id and not it.is_ready else None)
                await self._sweep()
            raise
        await self._alter(index.name, completing, mutations.delete(index.prefix))

    def _check_same(self, index: Index, current: Index | None) -> Index:
        if current is None or current.id != index.id:
            raise index.error(FailedPrecondition, "", "it was dropped while it was being built; call create_index again")
        return current

    async def _backfill(self, txn: Attempt, index: Index, keys: list[bytes]) -> bytes:
        """Skips what an interrupted or concurrent build has done."""
        stored, position = await txn.get_many([self.schema_key, index.prefix])
        if self._check_same(index, self.schema_of(stored).named(index.name)).is_ready:
            return _END
        if position is not None and position >= keys[-1]:
            return position
        entries = [(index.entry(document, primary), row.expires_at) for primary, row, document in await self._load(txn, keys)]
        await self.check_unique(txn, [entry for entry, _ in entries])
        txn.write(*(mutations.put(entry.key, entry.primary, expires_at=expires_at) for entry, expires_at in entries),
                  mutations.put(index.prefix, keys[-1], expires_at=0))
        return keys[-1]

    async def _sweep(self) -> None:
        ids = self.schema_of(await self.client.get(self.schema_key)).dropped
        for id in ids:
            await self.client.clear_prefix((self.name, "index", id))
        if ids:
            await self._alter("", lambda schema, _: schema.forgetting(ids))

    async def _load(self, txn: Attempt, keys: list[bytes]) -> list[tuple[bytes, Row, dict[str, Any] | None]]:
        return [(row.key[len(self.space.prefix):], row, parse_document(row.value)) for row in await read_rows(txn, keys) if row]

    async def _check_documents(self, txn: Attempt, keys: list[bytes]) -> list[Problem]:
        loaded = await self._load(txn, keys)
        problems = [Problem("invalid", "", from_primary(primary)) for primary, _, document in loaded if document is None]
        for index in (await self.read_schema(txn)).complete:
            expected = [(primary, row, index.entry_if_valid(document, primary)) for primary, row, document in loaded if document is not None]
            stored = iter(await txn.get_rows([entry.key for _, _, entry in expected if entry]))
            for primary, row, entry in expected:
                if kind := _compare(primary, row, next(stored)) if entry else "invalid":
                    problems.append(Problem(kind, index.name, from_primary(primary)))
        return problems

    async def _check_entries(self, txn: Attempt, keys: list[bytes]) -> list[Problem]:
        problems = []
        for index in (await self.read_schema(txn)).complete:
            entries = [(row.key, row.value) for row in await txn.get_rows([key for key in keys if key.startswith(index.prefix)]) if row]
            for (key, primary), row in zip(entries, await read_rows(txn, [self.space.prefix + primary for _, primary in entries])):
                entry = index.entry_if_valid(parse_document(row.value if row else None), primary)
                if entry is None or entry.key != key:
                    problems.append(Problem("stale", index.name, from_primary(primary)))
        return problems


def _compare(primary: bytes, document: Row, entry: Row | None) -> ProblemKind | None:
    if entry is None:
        return "missing"
    return "duplicate" if entry.value != primary else "expiry" if entry.expires_at != document.expires_at else None


class BaseCollection:
    """JSON documents under primary keys, with the indexes that the database lists for them."""

    def __init__(self, core: Indexer) -> None:
        self.documents: Subspace[Any] = core.space  # for scans, counts and watches; raw writes bypass the indexes
        self._core = core

    def within(self: _Self, txn: BaseTransaction) -> _Self:
        """Returns the same collection as part of a transaction."""
        core = copy.copy(self._core)
        core.attempt = expect(txn, BaseTransaction, "the transaction")._core
        return type(self)(core)
