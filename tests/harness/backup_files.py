# SPDX-License-Identifier: Apache-2.0
"""Edits the files of a backup that is neither compressed nor encrypted, to make it look like that of an old release."""
import contextlib
import hashlib
import io
import json
import pathlib
import struct
from collections.abc import Iterator
from typing import Any

STOCK, ENDS, STATE, GONE = 32, 64, 254, 255


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


@contextlib.contextmanager
def edited(file: pathlib.Path) -> Iterator[dict[str, Any]]:
    """Yields the content of a manifest or a snapshot, and writes it back with a new checksum."""
    content = json.loads(file.read_text())
    del content["crc32c"]
    yield content
    content["crc32c"] = crc32c(json.dumps(content, separators=(",", ":"), sort_keys=True).encode())
    file.write_text(json.dumps(content))


def read_varint(stream: io.BytesIO) -> int:
    byte = stream.read(1)[0]
    return byte if byte < 128 else byte - 128 + 128 * read_varint(stream)


def plain_rows(block: bytes) -> Iterator[bytes]:
    stream = io.BytesIO(block)
    while first := stream.read(1):
        kind, start = first[0], stream.tell()
        stream.read(read_varint(stream))
        if kind == STATE:
            continue
        read_varint(stream)
        stream.read(read_varint(stream))
        if kind == GONE:
            continue
        if kind & ENDS:
            read_varint(stream)
        yield bytes([kind & ~STOCK]) + block[start:stream.tell()]


def remove_home_state(file: pathlib.Path) -> None:
    """Leaves in a home's backup what release 0.3 saved: rows without their state, and stocks as plain counters. It must have one block."""
    with edited(file) as manifest:
        for member in "home", "positions", "progress":
            del manifest["definition"][member]
        (entry,), (path,) = manifest["objects"], file.parent.glob("*.rows")
        rows = list(plain_rows(path.read_bytes()[8:]))
        body = b"".join(rows)
        path.write_bytes(struct.pack("<II", len(body), crc32c(entry.get("salt", "").encode() + body)) + body)
        entry.update(size=path.stat().st_size, rows=len(rows), sha256=hashlib.sha256(path.read_bytes()).hexdigest())
