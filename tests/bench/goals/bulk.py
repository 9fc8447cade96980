# SPDX-License-Identifier: Apache-2.0
"""Bulk jobs without a rate limit on one node, beside one PostgreSQL. Each round starts new servers."""
import argparse
import pathlib
from collections.abc import Callable, Iterator, Sequence

from goals import baseline
from goals.commands import cli, expect, timed
from goals.ratio import Ratio, alternate
from goals.rows import MIDDLE, Rows, count_rows, generated
from measure import Result, settle
from peers import Postgres

GOALS = {"import": None, "count": 0.7, "export": None, "backup": 1, "restore": 1.2, "range-delete": 1}
SETTLE_S = 60
Jobs = dict[str, Callable[[], object]]


def run_jobs(jobs: Jobs, chosen: Sequence[str], count: Callable[[str], int], rows: Rows, folder: pathlib.Path) -> dict[str, Result]:
    """Also runs the jobs that the chosen ones need, and checks all results. The untimed job `settle` precedes each of them."""
    needed = {"import", *chosen, *(["backup"] if "restore" in chosen else []), *(["restore"] if "backup" in chosen else [])}
    jobs = {**jobs, "count": lambda: expect("imported rows", count("original"), rows.count)}
    results = {}
    for name in (name for name in GOALS if name in needed):
        jobs["settle"]()
        results[name] = timed(jobs[name], folder, rows.below_middle if name == "range-delete" else rows.count)
    expect("remaining rows", count("original"), rows.count - (rows.below_middle if "range-delete" in needed else 0))
    if "restore" in needed:
        expect("restored rows", count("restored"), rows.count)
    if "export" in needed:
        rows.check_export(folder / "export.csv")
    return results


def run_ours(rows: Rows, chosen: Sequence[str]) -> dict[str, Result]:
    with baseline.current(nodes=1) as peer:
        folder = pathlib.Path(peer.cluster.directory.name)
        baseline.create(peer, "original")
        jobs: Jobs = {
            "settle": lambda: settle(peer.pids, SETTLE_S),
            "import": lambda: cli(peer, "kv", "import", "original", rows.path),
            "export": lambda: cli(peer, "kv", "export", "original", folder / "export.csv"),
            "backup": lambda: cli(peer, "backup", "create", "original", "--to", folder / "backup", "--rate=0"),
            "restore": lambda: cli(peer, "backup", "restore", folder / "backup", "--into=restored", "--rate=0"),
            "range-delete": lambda: cli(peer, "kv", "delete", "original", "--end", MIDDLE),
        }
        return run_jobs(jobs, chosen, lambda keyspace: count_rows(peer, keyspace), rows, folder)


def run_postgres(rows: Rows, chosen: Sequence[str]) -> dict[str, Result]:
    with Postgres() as peer:
        peer.sql("create table original (key text primary key, value text); create table restored (like original)")
        jobs: Jobs = {
            # Otherwise it would depend on the earlier jobs whether a delete logs whole pages, which takes ten times the bytes.
            "settle": lambda: peer.sql("checkpoint"),
            "import": lambda: peer.sql(rf"\copy original from '{rows.path}' csv header"),
            "export": lambda: peer.sql(r"\copy (select * from original order by key) to export.csv csv header"),
            "backup": lambda: peer.sql(r"\copy original to backup"),
            # The index comes last, as with pg_restore.
            "restore": lambda: (peer.sql(r"\copy restored from backup"), peer.sql("alter table restored add primary key (key)")),
            "range-delete": lambda: peer.sql(f"delete from original where key < '{MIDDLE}'"),
        }
        results = run_jobs(jobs, chosen, lambda table: int(peer.sql(f"select count(*) from {table}")), rows, pathlib.Path(peer.directory))
        return {name: {**result, "release": peer.release()} for name, result in results.items()}


def beside_postgres(arguments: argparse.Namespace, chosen: Sequence[str]) -> Iterator[Ratio]:
    with generated(arguments.rows) as rows:
        ours, theirs = alternate(lambda: run_ours(rows, chosen), lambda: run_postgres(rows, chosen), arguments.rounds)
    for job in chosen:
        yield Ratio(f"{job.replace('-', ' ').capitalize()}, {ours[0][job]['ops']:,} rows", theirs[0][job]["release"],
                    [results[job] for results in ours], [results[job] for results in theirs], GOALS[job])
