# SPDX-License-Identifier: Apache-2.0
"""Lightcone's etcd API beside etcd 3.5, three nodes each, measured with etcd's own benchmark tool.

    tests/harness/run tests/bench/etcd_api.py --rounds 3
"""
import argparse
import os
import statistics

from etcd_tool import Timing, benchmark, fetched, lightcone_cluster
from peers import Etcd

# The tool's keys are varints, so their first bytes are spread from 0x80 up.
SPLITS = {1: [], 4: [b"\xa0", b"\xc0", b"\xe0"]}
MANY = "--clients=256 --conns=16"
PUT = "put --key-size=8 --val-size=256 --key-space-size=100000"
# Reads come first, because etcd reads more slowly after a burst of writes.
LOADS = {
    "range": f"range key {MANY} --total=30000",
    "range-serializable": f"range key --consistency=s {MANY} --total=30000",
    "range-lone": "range key --total=1500",
    "put-lone": f"{PUT} --total=600",
    "watch-delay": "watch-latency --clients=3 --conns=3 --put-rate=100 --total=120",
    "put": f"{PUT} {MANY} --total=20000",
}


def summary(timings: list[Timing]) -> str:
    rate, p50, p99 = (statistics.median(getattr(timing, field) for timing in timings) for field in ("per_second", "p50_ms", "p99_ms"))
    return f"{rate:.0f}/s, p50 {p50:.2f} ms, p99 {p99:.1f} ms"


def compare(load: str, systems: list[list[str]], rounds: int) -> None:
    """Alternates the systems, and rotates the first endpoint, so that neither always has its leader there."""
    timings: list[list[Timing]] = [[], []]
    for number in range(rounds):
        for side in (number % 2, 1 - number % 2):
            first = number % len(systems[side])
            timings[side].append(benchmark(systems[side][first:] + systems[side][:first], LOADS[load]))
    rate = statistics.median(ours.per_second / theirs.per_second for ours, theirs in zip(*timings))
    latency = statistics.median(ours.p50_ms / theirs.p50_ms for ours, theirs in zip(*timings))
    print(f"| {load} | {summary(timings[0])} | {summary(timings[1])} | {rate:.2f} | {latency:.2f} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=list(LOADS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--shards", type=int, choices=SPLITS, default=4)
    options = parser.parse_args()
    os.environ["PATH"] = fetched("fetch_etcd") + os.pathsep + os.environ["PATH"]
    with lightcone_cluster() as ours, Etcd() as etcd:
        ours.serve(SPLITS[options.shards])
        members = etcd.address.split(",")
        for address in (ours.http_endpoints[0], members[0]):
            Etcd.call(address, "kv/put", {"key": "a2V5", "value": "dmFs" * 85})  # "key", in base64
        print(f"| load | Lightcone | {etcd.release()} | ratio of rates | ratio of p50 |\n|---|---|---|---|---|")
        for load in options.loads:
            compare(load, [ours.endpoints, members], options.rounds)


if __name__ == "__main__":
    main()
