# SPDX-License-Identifier: Apache-2.0
"""The Python client's answers to common mistakes. The conformance suite has the bypassing writes that all languages share."""
import asyncio
import contextvars
import itertools
import unittest
import warnings

import lightcone
from library_case import LibraryCase, outside
from lightcone import absent, exists, put


class BypassTest(LibraryCase):
    def test_the_warning_names_the_caller_and_comes_before_the_write(self):
        with warnings.catch_warnings():
            warnings.filterwarnings("error", "a write bypasses", RuntimeWarning, __name__)
            for write in lambda: self.db.put("a", ""), lambda: self.db.transact(lambda txn: txn.put("a", "")):
                self.assertRaises(RuntimeWarning, self.db.transact, lambda txn: write())
        self.assertIsNone(self.db.get("a"))

    def test_a_write_to_a_key_that_the_transaction_has_locked_is_not_repeated(self):
        def body(txn):
            txn.get("n", for_update=True)
            self.db.transact(lambda inner: inner.put("n", (inner.get("n") or b"") + b"x"))
            txn.put("a", "")
        with self.assertWarns(RuntimeWarning):
            self.assertRaises(lightcone.FailedPrecondition, self.db.transact, body)
        self.assertEqual(list(self.db.scan()), [(b"n", b"x")])

    def attempt(self, db, written):
        def body(txn):
            list(itertools.islice(txn.scan("q", reverse=True), 2))
            db.put(written, "")
            if next(runs) == 0:
                outside(self.db.put, "q3", "")
            txn.put("a", "")
        runs = itertools.count()
        self.db.commit(put("q1", ""), put("q2", ""), put("q3", ""))
        with self.assertWarnsRegex(RuntimeWarning, "bypasses"):
            self.db.transact(body)

    def test_only_a_write_to_rows_that_were_read_is_blamed(self):
        other = self.enterContext(lightcone.connect(self.url()))
        self.attempt(other, "q1")
        with self.assertRaises(lightcone.FailedPrecondition) as caught:
            self.attempt(other, "q2")
        self.assertEqual((caught.exception.reason, caught.exception.key), ("WRITE_OUTSIDE_TRANSACTION", b"q2"))
        other.keyspace += "-other"
        other.create_keyspace()
        self.attempt(other, "q2")

    def test_a_nested_transaction_that_outlives_the_function_warns_even_if_it_retries(self):
        async def main():
            async def inner(txn):
                runs.append(await txn.get("a"))
                await resume.wait()
                txn.put("b", "")

            async def outer(txn):
                tasks.append(asyncio.create_task(db.transact(inner)))
                while not runs:
                    await asyncio.sleep(0.01)
            resume, tasks = asyncio.Event(), []
            async with lightcone.aio.connect(self.url(), timeout=120) as db:
                await db.transact(outer)
                await db.put("a", "")
                resume.set()
                await tasks[0]
        runs = []
        with warnings.catch_warnings(record=True) as caught:
            warnings.filterwarnings("always", "a write bypasses")
            asyncio.run(main())
        self.assertEqual(runs, [None, b""])
        self.assertEqual(sum("bypasses" in str(it.message) for it in caught), 2)

    def test_a_task_with_its_own_context_is_no_bypass(self):
        async def main():
            async def body(txn):
                runs.append(await txn.get("a"))
                if len(runs) == 1:
                    await asyncio.create_task(db.put("a", ""), context=contextvars.Context())
                txn.put("b", "")
            async with lightcone.aio.connect(self.url(), timeout=120) as db:
                await db.transact(body)
        runs = []
        with warnings.catch_warnings():
            warnings.simplefilter("error", RuntimeWarning)
            asyncio.run(main())
        self.assertEqual(runs, [None, b""])

    def test_a_task_that_outlives_its_transaction_is_not_blamed(self):
        async def main():
            async def later():
                await resume.wait()
                await db.put("a", "")

            async def body(txn):
                runs.append(await txn.get("a"))
                resume.set()
                await tasks[0]
                txn.put("b", "")
            resume, tasks = asyncio.Event(), []
            async with lightcone.aio.connect(self.url(), timeout=120) as db:
                await db.transact(lambda txn: tasks.append(asyncio.create_task(later())))
                await db.transact(body)
        runs = []
        with warnings.catch_warnings():
            warnings.simplefilter("error", RuntimeWarning)
            asyncio.run(main())
        self.assertEqual(runs, [None, b""])


class ArgumentTest(LibraryCase):
    def test_one_tuple_key_is_not_silently_read_as_several(self):
        self.db.commit(put("a", "1"), put(("a", "b"), "2"))
        for read in self.db.get_many, lambda keys: self.db.transact(lambda txn: txn.get_many(keys)):
            with self.assertWarnsRegex(RuntimeWarning, "several keys"):
                self.assertEqual(read(("a", "b")), [b"1", None])
            self.assertRaisesRegex(TypeError, "not a single tuple key", read, ("a", 1))
            with warnings.catch_warnings():
                warnings.simplefilter("error", RuntimeWarning)
                self.assertEqual([read([("a", "b")]), read((("a", "b"),)), read(())], [[b"2"], [b"2"], []])

    def test_put_takes_conditions(self):
        for key, write in ("a", self.db.put), ("b", self.db.put_json):
            write(key, "first", when=[absent(key)])
            self.assertRaises(lightcone.ConditionFailed, write, key, "second", when=[absent(key)])
            self.assertIn(b"first", self.db.get(key))

    def test_errors_show_keys_without_control_characters(self):
        for key, shown in (("order", 17), "('order', 17)"), (b"a\0\xfe", r"b'a\x00\xfe'"), ("clé", '"clé"'):
            with self.assertRaises(lightcone.ConditionFailed) as caught:
                self.db.put("a", "", when=[exists(key)])
            self.assertEqual(caught.exception.message, f"{shown}: the condition does not hold")


if __name__ == "__main__":
    unittest.main()
