# SPDX-License-Identifier: Apache-2.0
"""Prints the results of `compare`. A row holds all rounds of one workload on one target."""
import collections
import statistics
from collections.abc import Callable

from loads import EXTRA_MIB_MAX, WORKLOADS, Goal
from measure import Result

METRICS: dict[str, Callable[[Result], float]] = {
    "throughput": lambda result: result["ops_s"],
    "p99": lambda result: result["p99_us"],
    "shard loop CPU": lambda result: result["thread_cpu_s"]["shard"] / result["ops"],
}


def median(row: Result, field: str) -> float:
    return float(statistics.median(result[field] for result in row["rounds"]))


def total(row: Result, field: str) -> float:
    return float(sum(result[field] for result in row["rounds"]))


def cpu_us(row: Result) -> float:
    """Uses sums, because a median would hide occasional flushes and compactions."""
    return 1e6 * total(row, "server_cpu_s") / total(row, "ops")


def thread_us(row: Result) -> list[tuple[str, float]]:
    seconds: collections.Counter[str] = collections.Counter()
    for result in row["rounds"]:
        seconds.update(result["thread_cpu_s"])
    return [(name, 1e6 * used / total(row, "ops")) for name, used in seconds.most_common()]


def by_workload(rows: list[Result]) -> dict[tuple[str, int], dict[str, Result]]:
    groups: dict[tuple[str, int], dict[str, Result]] = {}
    for row in rows:
        groups.setdefault((row["load"], row["outstanding"]), {})[row["target"]] = row
    return groups


def ratios(targets: dict[str, Result], metric: str, versus: str) -> list[float]:
    """Returns one ratio per round, so that changes in the machine's speed cancel out."""
    return [METRICS[metric](ours) / METRICS[metric](other) for ours, other in zip(targets["lightcone"]["rounds"], targets[versus]["rounds"])]


def print_rows(rows: list[Result]) -> None:
    for (load, outstanding), targets in by_workload(rows).items():
        relative = "".join(f"; {statistics.median(ratios(targets, 'throughput', other)):.2f} x {other}" for other in targets if other != "lightcone")
        print(f"\n{load}: {WORKLOADS[load].title}, {outstanding} in flight{relative}")
        for target, row in targets.items():
            line = (f"  {target:<10}{median(row, 'ops_s'):>8.0f}/s  p50 {median(row, 'p50_us') / 1000:7.2f} ms"
                    f"  p99 {median(row, 'p99_us') / 1000:7.2f} ms  CPU us/op: servers {cpu_us(row):6.1f},"
                    f" client {median(row, 'client_cpu_us_per_op'):5.1f}  others {median(row, 'others'):.0%}")
            if "aborts" in row["rounds"][0] and (aborts := total(row, "aborts")):
                line += f"  aborted {aborts / (aborts + total(row, 'ops')):.1%}"
            if "writes_s" in row["rounds"][0]:
                line += f"  beside {median(row, 'writes_s'):.0f} puts/s"
            if target in ("lightcone", "baseline"):
                line += "\n      by thread: " + ", ".join(f"{name} {us:.1f}" for name, us in thread_us(row) if us >= cpu_us(row) / 200)
            print(line, flush=True)


def print_goals(rows: list[Result], goals: list[Goal]) -> None:
    groups = by_workload(rows)
    missed = 0
    print(f"\n{'load, in flight':<32}{'ratio':<28}{'median':>6}  {'range':<14}goal")
    for goal in goals:
        targets = groups.get((goal.load, goal.outstanding), {})
        if goal.versus in targets:
            values = ratios(targets, goal.metric, goal.versus)
            value = statistics.median(values)
            sign, met = (">=", value >= goal.bound) if goal.metric == "throughput" else ("<=", value <= goal.bound)
            missed += not met
            print(f"{f'{WORKLOADS[goal.load].title}, {goal.outstanding}':<32}{f'{goal.metric} to {goal.versus}':<28}{value:6.2f}"
                  f"  {f'{min(values):.2f}-{max(values):.2f}':<14}{sign} {goal.bound:<5} {'met' if met else 'MISSED'}")
    peaks: dict[str, float] = {}
    for row in rows:
        peaks[row["target"]] = max(peaks.get(row["target"], 0), *(result["peak_mib"] for result in row["rounds"]))
    print("peak memory of a node: " + ", ".join(f"{target} {peak:.0f} MiB" for target, peak in peaks.items()))
    if "baseline" in peaks:
        extra = peaks["lightcone"] - peaks["baseline"]
        missed += extra > EXTRA_MIB_MAX
        print(f"above the baseline: {extra:.0f} MiB  <= {EXTRA_MIB_MAX} {'MISSED' if extra > EXTRA_MIB_MAX else 'met'}")
    others = [result["others"] for row in rows for result in row["rounds"]]
    print(f"share of the machine that others took: median {statistics.median(others):.0%}, at most {max(others):.0%}")
    print(f"goals missed: {missed}")
