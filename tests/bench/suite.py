# SPDX-License-Identifier: Apache-2.0
"""Runs workloads in alternating slices on clusters that all stay up."""
import argparse
import collections
import contextlib
import dataclasses
import itertools
import random
import sys
from collections.abc import Iterator
from typing import Any

from datasets import Dataset
from loads import BACKGROUND, LAYOUTS, SETTLING_LOAD, Layout, Workload
from measure import GRACE_S, Generator, Result, measure, settle
from peers import Echo, Etcd, Neighbours, Ours, SlowDisk

ECHO_LOAD = "get-unary"


def run_slice(peer: Any, workload: Workload, keys: int, seconds: float) -> Result:
    warmup, seconds = (min(seconds, 2), 2 * seconds) if workload.contended else (min(seconds / 4, 0.5), seconds)

    def command(words: str) -> list[str]:
        seed = f" --seed={random.getrandbits(32)}" if words.startswith("load ") else ""  # or all slices would use the same keys
        return workload.dataset.command(peer, keys, words + seed)

    words = f"{workload.words} --library" if workload.library and isinstance(peer, Ours) else workload.words
    measured = command(f"{words} --outstanding={workload.outstanding} --seconds={seconds} --warmup-ms={round(1000 * warmup)}")
    if not workload.beside_writes:
        return measure(measured, seconds, peer.pids)
    with Generator(command(f"{BACKGROUND} --warmup-ms=0 --seconds={seconds + GRACE_S}"), seconds) as writer:
        writer.wait_for("begin")
        result = measure(measured, seconds, peer.pids, [writer.process.pid])
        return {**result, "writes_s": writer.stop()["ops_s"]}


def run_rounds(peers: dict[str, Any], workload: Workload, arguments: argparse.Namespace) -> dict[str, list[Result]]:
    results: dict[str, list[Result]] = {target: [] for target in peers}
    order = collections.deque(peers)
    for _ in range(arguments.rounds):
        for target in order:
            settle([pid for peer in peers.values() for pid in peer.pids], arguments.seconds / 2)
            results[target].append(run_slice(peers[target], workload, arguments.keys, arguments.seconds))
        order.rotate(-1)
    return results


@contextlib.contextmanager
def stores_for(workload: Workload, stores: dict[str, Any], arguments: argparse.Namespace) -> Iterator[dict[str, Any]]:
    """A workload with its own settings gets a temporary cluster, because a restart would reset the others' caches and peak memory."""
    if not workload.offload:
        yield stores
        return
    with Ours(empty=True, cache_mb=arguments.cache_mb, settings="read.offload: true") as peer:
        workload.dataset.create(peer, arguments.keys)
        yield stores | {"lightcone": peer}


def start_stores(stack: contextlib.ExitStack, arguments: argparse.Namespace, baseline: str | None, disk: SlowDisk | None = None) -> dict[str, Any]:
    stores: dict[str, Any] = {"lightcone": stack.enter_context(Ours(empty=True, cache_mb=arguments.cache_mb, disk=disk))}
    if baseline:
        stores["baseline"] = stack.enter_context(Ours(empty=True, cache_mb=arguments.cache_mb, disk=disk, program=baseline))
    if not arguments.no_etcd:
        stores["etcd"] = stack.enter_context(Etcd(disk=disk))
    return stores


def create_datasets(workloads: list[Workload], stores: dict[str, Any], keys: int, presplit: bool = True) -> None:
    for dataset in dict.fromkeys(workload.dataset for workload in workloads):
        print(f"preloading {dataset.name}", file=sys.stderr)
        for peer in stores.values():
            dataset.create(peer, keys, presplit)


def run_workloads(workloads: list[Workload], stores: dict[str, Any], arguments: argparse.Namespace) -> Iterator[list[Result]]:
    """Yields one row per target after each workload, once its data is verified."""
    with contextlib.ExitStack() as stack:
        echo = {"echo": stack.enter_context(Echo())} if any(workload.name == ECHO_LOAD for workload in workloads) else {}
        stack.enter_context(Neighbours(arguments.busy))
        history: dict[tuple[str, Dataset], list[Result]] = collections.defaultdict(list)
        written = True
        for workload in workloads:
            if written and workload.reads and "etcd" in stores:
                stores["etcd"].restart()  # etcd 3.4 reads slower after a burst of writes, until it restarts
            written = workload.writes or workload.beside_writes
            with stores_for(workload, stores, arguments) as used:
                results = run_rounds(used | echo if workload.name == ECHO_LOAD else used, workload, arguments)
                placements: dict[str, Result] = {target: peer.placement(workload.dataset.keyspace)
                                                 for target, peer in used.items() if isinstance(peer, Ours)}
                for target, peer in used.items():
                    history[target, workload.dataset] += results[target]
                    try:
                        workload.dataset.verify(peer, arguments.keys, history[target, workload.dataset])
                    except SystemExit as error:
                        raise SystemExit(f"{error} ({target}, after {workload.name})") from None
            yield [{"load": workload.name, "target": target, "op": rounds[0]["op"], "outstanding": workload.outstanding,
                    "mode": "unary" if target in ("etcd", "echo") else "library" if workload.library else rounds[0].get("mode", "unary"),
                    **placements.get(target, {}), "rounds": rounds}
                   for target, rounds in results.items()]


def run(workloads: list[Workload], arguments: argparse.Namespace) -> Iterator[list[Result]]:
    with contextlib.ExitStack() as stack:
        stores = start_stores(stack, arguments, arguments.baseline)
        create_datasets(workloads, stores, arguments.keys)
        yield from run_workloads(workloads, stores, arguments)


def share(workload: Workload) -> Workload:
    return dataclasses.replace(workload, dataset=workload.dataset.share())


def run_layout(layout: Layout, workloads: list[Workload], disk: SlowDisk | None,
               arguments: argparse.Namespace) -> collections.abc.Generator[list[Result], None, None]:
    with contextlib.ExitStack() as stack:
        stores = start_stores(stack, arguments, None if layout.settles else arguments.baseline, disk)
        if not layout.settles:
            create_datasets(workloads, stores, arguments.keys, layout.presplit)
            yield from run_workloads(workloads, stores, arguments)
            return
        settling, ours = share(SETTLING_LOAD), stores["lightcone"]
        create_datasets([settling], stores, arguments.keys, layout.presplit)
        if arguments.settle:
            print(f"settling for {arguments.settle} s", file=sys.stderr)
            run_slice(ours, settling, arguments.keys, arguments.settle)
            settling.dataset.verify(ours, arguments.keys, [])
        for dataset, group in itertools.groupby(map(share, workloads), lambda workload: workload.dataset):
            if dataset != settling.dataset:
                for peer in stores.values():
                    dataset.fill(peer, arguments.keys)
            yield from run_workloads(list(group), stores, arguments)


def run_layouts(workloads: list[Workload], arguments: argparse.Namespace) -> Iterator[list[Result]]:
    """Runs each layout on each disk, with new clusters."""
    for sync_ms in arguments.sync_ms:
        disk = SlowDisk(sync_ms) if sync_ms else None
        for name in arguments.layouts:
            if wanted := [workload for workload in workloads if workload.name in LAYOUTS[name].goals]:
                labels = {"layout": name, "sync_ms": sync_ms, "settle_s": arguments.settle if LAYOUTS[name].settles else 0}
                with contextlib.closing(run_layout(LAYOUTS[name], wanted, disk, arguments)) as finished:
                    yield from ([row | labels for row in rows] for rows in finished)
