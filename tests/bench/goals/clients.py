# SPDX-License-Identifier: Apache-2.0
"""The client libraries through each kind of node: beside the drivers of PostgreSQL and MongoDB, and beside themselves."""
import argparse
import itertools
from collections.abc import Iterator, Sequence

from datasets import BALANCE, BANK
from goals import baseline
from goals.commands import TIMEOUT_S, expect
from goals.languages import Load, Store
from goals.ratio import Ratio, alternate, median, rotate
from goals.tables import ALL, FOLLOWER, LEADER, balances, fill, leader_first, mongo_admin, slices
from measure import Result
from mongodb import Mongo
from peers import Ours, Postgres

Rows = dict[str, tuple[Load, float | None]]
LANGUAGES = {"js": "JavaScript", "python": "Python", "asyncio": "asyncio", "go": "Go", "c": "C"}
# `scan` returns row objects, and `scan_pages` the same 100 rows as plain pairs. PostgreSQL runs one query for both.
POSTGRES: Rows = {
    "js-scan": (Load("JavaScript", "scan", 64), 0.7),
    "js-scan-pages": (Load("JavaScript", "scan_pages", 64), 0.7),
    "python-scan": (Load("Python", "scan", 1), None),
    "python-scan-pages": (Load("Python", "scan_pages", 1), 0.5),
    "js-scan-aged": (Load("JavaScript", "scan", 64, table="aged"), 0.45),
    **{f"python-{operation}": (Load("Python", operation, 1), 0.6) for operation in ("get", "put", "transfer")},
    **{f"asyncio-{operation}": (Load("asyncio", operation, 64), 2.5) for operation in ("get", "put")},
    **{f"js-{operation}": (Load("JavaScript", operation, 64), 1.5) for operation in ("get", "put", "transfer")},
}
MONGO: Rows = {name: (Load("JavaScript", name.replace("-", "_"), 64), goal)
               for name, goal in {"get": 10, "put": 18, "transfer": 8, "hot-transfer": 7}.items()}
LOCKS: Rows = {"one-node": (Load("JavaScript", "lock", 200), 0.8), "all-nodes": (Load("JavaScript", "lock_spread", 200), None)}
MEMORY_CALLS = {"get": 0.5, "put": 0.5, "scan": 0.02, "transfer": 0.05, "hot_transfer": 0.01, "lock": 0.002}  # per key of --keys
FOLLOWER_GOAL, GO_GOAL = 0.8, 0.7
LONE_GOAL = 0.95  # no slower, with an allowance for noise


def ratio_of(title: str, versus: str, ours: list[Result], theirs: list[Result], goal: float | None) -> Ratio:
    cpu = " and ".join(f"{median(side, 'client_cpu_us_per_op'):.0f}" for side in (ours, theirs))
    return Ratio(title, versus, ours, theirs, goal, note=f"client CPU {cpu} us")


def with_tables(table: Rows, rows: Sequence[str], peers: Sequence[Store], keys: int) -> Iterator[tuple[Load, float | None]]:
    """Yields the chosen rows, and fills each table just before its first use."""
    filled = set()
    for load, goal in (table[row] for row in rows):
        for peer in peers if load.keyspace not in filled else []:
            fill(peer, load.keyspace, BANK.size(keys))
        filled.add(load.keyspace)
        yield load, goal


def beside_postgres(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    """The goals are for one node, because PostgreSQL has no replicas either."""
    with baseline.current(nodes=1) as single, baseline.current() as peer, Postgres() as postgres:
        for load, goal in with_tables(POSTGRES, rows, [single, peer, postgres], arguments.keys):
            one, three, follower, theirs = rotate([slices(load, single, arguments), slices(load, peer, arguments),
                                                   slices(load, peer, arguments, FOLLOWER), slices(load, postgres, arguments)], arguments.rounds)
            yield ratio_of(f"{load}; one node", postgres.release(), one, theirs, goal)
            yield ratio_of(f"{load}; three nodes", postgres.release(), three, theirs, None)
            yield ratio_of(f"{load}; a follower", postgres.release(), follower, theirs, None)


def beside_mongo(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    with baseline.current() as peer, Mongo() as mongo:
        mongo_admin(mongo, "initiate")
        for load, goal in with_tables(MONGO, rows, [peer, mongo], arguments.keys):
            three, follower, theirs = rotate([slices(load, peer, arguments), slices(load, peer, arguments, FOLLOWER),
                                              slices(load, mongo, arguments)], arguments.rounds)
            yield ratio_of(f"{load}; three nodes", mongo.release(), three, theirs, goal)
            yield ratio_of(f"{load}; a follower", mongo.release(), follower, theirs, None)


def through_a_follower(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    table: Rows = {row: (Load(LANGUAGES[row], "transfer", 1), FOLLOWER_GOAL) for row in rows}
    with baseline.current() as peer:
        for load, goal in with_tables(table, rows, [peer], arguments.keys):
            sides = alternate(slices(load, peer, arguments, FOLLOWER), slices(load, peer, arguments, LEADER), arguments.rounds)
            yield ratio_of(f"{load}; a follower", "the leader", *sides, goal)


def with_waiters(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    with baseline.current() as peer:
        for load, goal in with_tables(LOCKS, rows, [peer], arguments.keys):
            alone = Load("JavaScript", "lock", 1)
            yield ratio_of(str(load), "an uncontended lock", *alternate(slices(load, peer, arguments), slices(alone, peer, arguments),
                                                                        arguments.rounds), goal)


def go_beside_c(arguments: argparse.Namespace) -> Iterator[Ratio]:
    """Only C finds the leader by itself, so the goal is for a Go client that is given the leader."""
    with baseline.current() as peer:
        fill(peer, "items", BANK.size(arguments.keys))
        for operation, via in itertools.product(("get", "put"), (LEADER, ALL, FOLLOWER)):
            go, c = (Load(language, operation, 64) for language in ("Go", "C"))
            sides = alternate(slices(go, peer, arguments, via), slices(c, peer, arguments, via), arguments.rounds)
            yield ratio_of(f"{go}; {'three nodes' if via == ALL else f'the {via}'}", "the C library", *sides, GO_GOAL if via == LEADER else None)


def lone_calls(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with baseline.current() as peer:
        fill(peer, "items", BANK.size(arguments.keys))
        for language, operation in itertools.product(LANGUAGES.values(), ("get", "put")):
            load, unbatched = Load(language, operation, 1), Load(language, operation, 1, batch="never")
            yield ratio_of(str(load), "without batching", *alternate(slices(load, peer, arguments), slices(unbatched, peer, arguments),
                                                                     arguments.rounds), LONE_GOAL)


def memory_after_calls(cluster: Ours, keys: int) -> Result:
    """Makes a fixed number of calls, because a faster release would otherwise write more."""
    with cluster as peer:
        for table in ("items", "fresh", "accounts"):
            fill(peer, table, BANK.size(keys))
        for operation, share in MEMORY_CALLS.items():
            load = Load("JavaScript", operation, 20 if operation == "lock" else 64, calls=max(1, round(share * keys)))
            load.run(peer, BANK.size(keys), TIMEOUT_S, leader_first(peer, load.keyspace)[0])
        expect("the total of the accounts", sum(balances(peer)), BANK.size(keys) * BALANCE)
        return baseline.memory_of(peer)


def memory_under_load(arguments: argparse.Namespace) -> Iterator[Ratio]:
    yield baseline.memory_ratio("client calls", *alternate(lambda: memory_after_calls(baseline.current(), arguments.keys),
                                                           lambda: memory_after_calls(baseline.former(arguments), arguments.keys), arguments.rounds))
