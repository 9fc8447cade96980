# SPDX-License-Identifier: Apache-2.0
"""The auction, the saga and the configuration service of docs/examples under crashes and partitions."""
import collections
import concurrent.futures
import contextlib
import http.client
import json
import signal
import subprocess
import sys
import threading

from apart import cluster_apart
from cluster import free_ports, wait
from stubs import pb
from topic_case import EXAMPLES, TopicCase

import auction
import saga
from lightcone import connect, delete, emit, put


class AuctionTest(TopicCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(cluster_apart(10))  # one node per region

    def start_at(self, node, *words):
        return self.spawn(sys.executable, EXAMPLES / "auction.py", node.rpc, self.name, *words, stdout=subprocess.PIPE)

    def run_at(self, node, *words):
        return self.start_at(node, *words).communicate(timeout=90)[0].strip()

    def test_the_highest_accepted_bid_wins_and_is_charged_once(self):
        accepted, stop, db = [], threading.Event(), self.client()

        def bid_until_closed(node):
            with connect(f"lightcone://{node.rpc}/{self.name}", timeout=120) as local:
                while not stop.wait(0.1):
                    offer = f"bidder{node.number}", json.loads(local.get("lot/vase"))["amount"] + 1
                    outcome = local.transact(lambda txn: auction.bid(txn, "vase", *offer))
                    if outcome == "closed":
                        return
                    if outcome == "accepted":
                        accepted.append(offer)

        def wait_for_bids():
            goal = len(accepted) + 5
            wait(lambda: len(accepted) >= goal, 90, "more bids")

        self.assertTrue(auction.open_lot(db, "vase", 0))  # It stays open until an auctioneer runs.
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(3))
        self.addCleanup(stop.set)
        bidders = [pool.submit(bid_until_closed, node) for node in self.cluster.nodes]
        wait_for_bids()
        for node in self.cluster.nodes:
            node.kill()
            wait_for_bids()
            node.start()
            self.cluster.wait_until_whole()
        self.example("auction.py", "auctioneer")
        for bidder in bidders:
            bidder.result(120)
        db.commit(emit("closings", "lot/vase", ""))  # a duplicate delivery
        wait(lambda: not self.show("closings"), 90, "an empty topic")

        winner, price = max(accepted, key=lambda offer: offer[1])
        self.assertEqual(json.loads(db.get("lot/vase")), {"open": False, "bidder": winner, "amount": price})
        self.assertEqual(dict(db.scan("owed/")), {f"owed/{winner}".encode(): b"%d" % price})
        history = sorted(db.scan("bid/"), key=lambda row: row.version)
        self.assertEqual([(row.value.decode(), int(row.key.split(b"/")[2])) for row in history], sorted(accepted, key=lambda offer: offer[1]))
        self.assertEqual(self.run_at(node, "bid", "vase", *accepted[0]), "accepted")
        self.assertFalse(auction.open_lot(db, "vase", 0))

    def test_a_partitioned_region_shows_its_last_price_but_cannot_win(self):
        near, _, far = self.cluster.nodes
        self.run_at(near, "open", "later", 3600)
        self.run_at(near, "open", "vase", 0)
        self.assertEqual(self.run_at(far, "bid", "vase", "ann", 10), "accepted")
        wait(lambda: "ann" in self.run_at(far, "show", "vase"))
        self.cut_off(far)
        stranded = self.start_at(far, "bid", "vase", "ann", 99)
        self.assertEqual([self.run_at(near, "bid", "vase", "bob", amount) for amount in (10, 20)], ["too low", "accepted"])
        self.start_at(near, "auctioneer")
        wait(lambda: json.loads(self.run_at(near, "show", "vase")) == {"open": False, "bidder": "bob", "amount": 20}, 90)
        self.assertEqual(json.loads(self.run_at(far, "show", "vase")), {"open": True, "bidder": "ann", "amount": 10})
        far.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
        self.assertEqual(stranded.communicate(timeout=90)[0], "closed\n")
        self.assertEqual(self.run_at(far, "bid", "later", "ann", 1), "accepted")


class SagaTest(TopicCase):
    def setUp(self):
        super().setUp()
        self.db = self.client()
        self.db.create_topic("steps", visibility=1.5)
        self.services = {name: self.enterContext(connect(f"lightcone://{self.cluster.addresses}/{name}", timeout=120)) for name in saga.SERVICES}
        for service in self.services.values():
            service.create_keyspace(shards=1)
            service.delete_prefix("trip/")

    def offer(self, *amounts):
        for service, amount in zip(self.services.values(), amounts):
            service.set_counter("free", amount)

    def free(self):
        return [int(service.get("free")) for service in self.services.values()]

    def test_repeated_and_late_steps_change_nothing(self):
        for stock, steps in (([0, 1, 1], ["book flights"]),
                             ([1, 0, 1], ["book flights", "book hotels", "cancel flights"]),
                             ([1, 1, 0], ["book flights", "book hotels", "book cars", "cancel hotels", "cancel flights"])):
            self.offer(*stock)
            saga.start(self.db, str(stock))
            messages = []
            with self.db.consume("steps") as consumer:
                for step, message in zip(steps, consumer):
                    self.assertEqual(message.payload.decode(), step)
                    action, service = step.split()
                    saga.call(self.services[service], action, message.key)  # A worker crashes after the call.
                    saga.advance(self.db, self.services, message)
                    message.done()
                    messages.append(message)
            self.assertEqual(self.free(), stock)
            self.offer(5, 5, 5)
            saga.start(self.db, str(stock))
            for message in messages:  # Frozen workers wake up.
                saga.advance(self.db, self.services, message)
                self.assertEqual((self.free(), self.db.get(message.key), self.show("steps")), ([5, 5, 5], b"canceled", []))

    def test_each_trip_gets_everything_or_nothing(self):
        self.offer(200, 200, 45)
        workers = [self.example("saga.py", "work") for _ in range(2)]
        for node in self.cluster.nodes:
            for number in range(30):
                saga.start(self.db, f"{node.number}-{number}")
            wait(lambda: self.services["flights"].count(f"trip/{node.number}-"), 90, "sagas in progress")
            workers[0].kill()
            workers[1].send_signal(signal.SIGSTOP)
            node.kill()
            workers[0] = self.example("saga.py", "work")
            self.assertEqual(self.example("saga.py", "start", node.number).wait(90), 0)
            wait(lambda: self.db.get(f"trip/{node.number}") in (b"confirmed", b"canceled"), 90, "an outcome during the faults")
            workers[1].send_signal(signal.SIGCONT)
            node.start()
            self.cluster.wait_until_whole()
        wait(lambda: not any(state.decode() in saga.NEXT for _, state in self.db.scan("trip/")), 120, "an outcome for every trip")

        trips = dict(self.db.scan("trip/"))
        self.assertEqual(collections.Counter(trips.values()), {b"confirmed": 45, b"canceled": 48})
        self.assertEqual((self.free(), self.show("steps")), ([155, 155, 0], []))
        for service in self.services.values():
            self.assertEqual([trip for trip, state in service.scan("trip/") if state == b"booked"], [it for it in trips if trips[it] == b"confirmed"])


class ConfigTest(TopicCase):
    def fetch(self):
        with contextlib.suppress(ConnectionRefusedError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, 30)) as connection:
            connection.request("GET", "/")
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else {"status": response.status}
        return {}

    def serve(self, file):
        self.port, = free_ports(1)
        with (self.folder / "log").open("w") as log:
            process = self.example("config_service.py", self.port, self.folder / file, stderr=log)
        wait(self.fetch, 60, "a listening service")
        return process

    def test_the_last_copy_outlasts_an_outage_and_a_restart(self):
        db, settings = self.client(), {"theme": "dark", "raw": "\\xff"}
        db.commit(put("config/theme", "dark"), put("config/raw", b"\xff"), put("other", "hidden"))
        service = self.serve("copy")
        wait(lambda: self.fetch().get("settings") == settings, 60, "the first copy")
        for node in self.cluster.nodes:
            node.kill()
        wait(lambda: "cannot refresh" in (self.folder / "log").read_text(), 60, "a report of the outage")
        last = self.fetch()
        self.assertEqual(last["settings"], settings)
        service.kill()

        self.serve("missing")
        self.assertEqual(self.fetch(), {"status": 503})
        self.serve("copy")
        self.assertEqual(self.fetch(), last)

        for node in self.cluster.nodes:
            node.start()
        wait(lambda: self.fetch()["as_of"] > last["as_of"], 90, "a fresh copy")
        db.commit(put("config/theme", "light"), delete("config/raw"))
        wait(lambda: self.fetch()["settings"] != settings, 60, "the change")
        self.assertEqual(self.fetch()["settings"], {"theme": "light"})

    def test_a_failed_write_keeps_the_last_copy(self):
        def block_writes():
            with contextlib.suppress(FileExistsError):
                (self.folder / "copy.new").mkdir()
            return "Is a directory" in (self.folder / "log").read_text()
        self.serve("copy")
        wait(lambda: "settings" in self.fetch(), 60, "the first copy")
        wait(block_writes, 60, "a failed write")
        self.client().put("config/theme", "dark")
        self.assertEqual(self.fetch()["settings"], {})
        (self.folder / "copy.new").rmdir()
        wait(lambda: self.fetch()["settings"] == {"theme": "dark"}, 60, "the change")
