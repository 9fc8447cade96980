# SPDX-License-Identifier: Apache-2.0
"""Argument validation, and conversion of keys and values to bytes."""
import inspect
import os
import time
from collections.abc import Iterable
from typing import Any, Generic, TypeVar

from .errors import InvalidArgument
from .tuples import Packed, pack

T = TypeVar("T")
Data = str | bytes | bytearray | memoryview  # A string is sent as UTF-8.
PlainKey = str | bytes | bytearray | memoryview | tuple[Any, ...]  # A tuple is packed.

KEY_SIZE_MAX = 4096


class TypedKey(Generic[T]):
    """To a type checker, a key whose JSON value is a T. At run time, such a key is plain bytes."""


Key = PlainKey | TypedKey[Any]
_GENERATED = b"\x0c\x1d"  # follows the time in a generated transaction ID


def to_bytes(data: Data, name: str) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    raise TypeError(f"the {name} must be a string or bytes, not {type(data).__name__}")


def to_key(key: Key, name: str = "key") -> bytes:
    if isinstance(key, str):
        return key.encode()
    if not isinstance(key, (bytes, bytearray, memoryview, tuple)):
        raise TypeError(f"the {name} must be a string, bytes or a tuple, not {type(key).__name__}")
    return to_bytes(pack(key) if isinstance(key, tuple) else key, name)


def to_keys(keys: Iterable[Key], name: str = "keys") -> list[bytes]:
    if isinstance(keys, (str, bytes, bytearray, memoryview)):
        raise TypeError(f"the {name} must be a list, not a single string")
    if isinstance(keys, tuple) and name == "keys" and not all(isinstance(key, (tuple, Packed)) for key in keys):
        raise TypeError("the keys must be a list, not a single tuple key; pass [(a, b)] for one key, or [a, b] for two")
    return [to_key(key) for key in keys]


def expect(value: object, kind: type[T], name: str) -> T:
    if not isinstance(value, kind):
        raise TypeError(f"{name} must be of type {kind.__name__}, not {type(value).__name__}")
    return value


def to_int(number: int, name: str, low: int, high: int) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise TypeError(f"{name} must be an integer, not {type(number).__name__}")
    if not low <= number <= high:
        raise InvalidArgument(f"{name} must be between {low} and {high}, not {number}")
    return number


def new_txn_id() -> bytes:
    """Starts with the time, because nodes store outcomes in ID order. The mark promises that only one request uses the ID."""
    return (time.time_ns() // 1_000_000 % 2**48).to_bytes(6, "big") + _GENERATED + os.urandom(8)


def is_late_retry(txn_id: bytes) -> bool:
    """Returns whether the ID was generated over a day ago, so that its commit may only be settled."""
    return txn_id[6:8] == _GENERATED and int.from_bytes(txn_id[:6], "big") / 1000 + 86400 < time.time()


def to_txn_id(txn_id: bytes) -> bytes:
    if len(expect(txn_id, bytes, "txn_id")) != 16:
        raise InvalidArgument(f"txn_id has {len(txn_id)} bytes instead of 16")
    return txn_id


def check_callable(function: object, name: str) -> None:
    if not callable(function):
        raise TypeError(f"{name} must be callable, not {type(function).__name__}")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{name} must not be a generator")


def _prefix_end(prefix: bytes) -> bytes:
    stem = prefix.rstrip(b"\xff")
    return stem and stem[:-1] + bytes([stem[-1] + 1])


def key_after(key: bytes) -> bytes:
    """Returns the smallest greater key, or an empty one if there is none."""
    return key + b"\0" if len(key) < KEY_SIZE_MAX else _prefix_end(key)


def _check_bound(name: str, bound: bytes, low: bytes, high: bytes) -> None:
    """A bound outside the prefix was probably meant as relative to it."""
    if bound and (bound < low or high and bound > high):
        raise InvalidArgument(f"{name} is outside the prefix; a bound is a whole key, so it must begin with the prefix")


def prefix_range(prefix: Key) -> tuple[bytes, bytes]:
    """Returns start and end of the keys with a prefix. An empty end is unbounded."""
    start = to_key(prefix, "prefix")
    # No element starts with 0xff. After a string's terminator, that byte continues the string.
    return start, start + b"\xff" if isinstance(prefix, (tuple, Packed)) else _prefix_end(start)


def range_of(prefix: Key, start: Key | None, end: Key | None, after: Key | None = None, reverse: bool = False) -> tuple[bytes, bytes] | None:
    """Intersects a prefix, [start, end) and the keys beyond a cursor. Returns None if no key can match."""
    first = b"" if start is None else to_key(start, "start")
    last = b"" if end is None else to_key(end, "end")
    cursor = b"" if after is None else to_key(after, "`after` key")
    if last and first > last:
        raise InvalidArgument("start is greater than end; start is the lower bound, even in a reverse scan")
    low, high = prefix_range(prefix)
    if low or high:
        for name, bound in (("start", first), ("end", last), ("after", cursor)):
            _check_bound(name, bound, low, high)
    if cursor and not reverse:
        if not (following := key_after(cursor)):
            return None
        low = max(low, following)
    low, high = max(low, first), min(filter(None, (high, last, cursor if reverse else b"")), default=b"")
    return None if high and low >= high else (low, high)


def watched_range(prefix: Key, start: Key | None, end: Key | None) -> tuple[bytes, bytes]:
    if (bounds := range_of(prefix, start, end)) is None:
        raise InvalidArgument("the range to watch is empty")
    return bounds
