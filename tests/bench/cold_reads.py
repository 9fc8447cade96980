#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what reads of data that is not cached cost the cached reads and the puts of other shards on one node.

Two probes ask one after the other at a fixed rate; an answer that is late also counts against the requests that it held up.
Phases with and without other readers take turns. Those readers stand for clients on other machines, so they get the
processor only when nothing else wants it. The store's files are dropped from the kernel's cache before each phase.
As a control, the probes also ask a second node that has no other readers: its figures show what the load costs on this machine.
"""
import argparse
import base64
import contextlib
import json
import os
import pathlib
import random
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))

from cluster import LIGHTCONE, ROOT, Cluster, Node, wait  # noqa: E402
from stubs import pb  # noqa: E402

LOAD = os.environ.get("LOAD", str(ROOT / "bazel-bin/tests/bench/load"))
IDLE = ["chrt", "--idle", "0"]
SHARDS, HOT_KEYS, SCAN_ROWS = 16, 1000, 100
PROBES = {"get": ("hot", 1000), "put": ("written", 500)}  # keyspace, requests a second


def key(number: int) -> bytes:
    return b"key-%012d" % number


def fill(node: Node, rows: int) -> None:
    with subprocess.Popen([LIGHTCONE, "--address", node.rpc, "--quiet", "kv", "import", "cold", "-"],
                          stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        assert process.stdin is not None
        for number in range(rows):
            process.stdin.write(b'{"key":"%s","value_base64":"%s"}\n' % (key(number), base64.b64encode(random.randbytes(1008))))
    if process.returncode != 0:
        raise SystemExit("the import has failed")


def is_at_rest(node: Node) -> bool:
    def ticks() -> int:
        return sum(map(int, pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().split()[13:15]))
    before = ticks()
    time.sleep(1)
    return ticks() - before < 20


def drop_files(node: Node) -> None:
    for path in (node.data / "data").glob("*.sst"):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def load(node: Node, *words: str, idle: bool = False, **options: object) -> subprocess.Popen[bytes]:
    flags = [f"--{name}={value}" for name, value in options.items()]
    return subprocess.Popen([*(IDLE if idle else []), LOAD, "--address", node.rpc, *words, *flags], stdout=subprocess.PIPE,
                            stderr=subprocess.DEVNULL)


def result(process: subprocess.Popen[bytes]) -> dict[str, float]:
    told: dict[str, float] = json.loads(process.communicate()[0])
    if told["errors"] or told["missing"]:
        raise SystemExit(f"requests have failed: {told}")
    return told


@contextlib.contextmanager
def repeated(step: Callable[[], float], rate: float, done: list[float]) -> Iterator[None]:
    """Calls `step` on a thread, which returns how much it has done; at most `rate` of that a second, unless it is 0."""
    stop = threading.Event()

    def run() -> None:
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        began, total = time.monotonic(), 0.0
        while not stop.wait(began + total / rate - time.monotonic() if rate else 0):
            total += step()
        done.append(total / (time.monotonic() - began))
    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def phase(node: Node, probed: Node, rows: int, seconds: int, rates: dict[str, int]) -> dict[str, float]:
    """Runs the probes beside the readers that `rates` names. Returns percentiles, and what those readers got a second."""
    scan = node.channel.unary_stream("/lightcone.v1.Data/Scan", request_serializer=pb.ScanRequest.SerializeToString)

    def pages() -> Iterator[bytes]:  # what `kv export` asks for, not decoded
        while True:
            yield from scan(pb.ScanRequest(keyspace="cold", start=key(random.randrange(rows))))

    def short_scan() -> float:
        return float(bool(list(scan(pb.ScanRequest(keyspace="cold", start=key(random.randrange(rows)), limit=SCAN_ROWS)))))

    drop_files(node)
    export = pages()
    steps = {"scans": short_scan, "export MiB": lambda: len(next(export)) / (1 << 20)}
    done: dict[str, list[float]] = {name: [] for name in rates}
    with contextlib.ExitStack() as stack:
        for name in steps.keys() & rates.keys():
            stack.enter_context(repeated(steps[name], rates[name], done[name]))
        points = load(node, idle=True, op="get", keyspace="cold", keys=rows, seconds=seconds + 1, seed=random.randrange(1 << 30),
                      rate=rates["reads"], outstanding=4 if rates["reads"] else 16) if "reads" in rates else None
        probes = {op: load(probed, op=op, keyspace=keyspace, keys=HOT_KEYS, seconds=seconds, rate=rate, outstanding=1)
                  for op, (keyspace, rate) in PROBES.items()}
        told = {op: result(process) for op, process in probes.items()}
        if points is not None:
            done["reads"].append(result(points)["ops_s"])
    return {**{f"{op} {p}": told[op][f"{p}_us"] for op in PROBES for p in ("p50", "p99")}, **{name: done[name][0] for name in rates}}


@contextlib.contextmanager
def probed_cluster(cache: int) -> Iterator[Cluster]:
    """Yields a cluster of one node with the keyspaces of the probes."""
    cluster = Cluster(1).with_cache(cache)
    node = cluster.nodes[0]
    node.own_session = False
    with cluster:
        cluster.found().create("hot", 1, 1).create("written", 1, 1)
        result(load(node, "--preload", op="get", keyspace="hot", keys=HOT_KEYS, seconds=1))  # before an import: they go into files
        yield cluster


def measure(node: Node, control: Node, rows: int, options: argparse.Namespace) -> None:
    fixed = {"reads": options.reads, "scans": options.scans, "export MiB": options.export}
    mixes: dict[str, dict[str, int]] = {"alone": {}, "fixed rate": fixed, "full speed": dict.fromkeys(fixed, 0)}
    if options.each:
        mixes |= {f"{name} only": {name: rate} for name, rate in fixed.items()}
    mixes |= {f"{name}, control": rates for name, rates in mixes.items() if rates}
    runs: dict[str, list[dict[str, float]]] = {name: [] for name in mixes}
    for _ in range(options.rounds):
        for name, rates in mixes.items():
            runs[name].append(phase(node, control if name.endswith("control") else node, rows, options.seconds, rates))
    medians = {name: {what: statistics.median(run[what] for run in each) for what in each[0]} for name, each in runs.items()}
    for name, got in medians.items():
        print(f"{name}: " + (", ".join(f"{got[what]:.0f} {what}/s" for what in mixes[name]) or "no other reader"))
        for op in PROBES:
            p99 = f"{op} p99"
            print(f"  {op}: p50 {got[f'{op} p50']:.0f} us, p99 {got[p99]:.0f} us, {got[p99] / medians['alone'][p99]:.2f} times;",
                  "p99 of the rounds:", *(f"{run[p99]:.0f}" for run in runs[name]), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default, text in (("mebibytes", 4096, "of data"), ("cache", 64, "MiB"), ("rounds", 5, "their median counts"),
                                ("seconds", 4, "of a phase"), ("reads", 1000, "uniform point reads a second, at the fixed rate"),
                                ("scans", 20, f"of {SCAN_ROWS} rows a second"), ("export", 16, "MiB a second")):
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{text} ({default})")
    parser.add_argument("--each", action="store_true", help="also each kind of reader by itself")
    options = parser.parse_args()
    rows = options.mebibytes << 10
    with probed_cluster(options.cache) as cluster, probed_cluster(options.cache) as control:
        node = cluster.nodes[0]
        cluster.create("cold", SHARDS, 1, splits=[key(rows * i // SHARDS) for i in range(1, SHARDS)])
        fill(node, rows)
        wait(lambda: is_at_rest(node), 600, "the end of compactions")
        measure(node, control.nodes[0], rows, options)


if __name__ == "__main__":
    main()
