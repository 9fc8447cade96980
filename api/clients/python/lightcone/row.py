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


def row_of(key: bytes, told: pb.ReadRow | pb.ScanRow) -> Row:
    row = Row(key, told.value)
    if told.expires_at:
        row.expires_at = told.expires_at
    return row


def rows_of(keys: Iterable[bytes], told: Iterable[pb.ReadRow]) -> list[Row | None]:
    return [row_of(key, row) if row.found else None for key, row in zip(keys, told)]
