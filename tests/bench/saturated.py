# SPDX-License-Identifier: Apache-2.0
"""Saturates many nodes on a few cores, by giving each shard loop a slow core. Exits with 1 if a goal is missed.

    tests/harness/run tests/bench/saturated.py scale|grow|add|harm

  scale   keyspaces that are split in advance, on more and more nodes
  grow    a keyspace of one shard, against one that is split in advance
  add     nodes that join a saturated cluster
  harm    loads that splits cannot help, against splits=off

docs/reference/scalability.md describes the method.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import statistics
import sys
import time
from collections.abc import Callable, Iterable
from typing import Any

from slow_cluster import SlowCluster, Usage

from cluster import cli

BASE_NODES = 3
GAINS = {12: {"get": 4, "put": 3.8, "put2": 3.4}, 24: {"get": 7.5, "put": 7.5, "put2": 6.5}}
SHARE_MIN = 0.8  # of the rate when split in advance, of the rate before a move, and of a new node's part of the work
P99_GROWTH_MAX = 2
SATURATED_MIN = 0.8  # below this, something other than the loops limits the rate
UNHARMED_MIN = 0.95  # two equal clusters differ by a few percent
OPERATIONS = {name: [f"--op={name}"] for name in ("get", "put", "mixed", "put2")} | {"any2": ["--op=put2", "--scattered"]}
HARD_LOADS = {"hot": ["--op=put", "--pattern=hot"], "ascending": ["--op=put", "--pattern=ascending"], "spanning": ["--op=put2"]}


class Goals:
    def __init__(self) -> None:
        self.missed: list[str] = []

    def check(self, name: str, value: float, low: float | None = None, high: float | None = None) -> None:
        is_met = (low is None or value >= low) and (high is None or value <= high)
        goal = f"at least {low}" if low is not None else f"at most {high}" if high is not None else "none"
        print(f"{'met   ' if is_met else 'MISSED'} {name}: {value:.2f}, goal {goal}", flush=True)
        if not is_met:
            self.missed.append(name)


@dataclasses.dataclass
class Measurement:
    rate: float
    failed: int
    busiest: float


@dataclasses.dataclass
class Interval:
    rate: float
    p99_ms: float
    errors: int
    has_moves: bool
    busy: list[float]  # by node


def describe(busy: list[float], usage: Usage) -> str:
    return f"loops {min(busy):4.0%} to {max(busy):4.0%} busy, mean {statistics.mean(busy):4.0%}; {usage.idle_cores():.1f} real cores idle"


def describe_load(report: dict[str, float]) -> str:
    return f"{report['ops_s']:6.0f}/s, p99 {report['p99_us'] / 1000:5.0f} ms, {report['errors']} failed"


def holders(shards: Iterable[Any]) -> set[int]:
    return {replica.node for shard in shards for replica in shard.replicas}


def measure(cluster: SlowCluster, operation: str, in_flight: int, seconds: float) -> Measurement:
    warmup = seconds / 3
    with cluster.load(*OPERATIONS[operation], f"--outstanding={in_flight}", f"--seconds={seconds}", f"--warmup-ms={int(warmup * 1000)}") as reports:
        time.sleep(warmup + seconds / 8)
        usage = Usage(cluster.nodes)
        time.sleep(seconds * 3 / 4)
        busy = cluster.busy_shares(usage)
        seen = describe(busy, usage)
        [report] = reports
    print(f"{len(cluster.nodes):2} nodes {operation:4} {describe_load(report)}; {seen}\n", end="", flush=True)
    return Measurement(report["ops_s"], report["errors"] + report["missing"], max(busy))


def follow(cluster: SlowCluster, options: argparse.Namespace, load: list[str], label: str = "",
           on_interval: Callable[[int], None] = lambda count: None, lead_count: int = 0, target: float | None = None) -> list[Interval]:
    """Runs a load for `lead_count` intervals and then for --minutes on the nodes' clocks, or until it has settled at the target rate."""
    seconds = options.interval * options.clock_factor
    count = lead_count + round(options.minutes * 60 / options.interval)
    intervals: list[Interval] = []
    before = cluster.shards()
    with cluster.load(*load, f"--seconds={(count + 1) * seconds}", f"--interval={seconds}", "--warmup-ms=3000") as reports:
        usage = Usage(cluster.nodes)
        for report in reports:
            if "interval_seconds" not in report:
                break
            shards, busy = cluster.shards(), cluster.busy_shares(usage)
            members = {shard.id: holders([shard]) for shard in before}
            moving = {shard.id for shard in before + shards if shard.targets}
            moving |= {shard.id for shard in shards if shard.id in members and members[shard.id] != holders([shard])}
            intervals.append(Interval(report["ops_s"], report["p99_us"] / 1000, report["errors"], bool(moving), busy))
            print(f"{label}{(len(intervals) - lead_count) * options.interval:4.0f} s {describe_load(report)}; "
                  f"{len(shards):2} shards on {len(holders(shards)):2} nodes, led by {len({shard.leader for shard in shards} - {0}):2}, "
                  f"{len(moving)} moving; {describe(busy, usage)}", flush=True)
            on_interval(len(intervals))
            before, usage = shards, Usage(cluster.nodes)
            if len(intervals) == count or (target is not None and has_settled(intervals[lead_count:], options, target)):
                break
    return intervals


def last_minute(intervals: list[Interval], options: argparse.Namespace) -> list[Interval]:
    return intervals[-max(round(60 / options.interval), 1):]


def mean_rate(intervals: list[Interval]) -> float:
    return statistics.mean(interval.rate for interval in intervals)


def has_settled(intervals: list[Interval], options: argparse.Namespace, target: float) -> bool:
    last = last_minute(intervals, options)
    return len(intervals) > len(last) and all(interval.rate >= target and not interval.has_moves for interval in last)


def check_moves(goals: Goals, intervals: list[Interval]) -> None:
    """Compares each interval in which a replica moved with the last three in which none did."""
    quiet: collections.deque[Interval] = collections.deque(maxlen=3)
    rates, p99s = [], []
    for interval in intervals:
        if not interval.has_moves:
            quiet.append(interval)
        elif quiet:
            rates.append(interval.rate / statistics.median(other.rate for other in quiet))
            p99s.append(interval.p99_ms / statistics.median(other.p99_ms for other in quiet))
    if rates:
        goals.check("lowest rate during moves, relative to before", min(rates), low=SHARE_MIN)
        goals.check("highest p99 during moves, relative to before", max(p99s), high=P99_GROWTH_MAX)
    goals.check("failed requests", sum(interval.errors for interval in intervals), high=0)


def check_measurements(goals: Goals, measurements: list[Measurement], name: str) -> None:
    goals.check(f"failed requests {name}", sum(measurement.failed for measurement in measurements), high=0)
    goals.check(f"busiest loop {name}", statistics.median(measurement.busiest for measurement in measurements), low=SATURATED_MIN)


def scale(options: argparse.Namespace, goals: Goals) -> None:
    """Each size runs at the same time as the smallest, so that both find the machine and its caches in the same state."""
    with SlowCluster(BASE_NODES, options.factor, options.factor) as base, concurrent.futures.ThreadPoolExecutor() as pool:
        base.create(is_split=True)
        base.slow_down()
        for count in options.nodes:
            with SlowCluster(count, options.factor, options.factor) as large:
                large.create(is_split=True)
                large.slow_down()
                for operation in options.ops:
                    few, many = [], []
                    for _ in range(options.rounds):
                        run = pool.submit(measure, base, operation, options.in_flight * BASE_NODES, options.seconds)
                        many.append(measure(large, operation, options.in_flight * count, options.seconds))
                        few.append(run.result())
                    gain = statistics.median(new.rate / old.rate for old, new in zip(few, many))
                    goals.check(f"{operation} on {count} nodes, relative to {BASE_NODES}", gain, low=GAINS.get(count, {}).get(operation))
                    check_measurements(goals, few, f"of {operation} on {BASE_NODES} nodes")
                    check_measurements(goals, many, f"of {operation} on {count} nodes")


def rate_if_split(options: argparse.Namespace, goals: Goals) -> tuple[float, float]:
    """Also returns the free share of its cores, because the cluster that is compared with it must have the same."""
    with SlowCluster(options.nodes, options.factor, options.clock_factor) as cluster:
        cluster.create(is_split=True)
        cluster.slow_down()
        rounds = [measure(cluster, options.op, options.in_flight * options.nodes, options.interval) for _ in range(3)]
    best = max(rounds, key=lambda measurement: measurement.rate)  # other work on the machine must not lower the bar
    check_measurements(goals, rounds, "when split in advance")
    return best.rate, cluster.free_share


def uniform_load(options: argparse.Namespace) -> list[str]:
    return [*OPERATIONS[options.op], f"--outstanding={options.in_flight * options.nodes}"]


def grow(options: argparse.Namespace, goals: Goals) -> None:
    best, free_share = rate_if_split(options, goals)
    with SlowCluster(options.nodes, options.factor, options.clock_factor) as cluster:
        cluster.create(is_split=False)
        cluster.slow_down(free_share)
        intervals = follow(cluster, options, uniform_load(options), target=SHARE_MIN * best)
    goals.check("rate in the last minute, relative to a keyspace split in advance", mean_rate(last_minute(intervals, options)) / best, low=SHARE_MIN)
    check_moves(goals, intervals)


def add(options: argparse.Namespace, goals: Goals) -> None:
    best, free_share = rate_if_split(options, goals)
    old_count, lead_count = options.nodes // 2, 3
    with SlowCluster(old_count, options.factor, options.clock_factor, spare_count=options.nodes - old_count) as cluster:
        cluster.create(is_split=True)
        cluster.slow_down(free_share)
        intervals = follow(cluster, options, uniform_load(options), lead_count=lead_count, target=SHARE_MIN * best,
                           on_interval=lambda count: cluster.add_spares() if count == lead_count else None)
    last = last_minute(intervals[lead_count:], options)
    goals.check("rate in the last minute, relative to a keyspace split in advance", mean_rate(last) / best, low=SHARE_MIN)
    new, mean = (sum(statistics.mean(interval.busy[first:]) for interval in last) for first in (old_count, 0))
    goals.check("work of a new node, relative to the mean", new / mean if mean > 0 else 0, low=SHARE_MIN)
    check_moves(goals, intervals)


def harm(options: argparse.Namespace, goals: Goals) -> None:
    """Both clusters run at once, so that changes in the machine's speed affect them alike."""
    for name in options.loads:
        load = [*HARD_LOADS[name], f"--outstanding={options.in_flight * BASE_NODES}"]
        with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor() as pool:
            on, off = (stack.enter_context(SlowCluster(options.nodes, options.factor, options.clock_factor)) for _ in range(2))
            cli("cluster", "settings", "splits=off", address=off.nodes[0].rpc)
            for cluster in on, off:
                cluster.create(is_split=False)
            on.slow_down()
            off.slow_down(on.free_share)
            runs = [pool.submit(follow, cluster, options, load, f"{name}, splits {state:3} ") for cluster, state in ((on, "on"), (off, "off"))]
            with_splits, without = (run.result() for run in runs)
        goals.check(f"{name}: rate relative to splits=off", mean_rate(with_splits) / mean_rate(without), low=UNHARMED_MIN)
        goals.check(f"{name}: busiest loop with splits=off", statistics.median(max(interval.busy) for interval in without), low=SATURATED_MIN)
        goals.check(f"{name}: failed requests", sum(interval.errors for interval in with_splits + without), high=0)


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    modes = parser.add_subparsers(required=True)
    for run in scale, grow, add, harm:
        mode = modes.add_parser(run.__name__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
        mode.set_defaults(run=run)
        mode.add_argument("--factor", type=int, default=30 if run is harm else 50, help="how many times slower the loops run")
        mode.add_argument("--in-flight", type=int, default=128 if run is scale else 192, help="requests per node")
        if run is scale:
            mode.add_argument("--nodes", type=int, nargs="+", default=list(GAINS), help=f"sizes to compare with {BASE_NODES} nodes")
            mode.add_argument("--ops", nargs="+", choices=list(OPERATIONS), default=list(GAINS[12]), help="put2 and any2 commit two keys")
            mode.add_argument("--seconds", type=float, default=9, help="real time per measurement")
            mode.add_argument("--rounds", type=int, default=3, help="a gain is the median of the rounds")
            continue
        mode.add_argument("--nodes", type=int, default=6 if run is harm else 12, help="size of the cluster at the end")
        mode.add_argument("--clock-factor", type=int, default=1, help="how many times slower the clocks run; the run takes that much longer")
        mode.add_argument("--minutes", type=float, default=2.5 if run is harm else 10, help="duration on the nodes' clocks")
        mode.add_argument("--interval", type=float, default=10, help="seconds per report on the nodes' clocks")
        if run is harm:
            mode.add_argument("--loads", nargs="+", choices=list(HARD_LOADS), default=list(HARD_LOADS), help="spanning commits pair distant keys")
        else:
            mode.add_argument("--op", choices=["put", "get", "mixed"], default="put", help="mixed has nine gets per put")
    return parser.parse_args(arguments)


def main(arguments: list[str]) -> int:
    options, goals = parse(arguments), Goals()
    options.run(options, goals)
    return 1 if goals.missed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
