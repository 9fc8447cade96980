# SPDX-License-Identifier: Apache-2.0
"""A cluster whose shard loops run on slow cores (slow_core.c), and closed-loop load on it."""
import contextlib
import functools
import json
import mmap
import os
import pathlib
import statistics
import struct
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from peers import BIN, Cluster, SlowDisk, wait

import procfs
from cluster import Node, move

KEYSPACE, SHARDS_PER_NODE = "bench", 4
KEYS_PER_NODE = 4000  # the requests in flight grow with the nodes too, so conflicts stay equally likely
SYNC_MS = 0.25  # before it is slowed
HEADER, PACE, PACES_MAX = struct.Struct("qq"), struct.Struct("qqqqq"), 1024  # as in slow_core.c
NOTICE_NS = 300_000_000


class Pace:
    """The control file of slow_core.c."""

    def __init__(self, path: pathlib.Path) -> None:
        path.write_bytes(bytes(HEADER.size + PACES_MAX * PACE.size))
        with open(path, "r+b") as file:
            self.memory = mmap.mmap(file.fileno(), 0)
        self.count, self.from_ns, self.slow_from_ns, self.clock_factor = 0, 0, 0, 1
        HEADER.pack_into(self.memory, 0, time.time_ns() - time.monotonic_ns(), 0)
        self.append(0, 1, 1, 0)

    def append(self, from_ns: int, clock_factor: int, core_factor: int, free_share: float) -> None:
        self.slow_from_ns += (from_ns - self.from_ns) // self.clock_factor
        self.from_ns, self.clock_factor = from_ns, clock_factor
        offset = HEADER.size + self.count * PACE.size
        PACE.pack_into(self.memory, offset, from_ns, self.slow_from_ns, clock_factor, core_factor, int(free_share * 1e6))
        self.count += 1
        with memoryview(self.memory).cast("q") as words:
            words[1] = self.count  # pack_into would clear it first

    def set(self, clock_factor: int, core_factor: int, free_share: float) -> None:
        self.append(time.monotonic_ns() + NOTICE_NS, clock_factor, core_factor, free_share)
        time.sleep(NOTICE_NS / 1e9)


@functools.cache
def loop_thread(node: Node) -> pathlib.Path:
    wait(lambda: procfs.threads(node.process.pid, "shard"), 60, f"the shard loop of node {node.number}")
    return procfs.threads(node.process.pid, "shard")[0]


def loop_seconds(node: Node) -> float:
    """Returns the CPU time of the node's shard loop."""
    return int((loop_thread(node) / "schedstat").read_text().split()[0]) / 1e9


def idle_core_seconds() -> float:
    with open("/proc/stat") as file:
        return sum(map(int, file.readline().split()[4:6])) / os.sysconf("SC_CLK_TCK")


class Usage:
    """Measures CPU time from its creation."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes = list(nodes)
        self.began, self.idle, self.loops = time.monotonic(), idle_core_seconds(), [loop_seconds(node) for node in nodes]

    def loop_shares(self) -> list[float]:
        """Returns the share of a real core that each shard loop has used."""
        return [(loop_seconds(node) - before) / (time.monotonic() - self.began) for node, before in zip(self.nodes, self.loops)]

    def idle_cores(self) -> float:
        return (idle_core_seconds() - self.idle) / (time.monotonic() - self.began)


class SlowCluster:
    """The loops run at full speed until slow_down. Each node has a zone and a host of its own, in one region."""

    def __init__(self, count: int, core_factor: int, clock_factor: int, spare_count: int = 0) -> None:
        self.core_factor, self.clock_factor, self.free_share = core_factor, clock_factor, 0.0
        self.key_count = KEYS_PER_NODE * (count + spare_count)
        # If the clocks run faster than the loops, a turn could outlast a liveness lease.
        lease_ms = min(700 * core_factor // clock_factor, 5000)
        self.cluster = Cluster(count + spare_count, f"support_duration_ms: {max(lease_ms, 700)}", http=True).with_cache()
        self.nodes: list[Node] = self.cluster.nodes
        folder = pathlib.Path(self.cluster.directory.name)
        subprocess.run([os.environ.get("CC", "gcc"), "-O2", "-D_GNU_SOURCE", "-shared", "-fPIC", "-pthread", "-o", folder / "slow_core.so",
                        pathlib.Path(__file__).with_name("slow_core.c"), "-ldl"], check=True)
        self.pace, self.disk = Pace(folder / "pace"), SlowDisk()
        for node in self.nodes:
            move(node, node.peer, join=[seed.peer for seed in self.nodes[:3]])
            config = node.config.read_text()
            node.config.write_text(config.replace(f"region: region{node.number}\n", f"region: region\nhost: host{node.number}\n"))
            node.environment = {"LD_PRELOAD": str(folder / "slow_core.so"), "SLOW_CORE_CONTROL": str(folder / "pace")}
            node.disk, node.own_session = self.disk, False
        self.spares = self.nodes[count:]
        del self.nodes[count:]

    def __enter__(self) -> "SlowCluster":
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.cluster).found(deadline=180)
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *error: Any) -> None:
        self.stack.__exit__(*error)

    def add_spares(self) -> None:
        while self.spares:
            self.nodes.append(self.spares.pop(0))
            self.nodes[-1].start()

    def shards(self) -> list[Any]:
        return list(self.cluster.shards(KEYSPACE, self.nodes[0], timeout=60))

    def create(self, is_split: bool) -> None:
        """Creates and fills a keyspace with default options: of one shard, or split evenly over all nodes."""
        self.pace.set(min(self.clock_factor, 5), 1, 0)  # Filling overloads the machine, which must not cause elections.
        count = SHARDS_PER_NODE * len(self.nodes) if is_split else 1
        self.cluster.create(KEYSPACE, count, splits=[b"key-%012d" % (self.key_count * i // count) for i in range(1, count)])
        with self.load("--op=get", "--preload", "--outstanding=1024", "--seconds=2", "--warmup-ms=0") as reports:
            list(reports)
        wait(lambda: all(shard.leader for shard in self.shards()), 60, "a leader of each shard")

    def slow_down(self, free_share: float | None = None) -> None:
        """Timers that run faster than the loop cause too much work for it. The excess is measured while idle, and not charged."""
        if free_share is not None:
            self.free_share = free_share
        elif self.clock_factor < self.core_factor:
            self.pace.set(self.clock_factor, 1, 0)
            time.sleep(2)
            usage = Usage(self.nodes)
            time.sleep(3)
            self.free_share = statistics.median(usage.loop_shares()) * (1 - self.clock_factor / self.core_factor)
        self.disk.set(round(SYNC_MS * self.core_factor), 0)
        self.pace.set(self.clock_factor, self.core_factor, self.free_share)

    def busy_shares(self, usage: Usage) -> list[float]:
        """Returns how busy each slow core has been."""
        return [max(share - self.free_share, 0) * self.core_factor for share in usage.loop_shares()]

    @contextlib.contextmanager
    def load(self, *arguments: str) -> Iterator[Iterator[dict[str, Any]]]:
        """Starts tests/bench/load, and gives its reports as they come."""
        command = [str(BIN / "tests/bench/load"), "--address", ",".join(node.rpc for node in self.nodes[:3]), f"--keyspace={KEYSPACE}",
                   f"--keys={self.key_count}", *arguments]
        log = pathlib.Path(self.cluster.directory.name, "load.log")

        def reports() -> Iterator[dict[str, Any]]:
            yield from map(json.loads, process.stdout or ())
            if process.wait() != 0:
                raise RuntimeError(f"the load failed: {log.read_text()}")

        with open(log, "w") as errors, subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, text=True) as process:
            try:
                yield reports()
            finally:
                process.kill()
        for line in log.read_text().splitlines():
            if line.startswith("load: ") and not line.endswith(" retries"):
                print(line, flush=True)  # the first failure
