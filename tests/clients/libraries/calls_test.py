# SPDX-License-Identifier: Apache-2.0
"""Each call of the Python package on a sound cluster. calls.mjs does the same for JavaScript."""
import concurrent.futures
import datetime
import itertools
import json
import os
import threading
import unittest

import lightcone
from cluster import get
from library_case import HERE, NODE, LibraryCase, node_project, outside, run
from lightcone import emit, put
from lightcone.url import parse

MIB = 1 << 20


class UrlTest(unittest.TestCase):
    def test_a_bad_url_says_what_is_wrong(self):
        for url, name, text in json.loads((HERE / "urls.json").read_text()):
            with self.subTest(url), self.assertRaises(getattr(lightcone, name)) as caught:
                lightcone.connect(url)
            self.assertIn(text, str(caught.exception))
            self.assertNotIn("secret", str(caught.exception))

    def test_the_port_has_a_default(self):
        self.assertEqual(parse("lightcone://localhost,[::1]:8,[::1]/a-b"), (["localhost:7401", "[::1]:8", "[::1]:7401"], "a-b", ""))


class CallsTest(LibraryCase):
    def test_the_same_in_javascript(self):
        environment = {**os.environ, "LIGHTCONE_URL": self.url(), "URLS": str(HERE / "urls.json")}
        self.assertRegex(run(NODE, node_project() / "calls.mjs", env=environment), r"(?m)^\S+ pass [1-9]")

    def test_keys_and_values(self):
        db = self.db
        first = db.put("grüße", "é")
        self.assertEqual(get(self.cluster.nodes[2], self.name, "grüße".encode(), timeout=60), "é".encode())
        self.assertGreater(db.put(b"\0\xff", bytearray()), first)
        db.delete("grüße")
        self.assertEqual(db.get_many(["grüße", b"\0\xff", "never"]), [None, b"", None])
        self.assertEqual(db.get("grüße", at=first), "é".encode())
        db.add("n", 2**62)
        db.add("n", -1)
        self.assertEqual(int(db.get("n")), 2**62 - 1)
        self.assertRaisesRegex(TypeError, "value must be a string or bytes, not int", db.put, "k", 5)
        self.assertRaises(lightcone.InvalidArgument, db.add, "n", 2**63)

    def test_scans_have_their_prefix_and_all_pages(self):
        keys = [b"a", b"a\xff", b"a\xff\xff\1", b"b", *(b"i%04d" % number for number in range(2500)), b"x", b"\xff\xff"]
        before = self.db.commit(*(put(key, key) for key in keys))
        for prefix in (b"", b"a", b"a\xff", b"i", b"\xff", b"none"):
            rows = [(key, key) for key in keys if key.startswith(prefix)]
            self.assertEqual(list(self.db.scan(prefix)), rows)
            self.assertEqual(self.db.transact(lambda txn: list(txn.scan(prefix))), rows)
            for pages in (list(self.db.scan_pages(prefix)), self.db.transact(lambda txn: list(txn.scan_pages(prefix)))):
                self.assertEqual((sum(pages, []), all(pages)), (rows, True))
        self.db.delete("x")
        self.assertEqual(list(self.db.scan("x", at=before)), [(b"x", b"x")])
        self.assertEqual(list(self.db.scan_pages("x", at=before)), [[(b"x", b"x")]])

    def test_errors_name_their_cause(self):
        def refused_in_the_middle(txn):
            txn.put("k" * 4097, "v")
            txn.put("a", bytes(MIB // 2))
        for act in (lambda: self.db.put("k" * 4097, "v"), lambda: self.db.transact(refused_in_the_middle)):
            with self.assertRaisesRegex(lightcone.InvalidArgument, "4097 bytes") as caught:
                act()
            self.assertEqual(caught.exception.limit, 4096)
            self.assertTrue(caught.exception.field.endswith("mutations[0].put.key"))
        with lightcone.connect(self.url() + "x") as other:
            for act in (lambda: other.get("a"), lambda: next(other.scan()), other.watch().start, lambda: other.transact(lambda txn: txn.get("a"))):
                self.assertRaisesRegex(lightcone.NotFound, "keyspace", act)
        self.assertRaisesRegex(lightcone.NotFound, "topic", next, self.db.consume("other"))
        self.db.put("a", "text")
        self.assertRaisesRegex(lightcone.FailedPrecondition, "another type", self.db.add, "a", 1)

    def test_messages_up_to_the_limits_of_a_node(self):
        values = {f"a{number:02}".encode(): os.urandom(MIB) for number in range(15)}
        self.db.commit(*itertools.starmap(put, values.items()))
        self.assertTrue(self.db.get_many(values) == list(values.values()))
        self.db.transact(lambda txn: [txn.put(b"x" + key, value) for key, value in zip(values, txn.get_many(values))])
        self.assertTrue([value for _, value in self.db.scan("x")] == list(values.values()))
        for count in (16, 18):
            self.assertRaises(lightcone.InvalidArgument, self.db.commit, *(put(f"i{number}", bytes(MIB)) for number in range(count)))

    def test_a_transaction_tells_its_id_and_timestamp(self):
        txn = self.db.transact(lambda txn: txn.put("a", "1") or txn)
        self.assertEqual(self.db.settle(txn.id, "a"), txn.timestamp)
        self.assertEqual([self.db.get("a", at=txn.timestamp + step) for step in (-1, 0)], [None, b"1"])

    def test_a_transaction_that_fails_commits_nothing(self):
        def raises(txn):
            txn.put("a", "never")
            raise KeyError(txn.get("a"))

        def swallows(txn):
            txn.put("a", "never")
            self.assertRaises(lightcone.InvalidArgument, txn.get, "")

        def yields(txn):
            yield txn.put("a", "never")

        def always_loses(txn):
            txn.put("a", txn.get("i") or "never")
            outside(self.db.put, "i", "theirs")
        self.assertRaisesRegex(KeyError, "never", self.db.transact, raises)
        self.assertRaises(lightcone.InvalidArgument, self.db.transact, swallows)
        self.assertRaises(TypeError, self.db.transact, yields)
        for key, shown in ("a", '"a"'), (("stock", 7), r"\('stock', 7\)"), (b"\xff\0", r"b'\\xff\\x00'"):
            self.assertRaisesRegex(lightcone.ConditionFailed, f" {shown}: the counter would go out of bounds$",
                                   self.db.transact, lambda txn: txn.add(key, -1, min=0))
        self.assertRaises((lightcone.AbortedRetry, lightcone.DeadlineExceeded), self.db.transact, always_loses, timeout=1)
        self.assertRaisesRegex(lightcone.FailedPrecondition, "has ended", self.db.transact(lambda txn: txn).put, "a", "never")
        self.assertIsNone(self.db.get("a"))

    def test_threads_share_a_database_and_a_hot_key(self):
        def increment(txn):
            value = int(txn.get("hot") or 0) + 1
            txn.put("hot", str(value))
            return value
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            self.assertEqual(sorted(pool.map(self.db.transact, [increment] * 80)), list(range(1, 81)))

    def test_effects_come_in_order_until_they_are_done(self):
        tomorrow = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=1)
        self.db.commit(emit("mails", "a", "not due", not_before=tomorrow), emit("mails", "k", "1", headers={"to": "ann"}), emit("mails", "k", "2"))
        seen = []
        for effect in self.db.consume("mails"):
            seen.append((effect.payload, effect.headers))
            if len(seen) == 1:
                effect.later(0.01)
            elif len(seen) == 2:
                effect.refuse("no")
            elif len(seen) == 3:
                effect.working()
                self.db.transact(lambda txn: txn.consume(effect))
                self.assertRaisesRegex(lightcone.ConditionFailed, "already consumed", self.db.commit, lightcone.consume(effect))
                self.assertRaisesRegex(lightcone.ConditionFailed, '": the outbox message was already consumed$',
                                       self.db.transact, lambda txn: (txn.add("sent", 1, min=0), txn.consume(effect)))
                effect.done()
            else:
                effect.done()
                break
        self.assertEqual(seen, [(b"1", {"to": "ann"})] * 3 + [(b"2", {})])
        self.assertEqual(self.waiting(), [b"not due"])

    def test_a_watch_shows_what_follows_its_start(self):
        self.db.put("k/old", "0")
        watch = self.db.watch("k/")
        start = watch.start()
        first, _, second = self.db.put("k/a", "1"), self.db.put("other", "1"), self.db.delete("k/old")
        changes = [(b"k/a", b"1", first), (b"k/old", None, second)]
        self.assertEqual(list(itertools.islice(watch, 2)), changes)
        batch, resolved = next(it for it in self.db.watch("k/", after=first).batches() if it[0])
        self.assertEqual(batch, changes[1:])
        self.assertTrue(start < first < second <= resolved)

    def test_a_watch_is_an_iterator(self):
        with self.db.watch() as watch:
            watch.start()
            at = self.db.commit(*(lightcone.put(key, "") for key in "abcde"))
            self.assertEqual([next(watch).key, next(iter(watch)).key], [b"a", b"b"])
            self.db.put("f", "")
            self.assertEqual([it.key for it in itertools.islice(watch, 1)], [b"c"])
            batches = watch.batches()
            rest, resolved = next(batches)
            self.assertEqual(([it.key for it in rest], resolved >= at), ([b"d", b"e"], True))
            self.assertEqual(next(watch).key, b"f")
        self.assertEqual(next(watch, "end"), "end")

    def test_closing_ends_streams_and_refuses_calls(self):
        self.db.commit(emit("mails", "k"))
        ready = threading.Barrier(3, timeout=120)

        def loop(stream):
            next(stream)
            ready.wait()
            list(stream)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            loops = [pool.submit(loop, stream) for stream in (self.db.consume("mails"), self.db.watch().batches())]
            ready.wait()
            self.db.close()
        self.assertEqual([it.result() for it in loops], [None, None])
        self.assertRaisesRegex(lightcone.Cancelled, "closed", self.db.put, "a", "b")


if __name__ == "__main__":
    unittest.main()
