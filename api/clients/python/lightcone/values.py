# SPDX-License-Identifier: Apache-2.0
"""Conversion of keys and values to bytes."""
from collections.abc import Iterable

Data = str | bytes | bytearray | memoryview


def to_bytes(data: Data, name: str) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    raise TypeError(f"the {name} must be a string or bytes, not {type(data).__name__}")


def to_keys(keys: Iterable[Data]) -> list[bytes]:
    if isinstance(keys, str):
        raise TypeError("the keys must be a list, not a single string")
    return [to_bytes(key, "key") for key in keys]


def range_of(prefix: Data) -> tuple[bytes, bytes]:
    """Returns start and end of the keys with a prefix. An empty end is unbounded."""
    start = to_bytes(prefix, "prefix")
    stem = start.rstrip(b"\xff")
    return start, stem and stem[:-1] + bytes([stem[-1] + 1])
