# SPDX-License-Identifier: Apache-2.0
"""Values that are stored as compact JSON in UTF-8, and the typed signatures of the calls that read and write them."""
import json
from collections.abc import Coroutine
from typing import Any, Protocol, overload

from .errors import InvalidArgument, named
from .values import PlainKey, T, TypedKey


def encode(value: object) -> bytes:
    try:
        return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()
    except ValueError as error:
        raise TypeError(f"the value cannot be stored as JSON: {error}") from None


def _reject(constant: str) -> None:
    raise ValueError(f"{constant} is not a number")


def decode(value: bytes | None, key: bytes = b"") -> Any:
    try:
        return None if value is None else json.loads(value.decode(), parse_constant=_reject)
    except ValueError as error:
        whose = f" of {named(key)}" if key else ""
        raise InvalidArgument(f"the value{whose} is not JSON: {error}", key=key) from None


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
