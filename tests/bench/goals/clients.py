# SPDX-License-Identifier: Apache-2.0
"""The client libraries on one node: beside PostgreSQL's drivers, beside the C library, and beside themselves without batching."""
import argparse
import dataclasses
import itertools
from collections.abc import Iterator

from datasets import BALANCE, BANK
from goals.commands import cli, expect
from goals.languages import Load
from goals.ratio import Ratio, alternate, median
from measure import Result
from peers import NODE_CACHE_MB, Ours, Postgres

TABLES = {"items": "v", "accounts": str(BALANCE)}  # with the initial value of every row
# `scan` returns row objects, and `scan_pages` the same 100 rows as plain pairs. PostgreSQL runs one query for both.
# The order matters: a scan passes the old versions that all earlier puts have left.
GOALS: dict[tuple[str, int], dict[str, float | None]] = {
    ("Python", 1): {"get": None, "put": None, "transfer": 0.6, "scan": None, "scan_pages": 0.5},
    ("asyncio", 64): {"get": 2.5, "put": 2.5},
    ("JavaScript", 64): {"get": 1.5, "put": 1.5, "transfer": 1.5, "scan": None, "scan_pages": 0.7},
}
GO_GOAL = 0.7
LONE_GOAL = 0.95  # no slower, with an allowance for noise


def fill(peer: Ours | Postgres, keys: int) -> None:
    for table, value in TABLES.items():
        if isinstance(peer, Ours):
            peer.create(table, keys, shards=1)
            cli(peer, "kv", "import", table, "-", stdin="key,value\n" + "".join(f"key-{number:012},{value}\n" for number in range(keys)))
        else:
            peer.sql(f"create table {table} (key text primary key, value text); insert into {table}"
                     f" select 'key-' || lpad(n::text, 12, '0'), '{value}' from generate_series(0, {keys - 1}) n; analyze {table}")


def balances(peer: Ours | Postgres) -> list[int]:
    if isinstance(peer, Ours):
        return [int(value) for _, value in peer.rows("accounts", b"", b"")]
    return [int(value) for value in peer.sql("select value from accounts order by key").split()]


def run_slice(load: Load, peer: Ours | Postgres, arguments: argparse.Namespace) -> Result:
    keys = BANK.size(arguments.keys)
    if load.operation != "transfer":
        return load.run(peer, keys, arguments.seconds)
    before, result, after = balances(peer), load.run(peer, keys, arguments.seconds), balances(peer)
    expect(f"accounts and their total in {peer.name} after {load}", (len(after), sum(after)), (keys, keys * BALANCE))
    expect(f"balances changed in {peer.name} after {load}", after != before, True)
    return result


def compare(ours: tuple[Load, Ours], theirs: tuple[Load, Ours | Postgres], versus: str, goal: float | None, arguments: argparse.Namespace) -> Ratio:
    sides = alternate(lambda: run_slice(*ours, arguments), lambda: run_slice(*theirs, arguments), arguments.rounds)
    cpu = " and ".join(f"{median(side, 'client_cpu_us_per_op'):.0f}" for side in sides)
    return Ratio(str(ours[0]), versus, *sides, goal, note=f"client CPU {cpu} us")


def beside_postgres(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with Ours(empty=True, cache_mb=NODE_CACHE_MB, nodes=1) as peer, Postgres() as postgres:
        for each in (peer, postgres):
            fill(each, BANK.size(arguments.keys))
        for (language, outstanding), goals in GOALS.items():
            for operation, goal in goals.items():
                load = Load(language, operation, outstanding)
                yield compare((load, peer), (load, postgres), postgres.release(), goal, arguments)


def go_beside_c(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with Ours(empty=True, cache_mb=NODE_CACHE_MB, nodes=1) as peer:
        fill(peer, BANK.size(arguments.keys))
        for operation in ("get", "put"):
            yield compare((Load("Go", operation, 64), peer), (Load("C", operation, 64), peer), "the C library", GO_GOAL, arguments)


def lone_calls(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with Ours(empty=True, cache_mb=NODE_CACHE_MB, nodes=1) as peer:
        fill(peer, BANK.size(arguments.keys))
        for language, operation in itertools.product(("JavaScript", "asyncio", "Python", "Go", "C"), ("get", "put")):
            load = Load(language, operation, 1)
            yield compare((load, peer), (dataclasses.replace(load, batch="never"), peer), "without batching", LONE_GOAL, arguments)
