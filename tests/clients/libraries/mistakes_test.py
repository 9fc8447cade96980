# SPDX-License-Identifier: Apache-2.0
"""The Python client's answers to common mistakes. The conformance suite has the calls beside a transaction that all languages share."""
import asyncio
import concurrent.futures
import datetime
import decimal
import unittest

import lightcone
from library_case import LibraryCase
from lightcone import absent, exists, put


class BypassTest(LibraryCase):
    def test_every_handle_and_every_current_read_is_refused(self):
        def body(txn):
            for call in (lambda: other.put("a", ""), lambda: self.db.get("a", consistency="session"), lambda: self.db.get_partial(["a"]),
                         lambda: self.db.leader("a"), lambda: self.db.drop_dead_letters("mails"), message.done):
                with self.assertRaises(lightcone.FailedPrecondition) as caught:
                    call()
                self.assertEqual(caught.exception.reason, "OUTSIDE_TRANSACTION")
            return self.db.get("a", max_staleness=60), self.db.get("a", consistency="any")
        other = self.enterContext(lightcone.connect(self.url()))
        self.db.commit(lightcone.emit("mails", "k", "kept"))
        message = next(self.enterContext(self.db.consume("mails")))
        self.assertEqual((self.db.transact(body), self.waiting()), ((None, None), [b"kept"]))

    def test_other_threads_and_earlier_scans_are_not_affected(self):
        self.db.commit(put("a", ""), put("q", ""))
        rows = self.db.scan()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            self.db.transact(lambda txn: pool.submit(self.db.put, "b", "").result())
        self.assertEqual(self.db.transact(lambda txn: [key for key, _ in rows]), [b"a", b"b", b"q"])

    def test_a_task_belongs_to_the_function_that_started_it_until_that_returns(self):
        async def main():
            async def later(key):
                await resume.wait()
                await db.put(key, "")

            async def body(txn):
                tasks.append(asyncio.create_task(later("inside")))
                with lightcone.outside_transaction():
                    tasks.append(asyncio.create_task(later("outside")))
                resume.set()
                await asyncio.wait(tasks)
            async with lightcone.aio.connect(self.url(), timeout=120) as db:
                resume = asyncio.Event()
                tasks = [asyncio.create_task(later("unrelated"))]
                await db.transact(lambda txn: tasks.append(asyncio.create_task(later("outliving"))))
                await db.transact(body)
            return [type(task.exception()) for task in tasks].count(lightcone.FailedPrecondition)
        self.assertEqual(asyncio.run(main()), 1)
        self.assertEqual([key for key, _ in self.db.scan()], [b"outliving", b"outside", b"unrelated"])


class ArgumentTest(LibraryCase):
    def test_one_tuple_key_is_not_silently_read_as_several(self):
        self.db.commit(put("a", "1"), put(("a", "b"), "2"))
        for read in self.db.get_many, lambda keys: self.db.transact(lambda txn: txn.get_many(keys)):
            for keys in ("a", "b"), ("a", 1):
                self.assertRaisesRegex(TypeError, "not a single tuple key", read, keys)
            self.assertEqual([read([("a", "b")]), read((("a", "b"),)), read(())], [[b"2"], [b"2"], []])

    def test_an_ambiguous_time_or_bound_is_refused(self):
        self.assertRaisesRegex(lightcone.InvalidArgument, "time zone", self.db.put, "a", "", expires_at=datetime.datetime(2100, 1, 1))
        for bound in {"after": "42"}, {"start": "42"}, {"end": "z"}:
            self.assertRaisesRegex(lightcone.InvalidArgument, "outside the prefix", self.db.scan, "user/", **bound)

    def test_json_changes_no_value(self):
        for value in {1: "a"}, [{"a": {None: 1}}], decimal.Decimal("1.5"), lightcone.JsonNumber("NaN"):
            self.assertRaises(TypeError, self.db.put_json, "a", value)
        self.db.put("a", "[0.10,1e2,0.12345678901234567890]")
        self.assertEqual([type(it) for it in self.db.get_json("a")], [float, float, lightcone.JsonNumber])
        self.db.put("a", "[" * 100000 + "]" * 100000)
        self.assertRaises(lightcone.InvalidArgument, self.db.get_json, "a")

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
