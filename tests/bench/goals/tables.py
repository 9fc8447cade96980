# SPDX-License-Identifier: Apache-2.0
"""The tables of the client loads in each system, and slices of those loads with their checks."""
import argparse
import itertools
from collections.abc import Callable

from datasets import BALANCE, BANK
from goals import baseline
from goals.commands import expect, output_of, write
from goals.languages import Load, Store, install
from measure import Result
from mongodb import Mongo
from peers import Ours, Postgres

TABLES = {"items": ("v", 1), "accounts": (str(BALANCE), 1), "fresh": ("v", 1), "aged": ("v", 15)}  # every row's value, and its versions
ALL, LEADER, FOLLOWER = "all", "leader", "follower"


def mongo_admin(peer: Mongo, *words: object) -> str:
    return output_of(*install("JavaScript", "mongodb_admin"), peer.url, *words)


def fill(peer: Store, table: str, keys: int) -> None:
    value, versions = TABLES[table]
    if isinstance(peer, Ours):
        baseline.create(peer, table)
        for _ in range(versions):
            write(peer, table, ((b"key-%012d" % number, value.encode()) for number in range(keys)))
    elif isinstance(peer, Postgres):
        peer.sql(f"create table {table} (key text primary key, value text); insert into {table}"
                 f" select 'key-' || lpad(n::text, 12, '0'), '{value}' from generate_series(0, {keys - 1}) n")
        for _ in range(versions - 1):
            peer.sql(f"update {table} set value = value")
        peer.sql(f"analyze {table}")
    else:
        mongo_admin(peer, "fill", table, keys, value)


def balances(peer: Store) -> list[int]:
    if isinstance(peer, Ours):
        return [int(value) for _, value in peer.rows("accounts", b"", b"")]
    text = peer.sql("select value from accounts order by key") if isinstance(peer, Postgres) else mongo_admin(peer, "values", "accounts")
    return [int(value) for value in text.split()]


def leader_first(peer: Ours, keyspace: str) -> list[str]:
    """Returns the nodes' addresses, starting with the leader of the keyspace's first shard."""
    first = peer.cluster.nodes[0]
    leader = peer.cluster.leader_of(peer.cluster.shards(keyspace, first)[0].id, first)
    return [node.rpc for node in sorted(peer.cluster.nodes, key=lambda node: node is not leader)]


def run_through(load: Load, peer: Ours, via: str, turn: int, arguments: argparse.Namespace) -> Result:
    """With ALL, each turn lists another node first. A slice is repeated if the leader has changed, which would falsify its label."""
    while True:
        nodes = leader_first(peer, load.keyspace)
        first = turn % len(nodes)
        given = {ALL: nodes[first:] + nodes[:first], LEADER: nodes[:1], FOLLOWER: nodes[-1:]}[via]
        result = load.run(peer, BANK.size(arguments.keys), arguments.seconds, ",".join(given))
        if leader_first(peer, load.keyspace) == nodes:
            return result


def run_slice(load: Load, peer: Store, arguments: argparse.Namespace, via: str = ALL, turn: int = 0) -> Result:
    keys = BANK.size(arguments.keys)
    before = balances(peer) if load.keyspace == "accounts" else None
    result = run_through(load, peer, via, turn, arguments) if isinstance(peer, Ours) else load.run(peer, keys, arguments.seconds)
    if before is not None:
        after = balances(peer)
        expect(f"accounts and their total in {peer.name} after {load}", (len(after), sum(after)), (keys, keys * BALANCE))
        expect(f"balances changed in {peer.name} after {load}", after != before, True)
    return result


def slices(load: Load, peer: Store, arguments: argparse.Namespace, via: str = ALL) -> Callable[[], Result]:
    """Returns one side of a ratio."""
    turns = itertools.count()
    return lambda: run_slice(load, peer, arguments, via, next(turns))
