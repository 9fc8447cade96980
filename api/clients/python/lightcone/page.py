# SPDX-License-Identifier: Apache-2.0
"""Decodes the pages of a scan by column, which is several times faster than a protobuf object per row.

Protobuf merges all occurrences of a singular message field. So if the schema declares one row with repeated fields, it collects the columns.
"""
import itertools
from collections.abc import Iterable
from typing import Any

from google.protobuf import descriptor_pb2  # type: ignore[import]
from google.protobuf.internal import builder  # type: ignore[import]

from . import finalizing
from . import lightcone_pb2 as pb
from .row import Pair, Row, row_of

_PACKAGE = "lightcone.columns"


def _derive_messages() -> dict[str, Any]:
    names, kinds = ("ScanRow", "ScanResponse", "BatchReply", "BatchResponse"), descriptor_pb2.FieldDescriptorProto
    schema = descriptor_pb2.FileDescriptorProto.FromString(pb.DESCRIPTOR.serialized_pb)
    file = descriptor_pb2.FileDescriptorProto(name="columns.proto", package=_PACKAGE, syntax=schema.syntax, dependency=[schema.name],
                                              message_type=[it for it in schema.message_type if it.name in names])
    for message in file.message_type:
        for field in message.field:
            kind = field.type_name.rpartition(".")[2]
            if message.name == "ScanRow":
                field.label = kinds.LABEL_REPEATED
            elif kind == "ScanRow":
                field.label, field.type_name = kinds.LABEL_OPTIONAL, f".{_PACKAGE}.{kind}"
            elif kind == "BatchReply":
                field.type_name = f".{_PACKAGE}.{kind}"
            elif kind == "ScanResponse":
                field.type = kinds.TYPE_BYTES
                field.ClearField("type_name")
    classes: dict[str, Any] = {}
    builder.BuildTopDescriptorsAndMessages(pb.DESCRIPTOR.pool.AddSerializedFile(file.SerializeToString()), __name__, classes)
    finalizing.protect(classes.values())
    return classes


_MESSAGES = _derive_messages()
BatchResponse, BatchReply = _MESSAGES["BatchResponse"], _MESSAGES["BatchReply"]  # These leave `scan` encoded.


class Page:
    """Empty fields are not encoded, but every row has a key. So a column lines up with the keys if it is as long, or empty."""

    def __init__(self, encoded: bytes) -> None:
        self.response: pb.ScanResponse = _MESSAGES["ScanResponse"].FromString(encoded)  # for all fields except `rows`
        self._encoded = encoded
        self._columns: Any = self.response.rows
        self.count = len(self._columns.key)

    def _pairs(self) -> Iterable[Pair]:
        keys, values = self._columns.key[:], self._columns.value[:]
        if len(values) in (0, self.count):
            return zip(keys, values or itertools.repeat(b""))
        return ((row.key, row.value) for row in pb.ScanResponse.FromString(self._encoded).rows)

    @property
    def pairs(self) -> list[Pair]:
        return list(self._pairs())

    @property
    def rows(self) -> list[Row]:
        versions, expiries = self._columns.version[:], self._columns.expires_at[:]
        if self._columns.others or not {len(self._columns.value), len(versions), len(expiries)} <= {0, self.count}:
            return [row_of(row.key, row) for row in pb.ScanResponse.FromString(self._encoded).rows]
        create: Any = tuple.__new__
        rows: list[Row] = list(map(create, itertools.repeat(Row), self._pairs()))
        for row, version in zip(rows, versions):
            row.version = version
        for row, expires_at in zip(rows, expiries):
            row.expires_at = expires_at
        return rows
