#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An auction with bidders in several regions and exactly one winner. See README.md.

usage: auction.py ADDRESS[,ADDRESS...] KEYSPACE open LOT SECONDS
       auction.py ADDRESS[,ADDRESS...] KEYSPACE bid LOT BIDDER AMOUNT
       auction.py ADDRESS[,ADDRESS...] KEYSPACE show LOT
       auction.py ADDRESS[,ADDRESS...] KEYSPACE auctioneer
"""
import datetime
import json
import sys

from lightcone import Database, Transaction, absent, emit, put

from client import open_keyspace, try_commit


def open_lot(db: Database, lot: str, seconds: float) -> bool:
    """Opens a lot and schedules its closing. Returns False if the lot exists."""
    key, end = f"lot/{lot}", datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)
    state = {"open": True, "bidder": None, "amount": 0}
    db.create_topic("closings")
    return bool(try_commit(db, put(key, json.dumps(state)), emit("closings", key, "", not_before=end), when=[absent(key)]))


def bid(txn: Transaction, lot: str, bidder: str, amount: int) -> str:
    # The lock makes bidders queue. Without it, nearby bids would keep invalidating a distant bidder's read.
    value, earlier = txn.get_many([f"lot/{lot}", f"bid/{lot}/{amount}"], for_update=True)
    if value is None:
        return "no such lot"
    if earlier == bidder.encode():  # The bidder missed the response, and is retrying.
        return "accepted"
    state = json.loads(value)
    if not state["open"]:
        return "closed"
    if amount <= state["amount"]:
        return "too low"
    txn.put(f"lot/{lot}", json.dumps(state | {"bidder": bidder, "amount": amount}))
    txn.put(f"bid/{lot}/{amount}", bidder)
    return "accepted"


def close(txn: Transaction, key: bytes) -> None:
    """Closes a lot and charges the winner. Does nothing the second time."""
    state = json.loads(txn.get(key, for_update=True) or "{}")
    if state.get("open"):
        txn.put(key, json.dumps(state | {"open": False}))
        if state["amount"]:
            txn.add(f"owed/{state['bidder']}", state["amount"])


if __name__ == "__main__":
    match sys.argv[1:]:
        case [addresses, keyspace, "open", lot, seconds] if seconds.isdecimal():
            sys.exit(0 if open_lot(open_keyspace(addresses, keyspace), lot, int(seconds)) else "the lot exists")
        case [addresses, keyspace, "bid", lot, bidder, amount] if amount.isdecimal():
            if int(amount) > 10**9 or len(bidder) > 100:  # Closing must be able to charge any accepted bid.
                sys.exit("the amount is limited to one billion, and the name to 100 characters")
            print(outcome := open_keyspace(addresses, keyspace).transact(lambda txn: bid(txn, lot, bidder, int(amount))))
            sys.exit(outcome != "accepted")
        case [addresses, keyspace, "show", lot]:
            print((open_keyspace(addresses, keyspace).get(f"lot/{lot}", consistency="any") or sys.exit("no such lot")).decode())
        case [addresses, keyspace, "auctioneer"]:
            db = open_keyspace(addresses, keyspace)
            db.create_topic("closings")
            db.work("closings", lambda message: db.transact(lambda txn: close(txn, message.key)))
        case _:
            sys.exit(__doc__)
