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
from typing import Iterable

import lightcone_pb2 as pb

from client import Client, add, put

EVENTS_MAX = 1000  # of one commit of the projection


def stream_of(cart: str) -> bytes:
    return f"cart/{urllib.parse.quote(cart, safe='')}/".encode()


def fold(events: Iterable[pb.ScanRow | pb.Change]) -> dict[str, int]:
    amounts: dict[str, int] = collections.defaultdict(int)
    for event in (json.loads(row.value) for row in events):
        amounts[event["article"]] += event["amount"]
    return {article: amount for article, amount in amounts.items() if amount}


def load(db: Client, cart: str, at: int = 0) -> tuple[dict[str, int], int]:
    """Returns a cart and its version, now or at a timestamp."""
    events = db.scan(stream_of(cart), at)
    return fold(events), len(events)


def change(db: Client, cart: str, article: str, amount: int) -> int:
    """Appends an event at the version that it was decided on. Returns its timestamp, or 0 if the cart has too few to take out."""
    event = json.dumps({"article": article, "amount": amount}).encode()
    while True:
        articles, version = load(db, cart)
        if articles.get(article, 0) + amount < 0:
            return 0
        key = stream_of(cart) + b"%010d" % version
        if timestamp := db.commit(put(key, event), when=[pb.Condition(key=key, absent=True)]):
            return timestamp


def project(db: Client) -> None:
    """Keeps `wanted/ARTICLE`, and in the same commits the timestamp that it has reached. Returns when another process was faster."""
    db.commit(put(b"projected", b"1"), when=[pb.Condition(key=b"projected", absent=True)])
    reached = int(db.get(b"projected"))
    for changes, _ in db.watch(b"cart/", after=reached):
        while changes and reached < changes[-1].timestamp:
            changes = [it for it in changes if it.timestamp > reached]
            goal = changes[:EVENTS_MAX][-1].timestamp
            sums = [add(b"wanted/" + article.encode(), amount) for article, amount in fold(it for it in changes if it.timestamp <= goal).items()]
            if not db.commit(put(b"projected", b"%d" % goal), *sums, when=[pb.Condition(key=b"projected", value_equals=b"%d" % reached)]):
                return
            reached = goal


if __name__ == "__main__":
    match sys.argv[1:]:
        case [addresses, keyspace, "change", cart, article, amount]:
            print(change(Client(addresses, keyspace), cart, article, int(amount)) or sys.exit("the cart has too few"))
        case [addresses, keyspace, "show", cart, *at] if len(at) < 2:
            print(json.dumps(load(Client(addresses, keyspace), cart, *map(int, at))[0]))
        case [addresses, keyspace, "project"]:
            while True:
                project(Client(addresses, keyspace))
        case _:
            sys.exit(__doc__)
