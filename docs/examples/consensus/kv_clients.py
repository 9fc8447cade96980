# SPDX-License-Identifier: Apache-2.0
"""Clients. Each has one request in flight, and retries it until it has a result."""
from kv_machine import Reply, Request
from pbft_messages import Group
from sans_io import Node
from wire_format import Identity, Record

RETRY_TICKS = 15


class Client(Node):
    """For Raft and gossip: trusts a single replica, and moves on to the next after a timeout."""

    def __init__(self, identity: Identity, size: int, target: int = 0) -> None:
        super().__init__(identity)
        self.size = size
        self.target = target
        self.request: Request | None = None
        self.results: dict[int, str] = {}  # by replica
        self.result: str | None = None
        self.waited = 0

    def submit(self, request: Request) -> None:
        self.request = self.identity.sign(request)
        self.results, self.result, self.waited = {}, None, 0
        self._transmit(self.request)

    def receive(self, record: Record) -> None:
        if self.request and isinstance(record, Reply) and record.request_digest == self.request.digest:
            if self._is_convinced_by(record):
                self.request, self.result = None, record.result

    def tick(self) -> None:
        self.waited += 1
        if self.request and self.waited % RETRY_TICKS == 0:
            self.target = (self.target + 1) % self.size
            self._transmit(self.request)

    def _transmit(self, request: Request) -> None:
        self.send(self.target, request)

    def _is_convinced_by(self, reply: Reply) -> bool:
        return True


class PbftClient(Client):
    """Asks all replicas, and waits for f + 1 matching replies. At least one of those is honest."""

    def __init__(self, identity: Identity, group: Group) -> None:
        super().__init__(identity, group.size)
        self.group = group

    def _transmit(self, request: Request) -> None:
        for replica in range(self.size):
            self.send(replica, request)

    def _is_convinced_by(self, reply: Reply) -> bool:
        if self.group.is_valid(reply):
            self.results[reply.sender] = reply.result
        return list(self.results.values()).count(reply.result) > self.group.f
