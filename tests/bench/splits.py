#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures how long clients wait while a shard is split and merged again: three nodes on loopback, clients on both sides.

usage: tests/bench/splits.py [ROUNDS] [--round-trip MS]     the programs must be built
  --round-trip  network delay between the nodes (0)

Clients never retry, so any error fails the benchmark.
"""
import argparse
import concurrent.futures
import contextlib
import functools
import pathlib
import statistics
import sys
import threading
import time
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from apart import cluster_apart  # noqa: E402
from cluster import Cluster, Node  # noqa: E402
from resharding import merge_at, split_at  # noqa: E402
from stubs import pb  # noqa: E402

KEYSPACE = "bench"
Spans = list[tuple[float, float]]


def clients(node: Node) -> dict[str, Callable[[], object]]:
    def commit(*keys: bytes) -> Callable[[], object]:
        request = pb.CommitRequest(keyspace=KEYSPACE, mutations=[pb.Mutation(put=pb.Put(key=key, value=b"x")) for key in keys])
        return functools.partial(node.data_service.Commit, request, timeout=30)
    get = functools.partial(node.data_service.Read, pb.ReadRequest(keyspace=KEYSPACE, keys=[b"r0"]), timeout=30)
    return {"put, left half": commit(b"l1"), "put, right half": commit(b"r1"), "get, right half": get,
            "commit over several shards": commit(b"l2", b"r2", b"z2")}


def repeat(call: Callable[[], object], stop: threading.Event) -> Spans:
    calls = []
    while not stop.wait(0.001):
        began = time.monotonic()
        call()
        calls.append((began, time.monotonic()))
    return calls


def reshard(node: Node, rounds: int, rest: float) -> dict[str, Spans]:
    spans: dict[str, Spans] = {"split": [], "merge": []}
    for kind, change in [("split", split_at), ("merge", merge_at)] * rounds:
        time.sleep(rest)
        began = time.monotonic()
        change(node, KEYSPACE, b"m")
        time.sleep(rest / 3)
        spans[kind].append((began, time.monotonic()))
    return spans


def report(name: str, calls: Spans, changes: dict[str, Spans]) -> None:
    print(f"{name}: usually {statistics.median(end - start for start, end in calls) * 1000:.1f} ms")
    for kind, spans in changes.items():
        worst = [max(end - start for start, end in calls if start < last and end > first) * 1000 for first, last in spans]
        print(f"  the slowest call of a {kind}: median {statistics.median(worst):.1f} ms, at most {max(worst):.1f} ms")


def main(rounds: int, round_trip_ms: float) -> None:
    with contextlib.ExitStack() as stack:
        if round_trip_ms:
            cluster = stack.enter_context(cluster_apart(round_trip_ms / 2))
        else:
            cluster = stack.enter_context(Cluster(3)).found().create(KEYSPACE, 1)
        split_at(cluster.nodes[0], KEYSPACE, b"z")
        node = cluster.leader_of(Cluster.shards(KEYSPACE, cluster.nodes[0])[0].id, cluster.nodes[0])
        stop, pool = threading.Event(), stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        stack.callback(stop.set)
        running = {name: pool.submit(repeat, call, stop) for name, call in clients(node).items()}
        changes = reshard(node, rounds, 0.3 + 10 * round_trip_ms / 1000)
    for name, client in running.items():
        report(name, client.result(), changes)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("rounds", type=int, nargs="?", default=30)
    parser.add_argument("--round-trip", type=float, default=0)
    options = parser.parse_args()
    main(options.rounds, options.round_trip)
