# SPDX-License-Identifier: Apache-2.0
"""A queue that takes and deletes its first row: behind dead rows, beside a fresh one. It has one shard and the default retention."""
import argparse
import itertools
import time
from collections.abc import Callable, Iterator
from typing import Any

from goals.commands import expect
from goals.ratio import Ratio, alternate
from measure import Result, settle
from peers import Ours, get, pb, wait
from tombstones import BATCH, TIMEOUT, retry

DEAD_PER_KEY = 10  # of --keys
LIVE_ROWS = 1000
GOAL = 0.5
Mutation = dict[str, Any]


def put(key: bytes) -> Mutation:
    return {"put": {"key": key, "value": b"job"}}


def put_expiring(key: bytes) -> Mutation:
    return {"put_expiring": {"key": key, "value": b"job", "ttl_ms": 100}}


def delete(key: bytes) -> Mutation:
    return {"delete": {"key": key}}


class Queue:
    """A new keyspace, in which `dead` rows lie ahead of the live ones."""
    numbers = itertools.count()

    def __init__(self, peer: Ours, reverse: bool, dead: int = 0, expired: bool = False) -> None:
        node = peer.cluster.nodes[0]
        self.name, self.service, self.reverse, self.head = f"queue{next(self.numbers)}", node.data_service, reverse, dead
        peer.create(self.name, 0, shards=1)
        for mutation in [put_expiring] if expired else [put, delete]:
            self.write(mutation, range(dead))
        self.write(put, range(dead, dead + LIVE_ROWS))
        if expired:
            wait(lambda: get(node, self.name, self.key(dead - 1)) is None, TIMEOUT, "the expiry of the last row")

    def key(self, number: int) -> bytes:
        return b"job-%012d" % (10**12 - 1 - number if self.reverse else number)

    def commit(self, mutations: list[Mutation]) -> None:
        request = pb.CommitRequest(keyspace=self.name, mutations=mutations)
        retry(lambda: self.service.Commit(request, timeout=TIMEOUT))

    def write(self, mutation: Callable[[bytes], Mutation], numbers: range) -> None:
        for first in range(0, len(numbers), BATCH):
            self.commit([mutation(self.key(number)) for number in numbers[first:first + BATCH]])

    def take(self) -> None:
        """The commit also appends a row, so that the queue never runs out."""
        pages = self.service.Scan(pb.ScanRequest(keyspace=self.name, limit=1, reverse=self.reverse), timeout=TIMEOUT)
        expect("the first row of the queue", [row.key for page in pages for row in page.rows], [self.key(self.head)])
        self.commit([delete(self.key(self.head)), put(self.key(self.head + LIVE_ROWS))])
        self.head += 1

    def run(self, seconds: float) -> Result:
        """Takes at least one row."""
        began, first = time.monotonic(), self.head
        while self.head == first or time.monotonic() - began < seconds:
            self.take()
        return {"ops": self.head - first, "ops_s": (self.head - first) / (time.monotonic() - began)}


def behind_dead_rows(arguments: argparse.Namespace) -> Iterator[Ratio]:
    dead = DEAD_PER_KEY * arguments.keys
    for expired, reverse in itertools.product((False, True), repeat=2):
        with Ours(empty=True, nodes=1) as peer:
            aged = Queue(peer, reverse, dead, expired)
            settle(peer.pids, 5 * arguments.seconds)
            # The rows died unread. A real queue would have passed them one at a time.
            first_ms = 1000 / aged.run(0)["ops_s"]
            sides = alternate(lambda: aged.run(arguments.seconds), lambda: Queue(peer, reverse).run(arguments.seconds), arguments.rounds)
        yield Ratio(f"Queue, {dead:,} {'expired' if expired else 'deleted'}{', reverse' if reverse else ''}", "a fresh queue", *sides, GOAL,
                    note=f"first take {first_ms:.0f} ms")
