# SPDX-License-Identifier: Apache-2.0
"""Prints the results of `compare`. A row holds all rounds of one workload on one target."""
import collections
import itertools
import statistics
from collections.abc import Callable

from loads import EXTRA_MIB_MAX, LAYOUTS, WORKLOADS, Goal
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


def describe_layout(row: Result) -> str:
    settled = f" after {row['settle_s']} s of load" if row["settle_s"] else ""
    disk = f"{row['sync_ms']} ms syncs" if row["sync_ms"] else "real disk"
    return f"{LAYOUTS[row['layout']].title}{settled}, {disk}"


def describe_placement(row: Result) -> str:
    shards, nodes = row["shards"], row["leader_nodes"]
    return f"{shards} shard{'s' * (shards > 1)} led on {nodes} node{'s' * (nodes > 1)}"


def by_layout(rows: list[Result]) -> list[list[Result]]:
    return [list(group) for _, group in itertools.groupby(rows, lambda row: (row.get("layout"), row.get("sync_ms")))]


def print_rows(rows: list[Result]) -> None:
    for (load, outstanding), targets in by_workload(rows).items():
        relative = "".join(f"; {statistics.median(ratios(targets, 'throughput', other)):.2f} x {other}" for other in targets if other != "lightcone")
        layout = f"; {describe_layout(targets['lightcone'])}" if "layout" in targets["lightcone"] else ""
        print(f"\n{load}: {WORKLOADS[load].title}, {outstanding} in flight{layout}{relative}")
        for target, row in targets.items():
            line = (f"  {target:<10}{median(row, 'ops_s'):>8.0f}/s  p50 {median(row, 'p50_us') / 1000:7.2f} ms"
                    f"  p99 {median(row, 'p99_us') / 1000:7.2f} ms  CPU us/op: servers {cpu_us(row):6.1f},"
                    f" client {median(row, 'client_cpu_us_per_op'):5.1f}  others {median(row, 'others'):.0%}")
            if "aborts" in row["rounds"][0] and (aborts := total(row, "aborts")):
                line += f"  aborted {aborts / (aborts + total(row, 'ops')):.1%}"
            if "writes_s" in row["rounds"][0]:
                line += f"  beside {median(row, 'writes_s'):.0f} puts/s"
            if "shards" in row:
                line += f"  {describe_placement(row)}"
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
    print_totals(rows, missed + print_memory(rows))


def print_layout(rows: list[Result]) -> int:
    """Returns the number of missed goals."""
    groups, missed = by_workload(rows), 0
    print(f"\n{describe_layout(rows[0]):<52}{'per second':>10}  {'beside':<9}{'ratio':>6}  {'range':<13}{'goal':<15}placement")
    for load, goal in LAYOUTS[rows[0]["layout"]].goals.items():
        for versus, bound in (("etcd", goal), ("baseline", 1)):
            if versus not in (targets := groups.get((load, WORKLOADS[load].outstanding), {})):
                continue
            ours, values = targets["lightcone"], ratios(targets, "throughput", versus)
            value = statistics.median(values)
            verdict = "" if bound is None else f">= {bound:<4} {'met' if value >= bound else 'MISSED'}"
            missed += bound is not None and value < bound
            print(f"  {WORKLOADS[load].title.partition(',')[0]:<26}{ours['mode']:<8}{ours['outstanding']:>4} in flight"
                  f"{median(ours, 'ops_s'):>12,.0f}  {versus:<9}{value:6.2f}  {f'{min(values):.2f}-{max(values):.2f}':<13}"
                  f"{verdict:<15}{describe_placement(ours)}")
    return missed + print_memory(rows)


def print_layouts(rows: list[Result]) -> None:
    missed = sum(print_layout(group) for group in by_layout(rows))
    print("\nunary: one gRPC call per request, which is how etcd is always called; library: lc_txn_run, or one commit of additions;"
          " batch: the C library's Batch stream")
    print_totals(rows, missed)


def print_memory(rows: list[Result]) -> int:
    """Returns the number of missed goals."""
    peaks: dict[str, float] = {}
    for row in rows:
        peaks[row["target"]] = max(peaks.get(row["target"], 0), *(result["peak_mib"] for result in row["rounds"]))
    print("peak memory of a node: " + ", ".join(f"{target} {peak:.0f} MiB" for target, peak in peaks.items()))
    if "baseline" not in peaks:
        return 0
    extra = peaks["lightcone"] - peaks["baseline"]
    print(f"above the baseline: {extra:.0f} MiB  <= {EXTRA_MIB_MAX} {'MISSED' if extra > EXTRA_MIB_MAX else 'met'}")
    return int(extra > EXTRA_MIB_MAX)


def print_totals(rows: list[Result], missed: int) -> None:
    others = [result["others"] for row in rows for result in row["rounds"]]
    print(f"share of the machine that others took: median {statistics.median(others):.0%}, at most {max(others):.0%}")
    print(f"goals missed: {missed}")
