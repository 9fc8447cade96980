#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures deliveries, Watch, and a shard with a million parked effects, on three nodes. usage: streams.py [deliver|watch|parked]..."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import time
from typing import Iterator

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

from apart import BENCH  # noqa: E402
from cluster import Cluster, cli  # noqa: E402
from stubs import pb  # noqa: E402

Figures = dict[str, float]


@contextlib.contextmanager
def bench(shards: int) -> Iterator[Cluster]:
    with Cluster() as cluster:
        cluster.found().create("bench", shards)
        cli("outbox", "topics", "create", "bench", "t", address=cluster.addresses)
        yield cluster


def run(program: str, *words: object) -> Figures:
    return json.loads(subprocess.run([BENCH / program, *map(str, words)], check=True, capture_output=True, timeout=600).stdout)


def stream(cluster: Cluster, job: str, number: int, seconds: int = 2) -> Figures:
    return run("stream_load", cluster.addresses, job, number, seconds)


def puts(cluster: Cluster, outstanding: int, seconds: int = 2) -> Figures:
    return run("load", "--address", cluster.addresses, "--outstanding", outstanding, "--seconds", seconds)


def fill(cluster: Cluster, count: int) -> None:
    for _ in range(count // 5000):
        emits = [{"emit": {"topic": "t", "key": os.urandom(1) + b"/" + os.urandom(8), "payload": bytes(100)}} for _ in range(5000)]
        cluster.nodes[0].data_service.Commit(pb.CommitRequest(keyspace="bench", mutations=emits), timeout=60)


def show(what: str, *rounds: Figures) -> None:
    rate, p50, p99 = (statistics.median(it[name] for it in rounds) for name in ("ops_s", "p50_us", "p99_us"))
    print(f"{what}: {rate:.0f}/s" + (f", p50 {p50 / 1000:.2f} ms, p99 {p99 / 1000:.2f} ms" if p99 else ""), flush=True)


def deliver() -> None:
    for number in (1, 64, 256):
        with bench(3) as cluster:
            show(f"plain puts, {number} outstanding", *(puts(cluster, number) for _ in range(3)))
            show(f"commit to consumer, {number} outstanding", *(stream(cluster, "deliver", number) for _ in range(3)))
            fill(cluster, 10000 if number == 1 else 200000)
            show(f"a backlog, room {number}", stream(cluster, "drain", number))


def watch() -> None:
    with bench(8) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        show("commit to watcher, idle shards", stream(cluster, "watch", 700, 15))
        for number in (1, 64):
            load = pool.submit(puts, cluster, number, 10)
            show(f"commit to watcher, beside {number} outstanding puts", stream(cluster, "watch", 5, 10))
            show("  those puts", load.result())


def parked() -> None:
    with bench(1) as empty, bench(1) as full:
        fill(full, 10**6)
        show("parking a million", stream(full, "park", 1024))
        begin = time.monotonic()
        print(cli("outbox", "topics", "list", address=full.addresses).stdout + f"counted in {time.monotonic() - begin:.1f} s")
        rounds = [[figures for it in (empty, full) for figures in (puts(it, 64), stream(it, "deliver", 64))] for _ in range(5)]
        for what, column in zip(("puts, none parked", "deliveries, none parked", "puts, a million", "deliveries, a million"), zip(*rounds)):
            show(what, *column)


if __name__ == "__main__":
    for job in (deliver, watch, parked):
        if job.__name__ in sys.argv or len(sys.argv) == 1:
            job()
