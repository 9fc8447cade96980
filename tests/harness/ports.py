# SPDX-License-Identifier: Apache-2.0
"""Loopback ports that no other test on this machine uses, even while the node that has them is down.

A process reserves a block of ports by binding an abstract Unix socket that is named after the block. The kernel releases it when the process ends.
"""
import itertools
import random
import socket
import threading

# Below the kernel's range for outgoing connections, one of which could otherwise take the port of a node that is restarting.
PORT_MIN, PORT_MAX = 11000, 32000
BLOCK = 320
CLIENTS, PEERS, METRICS, RELAY = 0, 100, 200, 300  # offsets from the --port of `lightcone dev up`
_reservations: list[socket.socket] = []


def reserve_block() -> range:
    starts = range(PORT_MIN, PORT_MAX - BLOCK, BLOCK)
    reservation = socket.socket(socket.AF_UNIX)
    _reservations.append(reservation)
    for start in random.SystemRandom().sample(starts, len(starts)):
        try:
            reservation.bind(f"\0lightcone-test-ports-{start}")
        except OSError:
            continue
        return range(start, start + BLOCK)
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


def dev_port() -> int:
    """Returns a value for `dev up --port`."""
    while not are_free(first := reserve_block().start):
        pass
    return first
