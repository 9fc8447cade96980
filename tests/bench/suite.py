# SPDX-License-Identifier: Apache-2.0
"""Runs workloads in alternating slices on clusters that all stay up."""
import argparse
import collections
import contextlib
import random
import sys
from collections.abc import Iterator
from typing import Any

from datasets import Dataset
from loads import BACKGROUND, Workload
from measure import GRACE_S, Generator, Result, measure, settle
from peers import Echo, Etcd, Neighbours, Ours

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


def run(workloads: list[Workload], arguments: argparse.Namespace) -> Iterator[list[Result]]:
    """Yields one row per target after each workload, once its data is verified."""
    with contextlib.ExitStack() as stack:
        stores: dict[str, Any] = {"lightcone": stack.enter_context(Ours(empty=True, cache_mb=arguments.cache_mb))}
        if arguments.baseline:
            stores["baseline"] = stack.enter_context(Ours(empty=True, cache_mb=arguments.cache_mb, program=arguments.baseline))
        if not arguments.no_etcd:
            stores["etcd"] = stack.enter_context(Etcd())
        for dataset in dict.fromkeys(workload.dataset for workload in workloads):
            print(f"preloading {dataset.name}", file=sys.stderr)
            for peer in stores.values():
                dataset.create(peer, arguments.keys)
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
                for target, peer in used.items():
                    history[target, workload.dataset] += results[target]
                    try:
                        workload.dataset.verify(peer, arguments.keys, history[target, workload.dataset])
                    except SystemExit as error:
                        raise SystemExit(f"{error} ({target}, after {workload.name})") from None
            yield [{"load": workload.name, "target": target, "op": rounds[0]["op"], "outstanding": workload.outstanding,
                    "mode": "unary" if target in ("etcd", "echo") else "library" if workload.library else rounds[0].get("mode", "unary"),
                    "rounds": rounds}
                   for target, rounds in results.items()]
