#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the node's CPU time for a watch that resumes on UUID keys after a restart, and what the change index adds to a put."""
import argparse
import concurrent.futures
import contextlib
import json
import pathlib
import random
import statistics
import subprocess
import sys
import uuid
from typing import Iterator

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

from cluster import LIGHTCONE, Cluster, Node, cli, put  # noqa: E402
from measure import cpu_seconds, settle  # noqa: E402
from stubs import pb  # noqa: E402

BATCH = 1000
SHARDS = ("--split-at=4", "--split-at=8", "--split-at=c")
TIMEOUT = 600
STEADY_SECONDS = 180  # six trims
REWATCH_SECONDS = 20


@contextlib.contextmanager
def one_node() -> Iterator[Cluster]:
    with Cluster(1) as cluster:
        yield cluster.found()


def write(node: Node, keyspace: str, count: int, ttl_ms: int) -> None:
    kind, more = ("put_expiring", {"ttl_ms": ttl_ms}) if ttl_ms else ("put", {})
    for first in range(0, count, BATCH):
        keys = (str(uuid.UUID(int=random.getrandbits(128))).encode() for _ in range(min(BATCH, count - first)))
        mutations = [{kind: dict(more, key=key, value=random.randbytes(100))} for key in keys]
        node.data_service.Commit(pb.CommitRequest(keyspace=keyspace, mutations=mutations), timeout=TIMEOUT)


def mark(node: Node, keyspace: str) -> int:
    return put(node, keyspace, b"mark", b"", timeout=TIMEOUT).timestamp


def watch(cluster: Cluster, keyspace: str, after: int, until: int) -> int:
    """Returns the number of changes."""
    command = [LIGHTCONE, "--address", cluster.addresses, "--quiet", "--escape", "watch", keyspace,
               "--after", str(after), "--until", str(until)]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=TIMEOUT).stdout.count(b"\tput\t")


def start_index(cluster: Cluster, keyspace: str) -> None:
    node = cluster.nodes[0]
    watch(cluster, keyspace, mark(node, keyspace), mark(node, keyspace))


def restart(cluster: Cluster) -> list[int]:
    """Empties the node's memory, and returns its process ID once it is idle."""
    node = cluster.nodes[0]
    node.stop()
    node.start()
    cluster.wait_until_whole()
    settle([node.process.pid], 60)
    return [node.process.pid]


def catch_up_seconds(keys: int, backlogs: list[int], options: argparse.Namespace) -> list[float]:
    """The backlogs are suffixes of one history, so each is measured on the same store."""
    with one_node() as cluster:
        node = cluster.nodes[0]
        cli("keyspace", "create", "bench", *SHARDS, address=cluster.addresses)
        start_index(cluster, "bench")
        write(node, "bench", keys, options.ttl * 1000)
        checkpoints = []
        for backlog, smaller in zip(backlogs, [*backlogs[1:], 0]):
            checkpoints.append(mark(node, "bench"))
            write(node, "bench", backlog - smaller, options.ttl * 1000)
        until = mark(node, "bench")

        def measure(backlog: int, after: int) -> float:
            pids = restart(cluster)
            before = cpu_seconds(pids)
            delivered = watch(cluster, "bench", after, until)
            assert backlog <= delivered <= backlog + len(backlogs), (backlog, delivered)
            return cpu_seconds(pids) - before
        return [statistics.median(measure(*pair) for _ in range(options.rounds)) for pair in zip(backlogs, checkpoints)]


def put_microseconds(watched: bool, options: argparse.Namespace) -> float:
    """This excludes delivery. It includes the flushes and compactions of the run, and with --steady the trims."""
    with one_node() as cluster:
        cli("keyspace", "create", "bench", *([f"--ttl={options.ttl}s"] if options.ttl else []), address=cluster.addresses)
        if options.steady:
            cli("keyspace", "alter", "bench", "--retention", "10s", address=cluster.addresses)
        if watched:
            start_index(cluster, "bench")
        pids = [cluster.nodes[0].process.pid]
        before = cpu_seconds(pids)
        command = [LIGHTCONE, "--address", cluster.addresses, "--format", "json", "bench", "--keys", "1000000",
                   "--outstanding", "256", "--warmup", "0", "--seconds", str(options.seconds)]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            run = pool.submit(lambda: subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=options.seconds + TIMEOUT))
            # The index would end once the retention has passed the last watch.
            while concurrent.futures.wait([run], REWATCH_SECONDS).not_done:
                if watched:
                    start_index(cluster, "bench")
        result = json.loads(run.result().stdout)
        settle(pids, 60)
        return (cpu_seconds(pids) - before) * 1e6 / result["operations"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--keys", type=int, default=100000, help="in the smaller keyspace, before the backlog")
    parser.add_argument("--backlog", type=int, default=10000, help="the smaller one")
    parser.add_argument("--ttl", type=int, default=0, help="the keys' TTL in seconds; none by default")
    parser.add_argument("--seconds", type=int, help=f"of each run of puts; 5 by default, or {STEADY_SECONDS} with --steady")
    parser.add_argument("--steady", action="store_true", help="put with a retention of 10 s, so that the index is trimmed")
    parser.add_argument("--rounds", type=int, default=3, help="report medians of this many runs")
    parser.add_argument("--only", choices=("catch-up", "puts"))
    options = parser.parse_args()
    options.seconds = options.seconds or (STEADY_SECONDS if options.steady else 5)
    print("| Node CPU | Base | Compared | Ratio | Goal |\n|---|---|---|---|---|", flush=True)
    if options.only != "puts":
        base, = catch_up_seconds(options.keys, [options.backlog], options)
        long, large = catch_up_seconds(10 * options.keys - 9 * options.backlog, [10 * options.backlog, options.backlog], options)
        print(f"| Ten times the backlog | {large:.3f} s | {long:.3f} s | {long / large:.2f} | 12 |")
        print(f"| Ten times the keyspace | {base:.3f} s | {large:.3f} s | {large / base:.2f} | 2 |", flush=True)
    if options.only != "catch-up":
        runs = [[put_microseconds(watched, options) for watched in (False, True)] for _ in range(options.rounds)]
        plain, indexed = (float(statistics.median(column)) for column in zip(*runs))
        print(f"| A put to a watched keyspace | {plain:.1f} µs | {indexed:.1f} µs | {indexed / plain:.2f} | 1.2 |")


if __name__ == "__main__":
    main()
