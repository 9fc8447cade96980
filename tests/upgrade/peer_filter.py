# SPDX-License-Identifier: Apache-2.0
"""A proxy for a node's peer port that drops chosen messages and passes all others, so links and leases stay up.

All releases frame their messages alike: see "Frames between nodes" in docs/internals/formats.md.
"""
import contextlib
import socket
import struct
import threading
from typing import Callable, Iterator

PEER_REQUEST = 5  # a gateway's request to a shard leader, in enum peer_message_type


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def items(payload: bytes) -> Iterator[bytes]:
    """Yields each message of a frame, with its type and size."""
    start = 0
    while start < len(payload):
        size, body = 0, start + 1
        for shift in range(0, 64, 7):
            size |= (payload[body] & 0x7F) << shift
            body += 1
            if payload[body - 1] < 0x80:
                break
        yield payload[start:body + size]
        start = body + size


class PeerFilter:
    """Listens at `address`, which the node must advertise. `drops` gets each message in either direction; its first byte is the type."""

    def __init__(self, address: str, target: str, drops: Callable[[bytes], bool]) -> None:
        host, port = address.split(":")
        self.listener, self.target, self.drops = socket.create_server((host, int(port))), target, drops
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.connect, args=(self.listener.accept()[0],), daemon=True).start()

    def connect(self, dialer: socket.socket) -> None:
        host, port = self.target.split(":")
        with contextlib.suppress(OSError), dialer, socket.create_connection((host, int(port))) as node:
            back = threading.Thread(target=self.forward, args=(node, dialer), daemon=True)
            back.start()
            self.forward(dialer, node)
            back.join()

    def forward(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError), source.makefile("rb") as frames:
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while len(header := frames.read(8)) == 8:
                size = struct.unpack("<II", header)[0]
                if len(payload := frames.read(size)) < size:
                    break
                kept = b"".join(item for item in items(payload) if not self.drops(item))
                if kept == payload:
                    sink.sendall(header + payload)
                elif kept:
                    sink.sendall(struct.pack("<II", len(kept), crc32c(struct.pack("<I", len(kept)) + kept)) + kept)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
