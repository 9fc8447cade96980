#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A ticket shop: no seat is sold twice, tickets are never oversold, and each paid order gets one email. See README.md.

usage: ticket_shop.py ADDRESS[,ADDRESS...] KEYSPACE reserve ORDER SEAT
       ticket_shop.py ADDRESS[,ADDRESS...] KEYSPACE pay ORDER SEAT [CLERK]
       ticket_shop.py ADDRESS[,ADDRESS...] KEYSPACE lapse|view
"""
import datetime
import hashlib
import json
import sys

from lightcone import Condition, Database, absent, add, consume, delete, emit, equals, put

from client import open_keyspace, try_commit


def reserve(db: Database, order: bytes, seat: bytes, seconds: float = 60) -> bool:
    """Holds a seat and a ticket. Returns False when the seat is taken, or the tickets are sold out."""
    lapse = emit("lapse", b"hold/" + order, seat, not_before=datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds))
    return bool(try_commit(db, add("tickets", -1, min=0), put(b"seat/" + seat, b"held " + order), lapse, when=[absent(b"seat/" + seat)]))


def is_held(order: bytes, seat: bytes) -> list[Condition]:
    return [equals(b"seat/" + seat, b"held " + order)]


def pay(db: Database, order: bytes, seat: bytes, clerk: str = "") -> bool:
    """Returns False when the reservation has lapsed. The transaction ID derives from the order, so retries are idempotent."""
    mail = emit("mail", b"order/" + order, json.dumps({"order": order.decode(), "seat": seat.decode()}))
    return bool(try_commit(db, put(b"seat/" + seat, b"sold " + order), put(b"order/" + order, seat), mail,
                           when=is_held(order, seat), txn_id=hashlib.sha256(b"pay " + order).digest()[:16], note=clerk))


def lapse(db: Database) -> None:
    """Releases the seat and ticket of each reservation that expires unpaid."""
    for hold in db.consume("lapse"):
        order, seat = hold.key.removeprefix(b"hold/"), hold.payload
        try_commit(db, consume(hold), delete(b"seat/" + seat), add("tickets", 1), when=is_held(order, seat))
        hold.done()


def view(db: Database) -> None:
    """Prints the seats that are taken, and then each change."""
    changes = db.watch("seat/")
    for key, value in db.scan("seat/", at=changes.start()):
        print(key.decode(), value.decode(), flush=True)
    for change in changes:
        print(change.key.decode(), "free" if change.value is None else change.value.decode(), flush=True)


if __name__ == "__main__":
    match sys.argv[1:]:
        case [addresses, keyspace, "reserve", order, seat]:
            sys.exit(0 if reserve(open_keyspace(addresses, keyspace), order.encode(), seat.encode()) else "taken or sold out")
        case [addresses, keyspace, "pay", order, seat, *clerk] if len(clerk) <= 1:
            sys.exit(0 if pay(open_keyspace(addresses, keyspace), order.encode(), seat.encode(), *clerk) else "not reserved")
        case [addresses, keyspace, "lapse" | "view" as job]:
            (lapse if job == "lapse" else view)(open_keyspace(addresses, keyspace))
        case _:
            sys.exit(__doc__)
