# SPDX-License-Identifier: Apache-2.0
"""Rows returned by reads and scans."""
from collections.abc import Iterable
from typing import NamedTuple

from . import lightcone_pb2 as pb


class _Pair(NamedTuple):
    key: bytes
    value: bytes


class Row(_Pair):
    """Unpacks and compares as a (key, value) tuple."""
    expires_at = 0  # a timestamp; 0 = never
    version = 0  # the value's commit timestamp, for `version_equals`; 0 for a transaction's own write


def row_of(key: bytes, told: pb.ReadRow | pb.ScanRow) -> Row:
    row = tuple.__new__(Row, (key, told.value))  # faster than the generated constructor
    row.version = told.version
    if told.expires_at:
        row.expires_at = told.expires_at
    return row


def rows_of(keys: Iterable[bytes], told: Iterable[pb.ReadRow]) -> list[Row | None]:
    return [row_of(key, row) if row.found else None for key, row in zip(keys, told)]
