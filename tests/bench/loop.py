# SPDX-License-Identifier: Apache-2.0
"""CPU time of the shard loop and of whole nodes per operation, and a lone request's latency, beside release 0.5.

    tests/harness/run tests/bench/loop.py [--former LIGHTCONED] [--shards 1,8] [--loads put,get,transfer]

Each build has three nodes and strict keyspaces, and the rounds alternate between the builds. CPU time is summed over the nodes.
A ratio is the median of the rounds' ratios. Compare only builds with the same compiler options.
"""
import argparse
import contextlib
import statistics
import subprocess

from measure import Generator, Result, measure, settle
from peers import BIN, ROOT, Ours

RELEASE, KEYS = "ae4b5e5", 10000
# Lookups leave the loop, as they do by default on a machine with more than two cores.
SETTINGS = "read: {offload: true}"
# The program and its options, the option that fills the keyspace, and the number of operations in flight.
LOADS = {
    "get": ("load --op=get", "--preload", 256),
    "put": ("load --op=put --random-values", "--preload", 256),
    "transfer": ("txn_load --op=transfer --library", "--preload", 64),
}


def command(ours: Ours, load: str, shards: int, *more: str) -> list[str]:
    program, *options = LOADS[load][0].split()
    return [str(BIN / "tests/bench" / program), f"--address={ours.address}", f"--keyspace={load}-{shards}", f"--keys={KEYS}", *options, *more]


def prepare(ours: Ours, load: str, shards: int) -> None:
    ours.cluster.create(f"{load}-{shards}", shards, splits=[b"key-%012d" % (KEYS * i // shards) for i in range(1, shards)], strict=True)
    with Generator(command(ours, load, shards, LOADS[load][1], "--outstanding=64", "--seconds=0.5"), 60) as generator:
        generator.finish()


def run_round(ours: Ours, load: str, shards: int, seconds: float) -> dict[str, float]:
    def run(outstanding: int, duration: float) -> Result:
        settle(ours.pids, 2)
        return measure(command(ours, load, shards, f"--outstanding={outstanding}", f"--seconds={duration}", "--warmup-ms=100"), duration, ours.pids)

    busy, lone = run(LOADS[load][2], seconds), run(1, seconds / 4)
    return {"loop CPU": busy["thread_cpu_s"]["shard"] / busy["ops"] * 1e6, "total CPU": busy["server_cpu_s"] / busy["ops"] * 1e6,
            "median latency, alone": lone["p50_us"]}


def report(load: str, shards: int, rounds: list[list[dict[str, float]]]) -> None:
    for figure in rounds[0][0]:
        pairs = [(former[figure], current[figure]) for former, current in rounds]
        before, now = (statistics.median(values) for values in zip(*pairs))
        ratios = sorted(new / old for old, new in pairs)
        print(f"| {load} | {shards} | {figure} | {before:.2f} | {now:.2f} | {statistics.median(ratios):.2f} | {ratios[0]:.2f} to {ratios[-1]:.2f} |",
              flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--former", metavar="LIGHTCONED", help="the node to compare with; by default, the release build of 0.5")
    parser.add_argument("--loads", default=",".join(LOADS))
    parser.add_argument("--shards", default="1,8")
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    if unknown := set(options.loads.split(",")) - set(LOADS):
        parser.error(f"unknown load {min(unknown)!r}; choose from {', '.join(LOADS)}")
    former = options.former or subprocess.check_output([ROOT / "tests/upgrade/former", "--optimized", RELEASE], text=True).strip() + "/lightconed"
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(Ours(empty=True, program=program, settings=SETTINGS)) for program in (former, None)]
        print("| operation | shards | figure | former, µs | now, µs | ratio | range of ratios |\n|---|--:|---|--:|--:|--:|--:|")
        for load in options.loads.split(","):
            for shards in map(int, options.shards.split(",")):
                for ours in clusters:
                    prepare(ours, load, shards)
                report(load, shards, [[run_round(ours, load, shards, options.seconds) for ours in clusters] for _ in range(options.rounds)])


if __name__ == "__main__":
    main()
