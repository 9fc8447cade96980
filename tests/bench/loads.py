# SPDX-License-Identifier: Apache-2.0
"""The workloads of `compare`, in the order in which they run, and their goals."""
import dataclasses
from typing import NamedTuple

from datasets import BANK, COUNTERS, PLAIN, TPCC, YCSB, ZIPF, Dataset


@dataclasses.dataclass(frozen=True)
class Workload:
    name: str
    title: str
    words: str  # the program and its options
    outstanding: int
    dataset: Dataset = PLAIN
    reads: bool = False
    writes: bool = False
    beside_writes: bool = False
    contended: bool = False  # needs longer slices, because latencies reach seconds
    offload: bool = False  # runs with read.offload forced on, as on a node with more than two cores
    library: bool = False  # Lightcone's transactions run through liblightcone, instead of unary calls


class Goal(NamedTuple):
    load: str
    outstanding: int
    metric: str
    versus: str
    bound: float  # of Lightcone's ratio: a minimum for throughput, otherwise a maximum


class Layout(NamedTuple):
    title: str
    presplit: bool
    settles: bool  # the workloads share one keyspace, which first runs SETTLING_LOAD
    goals: dict[str, float | None]  # its workloads, and their minimum throughput relative to etcd


WRITE = "load --random-values"
BACKGROUND = f"{WRITE} --op=put --mode=unary --rate=1000 --outstanding=64"
WORKLOADS = {workload.name: workload for workload in [
    Workload("get", "Get, batched", "load --op=get", 256, reads=True),
    Workload("get-offload", "Get, offloaded", "load --op=get", 256, reads=True, offload=True),
    Workload("get-unary", "Get, unary", "load --op=get --mode=unary", 256, reads=True),
    Workload("get10", "Get of ten scattered keys", "load --op=get10 --scattered", 64, reads=True),
    Workload("scan", "Scan of 100 rows", "app_load --op=scan", 16, reads=True),
    Workload("get-writes", "Get beside writes", "load --op=get", 256, reads=True, beside_writes=True),
    Workload("scan-writes", "Scan beside writes", "app_load --op=scan", 16, reads=True, beside_writes=True),
    Workload("transfer", "Bank transfer, unary", "txn_load --op=transfer", 64, BANK, reads=True, writes=True),
    Workload("transfer-library", "Bank transfer, library", "txn_load --op=transfer", 64, BANK, reads=True, writes=True, library=True),
    Workload("transfer-gets", "Separate gets, unary", "txn_load --op=transfer-gets", 64, BANK, reads=True, writes=True),
    Workload("transfer-hot", "Hot transfer, unary", "txn_load --op=transfer-hot", 64, BANK, reads=True, writes=True, contended=True),
    Workload("transfer-hot-library", "Hot transfer, library", "txn_load --op=transfer-hot", 64, BANK,
             reads=True, writes=True, contended=True, library=True),
    Workload("transfer-add", "Hot transfer by additions", "txn_load --op=transfer-add", 64, COUNTERS,
             reads=True, writes=True, contended=True, library=True),
    Workload("zipf", "Zipf 0.99, unary", "txn_load --op=zipf", 64, ZIPF, reads=True, writes=True, contended=True),
    Workload("zipf-library", "Zipf 0.99, library", "txn_load --op=zipf", 64, ZIPF, reads=True, writes=True, contended=True, library=True),
    *(Workload(f"ycsb-{mix}", f"YCSB {mix.upper()}", f"app_load --op=ycsb-{mix}", 64, YCSB, reads=True, writes=mix != "c") for mix in "abcdef"),
    Workload("tpcc", "TPC-C-like", "app_load --op=tpcc", 16, TPCC, reads=True, writes=True, contended=True),
    Workload("put-single", "Put, one at a time", f"{WRITE} --op=put", 1, writes=True),
    Workload("put", "Put, batched", f"{WRITE} --op=put", 256, writes=True),
    Workload("put-unary", "Put, unary", f"{WRITE} --op=put --mode=unary", 256, writes=True),
    Workload("put2", "Two distant keys", f"{WRITE} --op=put2", 256, writes=True),
    Workload("put10", "Ten scattered keys", f"{WRITE} --op=put10 --scattered", 64, writes=True),
    # Last, because random ids stay in the store and may affect later commits.
    Workload("put-random-ids", "Put, random ids", f"{WRITE} --op=put --random-ids", 256, writes=True),
    Workload("put2-random-ids", "Two shards, random ids", f"{WRITE} --op=put2 --random-ids", 256, writes=True),
]}
GROUPS = {
    "all": list(WORKLOADS),
    "ratios": ["put", "put-single", "put-unary", "put2", "put10", "transfer", "transfer-library"],
    "reads": ["get", "scan", "get-writes", "scan-writes"],
    "loop": ["get-offload", "put", "put2"],
    "ycsb": [name for name in WORKLOADS if name.startswith("ycsb")],
    "basic": ["get", "get-unary", "put", "put-unary"],
}
WITHOUT_GOAL = {"transfer-add": None, "transfer": None, "transfer-gets": None}
LAYOUTS = {
    "default": Layout("default keyspace", presplit=False, settles=True,
                      goals={"transfer-library": 4, "zipf-library": 5.5, "transfer-hot-library": 3.5, "put2": 5, "put10": 3.5, **WITHOUT_GOAL}),
    "8": Layout("8 shards", presplit=True, settles=True,
                goals={"transfer-library": 2.3, "zipf-library": 1.2, "transfer-hot-library": 2.3, "put2": 2, "put10": 1.5, **WITHOUT_GOAL}),
    "new": Layout("8 new shards", presplit=True, settles=False, goals={"put": 4, "get": 5}),
}
# The load that is most likely to cause a harmful split, because only a third of its requests can span shards.
SETTLING_LOAD = WORKLOADS["transfer-gets"]
GOALS = [
    Goal("put-single", 1, "throughput", "etcd", 1.8),
    Goal("put-unary", 256, "throughput", "etcd", 1.7),
    Goal("get-unary", 256, "throughput", "etcd", 1.3),
    Goal("get-unary", 256, "throughput", "echo", 0.55),
    # No regression from the previous release.
    *(Goal(name, WORKLOADS[name].outstanding, "throughput", "baseline", 1) for name in [*GROUPS["reads"], "zipf"]),
    Goal("zipf", 64, "p99", "baseline", 1),
    *(Goal(name, 256, "shard loop CPU", "baseline", 1) for name in GROUPS["loop"]),
]
BUSY_GOALS = [Goal("put-unary", 1, "throughput", "etcd", 1), Goal("get-unary", 1, "throughput", "etcd", 1)]
EXTRA_MIB_MAX = 32  # per node, above the baseline


def select(names: str, outstanding: list[int] | None) -> list[Workload]:
    wanted = {name for word in names.split(",") for name in GROUPS.get(word, [word])}
    if unknown := wanted - set(WORKLOADS):
        raise SystemExit(f"compare: unknown load {min(unknown)!r}; choose from {', '.join([*GROUPS, *WORKLOADS])}")
    return [dataclasses.replace(workload, outstanding=count) for workload in WORKLOADS.values() if workload.name in wanted
            for count in outstanding or [workload.outstanding]]


def select_for_layouts(names: str | None, layouts: list[str]) -> list[Workload]:
    known = list(dict.fromkeys(name for layout in layouts for name in LAYOUTS[layout].goals))
    workloads = select(names or ",".join(known), None)
    if others := [workload.name for workload in workloads if workload.name not in known]:
        raise SystemExit(f"compare: --layouts {','.join(layouts)} has no load {others[0]!r}; choose from {', '.join(known)}")
    return workloads
