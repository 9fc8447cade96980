#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the time and peak memory of the ledger commands, and the follower's lag under a steady load, on one node.

Each change writes a new key with a 100-byte value, with provenance on. Needs GNU time, and about 1 GB in TMPDIR per million changes.
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

import grpc  # noqa: E402

from cluster import LIGHTCONE, Cluster, cli, detail, wait  # noqa: E402
from stubs import pb  # noqa: E402

KEYSPACE = "bench"
BATCH = 1000
PLACEHOLDER = b"########"
TIMEOUT = 3600


class Bench:
    def __init__(self, cluster: Cluster, changes: int) -> None:
        self.node, self.changes, self.batches = cluster.nodes[0], changes, 0
        self.folder = pathlib.Path(cluster.directory.name)
        puts = [{"put": {"key": b"%s/%03d" % (PLACEHOLDER, number), "value": b"v" * 100}} for number in range(BATCH)]
        self.template = pb.CommitRequest(keyspace=KEYSPACE, mutations=puts).SerializeToString()
        self.commit = self.node.channel.unary_unary("/lightcone.v1.Data/Commit", response_deserializer=pb.CommitResponse.FromString)

    def cli(self, line: str) -> None:
        cli(*line.split(), address=self.node.rpc, timeout=TIMEOUT)

    def new_ledger(self, name: str) -> str:
        """Returns the command that follows into it."""
        path = self.folder / name
        self.cli(f"ledger keygen example.com/{name} --out {path}")
        return f"follow {KEYSPACE} --to {path} --signing-key {path}.key"

    def write_batch(self) -> int:
        self.batches += 1
        while True:
            try:
                return int(self.commit(self.template.replace(PLACEHOLDER, b"%08d" % self.batches), timeout=TIMEOUT).timestamp)
            except grpc.RpcError as error:
                if not detail(error) or detail(error).status != "OVERLOADED":
                    raise
                time.sleep(0.05)

    @contextlib.contextmanager
    def running(self, label: str, line: str) -> Iterator[subprocess.Popen[bytes]]:
        """Prints a row when the command ends. A direct child would inherit this process's peak memory."""
        words = ["/usr/bin/time", "-o", "usage", "-f", "%e %U %S %M", LIGHTCONE, "--address", self.node.rpc, "--quiet", "ledger", *line.split()]
        with subprocess.Popen(words, cwd=self.folder, stdout=subprocess.DEVNULL, start_new_session=True) as process:
            try:
                yield process
                assert process.wait() == 0, f"failed: {line}"
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
        seconds, user, system, peak = map(float, (self.folder / "usage").read_text().split())
        print(f"| {self.changes:,} | {label} | {seconds:.1f} s | {user + system:.1f} s | {peak / 1024:.0f} MiB |", flush=True)

    def measure(self, label: str, line: str) -> None:
        with self.running(label, line):
            pass

    def size(self) -> int:
        return int((self.folder / "book/checkpoint").read_text().splitlines()[1])

    def sealed(self) -> int:
        """Returns the timestamp of the last record that the checkpoint covers."""
        size = self.size()
        with max(path for path in self.folder.glob("book/records/*.jsonl") if int(path.stem) < size).open("rb") as file:
            file.seek(max(0, file.seek(0, os.SEEK_END) - 1000))
            return int(json.loads(file.readlines()[-1])["timestamp"])

    def write_steadily(self, rate: int, seconds: int) -> list[tuple[int, float]]:
        start, commits = time.monotonic(), []
        for number in range(rate * seconds // BATCH):
            time.sleep(max(0, start + number * BATCH / rate - time.monotonic()))
            commits.append((self.write_batch(), time.monotonic()))
        return commits

    def lag(self, follow: str, rate: int, seconds: int) -> str:
        """The lag is the time from a commit's acknowledgment to a checkpoint that covers it."""
        seals, size = [(0, 0.0)], self.size()
        with self.running("follow, steady load", f"{follow} --interval 1s") as process, concurrent.futures.ThreadPoolExecutor(1) as pool:
            wait(lambda: self.size() > size or process.poll() is not None, TIMEOUT, "a seal")
            writer = pool.submit(self.write_steadily, rate, seconds)
            while not writer.done() or seals[-1][0] < writer.result()[-1][0]:
                assert process.poll() is None, "the follower has stopped"
                if size < (size := self.size()):
                    seals.append((self.sealed(), time.monotonic()))
                time.sleep(0.02)
            os.killpg(process.pid, signal.SIGINT)  # GNU time ignores it
        commits = writer.result()
        lags = [next(seen for sealed, seen in seals if sealed >= timestamp) - acknowledged for timestamp, acknowledged in commits]
        reached = (len(commits) - 1) * BATCH / (commits[-1][1] - commits[0][1])
        return f"lag at {reached:,.0f} changes/s with --interval 1s: median {statistics.median(lags):.2f} s, maximum {max(lags):.2f} s"

    def run(self, rate: int, seconds: int) -> str:
        self.cli(f"keyspace create {KEYSPACE} --replicas 1 --provenance on")
        follow = self.new_ledger("book")
        self.cli(f"ledger {follow} --once")
        for _ in range(self.changes // BATCH):
            self.write_batch()
        self.cli(f"kv delete {KEYSPACE} 00000001/000")
        self.measure("follow, catching up", f"{follow} --once")
        assert self.size() > self.batches * BATCH
        size = sum(path.stat().st_size for path in self.folder.glob("book/**/*")) // self.changes
        self.measure("verify", "verify book --public-key book.pub")
        self.measure("verify --live", f"verify book --public-key book.pub --live {KEYSPACE}")
        self.measure("prove", "prove book 00000001/001")
        self.measure("erase", "erase book 00000001/000 --signing-key book.key --reason benchmark")
        self.cli(f"ledger {follow} --once")
        lag = self.lag(follow, rate, seconds)
        shutil.rmtree(self.folder / "book")
        self.measure(f"follow, snapshot of {self.batches * BATCH:,} rows", f"{self.new_ledger('snapshot')} --once")
        return f"{self.changes:,} changes: {size} bytes each; {lag}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--changes", type=int, nargs="+", default=[10**6, 10**7], help=f"multiples of {BATCH}")
    parser.add_argument("--rate", type=int, default=10000, help="changes per second of the steady load")
    parser.add_argument("--seconds", type=int, default=30, help="duration of the steady load")
    options, summaries = parser.parse_args(), []
    print("| Changes | Command | Time | CPU time | Peak memory |\n|---|---|---|---|---|")
    for changes in options.changes:
        with Cluster(1).with_cache() as cluster:
            summaries.append(Bench(cluster.found(), changes).run(options.rate, options.seconds))
    print("", *summaries, sep="\n")


if __name__ == "__main__":
    main()
