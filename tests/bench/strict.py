# SPDX-License-Identifier: Apache-2.0
"""A default keyspace, which is strict, beside a default keyspace of release 0.5, which is not.

    tests/harness/run tests/bench/strict.py [--distance]

Each release has three nodes, and the rounds alternate between them. Without --distance, it prints operations per second
through the C library. With it, the nodes are 40 ms apart, and it prints the round trips of single calls through each node.
"""
import argparse
import contextlib
import statistics
import subprocess
import time
from collections.abc import Callable
from typing import Any

from measure import measure
from peers import BIN, ROOT, Ours, pb, wait

RELEASE, KEYS, TRIP_MS = "ae4b5e5", 10000, 40


def rate(ours: Ours, keyspace: str, seconds: float, *arguments: str) -> float:
    command = [str(BIN / "tests/bench/load"), f"--address={ours.address}", f"--keyspace={keyspace}", f"--keys={KEYS}", f"--seconds={seconds}",
               "--warmup-ms=100", *arguments]
    return float(measure(command, seconds, ours.pids)["ops_s"])


def print_throughput(clusters: list[Ours], seconds: float, rounds: int) -> None:
    print("| shards | operation | in flight | 0.5, per second | now, per second | ratio |\n|--:|---|--:|--:|--:|--:|")
    for shards in 1, 8:
        keyspace = f"shards-{shards}"
        for ours in clusters:
            ours.create(keyspace, KEYS, shards)
            rate(ours, keyspace, seconds, "--op=get", "--outstanding=256", "--preload")
        for operation in ("get", "put", "mixed", "put2")[:3 if shards == 1 else 4]:
            for count in 1, 256:
                pairs = [[rate(ours, keyspace, seconds, f"--op={operation}", f"--outstanding={count}") for ours in clusters] for _ in range(rounds)]
                before, now = (statistics.median(rates) for rates in zip(*pairs))
                ratio = statistics.median(new / old for old, new in pairs)
                print(f"| {shards} | {operation} | {count} | {before:.0f} | {now:.0f} | {ratio:.2f} |", flush=True)


def calls_of(service: Any) -> dict[str, Callable[[], object]]:
    """Returns calls to the fourth and the last of eight shards."""
    keys = [b"key-%012d" % number for number in (KEYS * 3 // 8, KEYS - 1)]

    def commit(count: int) -> object:
        puts = [pb.Mutation(put=pb.Put(key=key, value=b"v")) for key in keys[:count]]
        return service.Commit(pb.CommitRequest(keyspace="far", mutations=puts), timeout=20)

    return {
        "put": lambda: commit(1),
        "put on two shards": lambda: commit(2),
        "get": lambda: service.Read(pb.ReadRequest(keyspace="far", keys=keys[:1]), timeout=20),
        "get of two shards": lambda: service.Read(pb.ReadRequest(keyspace="far", keys=keys), timeout=20),
        "short scan": lambda: list(service.Scan(pb.ScanRequest(keyspace="far", start=keys[0], limit=1), timeout=20)),
    }


def round_trips(ours: Ours, rounds: int) -> dict[tuple[str, str], float]:
    first = ours.cluster.nodes[0]
    wait(lambda: len({shard.leader for shard in ours.cluster.shards("far", first)} - {0}) == 1, 120, "the leaders in one region")
    leader = ours.cluster.node_ids()[ours.cluster.shards("far", first)[0].leader]
    follower = next(node for node in ours.cluster.nodes if node is not leader)
    trips = {}
    for place, node in ("the leaders'", leader), ("another", follower):
        for name, call in calls_of(node.data_service).items():
            durations = []
            for _ in range(3 * rounds):
                began = time.monotonic()
                call()
                durations.append(time.monotonic() - began)
                time.sleep(2 * TRIP_MS / 1000)  # a cross-shard commit releases its locks after it has responded
            trips[name, place] = statistics.median(durations) * 1000 / TRIP_MS
    return trips


def print_round_trips(clusters: list[Ours], rounds: int) -> None:
    splits = [b"key-%012d" % (KEYS * i // 8) for i in range(1, 8)]
    clusters[0].cluster.create("far", 8, splits=splits, policy={"leaders": "region1"})
    clusters[1].cluster.create("far", 8, splits=splits)
    before, now = (round_trips(ours, rounds) for ours in clusters)
    print("| call | client's region | 0.5 with --leaders, round trips | now, round trips |\n|---|---|--:|--:|")
    for name, place in before:
        print(f"| {name} | {place} | {before[name, place]:.1f} | {now[name, place]:.1f} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=1)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--distance", action="store_true")
    parser.add_argument("--former", metavar="LIGHTCONED", help="the node of 0.5; by default, its release build")
    options = parser.parse_args()
    former = options.former or subprocess.check_output([ROOT / "tests/upgrade/former", "--optimized", RELEASE], text=True).strip() + "/lightconed"
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(Ours(TRIP_MS / 2 if options.distance else 0, empty=True, program=program))
                    for program in (former, None)]
        if options.distance:
            print_round_trips(clusters, options.rounds)
        else:
            print_throughput(clusters, options.seconds, options.rounds)


if __name__ == "__main__":
    main()
