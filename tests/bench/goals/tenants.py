# SPDX-License-Identifier: Apache-2.0
"""What a greedy keyspace costs a quiet one on three nodes, with and without fair sharing."""
import argparse
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from datasets import PLAIN
from goals.commands import TIMEOUT_S
from goals.ratio import Ratio, alternate, median
from measure import Generator, Result
from peers import KEYS, Ours, pb

NEIGHBORS = {"8,192 x 100 B": "--outstanding=8192 --value-size=100", "256 x 256 KiB": "--outstanding=256 --value-size=262144"}
QUIET_RATE = 50
P95_GOAL, RATE_GOAL = 0.33, 0.6


def quiet_puts(peer: Ours, seconds: float) -> list[float]:
    """Returns the latencies in microseconds. Each put is sent when it is due, without waiting for earlier ones."""
    def put(number: int) -> float:
        request = pb.CommitRequest(keyspace="quiet", mutations=[{"put": {"key": b"key-%012d" % (number * 7919 % KEYS), "value": b"v" * 100}}])
        peer.cluster.nodes[number % peer.nodes].data_service.Commit(request, timeout=TIMEOUT_S)
        return (time.monotonic() - began - number / QUIET_RATE) * 1e6

    began, puts = time.monotonic(), []
    with ThreadPoolExecutor(10 * QUIET_RATE) as pool:
        for number in range(max(2, round(seconds * QUIET_RATE))):
            time.sleep(max(0, began + number / QUIET_RATE - time.monotonic()))
            puts.append(pool.submit(put, number))
    return [each.result() for each in puts]


def run_both(peer: Ours, options: str, seconds: float) -> Result:
    warmup = min(seconds, 2)
    words = f"load --op=put --warmup-ms={round(1000 * warmup)} --seconds={TIMEOUT_S}"
    with Generator([*PLAIN.command(peer, KEYS, words), *options.split()], TIMEOUT_S) as neighbor:
        quiet_puts(peer, warmup)
        neighbor.wait_for("begin")
        latencies = quiet_puts(peer, 2 * seconds)
        return {"ops_s": neighbor.stop()["ops_s"], "p50_us": statistics.median(latencies),
                "p95_us": statistics.quantiles(latencies, n=20, method="inclusive")[-1]}


def on_new_cluster(options: str, seconds: float, shares: bool) -> Result:
    with Ours(empty=True, settings="" if shares else "admission:\n  fair_sharing: false\n") as peer:
        peer.create(PLAIN.name, KEYS)
        peer.create("quiet", KEYS)
        return run_both(peer, options, seconds)


def beside_a_neighbor(arguments: argparse.Namespace) -> Iterator[Ratio]:
    for name, options in NEIGHBORS.items():
        on, off = alternate(lambda: on_new_cluster(options, arguments.seconds, True), lambda: on_new_cluster(options, arguments.seconds, False),
                            arguments.rounds)
        yield Ratio(f"Quiet put beside {name}: p95", "no fair sharing", on, off, P95_GOAL, "p95_us",
                    f"p50 {median(on, 'p50_us') / 1000:.1f} and {median(off, 'p50_us') / 1000:.1f} ms")
        yield Ratio(f"Its neighbor, {name}", "no fair sharing", on, off, RATE_GOAL)
