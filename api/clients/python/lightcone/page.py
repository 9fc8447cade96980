# SPDX-License-Identifier: Apache-2.0
"""Decodes the pages of a scan by column, which is several times faster than a protobuf object per row.

Protobuf merges all occurrences of a singular message field. So if the schema declares one row with repeated fields, it collects the columns.
"""
import itertools
from typing import Any

from google.protobuf import descriptor_pb2  # type: ignore[import]
from google.protobuf.internal import builder  # type: ignore[import]

from . import finalizing
from . import lightcone_pb2 as pb
from .row import Row, row_of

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
    def __init__(self, encoded: bytes) -> None:
        self.response: pb.ScanResponse = _MESSAGES["ScanResponse"].FromString(encoded)  # for all fields except `rows`
        rows = _join(self.response.rows)
        self.rows = [row_of(row.key, row) for row in pb.ScanResponse.FromString(encoded).rows] if rows is None else rows


def _join(columns: Any) -> list[Row] | None:
    """Returns None unless the columns line up. Empty fields are not encoded, but every row has a key."""
    keys, values, versions, expiries = columns.key[:], columns.value[:], columns.version[:], columns.expires_at[:]
    if columns.others or not {len(values), len(versions), len(expiries)} <= {0, len(keys)}:
        return None
    create: Any = tuple.__new__
    rows: list[Row] = list(map(create, itertools.repeat(Row), zip(keys, values or itertools.repeat(b""))))
    for row, version in zip(rows, versions):
        row.version = version
    for row, expires_at in zip(rows, expiries):
        row.expires_at = expires_at
    return rows
