# SPDX-License-Identifier: Apache-2.0
"""Active-active keyspaces in the clients: choosing a home once, concurrent values, stocks and refusals."""
import asyncio
import concurrent.futures
import itertools
import json
import os
from collections.abc import Callable
from typing import Any

import lightcone
from active_case import ActiveCase
from cluster import cli, wait
from grpc_relay import Forward, Relay
from library_case import NODE, node_project, run
from stubs import pb


class HomesTest(ActiveCase):
    def relay(self) -> Relay:
        relay = Relay(self.nodes["eu"].rpc)
        self.addCleanup(relay.close)
        return relay

    def javascript(self, job: str, url: str = "") -> Any:
        return json.loads(run(NODE, "homes.mjs", url or self.url("us"), job, cwd=node_project()))

    def test_a_retry_through_another_region_counts_once(self) -> None:
        def python(job: str, url: str) -> str | None:
            with lightcone.connect(url) as db:
                _ = db.add("n", 1) if job == "add" else db.transact(lambda txn: txn.add("n", 1))
                return db.home()

        async def concurrently(job: str, url: str) -> str | None:
            async with lightcone.aio.connect(url) as db:
                await (db.add("n", 1) if job == "add" else db.transact(lambda txn: txn.add("n", 1)))
                return await db.home()

        clients: list[Callable[[str, str], Any]] = [python, lambda job, url: asyncio.run(concurrently(job, url)), self.javascript]
        for total, (client, (job, step)) in enumerate(itertools.product(clients, (("add", "Commit"), ("transact", "Transact.commit"))), 1):
            relay = self.relay()
            relay.rules[step] = itertools.repeat(relay.after_the_answer(relay.dies))
            self.assertEqual((client(job, f"lightcone://{relay.address},{self.nodes['us'].rpc}/{self.name}"), relay.harms), (self.in_eu, 1))
            self.converge()
            self.assertEqual(self.us.get("n"), b"%d" % total)

    def test_concurrent_first_calls_agree_although_their_nodes_do_not(self) -> None:
        def python(url: str) -> None:
            with lightcone.connect(url) as db, concurrent.futures.ThreadPoolExecutor(2) as pool:
                homes = list(pool.map(lambda _: db.home(), range(2)))
            self.assertEqual(homes, [self.in_eu] * 2)

        def first(forward: Forward, context: Any) -> bytes:
            wait(lambda: relay.calls["Read"] >= 2)
            return forward()

        def second(forward: Forward, context: Any) -> bytes:
            wait(lambda: relay.calls["Read"] >= 3)
            return bytes(self.nodes["us"].data_service.Read(pb.ReadRequest(keyspace=self.name)))

        for client in (python, lambda url: self.assertEqual(self.javascript("race", url), [self.in_eu] * 2)):
            relay = self.relay()
            relay.rules["Read"] = iter([first, second])
            client(f"lightcone://{relay.address}/{self.name}")

    def test_an_unknown_outcome_names_the_home(self) -> None:
        relay = self.relay()
        relay.rules.update(Commit=itertools.repeat(relay.after_the_answer(relay.fails)), TxnStatus=itertools.repeat(relay.fails),
                           Batch=itertools.repeat(relay.fails), MapGet=itertools.repeat(relay.hides_nodes))
        url = f"lightcone://{relay.address}/{self.name}"
        with lightcone.connect(url) as db, self.assertRaisesRegex(lightcone.UnknownOutcome, self.in_eu) as caught:
            db.add("n", 1, timeout=3)
        error = caught.exception
        self.assertIsNotNone(self.connect("us", error.keyspace).settle(error.txn_id, error.key))
        self.assertEqual(self.javascript("unknown", url), self.in_eu)
        self.assertIn(f"txn status {self.in_eu} ", cli("--timeout", "3s", "kv", "incr", self.name, "n", address=relay.address, check=False).stderr)

    # Regression: the hint named another key, whose shard could report a committed transaction as aborted.
    def test_the_hint_after_an_unknown_outcome_names_the_exact_key(self) -> None:
        relay = self.relay()
        relay.rules.update(Commit=itertools.repeat(relay.fails), TxnStatus=itertools.repeat(relay.fails),
                           Batch=itertools.repeat(relay.fails), MapGet=itertools.repeat(relay.hides_nodes))
        key = r"\x2dO\x27Brien" + "k" * 2000
        self.assertIn(f" '{key}' ", cli("--timeout", "3s", "kv", "incr", self.name, key, address=relay.address, check=False).stderr)

    def test_each_kind_of_read_resolves_the_name_and_has_others(self) -> None:
        timestamp = self.conflict()
        reads: list[Callable[[lightcone.Database], Any]] = [
            lambda db: db.get_row("k"), lambda db: next(db.scan()), lambda db: db.get_partial(["k"])[0], lambda db: next(db.scan_partial()),
            lambda db: db.transact(lambda txn: txn.get_row("k")), lambda db: db.transact(lambda txn: (next(txn.scan()), txn.put("z", ""))[0]),
            lambda db: next(it for it in db.watch("k", after=1) if it.others)]
        for read in reads:
            self.assertEqual(read(self.connect("us")).others, (lightcone.Other(b"old", None, "eu", timestamp),))
        self.assertEqual(self.connect("us").count("k"), 1)
        self.assertEqual((next(self.connect("us").history("k")).value, self.javascript("history")), (b"new", "new"))
        with self.connect("us").mirror("k") as mirror:
            self.assertEqual(dict(mirror), {b"k": b"new"})
        self.assertEqual(self.javascript("reads"), [[["old", None, "eu", str(timestamp)]]] * 6)

    def test_refusals_do_not_depend_on_earlier_calls(self) -> None:
        token = self.us.put("k", "v")
        calls: list[Callable[[lightcone.Database], Any]] = [
            lambda db: db.commit(lightcone.add("n", 1), txn_id=os.urandom(16)), lambda db: db.settle(os.urandom(16), "k"),
            lambda db: db.get("k", at_least=token), lambda db: list(db.scan(at_least=token)), lambda db: db.watch(after=token).start()]
        locks: list[Callable[[lightcone.Database], Any]] = [
            lambda db: db.lock("l"), lambda db: db.campaign("l", "me"), lambda db: db.leader("l"), lambda db: next(db.observe("l"))]
        named = self.connect("eu", self.in_us)
        for call in calls:
            for db in (self.us, self.connect("us")):
                self.assertRaisesRegex(lightcone.InvalidArgument, f"{self.in_us}, {self.in_eu}.*full name", call, db)
            call(named)
        for call, db in itertools.product(locks, (self.us, self.connect("us"), named)):
            self.assertRaisesRegex(lightcone.InvalidArgument, "its own owner", call, db)
        self.assertRaisesRegex(lightcone.NotSupported, "cannot have indexes", self.connect("us").collection("c").create_index, "i", {"a": "string"})
        self.assertEqual(self.javascript("refusals"), "2")

    def test_a_failed_sale_has_the_stock_elsewhere(self) -> None:
        self.eu.add("seats", 10, min=0)
        self.converge()
        with self.partitioned():
            for sell in (lambda: self.us.increment("seats", -6, min=0), lambda: self.us.transact(lambda txn: txn.add("seats", -6, min=0))):
                with self.assertRaisesRegex(lightcone.ConditionFailed, "could not borrow enough; other homes hold 5") as caught:
                    sell()
                self.assertEqual(caught.exception.stock_elsewhere, 5)
            self.assertEqual(self.javascript("sell"), ["5", "5"])

    def test_sets_and_the_outbox(self) -> None:
        for element in ("gone", "x" * 4096):
            self.us.transact(lambda txn: txn.add_element("set", element))
        self.assertEqual(self.javascript("jobs"), ["job", "x" * 4096])
        self.us.transact(lambda txn: txn.remove_element("set", "job"))
        self.assertEqual((lightcone.elements(self.us.get("set")), lightcone.elements(None)), ([b"x" * 4096], []))
        for value in (b"text", b"\0", b"\x80", b"\1b\1a"):
            self.assertRaises(lightcone.InvalidArgument, lightcone.elements, value)

    def test_a_client_does_not_follow_a_home_that_was_replaced(self) -> None:
        self.cli("keyspace", "alter", self.name, "--homes", "eu", "--force", region="us")
        self.cli("keyspace", "alter", self.name, "--homes", "eu,us", region="us")
        wait(lambda: "initializing" not in self.cli("keyspace", "show", self.name, region="us"), 60, "the new home")
        named, successor = self.connect("us", self.in_us), f"{self.in_us}~2"
        for call in (lambda: self.us.add("n", 1), lambda: named.settle(os.urandom(16), "n"), named.watch(after=1).start):
            self.assertRaisesRegex(lightcone.NotFound, f"no such home.*{successor}", call)
        self.assertIn(successor, self.cli("kv", "incr", self.in_us, "n", region="us", code=1))
        self.assertEqual(self.json("kv", "incr", self.name, "n", region="us")["home"], successor)
        self.assertEqual([self.javascript("add", self.url("us", name)) for name in (self.name, successor)], [successor] * 2)
        self.assertEqual(self.connect("us", successor).increment("n"), 4)
