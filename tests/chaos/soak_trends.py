# SPDX-License-Identifier: Apache-2.0
"""Subtracts legitimate growth from the soak's samples, and decides whether the rest has a trend.

The tolerances cover noise and do not depend on the run's length, so a longer run finds slower leaks.
"""
import itertools
import statistics
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

MIB = 1 << 20
SAMPLES_MIN = 12
CACHES = ("block_cache", "memtables", "log_cache", "changes")  # may fill their budgets
EXECUTOR = "default-executo"  # gRPC starts these threads on demand, up to two per CPU.
SEGMENTS, TABLES, EVENTS = "log/N.seg", "data/N.sst", "events/N.log"
# What a node may hold whatever its data: an active, a spare and a recycled segment, log.retain_mb, and space for a full disk.
BOUNDS = {SEGMENTS: 48 * MIB, EVENTS: 32 * MIB, "log/ballast": 32 * MIB, "data/ballast": 128 * MIB}
RESHARDED = "t"  # Its shards share inherited outcomes in ways that differ by node, so the commits are counted instead.
OUTCOME_SIZE = 64  # in the tables of one replica; 40 to 58 were measured
PIN_SAMPLES = 5  # A cursor keeps replaced tables on disk, but not for so many samples unless it has leaked.
SHORT_RETENTION = ("tenant", "other")  # Their history has no reason to grow.


class Series(NamedTuple):
    name: str
    values: list[float]
    tolerance: float

    def levels(self) -> list[float]:
        """Returns the lower quartile of each quarter of the run. Bursts and the teeth of a sawtooth lie above it, but a leak lifts it."""
        ends = [len(self.values) * quarter // 4 for quarter in range(5)]
        return [sorted(self.values[start:end])[(end - start + 1) // 4] for start, end in itertools.pairwise(ends)]

    def rises(self) -> bool:
        """A trend exceeds the tolerance after the warm-up, and has not stopped by the last quarter."""
        _, second, third, last = self.levels()
        return last - second > self.tolerance and last - third > self.tolerance / 4


def _metric(node: Any, name: str) -> dict[str, float]:
    """Returns the values by their label."""
    return {key.split('"')[1]: value for key, value in node["metrics"].items() if key.startswith(name + "{")}


def _of_process(nodes: list[Any]) -> Iterator[Series]:
    def cached(node: Any) -> float:
        used, budgets = _metric(node, "memory_used_bytes"), _metric(node, "memory_budget_bytes")
        return sum(min(size, budgets[owner]) for owner, size in used.items() if owner in CACHES)

    def pooled(node: Any) -> float:
        return sum(size for owner, size in _metric(node, "memory_used_bytes").items() if owner not in CACHES)

    def threads(node: Any) -> float:
        return float(sum(node["threads"].values()) - min(node["threads"].get(EXECUTOR, 0), 2 * node["cpus"]))
    yield Series("memory beyond caches, MiB", [(node["memory"] - cached(node)) / MIB for node in nodes], 8)
    yield Series("memory in pools, MiB", [pooled(node) / MIB for node in nodes], 1)
    yield Series("threads", [threads(node) for node in nodes], 2)


def _open_files(node: Any) -> int:
    """Each table and segment may be open, a table twice."""
    return sum(max(0, count - node["files"].get(name, 0) * {TABLES: 2, SEGMENTS: 1}.get(name, 0)) for name, count in node["descriptors"].items())


def _retained(sample: Any) -> float:
    """Returns the MiB of history and outcomes on all replicas, but for those that a move is still filling."""
    size = 0
    for name, shards in sample["shards"].items():
        size += sum(it["copies"] * it["history"] for it in shards if name not in SHORT_RETENTION)
        if name == RESHARDED:
            size += min(it["copies"] for it in shards) * OUTCOME_SIZE * sample["participants"]
        else:
            size += sum(it["copies"] * it["outcomes"] for it in shards)
    return size / MIB


def _lasting(samples: list[Any], measure: Callable[[tuple[Any, ...]], float]) -> list[float]:
    """Sums a measure of each node's latest samples."""
    return [sum(map(measure, zip(*(it["nodes"] for it in samples[max(0, end - PIN_SAMPLES):end]))))
            for end in range(1, len(samples) + 1)]


def _live_size(node: Any) -> float:
    return _metric(node, "store_size_bytes").get("data", 0)


def _pinned_size(latest: tuple[Any, ...]) -> float:
    """Returns an upper bound, since the old tables may be live and the replaced ones new. No cursor outlives its process."""
    if latest[0]["pid"] != latest[-1]["pid"]:
        return 0
    return float(min(min(node["old tables"], max(0, node["sizes"].get(TABLES, 0) - _live_size(node))) for node in latest))


def _file_count(latest: tuple[Any, ...]) -> float:
    return float(min(sum(count for name, count in node["files"].items() if name != EVENTS) for node in latest))


def _of_cluster(samples: list[Any]) -> Iterator[Series]:
    """Sums over all nodes, because replicas and clients move between them."""
    def excess(sample: Any, kind: str | None) -> float:
        return float(sum(max(0, size - BOUNDS.get(name, 0)) for node in sample["nodes"] for name, size in node["sizes"].items()
                         if kind == (name if name in (SEGMENTS, TABLES) else None))) / MIB
    yield Series("open files", [sum(map(_open_files, it["nodes"])) for it in samples], 12)
    replaced = _lasting(samples, _pinned_size)
    yield Series("tables beyond retained data, MiB",
                 [(sum(map(_live_size, it["nodes"])) + size) / MIB - _retained(it) for it, size in zip(samples, replaced)], 12)
    yield Series("Raft logs, MiB", [excess(it, SEGMENTS) for it in samples], 32)
    yield Series("other files, MiB", [excess(it, None) for it in samples], 4)
    yield Series("number of files", _lasting(samples, _file_count), 24)
    mapped = [sum(shard["replicas"] for shards in it["shards"].values() for shard in shards) for it in samples]
    running = [sum(sum(_metric(node, "replicas").values()) for node in it["nodes"]) for it in samples]
    yield Series("replicas beyond the shard map", [count - wanted for count, wanted in zip(running, mapped)], 24)


def _of_latencies(latencies: list[Any]) -> Iterator[Series]:
    for name in latencies[0]:
        ratios = [statistics.median(it[name]["soak"]) / statistics.median(it[name]["control"]) for it in latencies]
        yield Series(f"{name} / control", ratios, statistics.median(ratios[:len(ratios) // 2]) / 2)


def check(samples: list[Any]) -> tuple[list[str], list[str]]:
    """Returns the lines of a table, and the failures."""
    first = [sample["nodes"][0] for sample in samples]
    if len(samples) < SAMPLES_MIN:
        return [], [f"void: trends need {SAMPLES_MIN} samples, but there are {len(samples)}"]
    if len({node["pid"] for node in first}) > 1:
        return [], ["void: the first node was restarted, which hides its leaks"]
    table = [f"{f'{len(samples)} samples, by quarter':34}" + "".join(f"{it:>10}" for it in ("warm-up", "2nd", "3rd", "4th", "rise", "tolerance"))]
    failures = []
    for series in (*_of_process(first), *_of_cluster(samples), *_of_latencies([it["latencies"] for it in samples])):
        levels = series.levels()
        numbers = "".join(f"{it:10.2f}" for it in (*levels, levels[3] - levels[1], series.tolerance))
        table.append(f"{series.name:34}{numbers}  {'TREND' if series.rises() else 'ok'}")
        if series.rises():
            failures.append(f"{series.name}: rose from {levels[1]:.2f} to {levels[3]:.2f}, and has not leveled off")
    return table, failures
