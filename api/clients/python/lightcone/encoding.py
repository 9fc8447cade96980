# SPDX-License-Identifier: Apache-2.0
"""Encodes the most common requests by hand, because protobuf objects would take a fifth of a batched call's time.

These requests lack the keyspace, which can change between attempts. `address` supplies it.
"""
import functools
import struct

from . import lightcone_pb2 as pb

_BYTES = [bytes([number]) for number in range(256)]
_fixed64 = struct.Struct("<Q").pack


def varint(number: int) -> bytes:
    if number < 1 << 14:
        return _BYTES[number] if number < 128 else _BYTES[number & 127 | 128] + _BYTES[number >> 7]
    return _BYTES[number & 127 | 128] + varint(number >> 7)


@functools.lru_cache(maxsize=64)
def address(keyspace: str, keyspace_id: int) -> bytes:
    """ReadRequest and CommitRequest have the same numbers for these fields."""
    return bytes(pb.ReadRequest(keyspace=keyspace, keyspace_id=keyspace_id).SerializeToString())


def get(key: bytes, hlc: int) -> bytes:
    """Returns a ReadRequest."""
    return b"\x1a%b%b\x31%b" % (varint(len(key)), key, _fixed64(hlc))


def put(key: bytes, value: bytes, txn_id: bytes, hlc: int) -> bytes:
    """Returns a CommitRequest."""
    fields = b"\x0a%b%b\x12%b%b" % (varint(len(key)), key, varint(len(value)), value)
    size = varint(len(fields))
    return b"\x1a\x10%b\x2a%b\x0a%b%b\x31%b" % (txn_id, varint(1 + len(size) + len(fields)), size, fields, _fixed64(hlc))
