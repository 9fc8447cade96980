# SPDX-License-Identifier: Apache-2.0
"""Rows returned by reads and scans."""
from collections.abc import Iterable
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .errors import InvalidArgument
from .homes import Other, others_of

Pair = tuple[bytes, bytes]


class _Pair(NamedTuple):
    key: bytes
    value: bytes


class Row(_Pair):
    """A key and its value. Unpacks and compares as a (key, value) tuple."""
    expires_at = 0  # a timestamp; 0 = never
    version = 0  # the value's commit timestamp, for `version_equals`; 0 for a transaction's own write
    others: tuple[Other, ...] = ()  # concurrent values in an active-active keyspace, newest first


def row_of(key: bytes, message: pb.ReadRow | pb.ScanRow) -> Row:
    row = tuple.__new__(Row, (key, message.value))  # faster than the generated constructor
    row.version = message.version
    if message.expires_at:
        row.expires_at = message.expires_at
    if message.others:
        row.others = others_of(message.others)
    return row


def rows_of(keys: Iterable[bytes], message: Iterable[pb.ReadRow]) -> list[Row | None]:
    return [row_of(key, row) if row.found else None for key, row in zip(keys, message)]


def elements(value: bytes | None) -> list[bytes]:
    """Decodes the value of a set into its sorted elements. A missing key has none."""
    found: list[bytes] = []
    at = 0
    while value and at < len(value):
        size, at = value[at], at + 1
        if size > 127 and at < len(value):  # An element has at most 4096 bytes, so its length has at most two.
            size, at = size - 128 + (value[at] << 7), at + 1
        element, at = value[at:at + size], at + size
        if at > len(value) or element <= (found[-1] if found else b""):
            raise InvalidArgument("the value is not a set")
        found.append(element)
    return found
