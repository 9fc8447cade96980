#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shopping carts as streams of events, and a projection that counts each article over all carts. See README.md.

usage: cart.py ADDRESS[,ADDRESS...] KEYSPACE change CART ARTICLE AMOUNT
       cart.py ADDRESS[,ADDRESS...] KEYSPACE show CART [TIMESTAMP]
       cart.py ADDRESS[,ADDRESS...] KEYSPACE project
"""
import collections
import json
import sys
import urllib.parse
from typing import Iterable, Iterator

from lightcone import Change, Database, SnapshotTooOld, absent, add, equals, put

from client import open_keyspace, try_commit

EVENTS_MAX = 1000  # per commit of the projection


def stream_of(cart: str) -> bytes:
    return f"cart/{urllib.parse.quote(cart, safe='')}/".encode()


def fold(events: Iterable[bytes]) -> dict[str, int]:
    amounts: dict[str, int] = collections.defaultdict(int)
    for event in map(json.loads, events):
        amounts[event["article"]] += event["amount"]
    return {article: amount for article, amount in amounts.items() if amount}


def load(db: Database, cart: str, at: int = 0) -> tuple[dict[str, int], int]:
    """Returns a cart and its version, now or at a timestamp."""
    events = [event for _, event in db.scan(stream_of(cart), at=at)]
    return fold(events), len(events)


def change(db: Database, cart: str, article: str, amount: int) -> int:
    """Appends an event if the cart is unchanged since it was read. Returns its timestamp, or 0 if the cart has too few items."""
    event = json.dumps({"article": article, "amount": amount}).encode()
    while True:
        articles, version = load(db, cart)
        if articles.get(article, 0) + amount < 0:
            return 0
        key = stream_of(cart) + b"%010d" % version
        if timestamp := try_commit(db, put(key, event), when=[absent(key)]):
            return timestamp


def events_after(db: Database, after: int) -> Iterator[list[Change]]:
    """Yields batches in commit order. Events are never overwritten, so a scan can replace history that has expired."""
    while True:
        try:
            for changes, after in db.watch("cart/", after=after).batches():
                yield changes
        except SnapshotTooOld:
            with db.watch("cart/") as watch:
                now = watch.start()
            missed = [Change(row.key, row.value, row.version) for row in db.scan("cart/", at=now) if row.version > after]
            yield sorted(missed, key=lambda it: it.timestamp)
            after = now


def project(db: Database) -> None:
    """Updates `wanted/ARTICLE` atomically with the checkpoint. Returns if another process advances the checkpoint first."""
    try_commit(db, put("projected", "1"), when=[absent("projected")])
    reached = int(db.get("projected") or 1)
    for changes in events_after(db, reached):
        while changes and reached < changes[-1].timestamp:
            changes = [it for it in changes if it.timestamp > reached]
            goal = changes[:EVENTS_MAX][-1].timestamp
            amounts = fold(it.value for it in changes if it.value and it.timestamp <= goal)
            sums = [add(f"wanted/{article}", amount) for article, amount in amounts.items()]
            if not try_commit(db, put("projected", str(goal)), *sums, when=[equals("projected", str(reached))]):
                return
            reached = goal


if __name__ == "__main__":
    match sys.argv[1:]:
        case [addresses, keyspace, "change", cart, article, amount]:
            print(change(open_keyspace(addresses, keyspace), cart, article, int(amount)) or sys.exit("the cart has too few"))
        case [addresses, keyspace, "show", cart, *at] if len(at) < 2:
            print(json.dumps(load(open_keyspace(addresses, keyspace), cart, *map(int, at))[0]))
        case [addresses, keyspace, "project"]:
            db = open_keyspace(addresses, keyspace)
            while True:
                project(db)
        case _:
            sys.exit(__doc__)
