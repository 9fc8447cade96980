#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the longest turn of the shard loop, in CPU time, behind deleted keys and consumed messages on one node.

A probe reads another keyspace in a closed loop. Each reply needs a turn, so the loop's CPU time between two replies is an
upper bound for the turns in between. Exits with 1 if that exceeds 50 ms.
"""
import argparse
import concurrent.futures
import pathlib
import sys
import time
from typing import Any, Callable

import grpc

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

from cluster import LIGHTCONED, Cluster, Node, cli, get  # noqa: E402
from procfs import threads  # noqa: E402
from stubs import pb, rpc  # noqa: E402

BATCH = 2000
GOAL_MS = 50
TIMEOUT = 600
RETRIED = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.DEADLINE_EXCEEDED)


def retry(work: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return work()
        except grpc.RpcError as error:
            if error.code() not in RETRIED or time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def commit(node: Node, mutations: list[dict[str, Any]]) -> int:
    request = pb.CommitRequest(keyspace="bench", mutations=mutations)
    return retry(lambda: node.data_service.Commit(request, timeout=TIMEOUT)).timestamp


def batch_keys(first: int) -> list[bytes]:
    return [b"k/%09d" % number for number in range(first, first + BATCH)]


def delete_keys(node: Node, count: int) -> None:
    for first in range(0, count, BATCH):
        commit(node, [{"delete": {"key": key}} for key in batch_keys(first)])


def consume_messages(node: Node, count: int) -> None:
    """Emits all messages first, so that their tombstones reach RocksDB's files."""
    node.admin.TopicCreate(pb.TopicCreateRequest(keyspace="bench", name="t"))
    emitted = {first: commit(node, [{"emit": {"topic": "t", "key": key, "payload": b"x"}} for key in batch_keys(first)])
               for first in range(0, count, BATCH)}
    for first, at in emitted.items():
        commit(node, [{"consume": {"topic": "t", "key": key, "position": f"{at:016x}{i:04x}"}} for i, key in enumerate(batch_keys(first))])


def measure(node: Node, name: str, work: Callable[[], Any]) -> float:
    """Prints a row, and returns the longest turn in milliseconds."""
    stat = threads(node.process.pid, "shard")[0] / "schedstat"
    samples, start = [int(stat.read_text().split()[0])], time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        job, done = pool.submit(retry, work), False
        while not done:
            done = job.done()
            get(node, "probe", b"k", timeout=TIMEOUT)
            samples.append(int(stat.read_text().split()[0]))
        job.result()
    longest = max(after - before for before, after in zip(samples, samples[1:])) / 1e6
    print(f"| {name} | {time.monotonic() - start:.2f} s | {longest:.1f} ms |", flush=True)
    return longest


def run(cluster: Cluster, count: int) -> float:
    node = cluster.found().create("bench", 1, replicas=1).create("probe", 1, replicas=1).nodes[0]
    shard = Cluster.shards("bench", node)[0].id
    delete_keys(node, count)
    consume_messages(node, count)
    commit(node, [{"put": {"key": b"k/live%d" % i, "value": b"x"}} for i in range(10)])

    def split_and_list() -> None:
        """The split drops the index of pending messages, so the shard starts as under a new leader."""
        cli("shard", "split", str(shard), address=cluster.addresses, timeout=TIMEOUT)
        retry(lambda: rpc.OutboxStub(node.channel).Show(pb.OutboxShowRequest(keyspace="bench", topic="t"), timeout=TIMEOUT))

    def delete_range() -> int:
        return commit(node, [{"delete_range": {"start": b"k/", "end": b"k0"}}])

    print("| Request | Duration | Longest turn |\n|---|---|---|")
    return max(measure(node, "scan", lambda: list(node.data_service.Scan(pb.ScanRequest(keyspace="bench"), timeout=TIMEOUT))),
               measure(node, "range delete", delete_range),
               measure(node, "split, then list the outbox", split_and_list),
               measure(node, "range delete across shards, then a read", lambda: (delete_range(), get(node, "bench", b"k/0", timeout=TIMEOUT))))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=10_000_000, help="deleted keys, and as many consumed messages")
    parser.add_argument("--program", default=LIGHTCONED, help="the node binary")
    options = parser.parse_args()
    cluster = Cluster(1)
    cluster.nodes[0].program = options.program
    with cluster:
        longest = run(cluster, options.count)
    sys.exit(longest > GOAL_MS)


if __name__ == "__main__":
    main()
