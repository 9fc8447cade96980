# SPDX-License-Identifier: Apache-2.0
"""Backups from three nodes without a rate limit: of unchanged rows, and of many small shards."""
import argparse
import pathlib
from collections.abc import Iterator, Sequence

from goals import baseline
from goals.commands import TIMEOUT_S, cli, expect, timed, write
from goals.ratio import Ratio, alternate
from goals.rows import generated
from measure import Result, settle
from peers import Ours, pb

UNCHANGED_GOAL, SHARDS_GOAL = 0.6, 0.5
KEYS_PER_SHARD = 50  # of --keys


def back_up(peer: Ours, *options: str) -> Result:
    folder = pathlib.Path(peer.cluster.directory.name)
    return timed(lambda: cli(peer, "backup", "create", "original", "--to", folder / "backups", "--rate=0", *options), folder)


def restore(peer: Ours) -> None:
    cli(peer, "backup", "restore", f"{peer.cluster.directory.name}/backups", "--into=restored", "--rate=0")


def of_unchanged_rows(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with generated(arguments.rows) as rows, baseline.current() as peer:
        baseline.create(peer, "original")
        cli(peer, "kv", "import", "original", rows.path)
        settle(peer.pids, 20 * arguments.seconds)
        back_up(peer)
        sides = alternate(lambda: back_up(peer, "--since=last"), lambda: back_up(peer), arguments.rounds)
        back_up(peer, "--since=last")
        restore(peer)
        export = pathlib.Path(peer.cluster.directory.name, "export.csv")
        cli(peer, "kv", "export", "restored", export)
        rows.check_export(export)
    yield Ratio(f"Incremental backup of {rows.count:,} unchanged rows", "a full backup", *sides, UNCHANGED_GOAL, "time_us")


def of_many_shards(arguments: argparse.Namespace) -> Iterator[Ratio]:
    rows = [(b"key-%012d" % number, b"%d" % number) for number in range(max(2, arguments.keys // KEYS_PER_SHARD))]
    with baseline.current() as ours, baseline.former(arguments) as theirs:
        for peer in ours, theirs:
            request = pb.KeyspaceCreateRequest(name="original", shard_count=len(rows), splits=[key for key, _ in rows[1:]])
            peer.cluster.nodes[0].admin.KeyspaceCreate(request, timeout=TIMEOUT_S)
            peer.cluster.wait_until_whole(120)
            for first in range(0, len(rows), 100):  # a commit has at most 256 shards
                write(peer, "original", rows[first:first + 100])
        sides = alternate(lambda: back_up(ours), lambda: back_up(theirs), arguments.rounds)
        memory = [[baseline.memory_of(peer)] for peer in (ours, theirs)]
        for peer in ours, theirs:
            expect("shards after the backups", len(peer.cluster.shards("original", peer.cluster.nodes[0], limit=len(rows), timeout=60)), len(rows))
        restore(ours)
        expect("the restored rows", list(ours.rows("restored", b"", b"")), rows)
        cli(theirs, "backup", "verify", f"{theirs.cluster.directory.name}/backups")
    yield Ratio(f"Backup of {len(rows):,} shards with a row each", baseline.NAME, *sides, SHARDS_GOAL, "time_us")
    yield baseline.memory_ratio(f"{len(rows):,} shards", *memory)


ROWS = {"unchanged": of_unchanged_rows, "shards": of_many_shards}


def run(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    for row in rows:
        yield from ROWS[row](arguments)
