# SPDX-License-Identifier: Apache-2.0
"""Three regions sell from shared stocks through partitions and restarts. None has a majority of the catalog or of the clocks."""
import concurrent.futures
import contextlib
import json
import random
import threading
import unittest
from collections.abc import Iterator

import lightcone

import active_shop as shop
from all_run import ALARMS
from cluster import ROOT, cli, wait
from nemeses import build_shim
from regions import DEADLINE, regions
from resharding import merge_at, shard_at, split_at
from scrape import is_ready
from stubs import pb

EU, US, AP = "eu-west", "us-east", "ap-south"
STOCKS = {b"books": 300_000, b"tickets": 12}


class ShopCase(unittest.TestCase):
    def open(self, distance: bool, retention: str) -> None:
        self.world = self.enterContext(regions({EU: 3, US: 2, AP: 1}, distance))
        self.addCleanup(lambda: self.assertEqual([line for node in self.world.cluster.nodes for line in ALARMS.findall(node.log_text())], []))
        self.cli(EU, "keyspace", "create", "plain", "--regions", EU)
        self.cli(EU, "keyspace", "create", "shop", "--everywhere", *(f"--split-at={key}" for key in shop.SPLITS))
        self.cli(EU, "keyspace", "alter", "shop", "--retention", retention)
        self.tills = {region: shop.Till(self.enterContext(self.world.connect(region, f"shop@{region}")), random.Random(region))
                      for region in self.world.nodes}
        self.tills[EU].db.commit(*(lightcone.add(b"stock/" + item, amount, min=0) for item, amount in STOCKS.items()))
        wait(lambda: all(shop.read(till.db) == shop.expected(STOCKS, []) for till in self.tills.values()), DEADLINE, "stock in every home")

    def cli(self, region: str, *words: object) -> str:
        return str(cli("--format", "json", *map(str, words), address=self.world.addresses(region), timeout=DEADLINE).stdout)

    @contextlib.contextmanager
    def selling(self) -> Iterator[None]:
        """Any error that the client does not retry fails the test."""
        stop = threading.Event()

        def sell(till: shop.Till) -> None:
            while not stop.wait(0.05):
                till.sell(b"books", till.chance.randint(1, 5))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            sellers = [pool.submit(sell, till) for till in self.tills.values()]
            try:
                yield
                self.wait_for_sales()
            finally:
                stop.set()
                for seller in sellers:
                    seller.result()

    def wait_for_sales(self) -> None:
        for region, goal in [(region, len(till.sold) + 10) for region, till in self.tills.items()]:
            wait(lambda: len(self.tills[region].sold) >= goal, DEADLINE, f"sales in {region}")

    def converge(self) -> None:
        wait(lambda: shop.has_converged(STOCKS, list(self.tills.values())), DEADLINE, "equal homes")

    def sell_the_rest(self, region: str) -> None:
        till = self.tills[region]

        def sells() -> bool:  # Borrowing has a time limit, which a busy machine can miss.
            with contextlib.suppress(lightcone.ConditionFailed):
                till.sell(b"books", int(till.db.get("stock/books")))
            return bool(till.db.get("stock/books") == b"0")
        wait(sells, DEADLINE, "the sale of the whole stock")
        self.converge()
        for other in self.tills.values():
            self.assertRaises(lightcone.ConditionFailed, other.sell, b"books", 1)


class IsolationTest(ShopCase):
    def outlast_retention(self) -> None:
        def is_collected(db: lightcone.Database, at: int) -> bool:
            with contextlib.suppress(lightcone.SnapshotTooOld):
                db.get("stock/books", at=at)
                return False
            return True
        for db, at in [(till.db, till.db.get_row("stock/books").version) for till in self.tills.values()]:
            wait(lambda: is_collected(db, at), DEADLINE, f"garbage collection in {db.keyspace}")

    def restart_two_days_later(self) -> None:
        shim = build_shim(self.world.cluster.directory.name, ROOT / "tests/upgrade/clock_shim.c")
        for nodes in self.world.nodes.values():
            for node in nodes:
                node.environment = {"LD_PRELOAD": shim, "CLOCK_SHIM_OFFSET_S": str(2 * 86400)}
            self.world.restart(nodes)
        for node in self.world.cluster.nodes:
            wait(lambda: is_ready(node), DEADLINE, f"node {node.number} ready")
            self.assertTrue(node.admin.NodeSkew(pb.NodeSkewRequest(), timeout=DEADLINE).in_doubt)

    def sell_out_tickets(self, till: shop.Till) -> None:
        for _ in range(4):
            till.sell(b"tickets", 1)
        with self.assertRaises(lightcone.ConditionFailed) as refused:
            till.sell(b"tickets", 1)
        self.assertEqual(refused.exception.stock_elsewhere, 8)  # It has heard of no other sale.

    def test_isolated_regions_restart_keep_selling_and_converge(self) -> None:
        self.open(distance=False, retention="10s")
        with self.selling():
            self.wait_for_sales()
            self.world.partition()
            self.outlast_retention()
            self.restart_two_days_later()
            self.world.restart(self.world.nodes[EU][1:2])
            self.outlast_retention()
        with self.world.connect(EU, "plain") as plain:
            self.assertIsNone(plain.get("key"))
            self.assertRaisesRegex(lightcone.LightconeError, "clock", plain.put, "key", "value", timeout=2)
        for region, till in self.tills.items():
            self.sell_out_tickets(till)
            self.assertEqual(json.loads(self.cli(region, "pin", "list", till.db.keyspace))["pins"], [])
        last = [(till, till.sold[-1], till.send(till.sold[-1])) for till in self.tills.values()]
        with self.selling():
            self.world.heal()
            self.world.restart(self.world.nodes[AP])
        self.converge()
        for till, order, timestamp in last:  # By their timestamps, these are now two days old.
            self.assertEqual(till.send(order), timestamp)
        self.sell_the_rest(AP)


class DistanceTest(ShopCase):
    def wait_for_replication(self) -> None:
        """Every snapshot on the way must have whole orders, in their order."""
        tills = list(self.tills.values())
        self.wait_for_sales()
        wanted = {b"order/" + till.sold[-1].id for till in tills}

        def has_all(db: lightcone.Database) -> bool:
            state = shop.read(db)
            shop.check_snapshot(state, STOCKS, tills)
            return wanted <= state.keys()
        for till in tills:
            wait(lambda: has_all(till.db), DEADLINE, f"all orders in {till.db.keyspace}")

    def reshard(self) -> None:
        split_at(self.world.nodes[EU][0], f"shop@{EU}", b"cart/4")
        merge_at(self.world.nodes[AP][0], f"shop@{AP}", b"order/")
        first = shard_at(self.world.nodes[US][0], f"shop@{US}", b"")  # Its leader runs the receiver.
        spare, = {self.world.ids[node] for node in self.world.nodes[US]} - {first.replicas[0].node}
        self.cli(US, "shard", "move", first.id, "--from", first.replicas[0].node, "--to", spare, "--wait")

    def set_a_wrong_clock_behind_a_partition(self) -> None:
        admin = self.world.nodes[AP][0].admin
        self.world.partition({EU, US})
        admin.DevClock(pb.DevClockRequest(offset_ms=3_600_000), timeout=DEADLINE)
        self.wait_for_sales()
        self.world.heal()
        wait(lambda: admin.NodeSkew(pb.NodeSkewRequest(), timeout=DEADLINE).state == pb.SKEW_STATE_QUARANTINED, DEADLINE, "a quarantine")
        admin.DevClock(pb.DevClockRequest(), timeout=DEADLINE)

    def test_distant_homes_reshard_meet_through_a_third_and_outlast_a_wrong_clock(self) -> None:
        self.open(distance=True, retention="1h")
        self.cli(EU, "cluster", "settings", "detours=off")  # so that the third home forwards the changes
        with self.selling():
            self.reshard()
            self.wait_for_replication()
            self.world.partition({US, EU}, {EU, AP})
            self.wait_for_replication()
            self.set_a_wrong_clock_behind_a_partition()
            self.wait_for_replication()
        self.converge()
        self.sell_the_rest(US)
