#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A ticket shop: no seat is sold twice, no more tickets than there are, and each paid order gets one mail. See README.md.

usage: ticket_shop.py ADDRESS[,ADDRESS...] KEYSPACE reserve|pay ORDER SEAT
       ticket_shop.py ADDRESS[,ADDRESS...] KEYSPACE lapse|view
"""
import hashlib
import json
import sys
import time

import lightcone_pb2 as pb

from client import Client, add, put, ref


def reserve(db: Client, order: bytes, seat: bytes, seconds: float = 60) -> bool:
    """Holds a seat and a ticket. Returns False when the seat is taken, or the tickets are sold out."""
    lapse = pb.Effect(topic="lapse", key=b"hold/" + order, payload=seat, not_before=int((time.time() + seconds) * 1e6) * 4096)
    return bool(db.commit(add(b"tickets", -1, min=pb.MergeBound(value=0)), put(b"seat/" + seat, b"held " + order), pb.Mutation(emit=lapse),
                          when=[pb.Condition(key=b"seat/" + seat, absent=True)]))


def is_held(order: bytes, seat: bytes) -> list[pb.Condition]:
    return [pb.Condition(key=b"seat/" + seat, value_equals=b"held " + order)]


def pay(db: Client, order: bytes, seat: bytes) -> bool:
    """Returns False when the reservation has lapsed. The id comes from the intent, so a repeat is told the first outcome."""
    mail = pb.Effect(topic="mail", key=b"order/" + order, payload=json.dumps({"order": order.decode(), "seat": seat.decode()}).encode())
    return bool(db.commit(put(b"seat/" + seat, b"sold " + order), put(b"order/" + order, seat), pb.Mutation(emit=mail),
                          when=is_held(order, seat), txn_id=hashlib.sha256(b"pay " + order).digest()[:16]))


def lapse(db: Client) -> None:
    """Gives seat and ticket of each reservation back that is still unpaid at its end."""
    def give_back(hold: pb.WaitingEffect) -> None:
        order, seat = hold.effect.key.removeprefix(b"hold/"), hold.effect.payload
        db.commit(pb.Mutation(consume=ref(hold)), pb.Mutation(delete=pb.Delete(key=b"seat/" + seat)), add(b"tickets", 1), when=is_held(order, seat))
    db.subscribe("lapse", give_back)


def view(db: Client) -> None:
    """Prints the seats that are taken, and then each change."""
    stream = db.watch(b"seat/")
    _, start = next(stream)
    for row in db.scan(b"seat/", at=start):
        print(row.key.decode(), row.value.decode(), flush=True)
    for changes, _ in stream:
        for change in changes:
            print(change.key.decode(), "free" if change.deleted else change.value.decode(), flush=True)


if __name__ == "__main__":
    match sys.argv[1:]:
        case [addresses, keyspace, "reserve", order, seat]:
            sys.exit(0 if reserve(Client(addresses, keyspace), order.encode(), seat.encode()) else "taken or sold out")
        case [addresses, keyspace, "pay", order, seat]:
            sys.exit(0 if pay(Client(addresses, keyspace), order.encode(), seat.encode()) else "not reserved")
        case [addresses, keyspace, "lapse" | "view" as job]:
            (lapse if job == "lapse" else view)(Client(addresses, keyspace))
        case _:
            sys.exit(__doc__)
