# SPDX-License-Identifier: Apache-2.0
"""What a bulk job with default options and a paced client of another keyspace cost each other, on three nodes."""
import argparse
import time
from collections.abc import Callable, Iterator, Sequence

from datasets import PLAIN
from goals import baseline, documents, indexes
from goals.commands import TIMEOUT_S, cli, expect, output_of
from goals.ratio import Ratio, alternate, median
from goals.rows import Rows, count_rows, generated
from measure import Generator, Result, settle
from peers import KEYS, Ours

PACED = f"load --op=put --outstanding=1 --rate=200 --warmup-ms=200 --seconds={TIMEOUT_S}"
JOBS = ["import", "count", "backup", "restore", "range-delete", "index-build"]
REPEATED = ["count", "backup"]  # would otherwise end too soon for a percentile
WINDOW_MIN_S = 0.1  # for a few puts, however small the job is
ROWS_SHARE, DOCUMENTS_SHARE = 5, 4  # three replicas share the machine
P99_GOAL, RATE_GOAL = 2, 0.6


def repeat(job: Callable[[], object], rows: int, seconds: float) -> Result:
    began, runs = time.monotonic(), 0
    while runs == 0 or time.monotonic() - began < seconds:
        job()
        runs += 1
    return {"runs": runs, "rows_s": runs * rows / (time.monotonic() - began)}


def with_client(peer: Ours, work: Callable[[], Result | None]) -> Result:
    with Generator(PLAIN.command(peer, KEYS, PACED), TIMEOUT_S) as client:
        client.wait_for("begin")
        end, result = time.monotonic() + WINDOW_MIN_S, work() or {}
        time.sleep(max(0, end - time.monotonic()))
        return {**result, **client.stop()}


def rest(peer: Ours, seconds: float) -> None:
    """Keeps earlier work, such as the writeback of the input file, out of the next measurement."""
    output_of("sync", "--file-system", peer.cluster.directory.name)
    settle(peer.pids, 5 * seconds)


def jobs_of(peer: Ours, rows: Rows, paced: bool) -> dict[str, Callable[[], object]]:
    """Alone, the jobs use large commits."""
    backups = f"{peer.cluster.directory.name}/backups"
    return {"import": lambda: cli(peer, "kv", "import", "original", rows.path, *([] if paced else ["--outstanding=4096"])),
            "count": lambda: expect("imported rows", count_rows(peer, "original"), rows.count),
            "backup": lambda: cli(peer, "backup", "create", "original", "--to", backups),
            "restore": lambda: cli(peer, "backup", "restore", backups, "--into=restored", *([] if paced else ["--rate=0"])),
            "range-delete": lambda: cli(peer, "kv", "delete", "original", "--prefix=k"),
            "index-build": lambda: indexes.run_step(peer, "build", rows.count // DOCUMENTS_SHARE)}


def run_jobs(cluster: Ours, rows: Rows, chosen: Sequence[str], seconds: float, paced: bool = True) -> dict[str, Result]:
    """Starts the cluster, so that the jobs meet the same data on each side. Also runs the jobs that the chosen ones need."""
    needed = [name for name in JOBS if name in ("import", *chosen) or (name == "backup" and "restore" in chosen)]
    with cluster as peer:
        peer.create(PLAIN.name, KEYS)
        baseline.create(peer, "original")
        if "index-build" in needed:
            documents.create(peer, "documents", rows.count // DOCUMENTS_SHARE)
            indexes.run_step(peer, "drop", 0)  # installs the client before anything is timed
        rest(peer, seconds)
        results = {"idle": with_client(peer, lambda: time.sleep(2 * seconds))} if paced else {}
        for name in needed:
            def work() -> Result:
                return repeat(jobs_of(peer, rows, paced)[name], rows.count, 2 * seconds if name in REPEATED else 0)
            rest(peer, seconds)
            results[name] = with_client(peer, work) if paced else work()
        results["memory"] = baseline.memory_of(peer)
        expect("remaining rows", count_rows(peer, "original"), 0 if "range-delete" in needed else rows.count)
        if "restore" in needed:
            expect("restored rows", count_rows(peer, "restored"), rows.count)
        if "index-build" in needed:
            indexes.run_step(peer, "check", rows.count // DOCUMENTS_SHARE)
    return results


def column(rounds: list[dict[str, Result]], name: str) -> list[Result]:
    return [results[name] for results in rounds]


def cost_to_a_client(arguments: argparse.Namespace, chosen: Sequence[str]) -> Iterator[Ratio]:
    with generated(max(1, arguments.rows // ROWS_SHARE)) as rows:
        ours, theirs = alternate(lambda: run_jobs(baseline.current(), rows, chosen, arguments.seconds),
                                 lambda: run_jobs(baseline.former(arguments), rows, chosen, arguments.seconds), arguments.rounds)
    for job in chosen:
        title, during = f"Paced put during {job.replace('-', ' ')}: p99", column(ours, job)
        yield Ratio(title, "the idle cluster", during, column(ours, "idle"), P99_GOAL, "p99_us",
                    f"{median(during, 'ops'):.0f} puts, p50 {median(during, 'p50_us') / 1000:.1f} ms")
        yield Ratio(title, baseline.NAME, during, column(theirs, job), P99_GOAL, "p99_us")
    yield baseline.memory_ratio("bulk jobs", column(ours, "memory"), column(theirs, "memory"))


def cost_to_the_job(arguments: argparse.Namespace) -> Iterator[Ratio]:
    chosen = ["import", "backup", "restore"]
    with generated(max(1, arguments.rows // ROWS_SHARE)) as rows:
        paced, alone = alternate(lambda: run_jobs(baseline.current(), rows, chosen, arguments.seconds),
                                 lambda: run_jobs(baseline.current(), rows, chosen, arguments.seconds, paced=False), arguments.rounds)
    for job in chosen:
        yield Ratio(f"{job.capitalize()} beside a paced client, {rows.count:,} rows", "the job alone", column(paced, job), column(alone, job),
                    RATE_GOAL, "rows_s")
