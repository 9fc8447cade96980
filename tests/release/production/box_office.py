# SPDX-License-Identifier: Apache-2.0
"""The load: buyers of the manual's ticket shop, all but one of them signed in. Any error that the client library passes on fails the test."""
import concurrent.futures
import itertools
import json
import os
import pathlib
import subprocess
import sys
import threading

import ticket_shop
from lightcone import Database, connect
from programs import PATIENCE_S, until
from sign_on import CERTS, TOKEN

TICKETS = 1_000_000
BUYERS = 3
PAUSE_S = 0.1


class BoxOffice:
    def __init__(self, addresses: str, folder: pathlib.Path) -> None:
        self.addresses, self.folder = addresses, folder
        self.numbers = itertools.count()
        self.paid: set[bytes] = set()  # the acknowledged orders; each has the seat of the same name
        self.rounds = [0] * BUYERS
        self.stopping = threading.Event()
        self.pool = concurrent.futures.ThreadPoolExecutor(BUYERS + 1)
        self.jobs: list[concurrent.futures.Future[None]] = []

    def connect(self, keyspace: str, user: str = "root") -> Database:
        return connect(f"lightcone://{self.addresses}/{keyspace}", certs=self.folder / "certs" / user, timeout=PATIENCE_S)

    def sign_in(self, keyspace: str) -> Database:
        return connect(f"lightcone://{self.addresses}/{keyspace}", certs=self.folder / CERTS, token_file=self.folder / TOKEN, timeout=PATIENCE_S)

    def buy(self, buyer: int) -> None:
        with self.sign_in("shop") if buyer > 0 else self.connect("shop", "app") as db:
            while not self.stopping.wait(PAUSE_S):
                number = next(self.numbers)
                order, pays = b"%06d" % number, number % 5 != 0
                assert ticket_shop.reserve(db, order, order, 3600 if pays else 1), f"seat {number} is taken"
                if pays:
                    assert ticket_shop.pay(db, order, order), f"reservation {number} is lost"
                    self.paid.add(order)
                    assert db.get(b"order/" + order) == order, f"order {number} is not visible"
                self.rounds[buyer] += 1

    def release_unpaid_seats(self) -> None:
        environment = {**os.environ, "LIGHTCONE_CERTS": str(self.folder / "certs/app")}
        with subprocess.Popen([sys.executable, ticket_shop.__file__, self.addresses, "shop", "lapse"], env=environment) as worker:
            while not self.stopping.wait(PAUSE_S):
                assert worker.poll() is None, "the consumer has exited"
            worker.terminate()

    def start(self) -> None:
        self.stopping.clear()
        self.jobs = [self.pool.submit(self.release_unpaid_seats), *(self.pool.submit(self.buy, buyer) for buyer in range(BUYERS))]

    def stop(self) -> None:
        self.stopping.set()
        while self.jobs:
            self.jobs.pop().result()

    def advance(self) -> None:
        """Waits until every buyer has begun and finished another order."""
        before = list(self.rounds)

        def advanced() -> bool:
            for job in self.jobs:
                if job.done():
                    job.result()
            return all(now >= then + 2 for now, then in zip(self.rounds, before))
        until("the buyers", advanced)

    def audit(self, keyspace: str, orders: set[bytes]) -> None:
        """Checks that one snapshot contains the orders, and no partial or repeated transaction."""
        with self.connect(keyspace) as db:
            rows = db.transact(lambda txn: dict(txn.scan("")))
        stored = {value for key, value in rows.items() if key.startswith(b"order/")}
        seats = [value.split() for key, value in rows.items() if key.startswith(b"seat/")]
        assert orders <= stored, f"{keyspace} has lost the orders {sorted(orders - stored)}"
        assert stored == {order for state, order in seats if state == b"sold"}, f"the orders and seats of {keyspace} differ"
        assert int(rows[b"tickets"]) + len(seats) == TICKETS, f"{keyspace} has {len(seats)} taken seats and {rows[b'tickets']!r} tickets"

    def wait_for_messages(self) -> None:
        """Waits until every order so far has its email, and every abandoned seat is free again."""
        def mailed() -> set[bytes]:
            lines = (self.folder / "mail.jsonl").read_text().split("\n")[:-1]
            return {json.loads(line)["key"].removeprefix("order/").encode() for line in lines}

        orders = self.paid.copy()
        until("an email for each order", lambda: orders <= mailed())
        with self.connect("shop") as db:
            held = {(key, value) for key, value in db.scan("seat/") if value.startswith(b"held")}
            until("the release of unpaid seats", lambda: all(db.get(key) != value for key, value in held))
