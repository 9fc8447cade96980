# SPDX-License-Identifier: Apache-2.0
"""Moves a replica of a busy shard to a fourth node: the size and rate of its snapshot, and what the clients notice.

    tests/harness/run tests/bench/moves.py [--compare | --former LIGHTCONED | --core-factor N]

Puts keep the shard busy throughout. A second, small client measures their p99 in slices of a second, and the table has the median slice.

Without idle cores, the clients' rate shows what all four nodes cost the machine. The time that the leader's shard loop spends per put then says
what they would keep on separate machines. --core-factor measures that directly, by slowing the loops until they are the bottleneck.
"""
import argparse
import contextlib
import dataclasses
import json
import math
import statistics
import subprocess
import threading
import time

from slow_cluster import SlowCluster, idle_core_seconds, loop_seconds

from cluster import LIGHTCONE, LIGHTCONED, ROOT, Cluster, Node, cli, table_bytes, wait
from resharding import shard_at, split_at
from scrape import series
from stubs import pb

RELEASE, KEYSPACE, MB = "ae4b5e5", "bench", 1e6
RECEIVED = 'snapshot_bytes_total{direction="in"}'


@dataclasses.dataclass
class Mark:
    time: float
    puts: int
    loop_seconds: float  # of the leader
    idle_seconds: float  # of all cores


class Clients:
    def __init__(self, stack: contextlib.ExitStack, leader: Node, shard: int, options: argparse.Namespace) -> None:
        self.leader, self.shard = leader, shard
        self.slices: list[tuple[float, float]] = []  # the middle of each, and its p99 in milliseconds
        self.command = [LIGHTCONE, "--address", leader.rpc, "--format", "json", "bench", "--keyspace", KEYSPACE, "--keys", str(options.keys),
                        "--value-size", str(options.value_size)]
        self.load = stack.enter_context(subprocess.Popen([*self.command, "--outstanding", str(options.outstanding), "--seconds", "3600"],
                                                         stdout=subprocess.DEVNULL))
        stack.callback(self.load.kill)
        self.stop = threading.Event()
        self.prober = threading.Thread(target=self.probe)
        self.prober.start()
        stack.callback(self.prober.join)
        stack.callback(self.stop.set)

    def probe(self) -> None:
        while not self.stop.is_set():
            done = subprocess.run([*self.command, "--outstanding", "16", "--seconds", "1", "--warmup", "100ms", "--quiet"],
                                  capture_output=True, text=True, check=False)
            stalled = "no request completed in time" in done.stdout + done.stderr
            assert done.returncode == 0 or stalled, done.stderr
            self.slices.append((time.monotonic() - 0.5, math.inf if stalled else json.loads(done.stdout)["put"]["p99_ns"] / 1e6))

    def mark(self) -> Mark:
        assert self.load.poll() is None and self.prober.is_alive(), "a client has failed"
        shown = self.leader.admin.ShardShow(pb.ShardShowRequest(shard=self.shard), timeout=30)
        return Mark(time.monotonic(), max(replica.last for replica in shown.replicas), loop_seconds(self.leader), idle_core_seconds())

    def between(self, first: Mark, last: Mark) -> str:
        p99s = [p99 for middle, p99 in self.slices if first.time <= middle <= last.time]
        puts, seconds = last.puts - first.puts, last.time - first.time
        return (f"{puts / seconds:,.0f}/s, " + (f"{statistics.median(p99s):.0f} ms" if p99s else "-") +
                f", {1e6 * (last.loop_seconds - first.loop_seconds) / max(puts, 1):.1f} µs of the loop"
                f", {(last.idle_seconds - first.idle_seconds) / seconds:.1f} cores idle")


def measure(name: str, program: str, options: argparse.Namespace) -> None:
    slow = SlowCluster(4, options.core_factor, clock_factor=1) if options.core_factor > 1 else None
    cluster = slow.cluster if slow else Cluster(4, http=True)
    for node in cluster.nodes:
        node.program = program
    with cluster, contextlib.ExitStack() as stack:
        cluster.found()
        cli("cluster", "settings", "splits=off", "balance=off", address=cluster.addresses)
        cluster.create(KEYSPACE, shards=1, strict=True)  # not the default of release 0.5
        split_at(cluster.nodes[0], KEYSPACE, b"\0")  # the log of a right half has no beginning, so a new replica needs a snapshot
        shard, nodes = shard_at(cluster.nodes[0], KEYSPACE, b"\0"), cluster.node_ids()
        leader = cluster.leader_of(shard.id, cluster.nodes[0])
        members = {replica.node for replica in shard.replicas}
        source = next(number for number in members if nodes[number] is not leader)
        target, = nodes.keys() - members

        clients = Clients(stack, leader, shard.id, options)
        while clients.mark().puts < options.puts:
            time.sleep(0.5)
        if slow:
            slow.slow_down(free_share=0)
            time.sleep(2)
        steady = clients.mark()
        time.sleep(5)
        ordered = clients.mark()
        cli("shard", "move", str(shard.id), "--from", str(source), "--to", str(target), address=leader.rpc)
        wait(lambda: "event=replica.snapshot.receive " in nodes[target].log_text(), 60, "a snapshot")
        begun = clients.mark()
        wait(lambda: "event=replica.snapshot.installed " in nodes[target].log_text(), 600, "the end of the snapshot")
        disk_size = table_bytes(nodes[target])  # it has just flushed the snapshot, and holds nothing else
        installed, sent_size = clients.mark(), series(nodes[target])[RECEIVED]

        def has_moved() -> bool:
            return source not in {replica.node for replica in shard_at(leader, KEYSPACE, b"\0").replicas}
        while not has_moved() and time.monotonic() < installed.time + options.patience:
            time.sleep(0.2)
        moved, seconds = clients.mark(), installed.time - begun.time
        catch_up = f"{moved.time - installed.time:.1f} s" if has_moved() else "unfinished"
        print(f"| {name} | {disk_size / MB:.0f} MB | {sent_size / MB:.0f} MB | {sent_size / disk_size:.2f} | {seconds:.1f} s "
              f"| {disk_size / MB / seconds:.1f} MB/s | {catch_up} | {clients.between(steady, ordered)} | {clients.between(begun, installed)} "
              f"| {clients.between(installed, moved)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--puts", type=int, default=1000000, help="before the move")
    parser.add_argument("--keys", type=int, default=10000)
    parser.add_argument("--value-size", type=int, default=8)
    parser.add_argument("--outstanding", type=int, default=2048)
    parser.add_argument("--patience", type=float, default=30, metavar="SECONDS", help="for the catch-up after the snapshot")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--core-factor", type=int, default=1, metavar="N", help="make each shard loop N times slower, but no other thread")
    mode.add_argument("--compare", action="store_true", help="measure the release build of 0.5 first")
    mode.add_argument("--former", metavar="LIGHTCONED", help="measure this node first")
    options = parser.parse_args()
    if options.compare and not options.former:
        options.former = subprocess.check_output([ROOT / "tests/upgrade/former", "--optimized", RELEASE], text=True).strip() + "/lightconed"
    print("| node | on disk | sent | ratio | snapshot | disk size per second | catch-up | puts and p99 before | during the snapshot "
          "| during the catch-up |\n|---" + "|--:" * 9 + "|")
    if options.former:
        measure("former", options.former, options)
    measure("now", LIGHTCONED, options)


if __name__ == "__main__":
    main()
