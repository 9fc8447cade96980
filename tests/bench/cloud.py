#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what a watch's catch-up, a backup and a node's replacement cost another keyspace, on three nodes with cloud disks.

A missed goal does not fail the run. See "Cloud disks" in tests/bench/README.md.
"""
import argparse
import contextlib
import functools
import math
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path[:0] = [str(ROOT / path) for path in ("tests/harness", "api/clients/python")]

import cloud_profile  # noqa: E402
import scrape  # noqa: E402
from cloud_profile import LARGE, OTHER, PATIENCE_S, READ_MS, TOPIC, Table  # noqa: E402
from cluster import LIGHTCONE, Cluster, Node, free_ports, wait  # noqa: E402
from measure import busy_seconds, peak_mib  # noqa: E402
from slow_sync import SlowDisk  # noqa: E402

GOAL = 3
PROBES_PER_S, JOBS_PER_S = 200, 20
PROBE = os.environ.get("PROBE", str(ROOT / "bazel-bin/tests/bench/probe"))
ROW = "{:>7}  {:<12}{:>7}{:>8}{:>9}  {:<4}{:>8}{:>10}{:>10}{:>10}{:>7}  {}"
Step = Callable[[], None]
Event = Callable[[], contextlib.AbstractContextManager[Step]]  # Only the step that it yields is measured.


class Phase:
    """The latencies of the probes, over all rounds of an event."""

    def __init__(self) -> None:
        self.milliseconds: dict[str, list[float]] = {"put": [], "get": []}
        self.rounds, self.seconds, self.busy_seconds = 0, 0.0, 0.0

    def p99(self, operation: str) -> float:
        values = sorted(self.milliseconds[operation])
        return values[math.ceil(0.99 * len(values)) - 1]


def rows_of(sync_ms: int, name: str, without: Phase, during: Phase) -> Iterator[str]:
    busy = "/".join(f"{100 * it.busy_seconds / it.seconds / (os.cpu_count() or 1):.0f}" for it in (without, during))
    for operation, values in during.milliseconds.items():
        before, after = without.p99(operation), during.p99(operation)
        verdict = "void" if math.isinf(before) else "met" if after <= GOAL * before else "MISSED"
        yield ROW.format(sync_ms, name, during.rounds, f"{during.seconds / during.rounds:.1f}", busy, operation, len(values),
                         f"{before:.1f}", f"{after:.1f}", f"{max(values):.1f}", f"{after / before:.2f}", verdict)


class Bench:
    def __init__(self, megabytes: int, backups: str | None) -> None:
        self.backups = backups
        self.megabytes, self.disk, self.cluster = megabytes, SlowDisk(), Cluster(3, http=True)
        self.large, self.other = Table(LARGE, 0.8 * megabytes), Table(OTHER, 0.2 * megabytes)
        self.gateway = self.cluster.nodes[0]
        self.backlog = min(2 * (cloud_profile.cache_mb(megabytes) << 20) // cloud_profile.VALUE_SIZE, self.large.count)
        self.checkpoint = self.backlog_end = 0
        self.peak_mib = 0.0
        self.key_file = pathlib.Path(self.cluster.directory.name, "keys")
        for node in self.cluster.nodes:
            self.configure(node)

    def configure(self, node: Node) -> None:
        cloud_profile.configure(node, self.megabytes)
        node.disk, node.own_session = self.disk, False

    def running(self) -> list[Node]:
        return [node for node in self.cluster.nodes if node.process is not None]

    def load(self) -> None:
        """Loads both keyspaces, and leaves a watch behind by twice the size of the cache."""
        self.cluster.found()
        self.command("cluster", "settings", "catalog.grow_after_ms=0")  # Idle waiting would dilute a replacement's p99.
        self.other.load(self.cluster)
        self.key_file.write_bytes(b"".join(self.other.key(number) + b"\n" for number in range(self.other.count)))
        self.large.load(self.cluster)
        with self.large.connect(self.gateway) as db, db.watch() as watch:
            self.checkpoint = watch.start()
        self.backlog_end = self.large.write(self.gateway, random.sample(range(self.large.count), self.backlog))

    def settle(self) -> None:
        wait(lambda: not scrape.total(self.running(), 'store_pending_compaction_bytes{store="data"}'), PATIENCE_S, "the end of compactions")

    def command(self, *words: object) -> int:
        """Runs the CLI, and returns the number of lines that it printed. It stands for another machine, so it has a low priority."""
        with subprocess.Popen(["nice", LIGHTCONE, "--address", self.gateway.rpc, "--quiet", *map(str, words)], stdout=subprocess.PIPE) as process:
            lines = int(subprocess.check_output(["nice", "wc", "-l"], stdin=process.stdout))
        assert process.returncode == 0, f"{words}: exit code {process.returncode}"
        return lines

    @contextlib.contextmanager
    def traffic(self) -> Iterator[None]:
        """Commits in the large keyspace: each overwrites a row, adds one with a TTL, and queues a message for a consumer."""
        def commit() -> None:
            chance, due = random.Random(), time.monotonic()
            while not stop.wait((due := due + 1 / JOBS_PER_S) - time.monotonic()):
                db.commit(self.large.put(chance, self.large.some_key(chance)), *cloud_profile.job(chance, cloud_profile.random_key(chance)))

        def consume() -> None:
            for message in db.consume(TOPIC):
                message.done()
        stop = threading.Event()
        with ThreadPoolExecutor(2) as pool, self.large.connect(self.gateway) as db:
            clients = [pool.submit(commit), pool.submit(consume)]
            try:
                yield
                for client in clients:
                    assert not client.done(), f"a client of the large keyspace has stopped: {client.exception()!r}"
            finally:
                stop.set()

    # --- Events ---

    @contextlib.contextmanager
    def catch_up(self) -> Iterator[Step]:
        def step() -> None:
            changes = self.command("watch", LARGE, "--after", self.checkpoint, "--until", self.backlog_end)
            assert changes == self.backlog, f"the watch delivered {changes} of {self.backlog} changes"
        yield step

    @contextlib.contextmanager
    def backup(self) -> Iterator[Step]:
        def step() -> None:
            self.command("backup", "create", LARGE, "--to", folder)
        with tempfile.TemporaryDirectory(prefix="lightcone-backup-", dir=self.backups) as folder:
            yield step

    @contextlib.contextmanager
    def replacement(self) -> Iterator[Step]:
        """Replaces a dead node with an empty one. The failover comes first, and is not measured."""
        def has_failed_over() -> bool:
            return all(shard.leader not in (0, number) for shard in self.cluster.shards(OTHER, self.gateway))

        def step() -> None:
            new.start()
            wait(lambda: scrape.is_ready(new), PATIENCE_S, "the new node")
            self.command("node", "decommission", number, "--wait", "--wait-seconds", PATIENCE_S)
        nodes = self.cluster.nodes
        number, old = next(it for it in self.cluster.node_ids().items() if it[1] is nodes[-1])
        old.kill()
        shutil.rmtree(old.data)
        wait(has_failed_over, 60, "the failover")
        new = Node(old.data.parent, len(nodes) + 1, free_ports(3), [self.gateway.peer])
        self.configure(new)
        nodes.append(new)
        yield step

    # --- Measuring ---

    @contextlib.contextmanager
    def probing(self, phase: Phase) -> Iterator[None]:
        """The probe is a C program, because Python's own delays would raise the baseline."""
        words = [PROBE, f"lightcone://{self.gateway.rpc}/{OTHER}", str(PROBES_PER_S), str(self.key_file)]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as probe:
            assert probe.stdout is not None and probe.stdout.readline() == "ready\n", "the probe did not start"
            yield
            for operation, milliseconds in map(str.split, probe.communicate()[0].splitlines()):
                phase.milliseconds[operation].append(float(milliseconds))
        assert probe.returncode == 0, f"the probe has exited with code {probe.returncode}"

    def rest(self, seconds: float) -> Phase:
        return self.measure(lambda: contextlib.nullcontext(lambda: time.sleep(seconds)), seconds)

    def measure(self, event: Event, seconds: float) -> Phase:
        """Repeats the event until it has taken that long."""
        phase = Phase()
        while phase.seconds < seconds:
            with event() as step, self.probing(phase):
                start, busy = time.monotonic(), busy_seconds()
                step()
                phase.rounds += 1
                phase.seconds += time.monotonic() - start
                phase.busy_seconds += busy_seconds() - busy
            self.peak_mib = max(self.peak_mib, *(peak_mib(node.process.pid) for node in self.cluster.nodes if node.process is not None))
        return phase


EVENTS = {"catch-up": Bench.catch_up, "backup": Bench.backup, "replacement": Bench.replacement}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=500, help="of data on each node (default: 500)")
    parser.add_argument("--sync-ms", type=int, nargs="+", default=[5, 20], metavar="MS", help="default: 5 20")
    parser.add_argument("--seconds", type=int, default=15, help="the least time behind each p99 (default: 15)")
    parser.add_argument("--events", nargs="+", choices=EVENTS, default=list(EVENTS), help="default: all")
    parser.add_argument("--backups", metavar="DIR", help="where the backups go (default: the nodes' disk)")
    options = parser.parse_args()
    if min(options.megabytes, options.seconds) < 1:
        parser.error("--megabytes and --seconds must be at least 1")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # stops the nodes too
    bench, start = Bench(options.megabytes, options.backups), time.monotonic()
    with bench.cluster:
        bench.load()
        bench.settle()
        print(f"loaded {options.megabytes} MB in {time.monotonic() - start:.0f} s; cache {cloud_profile.cache_mb(options.megabytes)} MiB, "
              f"reads of {READ_MS} ms, a backlog of {bench.backlog} changes\ngoal: the other keyspace's p99 rises at most {GOAL} times")
        print(ROW.format("sync ms", "event", "rounds", "s each", "CPU %", "op", "samples", "p99 ms", "during", "slowest", "ratio", "goal"))
        with bench.traffic():
            for sync_ms in options.sync_ms:
                bench.disk.set(sync_ms, READ_MS)
                for name in options.events:
                    bench.settle()
                    bench.rest(options.seconds / 3)  # The aftermath of the previous event would raise the baseline.
                    without = bench.rest(options.seconds)
                    during = bench.measure(functools.partial(EVENTS[name], bench), options.seconds)
                    print(*rows_of(sync_ms, name, without, during), sep="\n", flush=True)
        print(f"peak memory of a node: {bench.peak_mib:.0f} of {cloud_profile.MEMORY_MB} MiB")


if __name__ == "__main__":
    main()
