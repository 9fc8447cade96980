#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The ticket shop and the cart of docs/examples while their parts are killed and frozen. LIGHTCONE_SHOP_SECONDS sets how long the shop runs."""
import base64
import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import signal
import sqlite3
import subprocess
import sys
import threading
import time
import unittest

from cluster import free_ports, wait
from topic_case import EXAMPLES, TopicCase

import cart
import ticket_shop as shop
from lightcone import SnapshotTooOld, add

SECONDS = int(os.environ.get("LIGHTCONE_SHOP_SECONDS", 60))
TICKETS = 10**6


class Part:
    """A process that is struck as a node is."""

    def __init__(self, begin):
        self.begin = begin
        self.start()

    def start(self):
        self.process = self.begin()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)


def strike(parts, stop):
    """Kills and freezes each of the parts in turn, so none is spared. Returns how often."""
    blows = [(part, *pair) for part in parts for pair in ((part.kill, part.start), (part.pause, part.resume))]
    random.shuffle(blows)
    for count, (part, harm, heal) in enumerate(itertools.cycle(blows)):
        if stop.wait(random.uniform(1.5, 4)):
            return count
        assert part.process.poll() is None, f"ended by itself with {part.process.returncode}: {part.process.args}"
        harm()
        time.sleep(random.uniform(0, 1 if harm == part.kill else 4))
        heal()


class ExamplesTest(TopicCase):
    splits = [b"cart/1", b"seat/5"]

    def storm(self, seconds, user, *groups):
        """Runs four users while the nodes and each group of parts are struck. Returns what the users yield, and the number of blows."""
        stop = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            users = [pool.submit(list, user(self.client(), stop)) for _ in range(4)]
            strikers = [pool.submit(strike, group, stop) for group in (self.cluster.nodes, *groups)]
            concurrent.futures.wait(users + strikers, seconds, concurrent.futures.FIRST_EXCEPTION)
            stop.set()
        blows = sum(striker.result() for striker in strikers)
        self.cluster.wait_until_whole()
        return [item for one in users for item in one.result()], blows

    def rows(self, database, query):
        with contextlib.closing(sqlite3.connect(self.folder / database)) as store:
            return store.execute(query).fetchall()

    def test_the_last_ticket_is_sold_once_and_a_reservation_lapses(self):
        self.cli("outbox", "topics", "create", self.name, "lapse")
        db = self.client()
        db.commit(add(b"tickets", 1))
        self.assertTrue(shop.reserve(db, b"ann", b"1", 0.2))
        self.assertFalse(shop.reserve(db, b"bob", b"2"))
        self.example("ticket_shop.py", "lapse")
        wait(lambda: db.get(b"tickets") == b"1")
        steps = ("pay ann 1", "reserve bob 1", "pay bob 1", "pay bob 1")
        self.assertEqual([self.example("ticket_shop.py", *step.split()).wait(60) for step in steps], [1, 0, 0, 0])
        self.assertEqual(len(self.show()), 1)

    def test_the_shop_sends_one_mail_an_order(self):
        def buy(db, stop):
            while not stop.wait(0.02):
                order, seat = os.urandom(8).hex().encode(), b"%d-%d" % (random.randrange(10), time.monotonic() * 4)
                if shop.reserve(db, order, seat, random.choice((0, 0.1, 3, 3))) and random.random() < 0.8:
                    paid = shop.pay(db, order, seat)
                    self.assertEqual(shop.pay(db, order, seat), paid)
                    if paid:
                        yield order.decode(), seat.decode()

        def outside(role, port, *more):
            return Part(lambda: self.spawn(sys.executable, EXAMPLES / "ticket_mail.py", role, port, self.folder / role, *more))

        def view(name):
            with (self.folder / name).open("w") as file:
                return self.example("ticket_shop.py", "view", stdout=file)

        def shown(name):
            seats = dict(line.split(" ", 1) for line in (self.folder / name).read_text().split("\n")[:-1])
            return {seat: state for seat, state in seats.items() if state != "free"}
        self.cli("outbox", "topics", "create", self.name, "lapse")
        for topic in ("mail", "lapse"):
            self.alter(topic, visibility_ms=1500)
        self.client().commit(add(b"tickets", TICKETS))
        secret, (hook, service) = self.folder / "secret", free_ports(2)
        secret.write_bytes(base64.b64encode(os.urandom(32)))
        send = ["outbox", "send", self.name, "mail", "--webhook", f"http://127.0.0.1:{hook}/", "--secret-file", secret, "--timeout", 3000]
        view("lasting")
        paid, blows = self.storm(
            SECONDS, buy, [outside("service", service), outside("receiver", hook, secret, f"http://127.0.0.1:{service}/")],
            [Part(lambda: self.command(*send))], [Part(lambda: self.command(*send))],
            [Part(lambda: view("struck")), *(Part(lambda: self.example("ticket_shop.py", "lapse")) for _ in range(2))])
        wait(lambda: not self.show() and not self.show("lapse"), 400, "empty topics")

        db, sold = self.client(), {f"seat/{seat}": f"sold {order}" for order, seat in paid}
        self.assertGreater(len(paid), SECONDS)
        self.assertEqual(len(sold), len(paid), "a seat was sold twice")
        self.assertEqual({key.decode(): value.decode() for key, value in db.scan(b"seat/")}, sold)
        self.assertEqual((int(db.get(b"tickets")), len(list(db.scan(b"order/")))), (TICKETS - len(paid), len(paid)))
        for database, table in (("service", "mails"), ("receiver", "sales")):
            self.assertCountEqual([tuple(json.loads(body).values()) for body, in self.rows(database, f"SELECT body FROM {table}")], paid)
        wait(lambda: shown("lasting") == shown("struck") == sold, 60, "views that equal the table")
        (repeats,), = self.rows("service", "SELECT sum(asked - 1) FROM mails")
        lapsed = (self.folder / "lasting").read_text().count(" free\n")
        print(f"{blows} blows; {len(paid)} orders paid and mailed, {repeats} repeats turned away, {lapsed} reservations lapsed", file=sys.stderr)

    # Regression: the projection watched from the start of history, which expires.
    def test_a_projection_that_starts_late(self):
        def history_has_expired():
            db.put("other", "garbage")  # History expires only where there is some to collect.
            try:
                next(iter(db.watch("cart/", after=1)))
            except SnapshotTooOld:
                return True
            return False
        db = self.client()
        self.cli("keyspace", "alter", self.name, "--retention", "10s")
        cart.change(db, "ann", "tea", 5)
        wait(history_has_expired, 60)
        process = self.example("cart.py", "project")
        for _ in range(2):
            timestamp = cart.change(db, "ann", "tea", 1)
            wait(lambda: process.poll() is not None or db.get("projected") == b"%d" % timestamp, 60)
            self.assertEqual(int(db.get("wanted/tea") or 0), cart.load(db, "ann")[0]["tea"])

    def test_carts_have_no_gaps_and_their_projection_is_exact(self):
        def fill(db, stop):
            while not stop.wait(0.02):
                event = random.choice("012"), random.choice(("tea", "rye")), random.choice((1, 2, -2, -3))
                if timestamp := cart.change(db, *event):
                    yield timestamp, *event
        events, _ = self.storm(20, fill, *([Part(lambda: self.example("cart.py", "project"))] for _ in range(2)))
        db, carts = self.client(), {name: {"tea": 0, "rye": 0} for name in "012"}
        self.assertGreater(len(events), 20)
        for number, (timestamp, name, article, amount) in enumerate(sorted(events)):
            carts[name][article] += amount
            self.assertGreaterEqual(carts[name][article], 0)
            expected = {key: value for key, value in carts[name].items() if value}
            if number % 10 == 0:
                self.assertEqual(cart.load(db, name, timestamp)[0], expected)
        self.assertEqual(json.load(self.example("cart.py", "show", name, timestamp, stdout=subprocess.PIPE).stdout), expected)
        wait(lambda: int(db.get(b"projected")) == timestamp, 60, "a projection of all events")
        for article in ("tea", "rye"):
            self.assertEqual(int(db.get(b"wanted/" + article.encode())), sum(it[article] for it in carts.values()))


if __name__ == "__main__":
    unittest.main()
