#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures how long watches take to resume on one large shard under writes, on three nodes."""
import argparse
import collections
import concurrent.futures
import contextlib
import pathlib
import random
import statistics
import sys
import threading
import time
from typing import Any, Iterator

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

from cluster import LIGHTCONED, Cluster, Node, cli, put, transfer  # noqa: E402
from stubs import pb  # noqa: E402

KEYSPACE = "bench"
BATCH = 5000
WATCHERS = 20
TIMEOUT = 900
WRITE_PAUSE = 0.007
SCENARIOS = ("not buffered", "same node", "another node", "failover", "split")


def key(number: int) -> bytes:
    return b"key/%08d" % number


def load(node: Node, count: int, ttl: int) -> None:
    kind, more = ("put_expiring", {"ttl_ms": ttl * 1000}) if ttl else ("put", {})
    for first in range(0, count, BATCH):
        mutations = [{kind: dict(more, key=key(number), value=bytes(100))} for number in range(first, min(first + BATCH, count))]
        node.data_service.Commit(pb.CommitRequest(keyspace=KEYSPACE, mutations=mutations), timeout=TIMEOUT)


def mark(node: Node) -> int:
    """Writes the key of the one-key watch, and returns the timestamp."""
    return put(node, KEYSPACE, key(0), b"mark", timeout=60).timestamp


@contextlib.contextmanager
def writing(node: Node, count: int) -> Iterator[None]:
    stop = threading.Event()

    def write() -> None:
        while not stop.wait(WRITE_PAUSE):
            put(node, KEYSPACE, key(random.randrange(count)), bytes(100), timeout=60)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
            writer.result()


def catch_up(node: Node, after: int, goal: int, **bounds: Any) -> float:
    """Returns the seconds until a watch has delivered the write at `goal`."""
    start = time.monotonic()
    call = node.data_service.Watch(pb.WatchRequest(keyspace=KEYSPACE, after=after, expirations=True, **bounds), timeout=TIMEOUT)
    next(message for message in call if message.resolved >= goal)
    call.cancel()
    return time.monotonic() - start


def watch_until_current(node: Node) -> None:
    catch_up(node, mark(node), mark(node))


def measure(cluster: Cluster, scenario: str, watchers: int, options: argparse.Namespace) -> list[float]:
    """Returns the time of the slowest watcher and, if there are several, that of a one-key watch beside them."""
    first, second, third = cluster.nodes
    shard = Cluster.shards(KEYSPACE, first)[0].id
    transfer(cluster, shard, next(number for number, node in cluster.node_ids().items() if node is first))
    load(first, options.keys, options.ttl)
    with writing(third, options.keys), concurrent.futures.ThreadPoolExecutor(watchers) as pool:
        if scenario != "not buffered":
            watch_until_current(first)
        checkpoints = [mark(third) for _ in range(WATCHERS)][:watchers]
        if scenario == "failover":
            first.kill()
        elif scenario == "split":
            cli("shard", "split", str(shard), key(options.keys // 2).decode(), address=cluster.addresses)
        time.sleep(options.away)
        node, goal = first if scenario in ("same node", "split") else second, mark(third)
        wide = [pool.submit(catch_up, node, after, goal) for after in reversed(checkpoints)]
        narrow = []
        if watchers > 1:
            time.sleep(0.02)  # so that it arrives last
            narrow = [catch_up(node, checkpoints[0], goal, start=key(0), end=key(0) + b"\0")]
        return [max(it.result() for it in wide), *narrow]


def run(program: str, scenario: str, options: argparse.Namespace) -> None:
    rounds = collections.defaultdict(list)
    for watchers in (1, WATCHERS) * options.rounds:
        cluster = Cluster()  # a new one, so that no measurement profits from an earlier scan
        for node in cluster.nodes:
            node.program = program
        with cluster:
            rounds[watchers].append(measure(cluster.found().create(KEYSPACE, 1), scenario, watchers, options))
    one, many, narrow = (statistics.median(column) for results in rounds.values() for column in zip(*results))
    print(f"| {'this build' if program == LIGHTCONED else 'baseline'} | {scenario} | {one:.3f} s | {many:.3f} s | {narrow:.3f} s |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=500000)
    parser.add_argument("--ttl", type=int, default=0, help="the keys' TTL in seconds; none by default")
    parser.add_argument("--away", type=float, default=1, help="seconds between the checkpoint and the resume")
    parser.add_argument("--rounds", type=int, default=1, help="report medians of this many runs")
    parser.add_argument("--scenario", action="append", choices=SCENARIOS, help="may be repeated; all by default")
    parser.add_argument("--baseline", metavar="LIGHTCONED", help="another node binary to compare with")
    options = parser.parse_args()
    print(f"| Node | Scenario | 1 watcher | Slowest of {WATCHERS} | One key beside them |\n|---|---|---|---|---|")
    for program in filter(None, (LIGHTCONED, options.baseline)):
        for scenario in options.scenario or SCENARIOS:
            run(program, scenario, options)


if __name__ == "__main__":
    main()
