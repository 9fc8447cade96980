# SPDX-License-Identifier: Apache-2.0
"""Converts the keys, documents and rejections of collections between Python and the node's messages."""
import datetime
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple

from . import json_values, mutations
from . import lightcone_pb2 as pb
from .errors import ConditionFailed, Duplicate, InvalidArgument, LightconeError, NotFound
from .expiry import Duration, Instant
from .tuples import pack, unpack
from .values import expect, to_int

FieldType = Literal["string", "integer", "int64", "number", "boolean", "time",
                    "string[]", "integer[]", "int64[]", "number[]", "boolean[]", "time[]"]
ProblemKind = Literal["invalid", "missing", "duplicate", "expiry", "stale"]

_REJECTIONS = {"ALREADY_EXISTS": Duplicate, "DUPLICATE": Duplicate, "NOT_FOUND": NotFound, "CONDITION_FAILED": ConditionFailed}


class _Document(NamedTuple):
    key: Any
    value: Any
    cursor: str  # Pass it to `find` as `after` to continue past this document. Only `find` sets it.


class Document(_Document):
    """A stored document. Unpacks and compares as a (key, value, cursor) tuple."""
    version = 0  # the commit timestamp, for `if_version`; 0 for a transaction's own write
    expires_at = 0  # a timestamp; 0 = never


class _Problem(NamedTuple):
    kind: ProblemKind
    index_name: str  # empty if the value is not a JSON object
    key: Any  # of the document


class Problem(_Problem):
    """A result of `verify`. Unpacks and compares as a (kind, index_name, key) tuple."""
    repaired = False


class Index(NamedTuple):
    """A result of `indexes`."""
    name: str
    fields: dict[str, FieldType]
    unique: bool
    ready: bool  # All existing documents have been indexed, so `find` accepts it.


def to_doc_key(key: object) -> pb.DocKey:
    if type(key) is int and -2**63 <= key < 2**63:
        return pb.DocKey(integer=key)
    if type(key) is str:
        return pb.DocKey(text=key)
    if key is None or key in ((), []):
        raise TypeError("the key of a document must not be None or an empty tuple")
    return pb.DocKey(tuple=bytes(pack(key if isinstance(key, (tuple, list)) else (key,))))


def from_doc_key(key: pb.DocKey) -> Any:
    if (form := key.WhichOneof("form")) != "tuple":
        return key.text if form == "text" else key.integer
    try:
        elements = unpack(key.tuple)
    except InvalidArgument:  # after a raw write
        return key.tuple
    return elements[0] if len(elements) == 1 and not isinstance(elements[0], tuple) else elements


def row_key(collection: str, key: pb.DocKey) -> bytes:
    return pack((collection, "doc")) + (key.tuple or pack((from_doc_key(key),)))


def to_object(value: object, name: str = "a document") -> str:
    if not isinstance(value, dict):
        raise TypeError(f"{name} must be a dict, not {type(value).__name__}")
    return json_values.encode(value).decode()


def to_fields(fields: Mapping[str, object] | None, name: str) -> list[pb.DocField]:
    if fields is not None and not isinstance(fields, Mapping):
        raise TypeError(f"{name} must map paths to values, not be a {type(fields).__name__}")
    return [pb.DocField(path=expect(path, str, "a field's path"), json=json_values.encode(value).decode()) for path, value in (fields or {}).items()]


def to_indexed_value(index: str, value: object) -> str:
    try:
        return json_values.encode(value.isoformat() if isinstance(value, datetime.datetime) else value).decode()
    except TypeError:
        error = InvalidArgument(f'index "{index}" cannot hold {value!r:.60}')
        error.reason, error.field = "WRONG_TYPE", index
        raise error from None


def to_write(collection: str, key: object, ttl: Duration | None = None, expires_at: Instant | None = None, if_version: int | None = None,
             if_fields: Mapping[str, object] | None = None, **action: Any) -> pb.DocMutation:
    write = pb.DocMutation(collection=collection, key=to_doc_key(key), **action, **mutations.end_of(ttl, expires_at))
    if if_version is not None:
        write.if_version = to_int(if_version, "if_version", 1, 2**64 - 1)
    if if_fields is not None:
        write.if_fields.extend(to_fields(if_fields, "if_fields"))
    return write


def exists(document: pb.Document) -> bool:
    """A raw write may have stored an empty value, which has a version."""
    return bool(document.version or document.json)


def value_of(collection: str, document: pb.Document) -> Any:
    try:
        return json_values.parse(document.json)
    except ValueError as error:
        raise json_values.not_json(row_key(collection, document.key), error) from None


def document_of(collection: str, message: pb.Document) -> Document:
    document = tuple.__new__(Document, (from_doc_key(message.key), value_of(collection, message), message.cursor))
    document.version = message.version
    if message.expires_at:
        document.expires_at = message.expires_at
    return document


def problem_of(message: Any) -> Problem:
    problem = Problem(message.kind, message.index, from_doc_key(message.key))
    problem.repaired = message.repaired
    return problem


def rejection_of(rejection: pb.DocRejection, write: pb.DocMutation) -> LightconeError:
    kind = _REJECTIONS.get(rejection.reason or "CONDITION_FAILED", InvalidArgument)
    error = kind(rejection.message or "the write was rejected, but the reason was lost", key=row_key(write.collection, write.key))
    error.reason, error.field = rejection.reason, rejection.index
    return error
