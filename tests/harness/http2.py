# SPDX-License-Identifier: Apache-2.0
"""HTTP/2 frames, for tests that must do what no gRPC client does."""
import struct
from collections.abc import Iterator
from typing import BinaryIO

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, PRIORITY, RST, SETTINGS, PING, GOAWAY, WINDOW, CONTINUATION = 0, 1, 2, 3, 4, 6, 7, 8, 9
END_STREAM, ACK, END_HEADERS, PADDED = 1, 1, 4, 8


def frame(kind: int, flags: int = 0, stream: int = 0, payload: bytes = b"") -> bytes:
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def begin() -> bytes:
    return PREFACE + frame(SETTINGS)


def frames(file: BinaryIO) -> Iterator[tuple[int, int, int, bytes]]:
    """Yields the kind, flags, stream and payload of each frame, until the peer closes the connection."""
    while header := file.read(9):
        size, kind, flags, stream = struct.unpack(">3sBBI", header)
        yield kind, flags, stream, file.read(int.from_bytes(size, "big"))
