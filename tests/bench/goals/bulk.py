# SPDX-License-Identifier: Apache-2.0
"""Bulk jobs without a rate limit on one node, beside one PostgreSQL. Each round starts new servers."""
import argparse
import contextlib
import pathlib
import time
from collections.abc import Iterator

from goals.commands import cli, expect, output_of
from goals.ratio import Ratio, alternate
from goals.rows import MIDDLE, Rows, count_rows, generated
from measure import Result
from peers import NODE_CACHE_MB, Ours, Postgres

GOALS = {"Import": None, "Count": 0.6, "Export": None, "Backup": 1, "Restore": 1.2, "Range delete": 1}


class Timings:
    def __init__(self, system: str, folder: str, rows: Rows) -> None:
        self.system, self.folder, self.rows = system, pathlib.Path(folder), rows
        self.results: dict[str, Result] = {}

    @contextlib.contextmanager
    def of(self, job: str) -> Iterator[None]:
        """A job lasts until all that it wrote is on disk."""
        output_of("sync", "--file-system", self.folder)
        began = time.monotonic()
        yield
        output_of("sync", "--file-system", self.folder)
        seconds = time.monotonic() - began
        count = self.rows.below_middle if job == "Range delete" else self.rows.count
        self.results[job] = {"seconds": seconds, "ops": count, "ops_s": count / seconds}

    def check(self, imported: int, restored: int, kept: int) -> None:
        count = self.rows.count
        expect(f"rows that {self.system} imported, restored and kept", (imported, restored, kept), (count, count, count - self.rows.below_middle))
        self.rows.check_export(self.folder / "export.csv")


def run_ours(rows: Rows) -> Timings:
    with Ours(empty=True, cache_mb=NODE_CACHE_MB, nodes=1) as peer:
        timings = Timings("Lightcone", peer.cluster.directory.name, rows)
        cli(peer, "keyspace", "create", "original")
        with timings.of("Import"):
            cli(peer, "kv", "import", "original", rows.path)
        with timings.of("Count"):
            imported = count_rows(peer, "original")
        with timings.of("Export"):
            cli(peer, "kv", "export", "original", timings.folder / "export.csv")
        with timings.of("Backup"):
            cli(peer, "backup", "create", "original", "--to", timings.folder / "backup", "--rate=0")
        with timings.of("Restore"):
            cli(peer, "backup", "restore", timings.folder / "backup", "--into=restored", "--rate=0")
        with timings.of("Range delete"):
            cli(peer, "kv", "delete", "original", "--end", MIDDLE)
        timings.check(imported, count_rows(peer, "restored"), count_rows(peer, "original"))
    return timings


def run_postgres(rows: Rows) -> Timings:
    with Postgres() as peer:
        timings = Timings(peer.release(), peer.directory, rows)
        peer.sql("create table original (key text primary key, value text); create table restored (like original)")
        with timings.of("Import"):
            peer.sql(rf"\copy original from '{rows.path}' csv header")
        with timings.of("Count"):
            imported = int(peer.sql("select count(*) from original"))
        with timings.of("Export"):
            peer.sql(r"\copy (select * from original order by key) to export.csv csv header")
        with timings.of("Backup"):
            peer.sql(r"\copy original to backup")
        with timings.of("Restore"):  # the index comes last, as with pg_restore
            peer.sql(r"\copy restored from backup")
            peer.sql("alter table restored add primary key (key)")
        with timings.of("Range delete"):
            peer.sql(f"delete from original where key < '{MIDDLE}'")
        timings.check(imported, int(peer.sql("select count(*) from restored")), int(peer.sql("select count(*) from original")))
    return timings


def beside_postgres(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with generated(arguments.rows) as rows:
        ours, theirs = alternate(lambda: run_ours(rows), lambda: run_postgres(rows), arguments.rounds)
    for job, goal in GOALS.items():
        yield Ratio(f"{job}, {ours[0].results[job]['ops']:,} rows", theirs[0].system, [timings.results[job] for timings in ours],
                    [timings.results[job] for timings in theirs], goal)
