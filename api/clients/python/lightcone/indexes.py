# SPDX-License-Identifier: Apache-2.0
"""The stored form of a collection's indexes, which all clients share. See docs/internals/protocols/collections.md."""
import contextlib
import datetime
import re
import sys
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple, TypeVar, get_args

from . import json_values
from .errors import FailedPrecondition, InvalidArgument, LightconeError, NotFound, NotSupported
from .expiry import EPOCH, MICROSECOND
from .tuples import pack, unpack
from .values import KEY_SIZE_MAX, expect, key_after

FieldType = Literal["string", "integer", "number", "boolean", "time"]
Failure = TypeVar("Failure", bound=LightconeError)

_FORMAT = 1
_INDEXES_MAX = 32
_INTEGER_MAX = 2**53 - 1  # Beyond it, different integers round to the same float.
_FLOAT_MAX = int(sys.float_info.max)
_TIME = re.compile(r"\d{4}-\d\d-\d\dT([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)", re.ASCII)
_EXPECTED = {"string": "a Unicode string", "integer": "an integer within ±(2^53 - 1)", "time": "an RFC 3339 time with a zone"}


class Entry(NamedTuple):
    key: bytes
    primary: bytes  # the packed key of its document, and the entry's value
    is_unique: bool
    owner: "Index"


def to_primary(key: object) -> bytes:
    if key is None or key in ((), []):
        raise TypeError("the key of a document must not be None or an empty tuple")
    return bytes(pack(key if isinstance(key, (tuple, list)) else (key,)))


def from_primary(primary: bytes) -> Any:
    try:
        elements = unpack(primary)
    except InvalidArgument:  # after a raw write
        return primary
    return elements[0] if len(elements) == 1 and not isinstance(elements[0], tuple) else elements


def parse_document(value: bytes | None) -> dict[str, Any] | None:
    """Returns None if there is no value, or a raw write has stored something else."""
    with contextlib.suppress(InvalidArgument):
        if isinstance(document := json_values.decode(value), dict):
            return document
    return None


class _Inexact(ValueError):
    """The index could not distinguish this number from its neighbors."""


def _element(kind: str, value: object) -> object:
    """Converts by the declared type, because JSON does not distinguish 1 from 1.0. Raises ValueError for another type."""
    if value is None or isinstance(value, {"string": str, "boolean": bool}.get(kind, ())):
        return value
    if kind == "time" and isinstance(text := value.isoformat() if isinstance(value, datetime.datetime) else value, str) and _TIME.fullmatch(text):
        return (datetime.datetime.fromisoformat(text) - EPOCH) // MICROSECOND
    if isinstance(value, (int, float, json_values.JsonNumber)) and not isinstance(value, bool) and value == value:  # not NaN
        if kind == "integer" and -_INTEGER_MAX <= value <= _INTEGER_MAX and value == int(value):
            return int(value)
        if kind == "number" and -_FLOAT_MAX <= value <= _FLOAT_MAX:
            if abs(number := float(value)) > _INTEGER_MAX and not isinstance(json_values.exact_number(str(value)), float):
                raise _Inexact
            return number + 0.0  # Turns -0.0 into 0.0.
    raise ValueError


def _field(document: Any, path: str) -> object:
    """Returns any array along the path, which fits no type."""
    for name in path.split("."):
        document = document.get(name) if isinstance(document, dict) else document if isinstance(document, list) else None
    return document


class Index:
    def __init__(self, collection: str, definition: dict[str, Any]) -> None:
        self.id: int = definition["id"]
        self.name: str = definition["name"]
        self.fields: list[list[str]] = definition["fields"]
        self.is_unique: bool = definition["unique"]
        self.is_ready: bool = definition["ready"]
        self.prefix = pack((collection, "index", self.id))  # also the key of the backfill's position
        self._collection = collection

    def error(self, kind: type[Failure], reason: str, text: str) -> Failure:
        error = kind(f'index "{self.name}" of collection "{self._collection}": {text}')
        error.reason, error.field = reason, self.name
        return error

    def key(self, values: Sequence[object], primary: bytes = b"") -> bytes:
        """Returns the common prefix of the entries whose first fields have these values."""
        if len(values) > len(self.fields):
            raise self.error(InvalidArgument, "", f"it has {len(self.fields)} fields, which is too few for these values and bounds")
        key = bytes(self.prefix)
        for (path, kind), value in zip(self.fields, values):
            try:
                key += pack((_element(kind, value),))
            except ValueError as error:
                expected = _EXPECTED.get(kind, f"a {kind}")
                whose = f" of document {from_primary(primary)!r}" if primary else ""
                if isinstance(error, _Inexact):
                    text = f'"{path}"{whose} is {value!s:.60}, which a number index would round; store it as a string'
                    raise self.error(InvalidArgument, "INEXACT_NUMBER", text) from None
                raise self.error(InvalidArgument, "WRONG_TYPE", f'"{path}"{whose} must be {expected}, not {value!r:.60}') from None
        return key

    def unique_key(self, values: Sequence[object]) -> bytes | None:
        """Returns the key of the only entry that can have these values, if `find` may rely on that."""
        if self.is_ready and self.is_unique and len(values) == len(self.fields) and None not in values:
            with contextlib.suppress(InvalidArgument):
                return key if len(key := self.key(values)) < KEY_SIZE_MAX else None
        return None

    def entry(self, document: dict[str, Any] | None, primary: bytes) -> Entry:
        if document is None:
            raise self.error(InvalidArgument, "WRONG_TYPE", f"document {from_primary(primary)!r} is not a JSON object")
        values = [_field(document, path) for path, _ in self.fields]
        is_unique = self.is_unique and None not in values
        if len(key := self.key(values, primary) + (b"" if is_unique else primary)) >= KEY_SIZE_MAX:
            text = f"the entry of document {from_primary(primary)!r:.60} would exceed {KEY_SIZE_MAX - 1} bytes"
            raise self.error(InvalidArgument, "TOO_LONG", text)
        return Entry(key, primary, is_unique, self)

    def entry_if_valid(self, document: dict[str, Any] | None, primary: bytes) -> Entry | None:
        try:
            return None if document is None else self.entry(document, primary)
        except InvalidArgument:
            return None

    def match(self, key: bytes, primary: bytes, value: bytes | None) -> dict[str, Any] | None:
        """Returns the document of an entry, or None if a raw write has changed or deleted it. Raises InvalidArgument if that cannot be determined."""
        try:
            document = json_values.decode(value)
        except InvalidArgument as error:
            raise self.error(InvalidArgument, "UNREADABLE_DOCUMENT", f"document {from_primary(primary)!r}: {error.message}") from None
        try:
            return document if isinstance(document, dict) and self.entry(document, primary).key == key else None
        except InvalidArgument as error:
            if error.reason == "INEXACT_NUMBER":  # Release 0.5 indexed the rounded number.
                raise
            return None

    def range(self, values: Sequence[object], start: object, end: object, after: str | None, reverse: bool) -> tuple[bytes, bytes]:
        if self.is_unique and len(values) == len(self.fields) and None in values:
            raise self.error(InvalidArgument, "WRONG_TYPE", "None is not a unique value, and would match every document that lacks one")
        prefix = self.key(values)
        low = self.key([*values, start]) if start is not None else prefix if end is None else prefix + b"\x01"  # A bound excludes null.
        high = prefix + b"\xff" if end is None else self.key([*values, end])
        low, high = low[:KEY_SIZE_MAX], high[:KEY_SIZE_MAX]  # All entries are shorter.
        if after is None:
            return low, high
        with contextlib.suppress(ValueError):
            if (cursor := bytes.fromhex(expect(after, str, "after"))).startswith(self.prefix) and len(cursor) < KEY_SIZE_MAX:
                return (low, min(high, cursor)) if reverse else (max(low, key_after(cursor)), high)
        raise self.error(InvalidArgument, "", "after is not the cursor of one of its documents")


class Schema:
    """The indexes of a collection, as one read saw them. Its changes return the value to store."""

    def __init__(self, collection: str, stored: bytes | None) -> None:
        self.stored, self._collection = stored, collection
        self._state = {"format": _FORMAT, "next": 1, "indexes": [], "dropped": []} if stored is None else parse_document(stored) or {}
        if self._state.get("format") != _FORMAT:
            raise NotSupported(f'the schema of collection "{collection}" needs a newer client, or a raw write has replaced it')
        self.indexes = [Index(collection, definition) for definition in self._state["indexes"]]
        self.complete = [index for index in self.indexes if index.is_ready]
        self.dropped: list[int] = self._state["dropped"]  # the IDs of indexes that may still have entries

    def named(self, name: str) -> Index | None:
        return next((index for index in self.indexes if index.name == name), None)

    def usable(self, name: str) -> Index:
        if (index := self.named(expect(name, str, "the index"))) is None:
            raise NotFound(f'collection "{self._collection}" has no index "{name}"; create it with create_index')
        if not index.is_ready:
            raise index.error(FailedPrecondition, "INDEX_INCOMPLETE", "it is still being built; create_index waits for that, or resumes it")
        return index

    def _changed(self, **fields: object) -> bytes:
        return json_values.encode(self._state | fields)

    def adding(self, name: str, fields: list[list[str]], unique: bool) -> bytes:
        if len(self.indexes) >= _INDEXES_MAX:
            raise FailedPrecondition(f'collection "{self._collection}" already has {_INDEXES_MAX} indexes; drop one first')
        definition = {"id": self._state["next"], "name": name, "fields": fields, "unique": unique, "ready": False}
        return self._changed(next=self._state["next"] + 1, indexes=[*self._state["indexes"], definition])

    def completing(self, index: Index) -> bytes:
        return self._changed(indexes=[it | {"ready": True} if it["id"] == index.id else it for it in self._state["indexes"]])

    def dropping(self, index: Index) -> bytes:
        return self._changed(indexes=[it for it in self._state["indexes"] if it["id"] != index.id], dropped=[*self.dropped, index.id])

    def forgetting(self, ids: list[int]) -> bytes:
        return self._changed(dropped=[it for it in self.dropped if it not in ids])


def to_fields(fields: Mapping[str, FieldType]) -> list[list[str]]:
    if not isinstance(fields, Mapping):
        raise TypeError('the fields must map paths to types, as in {"address.city": "string"}')
    if not fields or not all(all(expect(path, str, "a field's path").split(".")) and kind in get_args(FieldType) for path, kind in fields.items()):
        raise InvalidArgument(f"an index needs one or more fields, each with a path and one of the types {', '.join(get_args(FieldType))}")
    return [[path, kind] for path, kind in fields.items()]
