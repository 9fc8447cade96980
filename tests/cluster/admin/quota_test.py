# SPDX-License-Identifier: Apache-2.0
"""Keyspace options and the storage quota, on three nodes."""
import contextlib
import itertools
import os
import tempfile
import time
import unittest
from typing import Any

import lightcone
from active_case import ActiveCase
from cluster import wait
from lightcone import consume, delete, emit, put
from stubs import pb

OPTIONS = ("--provenance", "on", "--max-size", "1MiB", "--max-ops", "5", "--max-bandwidth", "2kB/s")
SAVED = {"provenance": True, "max_size": 1 << 20, "max_ops": 5, "max_bandwidth": 2000}
KEYS = [f"{shard}{number}" for shard in "az" for number in range(10)]


def blob() -> bytes:
    """One per key exceeds 1 MiB, and half of that is too little garbage for an ordinary sweep."""
    return os.urandom(65_000)


def accepts(db: lightcone.Database, *keys: str, size: int = 0) -> bool:
    try:
        db.commit(*(put(key, os.urandom(size)) for key in keys))
    except lightcone.LightconeError as error:
        assert error.status == "RESOURCE_EXHAUSTED" and "--max-size is 1MiB" in str(error), error
        return False
    return True


class QuotaTest(ActiveCase):
    def create(self, name: str, *options: str) -> lightcone.Database:
        self.cli("keyspace", "create", name, "--split-at", "m", *options)
        return self.connect("eu", name)

    def options(self, name: str) -> dict[str, Any]:
        return {key: value for key, value in self.json("keyspace", "show", name).get("options", {}).items() if key != "used_size"}

    def wait_until(self, name: str, writable: bool) -> None:
        admin = self.nodes["eu"].admin

        def has_size() -> bool:
            # Any change to the catalog hastens the next flush.
            admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace=self.name, keep_all=True), timeout=30)
            time.sleep(1)
            options, = (it.options for it in admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces if it.name == name)
            return (options.used_size <= options.max_size) == writable
        wait(has_size, 120, f"the size of {name}")
        db = self.connect("eu", name)
        with contextlib.suppress(AssertionError):
            wait(lambda: accepts(db, "a") == writable == accepts(db, "z"), 15)
        self.assertEqual([accepts(db, "a"), accepts(db, "z")], [writable] * 2)

    def test_options_are_shown_changed_and_validated(self) -> None:
        self.create("shown", *OPTIONS)
        self.assertEqual(self.options("shown"), SAVED)
        for words in (("list",), ("show", "shown")):
            self.assertIn("provenance on, max-size 1MiB, max-ops 5, max-bandwidth 2", self.cli("keyspace", *words, region="ap"))
        for wrong in (("--max-size", "50"), ("--max-size", "1kB"), ("--max-ops", "0"), ("--provenance", "yes")):
            self.assertIn(wrong[0], self.cli("keyspace", "alter", "shown", *wrong, code=2))
        self.cli("keyspace", "alter", "shown", "--provenance", "off", "--max-size", "none", "--max-bandwidth", "none")
        self.assertEqual(self.options("shown"), {"max_ops": 5})
        self.assertIn("all homes", self.cli("keyspace", "alter", self.in_eu, *OPTIONS, code=1))
        self.cli("keyspace", "alter", self.name, *OPTIONS)
        self.assertEqual(self.options(self.in_us), SAVED)

    def test_a_full_keyspace_refuses_only_growth(self) -> None:
        db = self.create("full", "--strict")
        commits = {os.urandom(16): [put(key, blob()) for key in keys] for keys in (KEYS[:1], KEYS[1:])}
        outcomes = [db.commit(*parts, txn_id=txn_id) for txn_id, parts in commits.items()]
        self.cli("keyspace", "alter", "full", "--max-size", "1MiB")
        self.wait_until("full", writable=False)
        for region in self.REGIONS * 2:
            other = self.connect(region, "full")
            self.assertFalse(accepts(other, "b", "y"))
            self.assertEqual([other.commit(*parts, txn_id=txn_id) for txn_id, parts in commits.items()], outcomes)
        with self.assertRaisesRegex(lightcone.LightconeError, "max-size"):
            db.commit(delete("a1"), put("y", ""))
        self.assertIn("max-size", self.cli("txn", "run", "full", "-", stdin="get a\nput y 1\n", code=1))
        self.assertNotIn("try again", self.cli("kv", "put", "full", "b", "", code=1))
        self.assertIn("max-size", self.cli("kv", "import", "full", "-", stdin='{"key": "b", "value": ""}\n', code=1))
        self.assertEqual([db.get(key) is None for key in ("a1", "b", "y")], [False, True, True])
        self.assertTrue(accepts(self.eu, "neighbor"))
        self.assertRegex(self.cli("keyspace", "show", "full"), r"quota +1\d\d% used: writes are refused")
        self.assertIn("keyspace full uses 1.", self.cli("cluster", "status"))
        self.cli("txn", "run", "full", "-", stdin="delete a1 z1\n")
        self.assertIn("nearly full", self.cli("keyspace", "alter", "full", "--max-size", "1400kB"))
        self.assertTrue(accepts(db, "b", "y"))

    def test_the_quota_clears_after_acknowledgments_and_deletes(self) -> None:
        queue, rows = (self.create(name, "--max-size", "1MiB") for name in ("queue", "rows"))
        self.cli("keyspace", "alter", "rows", "--retention", "10s")
        queue.create_topic("mail")
        queue.commit(*(emit("mail", key, blob()) for key in KEYS))
        rows.commit(*(put(key, blob()) for key in KEYS))
        for name in ("queue", "rows"):
            self.wait_until(name, writable=False)
        rows.delete_prefix("a")
        with queue.consume("mail") as messages:
            first, *others = itertools.islice(messages, 10)
            queue.commit(consume(first))
            for message in others:
                message.done()
        for name in ("queue", "rows"):
            self.wait_until(name, writable=True)
        self.assertIsNotNone(rows.get("z1"))

    def test_a_full_home_keeps_replicating(self) -> None:
        self.cli("keyspace", "alter", self.name, "--max-size", "1MiB")
        with self.partitioned():
            wait(lambda: not accepts(self.eu, "a", size=30_000), 90, "the quota in eu")
            self.us.commit(put("b", "us"), put("y", "us"))
            for node in self.cluster.nodes:
                node.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
            wait(lambda: self.eu.get("y") is not None, 30, "the commit of us in eu")
            self.eu.delete("y")
            self.cli("keyspace", "alter", self.name, "--homes", "eu,us,ap")
            self.assertEqual(self.options(f"{self.name}@ap"), {"max_size": 1 << 20})
            self.cli("keyspace", "alter", self.name, "--max-size", "none")

    def test_restores_bring_the_options_back_and_ignore_the_limits(self) -> None:
        db = self.create("saved")
        db.commit(*(put(key, blob()) for key in KEYS))
        plain, homes = (self.enterContext(tempfile.TemporaryDirectory()) for _ in range(2))
        options = {**SAVED, "max_ops": 5000, "max_bandwidth": 10**8}
        for name, folder in (("saved", plain), (self.name, homes)):
            self.cli("keyspace", "alter", name, *OPTIONS[:4], "--max-ops", 5000, "--max-bandwidth", "100MB")
            self.cli("backup", "create", name, "--to", folder)
        self.cli("backup", "restore", plain, "--into", "copy")
        self.cli("backup", "restore", homes, "--into", "homes")
        self.assertEqual([self.options("copy"), self.options("homes@us")], [options] * 2)
        self.wait_until("saved", writable=False)
        db.delete("a1")
        for name, folder in (("saved", plain), ("homes", homes)):
            self.cli("keyspace", "alter", name, "--max-ops", 6000)
            self.cli("backup", "restore", folder, "--into", name, "--replace")
        self.assertIsNotNone(db.get("a1"))
        self.assertEqual([self.options("saved"), self.options("homes@us")], [{**options, "max_ops": 6000}] * 2)


if __name__ == "__main__":
    unittest.main()
