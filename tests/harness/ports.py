# SPDX-License-Identifier: Apache-2.0
"""Loopback ports that no other test on this machine uses, even while the node that has them is down.

A process reserves a block of ports by binding an abstract Unix socket that is named after the block. The kernel releases it when the process ends.
"""
import contextlib
import itertools
import random
import socket
import threading
import time
from collections.abc import Iterator

# Below the kernel's range for outgoing connections, one of which could otherwise take the port of a node that is restarting.
PORT_MIN, PORT_MAX = 11000, 32000
BLOCK = 320
CLIENTS, PEERS, METRICS, RELAY = 0, 100, 200, 300  # offsets from the --port of `lightcone dev up`
_reservations: list[socket.socket] = []


def _bind(name: str) -> socket.socket | None:
    reservation = socket.socket(socket.AF_UNIX)
    try:
        reservation.bind(f"\0lightcone-test-{name}")
    except OSError:
        reservation.close()
        return None
    return reservation


def _reserve(start: int) -> bool:
    if reservation := _bind(f"ports-{start}"):
        _reservations.append(reservation)
    return reservation is not None


@contextlib.contextmanager
def exclusively(name: str) -> Iterator[None]:
    """Waits until no other test on this machine holds the name."""
    while not (reservation := _bind(name)):
        time.sleep(0.1)
    with reservation:
        yield


def reserve_block(count: int = 1) -> range:
    """Reserves that many adjacent blocks."""
    starts = range(PORT_MIN, PORT_MAX - count * BLOCK, BLOCK)
    for start in random.SystemRandom().sample(starts, len(starts)):
        if all(_reserve(start + i * BLOCK) for i in range(count)):
            return range(start, start + count * BLOCK)
    raise RuntimeError(f"other tests have reserved all ports from {PORT_MIN} to {PORT_MAX}")


def is_free(port: int) -> bool:
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


_unused = (port for _ in itertools.count() for port in reserve_block() if is_free(port))
_lock = threading.Lock()


def free_ports(count: int) -> list[int]:
    with _lock:
        return [next(_unused) for _ in range(count)]


def are_free(first: int) -> bool:
    """Returns whether `dev up --port FIRST` can start four nodes."""
    return all(is_free(first + use + node) for use in (CLIENTS, PEERS, METRICS, RELAY) for node in range(4))


def dev_port(etcd: bool = False) -> int:
    """Returns a value for `dev up --port`."""
    while not are_free(first := reserve_block(2 if etcd else 1).start):
        pass
    return first
