# SPDX-License-Identifier: Apache-2.0
"""The addresses of a cluster, and the connection that calls use at present."""
import threading

import grpc

from .errors import Cancelled

_OPTIONS = [
    ("grpc.max_receive_message_length", 20 << 20),
    ("grpc.use_local_subchannel_pool", 1),  # A new channel dials at once, whatever befell the one before.
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),
]


class Link:
    """A connection to one node."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.channel = grpc.insecure_channel(f"dns:///{address}", options=_OPTIONS)
        self.has_answered = False


class Nodes:
    """All calls share one link. A link that was left is closed when its last call has ended."""

    def __init__(self, addresses: list[str]) -> None:
        self.closed = threading.Event()
        self.newest = 0  # the largest timestamp of a commit or snapshot that was seen
        self._addresses = addresses
        self._turn = 0
        self._present: Link | None = None
        self._users: dict[Link, int] = {}
        self._lock = threading.RLock()  # The garbage collector may end a stream while its thread holds the lock.

    def observe(self, timestamp: int) -> None:
        with self._lock:
            self.newest = max(self.newest, timestamp)

    def take(self) -> Link:
        with self._lock:
            if self.closed.is_set():
                raise Cancelled("the database is closed")
            if self._present is None:
                self._present = Link(self._addresses[self._turn % len(self._addresses)])
                self._users[self._present] = 1  # Being the present link counts as a use.
            self._users[self._present] += 1
            return self._present

    def give_back(self, link: Link) -> None:
        with self._lock:
            if link not in self._users:
                return
            self._users[link] -= 1
            if self._users[link] > 0:
                return
            del self._users[link]
        link.channel.close()

    def leave(self, link: Link) -> None:
        """Goes on to the next address, unless another call has done so."""
        with self._lock:
            if link is not self._present:
                return
            self._present = None
            self._turn += 1
        self.give_back(link)

    def close(self) -> None:
        with self._lock:
            self.closed.set()
            links, self._users, self._present = self._users, {}, None
        for link in links:
            link.channel.close()
