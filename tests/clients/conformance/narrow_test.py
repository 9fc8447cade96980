# SPDX-License-Identifier: Apache-2.0
"""Large responses on a narrow link.

Regression: only a whole message counted as progress, so timeouts and health checks interrupted a large one again and again.
"""
import threading
import time

from case import BATCHED, COMMANDS, LIBRARIES, MIB, SHORT, Keyspace, for_clients, start_cluster
from cluster import free_ports
from tunnel import Tunnel

RATE = 250000  # bytes per second
PAGE = [(b"a%03d" % number, b"v" * 4096) for number in range(256)]  # takes longer than SHORT


class Link:
    def setUp(self):
        # The node advertises the tunnel, so that no client bypasses it.
        self.link, (peer,) = self.keep(Tunnel(None, on_download=self.carry)), free_ports(1)
        self.cluster = start_cluster(self.enterContext, 1, self.program, advertise=[(f"127.0.0.1:{peer}", self.link.address)])
        self.stored = Keyspace(self.cluster)
        self.stored.write(dict(PAGE))
        self.received, self.rate, self.fault = 0, RATE, lambda: None
        self.link.lead_to(self.stored.node.rpc)

    def carry(self, size, total):
        """Each connection meets the fault after most of a page."""
        if total > 0.7 * MIB:
            self.fault()
        self.received += size
        time.sleep(size / self.rate)


class Scans(Link):
    def test_a_page_may_take_longer_than_the_timeout(self):
        self.assertEqual(self.connect(self.link, timeout_ms=SHORT).scan(), PAGE)
        self.assertLess(self.received, 1.25 * MIB)

    def test_a_node_that_is_sending_is_not_frozen(self):
        self.assertEqual(self.connect(self.link, self.tunnel(on_download=self.carry)).scan(), PAGE)
        self.assertLess(self.received, 1.25 * MIB)

    def test_pages_shrink_if_they_never_arrive_whole(self):
        def disconnect():
            raise ConnectionResetError
        self.fault = disconnect
        self.assertEqual(self.connect(self.link, timeout_ms=SHORT).scan(), PAGE)

    def test_a_node_that_freezes_within_a_page_is_left(self):
        def freeze():
            standby.open()
            thawed.wait()
        self.fault, standby, thawed = freeze, self.standby(), threading.Event()
        self.addCleanup(thawed.set)
        self.assertEqual(self.connect(self.link, standby).scan(), PAGE)
        self.assertGreater(standby.sent, 0)


class Reads(Scans):
    def test_other_reads_are_not_interrupted(self):
        db, value = self.connect(self.link, self.tunnel(on_download=self.carry)), b"v" * MIB
        before = self.stored.write({b"b": value}) - 1
        self.assertEqual(db.get(b"b"), value)
        self.assertLess(self.received, (2.25 if self.client in ("Python", "Asyncio", "JavaScript") else 1.25) * MIB)  # They may repeat it once.
        self.received = 0
        self.assertEqual([version["value"] for version in db("history", key=b"b")["versions"]], [value])
        self.assertEqual(db.transact(lambda ask: len(ask("scan", prefix=b"a", take=1000)["rows"])), (len(PAGE), 1))
        db("watch", name="watch", key=b"b", after=before)
        self.assertEqual(db.next("watch")["value"], value)
        self.assertLess(self.received, 3.25 * MIB)


class Trickle(Link):
    # Regression: the node ended a stream whose message took 30 s, however large it was.
    def test_one_value_may_take_longer_than_the_node_waits_for_a_stalled_reader(self):
        rows, self.rate = [(b"b", b"v" * MIB), (b"bb", b"w" * (MIB // 8))], MIB / 45
        self.stored.write(dict(rows))
        db = self.connect(self.link)
        db("scan", name="scan", prefix=b"b")
        self.assertEqual(db.rest("scan"), rows)
        self.assertLess(self.received, 1.4 * MIB)


class Unmetered:
    """A relay passes only whole messages. Python outside Linux sees no more, nor does a client whose other calls keep getting responses."""

    def test_pages_shrink_after_a_timeout(self):
        def withhold_two_pages(message):
            if message.method != "Scan" or message.is_request or len(relay.requests("Scan")) > 2:
                message.forward()
            else:
                finished.wait()
        rows, finished = [(b"a%04d" % number, b"v") for number in range(900)], threading.Event()
        self.stored.write(dict(rows))
        db = self.connect(relay := self.relay(withhold_two_pages))
        self.addCleanup(finished.set)
        db("scan", name="scan", prefix=b"a", reverse=True, limit=801)
        self.assertEqual(db.next("scan")["key"], rows.pop()[0])
        self.stored.write({key: b"newer" for key, _ in rows})
        self.assertEqual(db.rest("scan"), rows[::-1][:800])
        self.assertEqual([request.page_rows for request in relay.requests("Scan")][:3], [0, 32, 1])  # Growth depends on speed.

    # Regression: the watch's data passed for the page, and kept extending the timeout.
    def test_a_stuck_scan_times_out_beside_an_unread_watch(self):
        finished = threading.Event()
        db = self.connect(self.relay(lambda message: finished.wait() if message.method == "Scan" else message.forward()), timeout_ms=SHORT)
        self.addCleanup(finished.set)
        db("watch", name="watch", prefix=b"w")
        db("scan", name="scan", prefix=b"a")
        db.send("next", on="scan")
        for _ in range(40):  # These fit in the watch's flow control window.
            if not db.has_answered():
                self.stored.write({b"w": b"v" * 1200})
                time.sleep(0.4)
        self.assertTrue(db.has_answered())
        self.fails("DEADLINE_EXCEEDED", db.receive)


for_clients(globals(), Unmetered, ("Python", "Asyncio", "JavaScript"), "Unmetered")
for_clients(globals(), Trickle, ("JavaScript",), "Trickle")
for_clients(globals(), Reads, LIBRARIES + BATCHED)
for_clients(globals(), Scans, COMMANDS)
