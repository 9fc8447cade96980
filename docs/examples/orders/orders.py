#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An orders service on $LIGHTCONE_URL.

usage: orders.py setup | join NAME EMAIL | place REQUEST EMAIL CENTS | history EMAIL | waiting | work
"""
import contextlib
import datetime
import json
import sys
import uuid
from typing import Any

import lightcone

DAY = 86400


class Shop:
    def __init__(self, db: lightcone.Database) -> None:
        self.db, self.customers, self.orders = db, db.collection("customers"), db.collection("orders")

    def setup(self) -> None:
        self.db.create_keyspace()
        self.db.create_topic("shipments", deliveries_max=5)
        self.customers.create_index("email", {"email": "string"}, unique=True)
        self.orders.create_index("customer", {"customer": "string", "placed": "time"})
        self.orders.create_index("status", {"status": "string", "placed": "time"})

    def join(self, name: str, email: str) -> None:
        """Raises Duplicate if the email is taken."""
        self.customers.insert(str(uuid.uuid4()), {"name": name, "email": email})

    def place(self, request: str, email: str, cents: int | str) -> str:
        """Returns the order's ID. A retry with the same `request` returns the same one."""
        def place(txn: lightcone.Transaction) -> str:
            if earlier := txn.get(("request", request)):
                return earlier.decode()
            if not (found := self.customers.within(txn).find("email", email)):
                raise LookupError(f"no customer has the email {email}")
            order, now = str(uuid.uuid4()), datetime.datetime.now(datetime.timezone.utc).isoformat()
            self.orders.within(txn).insert(order, {"customer": found[0].key, "cents": int(cents), "status": "placed", "placed": now})
            txn.put(("request", request), order, ttl=DAY)
            txn.emit("shipments", order)
            return order
        return self.db.transact(place)

    def history(self, email: str) -> list[dict[str, Any]]:
        """Returns a customer's latest orders, newest first."""
        return [order.value for customer in self.customers.find("email", email)
                for order in self.orders.find("customer", customer.key, reverse=True, limit=20)]

    def waiting(self) -> list[str]:
        """Returns the orders that have waited longest."""
        return [order.key for order in self.orders.find("status", "placed", limit=20)]

    def ship(self, message: lightcone.Effect) -> None:
        """A message can arrive twice, so the order's status decides."""
        def ship(txn: lightcone.Transaction) -> None:
            order = self.orders.within(txn).update(message.key.decode(), {"status": "shipped"}, if_fields={"status": "placed"})
            txn.add("revenue", order["cents"])
        with contextlib.suppress(lightcone.ConditionFailed):
            self.db.transact(ship)

    def work(self) -> None:
        self.db.work("shipments", self.ship, concurrency=4)


if __name__ == "__main__":
    command, *arguments = sys.argv[1:] or [""]
    if {"setup": 0, "join": 2, "place": 3, "history": 1, "waiting": 0, "work": 0}.get(command) != len(arguments):
        sys.exit(__doc__)
    try:
        with lightcone.connect() as database:
            if (result := getattr(Shop(database), command)(*arguments)) is not None:
                print(json.dumps(result))
    except (lightcone.LightconeError, LookupError, ValueError) as error:
        sys.exit(str(error))
