# SPDX-License-Identifier: Apache-2.0
"""Notices that a large response is arriving: the connection receives data, but no call gets a result.

gRPC reports only whole messages, so the byte count comes from Linux. gRPC also hides its socket, but copies the keepalive timeout to
TCP_USER_TIMEOUT. Each channel therefore gets a slightly different one, which identifies the socket.
"""
import contextlib
import functools
import itertools
import os
import socket
import sys
from collections.abc import Callable

from . import clock

_NOISE_BYTES = 1024  # per sample; more than health checks and pings need
_USER_TIMEOUT_MS = 925000  # about when Linux gives up anyway
_NEVER_MS = 2**31 - 2  # One more would turn the socket option off.
_TCP_USER_TIMEOUT = 18
_BYTES_RECEIVED = slice(128, 136)  # in struct tcp_info
_numbers = itertools.count(1)


@functools.cache
def _option_reader() -> Callable[[int, int, slice], int]:
    """A socket object could close a descriptor that it does not own, or make it non-blocking."""
    import ctypes  # Some builds of Python lack it.
    getsockopt = ctypes.PyDLL(None).getsockopt

    def read(fd: int, option: int, field: slice) -> int:
        value = ctypes.create_string_buffer(field.stop)  # stays zero on failure
        getsockopt(fd, socket.IPPROTO_TCP, option, value, ctypes.byref(ctypes.c_uint(field.stop)))
        return int.from_bytes(value.raw[field], sys.byteorder)
    return read


class Meter:
    def __init__(self) -> None:
        self.has_delivered = False  # a call has ended or received a message since the last sample
        self.receiving_at = 0.0  # when a large response was last seen arriving
        self.watches: set[int] = set()  # While the program does not read one, its data looks like a large response.
        self._tag = _USER_TIMEOUT_MS + next(_numbers) % 100000
        self._fds: list[int] | None = None
        self._bytes = 0

    def channel_options(self) -> list[tuple[str, int]]:
        return [("grpc.keepalive_timeout_ms", self._tag), ("grpc.keepalive_time_ms", _NEVER_MS), ("grpc.http2.ping_timeout_ms", _NEVER_MS)]

    def _count_bytes(self) -> int:
        with contextlib.suppress(ImportError, OSError):
            read = _option_reader()
            candidates = map(int, os.listdir("/proc/self/fd")) if self._fds is None else self._fds
            self._fds = [fd for fd in candidates if read(fd, _TCP_USER_TIMEOUT, slice(4)) == self._tag]
            if len(self._fds) == 1:
                return read(self._fds[0], socket.TCP_INFO, _BYTES_RECEIVED)
        return 0

    def sample(self) -> bool:
        """Returns whether a large response is arriving. The channel must have connected."""
        before, self._bytes = self._bytes, self._count_bytes() if sys.platform == "linux" else 0
        is_receiving, self.has_delivered = self._bytes - before > _NOISE_BYTES and not self.has_delivered, False
        if is_receiving:
            self.receiving_at = clock.now()
        return is_receiving
