# SPDX-License-Identifier: Apache-2.0
"""Values that are stored as compact JSON in UTF-8, and the typed signatures of the calls that read and write them."""
import decimal
import json
import os
import re
from collections.abc import Coroutine
from typing import Any, Protocol, overload

from .errors import InvalidArgument, named
from .values import PlainKey, T, TypedKey

_PLACEHOLDER = os.urandom(16).hex()  # The encoder cannot write a number from its text, so a marked string stands in for it.
_PLACEHOLDERS = re.compile(f'"{_PLACEHOLDER}([^"]*)"')
_CONTAINERS = (dict, list, tuple)


class JsonNumber(decimal.Decimal):
    """A JSON number that a float would round. It is stored again with all its digits."""


def _stand_in(value: object) -> str:
    if not isinstance(value, JsonNumber):
        raise TypeError(f"the value cannot be stored as JSON: it contains a {type(value).__name__}")
    if not value.is_finite():
        raise ValueError(f"{value} is not a number")
    return f"{_PLACEHOLDER}{value}"


def _check_structure(value: object) -> None:
    """The encoder would turn other keys into strings."""
    level = [value] if isinstance(value, _CONTAINERS) else []
    while level:
        for key in (key for it in level if isinstance(it, dict) for key in it if not isinstance(key, str)):
            raise TypeError(f"the value cannot be stored as JSON: the key {key!r} is not a string")
        level = [item for it in level for item in (it.values() if isinstance(it, dict) else it) if isinstance(item, _CONTAINERS)]


def encode(value: object) -> bytes:
    try:
        text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_stand_in)
        _check_structure(value)
        return (_PLACEHOLDERS.sub(r"\1", text) if _PLACEHOLDER in text else text).encode()
    except (ValueError, RecursionError) as error:
        raise TypeError(f"the value cannot be stored as JSON: {error}") from None


def exact_number(text: str) -> float | JsonNumber:
    """Returns a float if that would be written as the same number again."""
    number = float(text)
    return number if repr(number) == text or decimal.Decimal(repr(number)) == decimal.Decimal(text) else JsonNumber(text)


def _reject(constant: str) -> None:
    raise ValueError(f"{constant} is not a number")


_DECODER = json.JSONDecoder(parse_float=exact_number, parse_constant=_reject)


def parse(text: str) -> Any:
    """Raises ValueError."""
    try:
        return _DECODER.decode(text)
    except (ArithmeticError, RecursionError) as error:
        raise ValueError(error) from None


def not_json(key: bytes, error: ValueError) -> InvalidArgument:
    whose = f" of {named(key)}" if key else ""
    return InvalidArgument(f"the value{whose} is not JSON: {error}", key=key)


def decode(value: bytes | None, key: bytes = b"") -> Any:
    try:
        return None if value is None else parse(value.decode())
    except ValueError as error:
        raise not_json(key, error) from None


class GetJson(Protocol):
    @overload
    def __call__(self, key: TypedKey[T], **options: Any) -> T | None: ...

    @overload
    def __call__(self, key: PlainKey, **options: Any) -> Any: ...


class PutJson(Protocol):
    @overload
    def __call__(self, key: TypedKey[T], value: T, **options: Any) -> int: ...

    @overload
    def __call__(self, key: PlainKey, value: object, **options: Any) -> int: ...


class AsyncGetJson(Protocol):
    @overload
    def __call__(self, key: TypedKey[T], **options: Any) -> Coroutine[Any, Any, T | None]: ...

    @overload
    def __call__(self, key: PlainKey, **options: Any) -> Coroutine[Any, Any, Any]: ...


class AsyncPutJson(Protocol):
    @overload
    def __call__(self, key: TypedKey[T], value: T, **options: Any) -> Coroutine[Any, Any, int]: ...

    @overload
    def __call__(self, key: PlainKey, value: object, **options: Any) -> Coroutine[Any, Any, int]: ...
