# SPDX-License-Identifier: Apache-2.0
"""What a bulk job with default options and a paced client of another keyspace cost each other, on three nodes."""
import argparse
import time
from collections.abc import Callable, Iterator

from datasets import PLAIN
from goals.commands import TIMEOUT_S, cli, expect, output_of
from goals.ratio import Ratio, alternate, median
from goals.rows import Rows, count_rows, generated
from measure import Generator, Result, settle
from peers import KEYS, NODE_CACHE_MB, Ours

PACED = f"load --op=put --outstanding=1 --rate=100 --warmup-ms=200 --seconds={TIMEOUT_S}"
P99_GOAL, RATE_GOAL = 5, 0.6


def repeat(job: Callable[[int], object], rows: int, seconds: float) -> Result:
    """Repeats a job that is shorter than `seconds`, which would leave too few puts for a percentile."""
    began, runs = time.monotonic(), 0
    while runs == 0 or time.monotonic() - began < seconds:
        job(runs)
        runs += 1
    return {"runs": runs, "rows_s": runs * rows / (time.monotonic() - began)}


def with_client(peer: Ours, work: Callable[[], Result | None]) -> Result:
    with Generator(PLAIN.command(peer, KEYS, PACED), TIMEOUT_S) as client:
        client.wait_for("begin")
        return {**(work() or {}), **client.stop()}


def rest(peer: Ours, seconds: float) -> None:
    """Keeps earlier work, such as the writeback of the input file, out of the next measurement."""
    output_of("sync", "--file-system", peer.cluster.directory.name)
    settle(peer.pids, 5 * seconds)


def run_jobs(rows: Rows, seconds: float, paced: bool) -> dict[str, Result]:
    """Starts a new cluster, so that the jobs meet the same data with and without the client. Alone, they use large commits."""
    with Ours(empty=True, cache_mb=NODE_CACHE_MB) as peer:
        peer.create(PLAIN.name, KEYS)
        cli(peer, "keyspace", "create", "original")
        backups = f"{peer.cluster.directory.name}/backups"
        jobs = {"import": lambda run: cli(peer, "kv", "import", "original", rows.path, "--replace", *([] if paced else ["--outstanding=4096"])),
                "backup": lambda run: cli(peer, "backup", "create", "original", "--to", backups),
                "restore": lambda run: cli(peer, "backup", "restore", backups, f"--into=restored{run}", *([] if paced else ["--rate=0"]))}
        rest(peer, seconds)
        results = {"idle": with_client(peer, lambda: time.sleep(3 * seconds))} if paced else {}
        for name, job in jobs.items():
            rest(peer, seconds)
            results[name] = with_client(peer, lambda: repeat(job, rows.count, 2 * seconds)) if paced else repeat(job, rows.count, 2 * seconds)
        expect("rows after import, backup and restore", count_rows(peer, "restored0"), rows.count)
    return results


def beside_a_client(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with generated(max(1, arguments.rows // 3)) as rows:  # three replicas share the machine
        paced, alone = alternate(lambda: run_jobs(rows, arguments.seconds, True), lambda: run_jobs(rows, arguments.seconds, False), arguments.rounds)
    for job in alone[0]:
        during = [results[job] for results in paced]
        yield Ratio(f"Paced put during {job}: p99", "the idle cluster", during, [results["idle"] for results in paced], P99_GOAL, "p99_us",
                    f"{median(during, 'ops'):.0f} puts, p50 {median(during, 'p50_us') / 1000:.1f} ms")
        yield Ratio(f"{job.capitalize()} beside it, {rows.count:,} rows", "the job alone", during, [results[job] for results in alone], RATE_GOAL,
                    "rows_s")
