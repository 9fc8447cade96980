# SPDX-License-Identifier: Apache-2.0
"""The calls on a collection. The node maintains the indexes, so these only build requests and loop over pages."""
import copy
from collections.abc import Coroutine, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from . import documents, outcome
from . import lightcone_pb2 as pb
from .attempt import Attempt
from .call import Call
from .client import Client
from .consistency import Level
from .documents import Document, FieldType, Index, Problem, to_doc_key, to_object, to_write
from .errors import FailedPrecondition, InvalidArgument, LightconeError, NotFound
from .expiry import Duration, Instant
from .subspace import Subspace
from .transaction import BaseTransaction
from .values import expect, new_txn_id, to_int

_PAGE_DOCUMENTS = 1000
_PROBLEMS_MAX = 1000
_Self = TypeVar("_Self", bound="BaseCollection")
_Reading = tuple[Call | Attempt, dict[str, Any]]  # who reads, and the request fields that select the snapshot


def _check_no_options(**options: object) -> None:
    if given := [name for name, value in options.items() if value not in (None, "")]:
        raise TypeError(f"a call within a transaction takes no {given[0]}, because it uses the transaction's")


class Documents:
    def __init__(self, client: Client, name: str) -> None:
        self.client, self.name = client, expect(name, str, "the name")
        self.attempt: Attempt | None = None

    @property
    def coroutines(self) -> set[Coroutine[Any, Any, Any]]:
        """Where asyncio registers its calls, so that a transaction notices one that is never awaited."""
        return set() if self.attempt is None else self.attempt.coroutines

    # --- Reads ---

    def _reading(self, timeout: Duration | None, traceparent: str | None, at: Instant, consistency: Level | None,
                 max_staleness: Duration | None, at_least: Instant) -> _Reading:
        if self.attempt is None:
            call, snapshot = self.client._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
            return call, {"keyspace": call.keyspace, **snapshot}
        _check_no_options(timeout=timeout, traceparent=traceparent, at=at or None, consistency=consistency, max_staleness=max_staleness,
                          at_least=at_least or None)
        return self.attempt, {}

    async def _get(self, reading: _Reading, keys: Iterable[object]) -> list[Document | None]:
        reader, fields = reading
        request = pb.DocGetRequest(collection=self.name, keys=[to_doc_key(key) for key in keys], **fields)
        response: pb.DocGetResponse = await reader.ask("DocGet", request) if request.keys else pb.DocGetResponse()
        self.client.nodes.observe(response.header.certificate.timestamp)
        return [documents.document_of(self.name, it) if documents.exists(it) else None for it in response.documents]

    async def get(self, key: Any, *, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                  at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> Any:
        """Returns a document, or None. A key is a tuple element, such as a string or an integer, or a tuple of them."""
        found, = await self._get(self._reading(timeout, traceparent, at, consistency, max_staleness, at_least), [key])
        return found and found.value

    async def get_document(self, key: Any, *, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                           at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> Document | None:
        """Like `get`, but includes the version and expiry time."""
        return (await self._get(self._reading(timeout, traceparent, at, consistency, max_staleness, at_least), [key]))[0]

    async def get_many(self, keys: Iterable[Any], *, at: Instant = 0, consistency: Level | None = None, max_staleness: Duration | None = None,
                       at_least: Instant = 0, timeout: Duration | None = None, traceparent: str | None = None) -> list[Any]:
        """Like `get`, for up to 1000 keys at one snapshot."""
        if isinstance(keys, (str, bytes, bytearray, memoryview, tuple)):
            raise TypeError("the keys must be a list, not a single key; pass [(a, b)] for one tuple key, or [a, b] for two keys")
        return [it and it.value for it in await self._get(self._reading(timeout, traceparent, at, consistency, max_staleness, at_least), keys)]

    def _query(self, reading: _Reading, index: str | None, values: Sequence[object], start: object, end: object) -> pb.DocFindRequest:
        request = pb.DocFindRequest(collection=self.name, **reading[1])
        if index is not None:
            if not expect(index, str, "the index"):
                raise InvalidArgument("the name of an index must not be empty; leave it out for key order")
            request.index = index
        request.values.extend(documents.to_indexed_value(request.index, value) for value in values)
        for bound, value in ((request.lower, start), (request.upper, end)):
            if value is not None and index is None:
                bound.key.CopyFrom(to_doc_key(value))
            elif value is not None:
                bound.json = documents.to_indexed_value(request.index, value)
        if end is not None:
            request.upper.exclusive = True
        return request

    async def _page(self, reader: Call | Attempt, request: pb.DocFindRequest) -> pb.DocFindResponse:
        """Also advances the request to the next page, at the same snapshot."""
        page: pb.DocFindResponse = await reader.ask("DocFind", request)
        self.client.nodes.observe(page.snapshot)
        request.after = page.resume
        if isinstance(reader, Call) and page.resume:
            request.consistency, request.at, request.at_least, request.max_staleness_us = pb.CONSISTENCY_AT, page.snapshot, 0, 0
            if not reader.is_strict:
                reader.renew()
        return page

    async def find(self, index: str | None = None, *values: object, start: object = None, end: object = None, reverse: bool = False,
                   limit: int | None = None, after: str | None = None, at: Instant = 0, consistency: Level | None = None,
                   max_staleness: Duration | None = None, at_least: Instant = 0, timeout: Duration | None = None,
                   traceparent: str | None = None) -> list[Document]:
        """Returns the documents whose first indexed fields equal `values`, and whose next one lies in [start, end), in index order.

        Without an index, it returns the documents whose keys lie in [start, end), in key order. All come from one snapshot.
        To paginate in either direction, pass the `cursor` of the previous page's last document as `after`.
        """
        wanted = 2**63 if limit is None else to_int(limit, "limit", 1, 2**63)
        reading = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        request = self._query(reading, index, values, start, end)
        request.reverse, request.after = bool(reverse), "" if after is None else expect(after, str, "after")
        found: list[Document] = []
        while True:
            request.limit = min(wanted - len(found), _PAGE_DOCUMENTS)
            page = await self._page(reading[0], request)
            found += [documents.document_of(self.name, it) for it in page.documents]
            if not page.resume or len(found) >= wanted:
                return found

    async def count(self, index: str | None = None, *values: object, start: object = None, end: object = None, at: Instant = 0,
                    consistency: Level | None = None, max_staleness: Duration | None = None, at_least: Instant = 0,
                    timeout: Duration | None = None, traceparent: str | None = None) -> int:
        """Counts the documents that `find` would return, without transferring them."""
        reading = self._reading(timeout, traceparent, at, consistency, max_staleness, at_least)
        request, count = self._query(reading, index, values, start, end), 0
        request.count_only = True
        while True:
            page = await self._page(reading[0], request)
            count += page.count
            if not page.resume:
                return count

    # --- Writes ---

    async def _write(self, writes: list[pb.DocMutation], note: str, timeout: Duration | None, traceparent: str | None) -> Any:
        """Returns the document that the first write asks for, if it does."""
        request, first = pb.DocWriteRequest(writes=writes), writes[0]
        if self.attempt is None:
            call = self.client._writing(timeout, traceparent)
            request.keyspace, request.txn_id, request.hlc, request.note = call.keyspace, new_txn_id(), call.nodes.newest, expect(note, str, "note")
            response = await outcome.write_documents(call, request)
        else:
            _check_no_options(timeout=timeout, traceparent=traceparent, note=note)
            response = await self.attempt.ask("DocWrite", request)
        if response.result != pb.COMMIT_RESULT_COMMITTED:
            raise documents.rejection_of(response.rejection, writes[response.rejection.position])
        if not first.returns_document:
            return None
        try:
            return documents.value_of(self.name, response.documents[0] if response.documents else pb.Document(key=first.key))
        except LightconeError as error:
            if self.attempt is not None:
                raise
            raise outcome.result_lost(call, "update", request.txn_id, error.key) from error

    async def insert(self, key: Any, document: Any, *, ttl: Duration | None = None, expires_at: Instant | None = None, note: str = "",
                     timeout: Duration | None = None, traceparent: str | None = None) -> None:
        """Like `put`, but raises Duplicate, with the reason ALREADY_EXISTS, if the key has a document."""
        await self._write([to_write(self.name, key, ttl, expires_at, insert=to_object(document))], note, timeout, traceparent)

    async def insert_many(self, items: Mapping[Any, Any] | Iterable[tuple[Any, Any]], *, ttl: Duration | None = None,
                          expires_at: Instant | None = None, note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> None:
        """Inserts up to 1000 documents, given as a mapping or as (key, document) pairs. If one is rejected, none is written."""
        pairs = items.items() if isinstance(items, Mapping) else items
        if writes := [to_write(self.name, key, ttl, expires_at, insert=to_object(document)) for key, document in pairs]:
            await self._write(writes, note, timeout, traceparent)

    async def put(self, key: Any, document: Any, *, ttl: Duration | None = None, expires_at: Instant | None = None, if_version: int | None = None,
                  if_fields: Mapping[str, object] | None = None, note: str = "", timeout: Duration | None = None,
                  traceparent: str | None = None) -> None:
        """Creates or replaces a document. Raises Duplicate or InvalidArgument, and writes nothing, if an index rejects it.

        Raises ConditionFailed unless the stored document has the version `if_version`, and the values in `if_fields` at those paths.
        """
        await self._write([to_write(self.name, key, ttl, expires_at, if_version, if_fields, put=to_object(document))], note, timeout, traceparent)

    async def update(self, key: Any, patch: dict[str, Any] | None = None, *, add: Mapping[str, object] | None = None, ttl: Duration | None = None,
                     expires_at: Instant | None = None, if_version: int | None = None, if_fields: Mapping[str, object] | None = None,
                     note: str = "", timeout: Duration | None = None, traceparent: str | None = None) -> Any:
        """Atomically changes part of a document, and returns the new document. Raises NotFound if there is none, and otherwise as `put` does.

        `patch` is merged into the document, and None in it removes a field. `add` then adds numbers to the fields at its paths.
        The document keeps its expiry time, unless you give one.
        """
        change = pb.DocUpdate(patch="" if patch is None else to_object(patch, "a patch"), add=documents.to_fields(add, "add"))
        write = to_write(self.name, key, ttl, expires_at, if_version, if_fields, update=change, returns_document=True)
        return await self._write([write], note, timeout, traceparent)

    async def delete(self, key: Any, *, if_version: int | None = None, if_fields: Mapping[str, object] | None = None, note: str = "",
                     timeout: Duration | None = None, traceparent: str | None = None) -> bool:
        """Deletes a document, and returns whether it existed. It takes the conditions of `put`."""
        try:
            await self._write([to_write(self.name, key, if_version=if_version, if_fields=if_fields, delete=True)], note, timeout, traceparent)
        except NotFound as error:
            if error.from_node:  # not a rejection, but a missing keyspace
                raise
            return False
        return True

    # --- Indexes ---

    def _check_unbound(self) -> None:
        if self.attempt is not None:
            raise FailedPrecondition("indexes cannot be listed, created, dropped or verified within a transaction")

    async def _step(self, method: str, request: pb.IndexChangeRequest | pb.IndexVerifyRequest, timeout: Duration | None,
                    traceparent: str | None) -> Any:
        self._check_unbound()
        call = self.client._writing(timeout, traceparent)
        call.expect_slow_response()
        request.keyspace, request.collection, request.hlc = call.keyspace, self.name, call.nodes.newest
        response = await call.ask(method, request)
        call.nodes.observe(response.header.certificate.timestamp)
        return response

    async def _change(self, request: pb.IndexChangeRequest, timeout: Duration | None, traceparent: str | None) -> bool:
        has_changed = False
        while True:
            response: pb.IndexChangeResponse = await self._step("IndexChange", request, timeout, traceparent)
            has_changed, request.index_id = has_changed or response.changed, response.index_id
            if response.done:
                return has_changed

    async def create_index(self, name: str, fields: Mapping[str, FieldType], *, unique: bool = False, timeout: Duration | None = None,
                           traceparent: str | None = None) -> bool:
        """Creates an index and waits until it is complete. Returns False if it existed. After an interruption, call it again.

        `fields` maps paths to types, as in {"address.city": "string"}. If a document does not fit, the index is dropped again.
        Each step has its own timeout.
        """
        if not isinstance(fields, Mapping):
            raise TypeError('the fields must map paths to types, as in {"address.city": "string"}')
        declared = [pb.IndexField(path=expect(path, str, "a field's path"), type=str(kind)) for path, kind in fields.items()]
        index = pb.IndexDefinition(name=expect(name, str, "the name of an index"), fields=declared, unique=expect(unique, bool, "unique"))
        return await self._change(pb.IndexChangeRequest(create=index), timeout, traceparent)

    async def drop_index(self, name: str, *, timeout: Duration | None = None, traceparent: str | None = None) -> bool:
        """Drops an index and deletes its entries. Returns False if there was none. After an interruption, call it again."""
        return await self._change(pb.IndexChangeRequest(drop=expect(name, str, "the name of an index")), timeout, traceparent)

    async def indexes(self, *, timeout: Duration | None = None, traceparent: str | None = None) -> list[Index]:
        """Returns the indexes in the order of their creation."""
        self._check_unbound()
        reader, fields = self._reading(timeout, traceparent, 0, None, None, 0)
        response = await reader.ask("IndexList", pb.IndexListRequest(collection=self.name, **fields))
        self.client.nodes.observe(response.snapshot)
        return [Index(it.name, {field.path: field.type for field in it.fields}, it.unique, it.ready) for it in response.indexes]

    async def verify(self, *, repair: bool = False, timeout: Duration | None = None, traceparent: str | None = None) -> list[Problem]:
        """Compares all documents with the complete indexes, and returns up to 1000 problems. Each step has its own timeout.

        `repair` fixes all missing and stale entries and their expiry times, even beyond the problems that it returns.
        """
        request = pb.IndexVerifyRequest(repair=expect(repair, bool, "repair"))
        problems: list[Problem] = []
        while True:
            response: pb.IndexVerifyResponse = await self._step("IndexVerify", request, timeout, traceparent)
            problems += map(documents.problem_of, response.problems[:_PROBLEMS_MAX - len(problems)])
            request.after = response.resume
            if not response.resume or (len(problems) == _PROBLEMS_MAX and not repair):
                return problems


class BaseCollection:
    """JSON documents under primary keys, with the indexes that the database lists for them."""

    def __init__(self, core: Documents) -> None:
        self.documents: Subspace[Any] = Subspace(core.name, "doc")  # the documents' rows, for scans and watches
        self._core = core

    def within(self: _Self, txn: BaseTransaction) -> _Self:
        """Returns the same collection as part of a transaction. A rejected write leaves the transaction open."""
        bound = copy.copy(self)
        bound._core = copy.copy(self._core)
        bound._core.attempt = expect(txn, BaseTransaction, "the transaction")._core
        return bound
