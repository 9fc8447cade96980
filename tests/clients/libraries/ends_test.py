# SPDX-License-Identifier: Apache-2.0
"""Keys that end, in the Python package. ends.mjs does the same for JavaScript."""
import copy
import datetime
import itertools
import math
import os
import unittest

import lightcone
from cluster import wait
from library_case import NODE, LibraryCase, node_project, run
from lightcone import absent, exists, put, time_of
from stubs import pb

MS = 1000 << 12
HOUR = 3600000 * MS
LATER = datetime.datetime(2100, 1, 2, 3, 4, 5, 678901, datetime.timezone.utc)


class EndsTest(LibraryCase):
    def set_default(self):
        self.cluster.nodes[0].admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace=self.name, ttl_ms=3600000), timeout=60)
        wait(lambda: self.db.put("default", "") and self.db.get_row("default").expires_at, 60, "the default at the node")

    def test_the_same_in_javascript(self):
        self.set_default()
        self.assertRegex(run(NODE, node_project() / "ends.mjs", env={**os.environ, "LIGHTCONE_URL": self.url()}), r"(?m)^\S+ pass [1-9]")

    def test_each_row_says_when_it_ends(self):
        db = self.db
        self.set_default()
        watch = db.watch("k")
        watch.start()
        at = db.commit(put("k1", "v", ttl=7200), put("k2", "v", ttl=datetime.timedelta(hours=3)), put("k3", "v", expires_at=LATER),
                       put("k4", "v", ttl=math.inf), put("k5", "v", expires_at=0), put("k6", "v"))
        keys = [b"k%d" % number for number in range(1, 7)]
        rows = db.get_rows(keys)
        self.assertEqual([time_of(row.expires_at) for row in rows], [time_of(at + 2 * HOUR), time_of(at + 3 * HOUR), LATER, None, None,
                                                                     time_of(at + HOUR)])
        changes = sorted(itertools.islice(watch, 6))
        for others in (list(db.scan("k")), *db.transact(lambda txn: (txn.get_rows(keys), list(txn.scan("k")))), changes, copy.deepcopy(rows)):
            self.assertEqual([(it.key, it.value, it.expires_at) for it in others], [(*it, it.expires_at) for it in rows])
        self.assertEqual((rows[0], changes[0], db.get_row("none")), ((b"k1", b"v"), (b"k1", b"v", at), None))

    def test_a_key_is_gone_at_its_end(self):
        db = self.db

        def write(txn):
            txn.put("a", "v", ttl=0.05)
            txn.put("x", "v", expires_at=LATER)
            self.assertEqual(time_of(txn.get_row("x").expires_at), LATER)
            return txn
        at = db.transact(write).timestamp
        end = db.get_row("a", at=at).expires_at
        self.assertEqual(time_of(end), time_of(at + 50 * MS))
        wait(lambda: db.get("a") is None, 60, "the key's end")
        self.assertEqual([db.get("a", at=end - 1), db.get("a", at=end)], [b"v", None])
        db.put("x", "w", expires_at=db.get_row("x").expires_at)
        self.assertEqual(time_of(db.get_row("x").expires_at), LATER)
        for mistaken in (datetime.datetime.fromtimestamp(0).astimezone(), 1900000000):
            self.assertRaisesRegex(lightcone.InvalidArgument, "before 2001", db.put, "x", "w", expires_at=mistaken)
        db.put("x", "w", expires_at=datetime.datetime(2020, 1, 1).astimezone())
        self.assertEqual(list(db.scan()), [])

    def test_a_transaction_takes_conditions(self):
        self.assertEqual(self.db.transact(lambda txn: txn.get("a"), when=[absent("x")]), None)
        for body in (lambda txn: txn.get("a"), lambda txn: txn.put("a", "v")):
            with self.assertRaises(lightcone.ConditionFailed) as caught:
                self.db.transact(body, when=iter([absent("i"), exists("x")]))
            self.assertEqual((caught.exception.key, self.db.get("a")), (b"x", None))

    def test_bad_arguments_are_named(self):
        db, wrong = self.db, lightcone.InvalidArgument
        for ttl in (0, -1, math.nan, 1e10):
            self.assertRaisesRegex(wrong, "ttl must be greater than 0", put, "k", "v", ttl=ttl)
        for end in (-1, 2**64, datetime.datetime(3000, 1, 1).astimezone()):
            self.assertRaisesRegex(wrong, "range of timestamps", put, "k", "v", expires_at=end)
        self.assertRaisesRegex(wrong, "not both", put, "k", "v", ttl=1, expires_at=0)
        self.assertRaisesRegex(TypeError, "ttl must be seconds", put, "k", "v", ttl="1m")
        self.assertRaisesRegex(TypeError, "timestamp or a datetime", put, "k", "v", expires_at=1.8e9)
        self.assertRaisesRegex(wrong, "lock TTL", db.lock, "k", ttl=math.inf)
        self.assertRaisesRegex(wrong, "wait must be", db.lock, "k", wait=-1)
        self.assertRaisesRegex(wrong, "must not be empty", db.lock, "")
        self.assertRaisesRegex(wrong, "1026 bytes", db.campaign, "k", "é" * 513)
        self.assertRaisesRegex(TypeError, "must be a string", db.campaign, "k", None)
        db.put("k", "data")
        for call in (db.lock, db.leader):
            self.assertRaisesRegex(wrong, '"k": the key holds a value that is not a lock', call, "k")

    def test_a_with_gives_the_lock_back(self):
        with self.assertRaises(KeyError), self.db.campaign("k", "a text", ttl=600) as lock:
            self.assertEqual(self.db.leader("k"), (lock.owner, "a text", self.db.get_row("k").expires_at))
            raise KeyError
        self.assertEqual((self.db.leader("k"), lock.held, lock.lost.is_set(), lock.release()), (None, False, False, False))


if __name__ == "__main__":
    unittest.main()
