# SPDX-License-Identifier: Apache-2.0
"""Measures commit, strong-read and follower-read latency by replica and region count, beside etcd and the speed of light.

Run it with tests/harness/run. It prints a Markdown table in milliseconds; README.md explains the method.
"""
import argparse
import collections
import concurrent.futures
import dataclasses
import itertools
import random
import time

from topology_model import (COMMIT, FIBER_KM_PER_MS, OPERATIONS, RELAY_KM_PER_MS, STRONG_READ, VACUUM_KM_PER_MS, Layout,
                            percentile, spread)
from topology_systems import DEADLINE, EtcdLayout, LightconeLayout, start_etcd, start_lightcone, wait

System = LightconeLayout | EtcdLayout
KEYS = [b"key-%02d" % number for number in range(64)]
CALLS_PER_SECOND = 25  # of each operation, from each client
RELAY_ROUNDING_MS = 0.01
COLUMNS = ("regions", "voters", "client", "operation", "vacuum", "fiber", "network", "p50", "p95", "p99", "staleness p50", "staleness p95",
           "etcd p50", "etcd p95")


@dataclasses.dataclass
class Samples:
    latency: list[float] = dataclasses.field(default_factory=list)
    staleness: list[float] = dataclasses.field(default_factory=list)


Results = dict[tuple[str, str], Samples]  # by client and operation


def sample(system: System, client: str, operation: str, key: bytes, out: Samples) -> None:
    start = time.perf_counter()
    staleness = system.call(operation, client, key)
    out.latency.append((time.perf_counter() - start) * 1000)
    if staleness is not None:
        out.staleness.append(staleness)


def run_calls(system: System, clients: list[str], count: int) -> Results:
    """Starts calls as a Poisson process, so that they neither wait for each other nor fall into step with a timer."""
    results: Results = collections.defaultdict(Samples)
    kinds, generator, calls = list(itertools.product(clients, OPERATIONS)), random.Random(1), []
    with concurrent.futures.ThreadPoolExecutor(256) as pool:
        due = time.monotonic()
        for client, operation in generator.sample(kinds * count, len(kinds) * count):
            due += generator.expovariate(CALLS_PER_SECOND * len(kinds))
            time.sleep(max(0, due - time.monotonic()))
            calls.append(pool.submit(sample, system, client, operation, generator.choice(KEYS), results[client, operation]))
    for call in calls:
        call.result()
    return results


def preload(system: System, clients: list[str]) -> None:
    def is_replicated() -> bool:
        try:
            run_calls(system, clients, CALLS_PER_SECOND)
        except KeyError:
            return False
        return True

    with concurrent.futures.ThreadPoolExecutor(len(KEYS)) as pool:
        list(pool.map(lambda key: system.call(COMMIT, clients[0], key), KEYS))
    wait(is_replicated, DEADLINE, "a warm-up in which every read finds its key")


def check_floors(layout: Layout, results: Results) -> None:
    """A call that beats its floor has skipped the quorum or the relay."""
    for (client, operation), samples in results.items():
        fastest, floor = min(samples.latency), layout.floor_km(operation, client) / RELAY_KM_PER_MS
        assert fastest >= floor - RELAY_ROUNDING_MS, f"a {operation} from {client} took {fastest:.2f} ms, below the floor of {floor:.2f} ms"


def measure(system: System, layout: Layout, clients: list[str], count: int) -> Results:
    clients = [client for client in clients if client in system.clients]
    preload(system, clients)
    results = run_calls(system, clients, count)
    system.verify()
    check_floors(layout, results)
    return results


def measure_idle(system: System, client: str, seconds: float) -> Results:
    results: Results = collections.defaultdict(Samples)
    for operation in (STRONG_READ, COMMIT) * 20:
        time.sleep(seconds)
        sample(system, client, operation, KEYS[0], results[client, operation])
    system.verify()
    return results


def print_row(*cells: str | float | None) -> None:
    print("|", " | ".join("" if cell is None else cell if isinstance(cell, str) else f"{cell:.1f}" for cell in cells), "|", flush=True)


def print_results(layout: Layout, ours: Results, etcd: Results, suffix: str = "") -> None:
    for (client, operation), samples in sorted(ours.items()):
        print_row(str(len({*layout.voters, *layout.learners})), str(len(layout.voters)), client, operation + suffix,
                  *(layout.floor_km(operation, client) / speed for speed in (VACUUM_KM_PER_MS, FIBER_KM_PER_MS, RELAY_KM_PER_MS)),
                  *(percentile(samples.latency, percent) for percent in (50, 95, 99)),
                  *(percentile(samples.staleness, percent) for percent in (50, 95)),
                  *(percentile(etcd.get((client, operation), Samples()).latency, percent) for percent in (50, 95)))


def run_layout(layout: Layout, options: argparse.Namespace) -> None:
    clients = [layout.leader, "eu-west", *{"ap-northeast"}.intersection(layout.voters + layout.learners)]
    etcd: Results = {}
    with start_lightcone(layout, clients) as system:
        ours = measure(system, layout, clients, options.samples)
        idle = measure_idle(system, layout.leader, options.idle) if options.idle else {}
    if options.etcd_samples:
        with start_etcd(layout, clients) as peer:
            etcd = measure(peer, layout, clients, options.etcd_samples)
    print_results(layout, ours, etcd)
    print_results(layout, idle, {}, ", idle shard")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--regions", type=int, nargs="+", choices=(1, 3, 5), default=(1, 3, 5))
    parser.add_argument("--voters", type=int, nargs="+", choices=(3, 5, 7, 9), default=(3, 5, 7, 9))
    parser.add_argument("--samples", type=int, default=500, help="calls per client and operation; p50 needs 20, p95 200 and p99 1000")
    parser.add_argument("--etcd-samples", type=int, default=200, help="the same for etcd; 0 skips it")
    parser.add_argument("--idle", type=float, default=0, metavar="SECONDS", help="also time 20 strong reads and 20 commits, each after this pause")
    options = parser.parse_args()
    if options.samples < 1 or options.etcd_samples < 0 or options.idle < 0:
        parser.error("--samples must be positive, and --etcd-samples and --idle must not be negative")
    print_row(*COLUMNS)
    print_row(*["---"] * len(COLUMNS))
    for regions, voters in itertools.product(options.regions, options.voters):
        run_layout(spread(voters, regions), options)


if __name__ == "__main__":
    main()
