#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A saga: a trip gets a flight, a hotel and a car, or its bookings are canceled in reverse order. See README.md.

usage: saga.py ADDRESS[,ADDRESS...] KEYSPACE start TRIP
       saga.py ADDRESS[,ADDRESS...] KEYSPACE work
"""
import sys

from lightcone import Database, Effect, absent, add, consume, emit, equals, put

from client import open_keyspace, try_commit

SERVICES = ("flights", "hotels", "cars")  # Each has its own keyspace, so no transaction can span two of them.
NEXT = {  # step: {its result: the next step, or the outcome}
    "book flights": {"booked": "book hotels", "refused": "canceled"},
    "book hotels": {"booked": "book cars", "refused": "cancel flights"},
    "book cars": {"booked": "confirmed", "refused": "cancel hotels"},
    "cancel hotels": {"canceled": "cancel flights"},
    "cancel flights": {"canceled": "canceled"},
}


def call(service: Database, action: str, trip: bytes) -> str:
    """Stands in for a service's API. It remembers refusals and cancellations too, so that a late duplicate books nothing."""
    if action == "cancel":
        try_commit(service, put(trip, "canceled"), add("free", 1), when=[equals(trip, "booked")])
    elif not try_commit(service, put(trip, "booked"), add("free", -1, min=0), when=[absent(trip)]):
        try_commit(service, put(trip, "refused"), when=[absent(trip)])
    return (service.get(trip) or b"").decode()


def start(db: Database, name: str) -> None:
    trip = f"trip/{name}"
    try_commit(db, put(trip, "book flights"), emit("steps", trip, "book flights"), when=[absent(trip)])


def advance(db: Database, services: dict[str, Database], message: Effect) -> None:
    """Runs one step, and atomically replaces its message with the next. The commit fails if another worker was faster."""
    trip, step = message.key, message.payload.decode()
    action, service = step.split()
    result = call(services[service], action, trip)
    if (action, result) == ("book", "canceled"):  # This worker stalled while others rolled the trip back.
        return
    state = NEXT[step][result]
    successor = [emit("steps", trip, state)] if state in NEXT else []
    try_commit(db, consume(message), put(trip, state), *successor, when=[])


if __name__ == "__main__":
    match sys.argv[1:]:
        case [addresses, keyspace, "start", name]:
            start(open_keyspace(addresses, keyspace), name)
        case [addresses, keyspace, "work"]:
            db, services = open_keyspace(addresses, keyspace), {name: open_keyspace(addresses, name) for name in SERVICES}
            db.work("steps", lambda message: advance(db, services, message), concurrency=4)
        case _:
            sys.exit(__doc__)
