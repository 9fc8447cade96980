# SPDX-License-Identifier: Apache-2.0
"""Collections and their indexes."""
import concurrent.futures
import decimal
import json
import threading

import grpc

from case import MIB, SHORT, Case, for_clients, put
from cluster import detail, wait
from collection_calls import CLIENTS, Collection, Rejected, call
from collection_case import CITY_AGE, DOCUMENTS, EMAIL, ENTRIES, SCHEMA, Users, row_key, user
from relay import Message


class Released(Users):
    """The clients of release 0.5 pass these too."""

    def test_the_stored_bytes(self):
        """Taken from the format's description, not from a client."""
        users = self.indexed()
        users.create_index("score", [["score", "number"], ["vip", "boolean"]], unique=True)
        users.create_index("gone", EMAIL)
        users.drop_index("gone")
        users.put("ann", {"address": {"city": "Łódź"}, "age": 7, "email": "a\0<b>", "score": 1, "vip": True})
        users.put([-1, "x"], {"address": 5, "email": None, "score": -2.5, "vip": False})
        ann, pair = b"\x02ann\x00", b"\x13\xfe\x02x\x00"
        self.assertEqual(self.stored.rows(), {
            DOCUMENTS + ann: '{"address":{"city":"Łódź"},"age":7,"email":"a\\u0000<b>","score":1,"vip":true}'.encode(),
            DOCUMENTS + pair: b'{"address":5,"email":null,"score":-2.5,"vip":false}',
            ENTRIES + b"\x15\x01\x02a\x00\xff<b>\x00": ann,
            ENTRIES + b"\x15\x01\x00" + pair: pair,
            ENTRIES + b"\x15\x02\x02" + "Łódź".encode() + b"\x00\x15\x07" + ann: ann,
            ENTRIES + b"\x15\x02\x00\x00" + pair: pair,
            ENTRIES + bytes.fromhex("1503 21 bff0000000000000 27"): ann,
            ENTRIES + bytes.fromhex("1503 21 3ffbffffffffffff 26"): pair,
            SCHEMA: b'{"format":1,"next":5,"indexes":[{"id":1,"name":"email","fields":[["email","string"]],"unique":true,"ready":true},'
                    b'{"id":2,"name":"city","fields":[["address.city","string"],["age","integer"]],"unique":false,"ready":true},'
                    b'{"id":3,"name":"score","fields":[["score","number"],["vip","boolean"]],"unique":true,"ready":true}],"dropped":[]}'})

    def test_numbers_are_indexed_by_their_declared_type(self):
        users = self.open()
        users.create_index("whole", [["n", "integer"]], unique=True)
        users.create_index("real", [["x", "number"]], unique=True)
        users.put(1, {"n": 1.7e12, "x": -0.0})
        self.assertEqual((users.keys("whole", 1700000000000), users.keys("real", 0)), ([1], [1]))
        self.rejects("DUPLICATE", "whole", users.put, 2, {"n": 1700000000000})
        self.rejects("DUPLICATE", "real", users.put, 2, {"x": 0})
        for value in (1.5, 2**53, True, "1", [1], {}):
            self.rejects("WRONG_TYPE", "whole", users.put, 2, {"n": value})
        self.rejects("WRONG_TYPE", "real", users.find, "real", "0")

    def test_times_sort_by_their_instant(self):
        users = self.open()
        users.create_index("at", [["at", "time"]])
        times = ["0001-01-01T00:00:00+01:00", "1969-12-31T23:59:59.9999999Z", "2026-01-01T13:00:00+02:00", "2026-01-01T12:00:00Z",
                 "2026-01-01T12:00:00.000001Z", "2026-01-01T07:00:00.5-05:00"]
        for number, time in enumerate(times):
            users.put(-number, {"at": time})
        self.assertEqual(users.keys("at"), [0, -1, -2, -3, -4, -5])
        self.assertEqual(users.keys("at", start="2026-01-01T12:00:00.000+00:00", end="2026-01-01T12:00:00.500Z"), [-3, -4])
        self.assertEqual(self.entries()[ENTRIES + b"\x15\x01\x13\xfe\x13\xfe"], b"\x13\xfe")  # one microsecond before 1970
        for time in ("2026-01-01T12:00:00", "2026-02-30T12:00:00Z", "2026-01-01T24:00:00Z", "0000-01-01T00:00:00Z", "2026-01-01", "undefined", 5):
            self.rejects("WRONG_TYPE", "at", users.put, 1, {"at": time})

    def test_a_value_from_a_request_cannot_widen_a_lookup(self):
        users = self.indexed()
        users.put(1, {})
        for value in ({}, [], {"start": ""}, None):
            self.rejects("WRONG_TYPE", "email", users.find, "email", value)

    def test_a_found_key_names_its_document(self):
        users = self.indexed()
        for key in (1, "a", ["a", 1], [["a", 1]]):
            users.put(key, {"age": 1})
            self.assertEqual([(found, users.delete(found)) for found in users.keys("city")], [(key, True)])

    def test_get_put_delete_and_find(self):
        users = self.indexed()
        for number, (city, age) in enumerate([("Oslo", 40), ("Oslo", 9), ("Os", 9), ("Oslo", None), ("Oslo", 9), ("Oslo", 10)], 1):
            users.put(number, user(number, city, age))
        self.assertEqual((users.get(1), users.get(7)), (user(1, age=40), None))
        self.assertEqual([it[:2] for it in users.find("email", "2@example.com")], [[2, user(2, age=9)]])
        self.assertEqual(users.keys("email", "7@example.com"), [])
        self.assertEqual(users.keys("city"), [3, 4, 2, 5, 6, 1])
        self.assertEqual(users.keys("city", "Oslo", 9, reverse=True), [5, 2])
        self.assertEqual(users.keys("city", "Oslo", None), [4])
        self.assertEqual(users.keys("city", "Oslo", start=10), [6, 1])
        self.assertEqual(users.keys("city", "Oslo", end=40), [2, 5, 6])
        self.assertEqual(users.keys("city", "Oslo", start=40, end=9), [])
        users.put(2, user(8, "Rome"))
        self.assertEqual([users.keys("email", f"{number}@example.com") for number in (2, 8)], [[], [2]])
        self.assertEqual([users.delete(number) for number in (1, 2, 3, 4, 5, 6, 6)], [True] * 6 + [False])
        self.assertEqual(list(self.stored.rows()), [SCHEMA])
        self.fails("NOT_FOUND", users.find, "name")
        self.fails("INVALID_ARGUMENT", users.find, "email", "a", start="b")

    def test_cursors_in_both_directions(self):
        self.seed(1100)
        users = self.indexed()
        self.assertEqual(users.keys("city", "Oslo"), list(range(1, 1101)))
        for reverse in (False, True):
            keys, after = [], None
            while page := users.find("city", "Oslo", limit=333, reverse=reverse, after=after):
                keys, after = keys + [it[0] for it in page], page[-1][2]
            self.assertEqual(keys, sorted(range(1, 1101), reverse=reverse))
        for cursor in (after, "xyz"):
            self.fails("INVALID_ARGUMENT", users.find, "email", after=cursor)

    def test_large_documents(self):
        users = self.open()
        for number in range(20):
            users.put(number, {**user(number), "text": "x" * (MIB - 100)})
        users.create_index("city", CITY_AGE)
        self.assertEqual((users.keys("city"), users.verify()), (list(range(20)), []))

    def test_a_rejected_document_writes_nothing(self):
        users = self.indexed()
        for number in (1, 2):  # Go tries the second as an insert.
            users.put(number, user(number))
        self.rejects("DUPLICATE", "email", users.put, 3, user(1))
        self.rejects("DUPLICATE", "email", users.put, 2, user(1))
        self.rejects("WRONG_TYPE", "city", users.put, 3, user(3, age="30"))
        self.rejects("WRONG_TYPE", "city", users.put, 3, {"address": [{"city": "Oslo"}]})
        self.rejects("TOO_LONG", "city", users.put, 3, user(3, city="x" * 5000))
        self.assertEqual((users.keys("city", "x" * 5000), users.keys("email", "x" * 5000)), ([], []))

        def body(ask):
            self.rejects("DUPLICATE", "email", Collection(ask).put, 3, user(1))
            Collection(ask).put(4, user(4))
        users.ask.transact(body)
        self.assertEqual((users.keys("city"), users.verify()), ([1, 2, 4], []))

    def test_a_transaction_sees_its_writes_and_is_retried(self):
        def body(ask):
            inside = Collection(ask)
            inside.delete(1)
            inside.put(2, user(1))
            seen = inside.get(2), inside.keys("city", "Oslo")
            if not attempts:
                attempts.append(other.put(3, user(3)))
            return seen
        users, other, attempts = self.indexed(), self.open(), []
        users.put(1, user(1))
        self.assertEqual(users.ask.transact(body), ((user(1), [2, 3]), 2))
        self.assertEqual((users.keys("email", "1@example.com"), users.verify()), ([2], []))

    def test_concurrent_puts_cannot_share_a_unique_value(self):
        users = self.indexed()
        users.put(0, user(0))
        outside = users.at_once(*(call("put", number, user(1)) for number in range(10, 20)))
        inside, _ = users.ask.transact(lambda ask: Collection(ask).at_once(*(call("put", number, user(2)) for number in range(20, 30))))
        for results in (outside, inside):
            self.assertEqual(sorted(it.get("rejected", "") for it in results), [""] + ["DUPLICATE"] * 9)
        self.assertEqual((len(users.keys("city")), users.verify()), (3, []))

    def test_an_older_deployment_follows_the_indexes(self):
        old, new = self.open(), self.open()
        old.put(1, user(1))
        new.create_index("email", EMAIL, unique=True)
        old.put(2, user(2))
        self.assertEqual((new.keys("email"), old.keys("email", "2@example.com")), ([1, 2], [2]))
        self.assertFalse(old.create_index("email", EMAIL, unique=True))
        self.fails("FAILED_PRECONDITION", old.create_index, "email", EMAIL)
        self.assertEqual([new.drop_index("email"), new.drop_index("email"), self.entries()], [True, False, {}])
        self.fails("NOT_FOUND", old.find, "email", "2@example.com")
        old.put(3, {"email": 3})
        self.assertEqual(self.entries(), {})

    def test_an_index_that_does_not_fit_is_dropped_again(self):
        self.seed(250)
        users = self.open()
        for reason, document in (("DUPLICATE", user(7)), ("DUPLICATE", user(249)), ("WRONG_TYPE", {"email": 1}), ("WRONG_TYPE", "text")):
            self.stored.write({row_key(251): json.dumps(document).encode()})
            with self.assertRaisesRegex(Rejected, "251") as caught:
                users.create_index("email", EMAIL, unique=True)
            self.assertEqual((caught.exception.reason, self.entries()), (reason, {}))
            self.fails("NOT_FOUND", users.find, "email")

    def test_entries_expire_with_their_document(self):
        users = self.open()
        users.put(1, user(1), ttl_ms=3600000)
        users.create_index("email", EMAIL, unique=True)
        users.put(2, user(2))
        users.put(2, user(2), ttl_ms=7200000)
        ends = [[end for _, end in self.versions(prefix).values()] for prefix in (DOCUMENTS, ENTRIES)]
        self.assertTrue(0 < ends[0][0] < ends[0][1] and ends[0] == ends[1], ends)
        users.put(1, user(1), ttl_ms=1)
        wait(lambda: users.get(1) is None)
        self.assertEqual(len(self.entries()), 1)
        users.put(3, user(1))

    def test_the_schema_outlives_a_default_ttl(self):
        self.cluster.create(name := f"{self.stored.name}-ttl", shards=1, replicas=1, ttl_ms=3600000)
        self.stored.name = name
        self.indexed().put(1, user(1))
        ends = {key: end for key, (_, end) in self.versions(b"\x02").items()}
        self.assertEqual((ends.pop(SCHEMA), len(ends), set(ends.values())), (0, 3, {ends[row_key(1)]}))


class Reads(Users):
    def test_get_and_put_keep_every_number(self):
        text = '{"a":[1300000000000000123,-9007199254740993,0.12345678901234567890123,1e999,1e-999,0.1,1e+18],"b":"1234567890123456789"}'
        self.stored.write({row_key(1): text.encode()})
        self.open().copy(1, 2)
        self.assertEqual(*(json.loads(self.stored.get(row_key(it)), parse_float=decimal.Decimal) for it in (1, 2)))

    def test_a_number_index_does_not_confuse_large_integers(self):
        users, exact = self.open(), 1300000000000000000
        users.create_index("owner", [["owner", "number"]])
        users.put(1, {"owner": exact})
        self.assertEqual(users.keys("owner", exact), [1])
        self.rejects("INEXACT_NUMBER", "owner", users.put, 2, {"owner": exact + 1})
        self.rejects("INEXACT_NUMBER", "owner", users.find, "owner", exact + 1)

    def test_a_document_is_no_deeper_than_every_client_can_read(self):
        users, document = self.open(), json.loads('{"a":[' * 128 + "]}" * 128)
        users.put(1, document)
        self.assertEqual(users.get(1), document)
        self.fails("INVALID_ARGUMENT", users.put, 2, {"a": document})

    def test_a_collection_that_is_not_within_the_transaction_is_refused(self):
        def body(ask):
            beside = Collection(lambda op, **fields: ask(op, via="db", **fields))
            for method, *arguments in (("get", 1), ("put", 3, user(3)), ("delete", 1), ("find", "email", "1@example.com"), ("find", "city"),
                                       ("drop_index", "city"), ("insert", 3, {}), ("update", 1, {}), ("get_many", [1]), ("count",), ("indexes",)):
                self.assertIn("would not be part", self.fails("FAILED_PRECONDITION", getattr(beside, method), *arguments).message)
        users = self.indexed()
        for number in (1, 2):
            users.put(number, user(number))
        before = self.stored.rows()
        users.ask.transact(body)
        self.assertEqual(self.stored.rows(), before)

    def test_several_documents_and_their_versions(self):
        users = self.open()
        users.put(1, user(1), ttl_ms=3600000)
        users.put(["a", 1], user(2))
        self.assertEqual(users.get_many([["a", 1], 7, 1, 1]), [user(2), None, user(1), user(1)])
        self.assertEqual((users.get_many([]), users.get_document(7)), ([], None))
        self.assertEqual(users.get_document(1), [1, user(1), *self.versions(DOCUMENTS)[row_key(1)]])

    def test_a_get_does_not_mistake_other_values_for_a_missing_document(self):
        self.stored.write({row_key(1): b"", row_key(2): b'{"a":', row_key(3): b'{"a":"\xff"}'})
        users = self.open()
        for key in (1, 2, 3):
            with self.assertRaises(AssertionError) as caught:
                users.get(key)
            self.assertTrue(isinstance(caught.exception, Rejected) or caught.exception.status == "INVALID_ARGUMENT", caught.exception)

    def test_find_and_count_in_key_order(self):
        users, keys = self.open(), ["a", ["a", 1], "b", -2**63, -1, 7, 2**63 - 1]
        users.insert_many([[key, {}] for key in reversed(keys)])
        self.assertEqual((users.keys(), users.keys(reverse=True, limit=2)), (keys, keys[:-3:-1]))
        self.assertEqual(users.keys(start="b", end=7), keys[2:5])
        self.assertEqual(users.keys(after=users.find(limit=2)[-1][2]), keys[2:])
        self.assertEqual((users.count(), users.count(start=-1), users.count(end="a")), (7, 3, 0))

    def test_all_pages_have_one_snapshot(self):
        def rule(message):
            if message.method == "DocFind" and not message.is_request and message.body.resume:
                pages.append(self.stored.write({row_key(1100): None, row_key(2000): b"{}", row_key(2001): b"{}"}))
            elif message.method == "DocFind" and message.is_request:
                message.body.limit = 600
            message.forward()
        self.seed(1100)
        self.indexed()
        users, pages = self.open(self.relay(rule)), []
        self.assertEqual(users.keys("city"), list(range(1, 1101)))
        self.stored.write({row_key(1100): b"{}", row_key(2000): None, row_key(2001): None})
        self.assertEqual((users.count(), len(pages)), (1100, 2))

    def test_reads_of_the_past(self):
        users = self.indexed()
        users.put(1, user(1))
        at = users.get_document(1)[2]
        users.update(1, {"address": {"city": "Rome"}})
        users.put(2, user(2))
        self.assertEqual((users.get(1, at=at), users.get_many([1, 2], at=at)), (user(1), [user(1), None]))
        self.assertEqual((users.keys("city", "Oslo", at=at), users.keys(at=at), users.count("city", "Rome", at=at)), ([1], [1], 0))

    def test_an_int64_index_is_exact(self):
        users, numbers = self.open(), [-2**63, 2**53, 2**53 + 1, 2**63 - 2, 2**63 - 1]
        users.create_index("owner", [["owner", "int64"]], unique=True)
        users.insert_many([[number, {"owner": number}] for number in numbers])
        self.assertEqual([it[:2] for it in users.find("owner", 2**53 + 1)], [[2**53 + 1, {"owner": 2**53 + 1}]])
        self.assertEqual(users.keys("owner", start=2**53 + 1, end=2**63 - 1), numbers[2:4])
        self.rejects("WRONG_TYPE", "owner", users.put, 1, {"owner": 2**63})

    def test_an_array_index_finds_each_document_once(self):
        users = self.open()
        users.put(1, {"tags": ["b", "a", "b"]})
        users.create_index("tags", [["tags", "string[]"]])
        users.put(2, {"tags": ["c", "b"]})
        self.assertEqual((users.keys("tags", "b"), users.keys("tags", start="a"), users.count("tags", start="a")), ([1, 2], [1, 2], 2))
        users.update(1, {"tags": ["c"]})
        self.assertEqual((users.keys("tags", "b"), users.keys("tags", "c"), users.verify()), ([2], [1, 2], []))
        self.rejects("WRONG_TYPE", "tags", users.put, 3, {"tags": [1]})

    def test_a_time_may_have_the_ordinary_spellings(self):
        users = self.open()
        users.create_index("at", [["at", "time"]])
        users.insert_many([[1, {"at": "2024-03-01 11:30:00.25+01"}], [2, {"at": "2024-03-01 10:00:00+00:00"}]])
        self.assertEqual(users.keys("at", start="2024-03-01T10:00:00Z", end="2024-03-01 12:00:00+0100"), [2, 1])

    def test_the_list_of_indexes(self):
        self.assertEqual(self.open().indexes(), [])
        users = self.indexed()
        self.assertEqual(users.indexes(), [["email", EMAIL, True, True], ["city", CITY_AGE, False, True]])
        for fields in ([], [["a", "text"]], [["a..b", "string"]], [["a", "string[]"], ["b", "string[]"]]):
            self.fails("INVALID_ARGUMENT", users.create_index, "other", fields)
        self.fails("FAILED_PRECONDITION", users.ask.transact, lambda ask: Collection(ask).indexes())

    def test_an_index_change_is_repeated_until_it_is_done(self):
        def rule(message):
            if message.method == "IndexChange" and not message.is_request and message.body.changed:
                message.body.done = False
            message.forward()
        users = self.open(relay := self.relay(rule))
        self.assertEqual([users.create_index("email", EMAIL), users.drop_index("email")], [True, True])
        self.assertEqual([it.index_id for it in relay.requests("IndexChange")], [0, 1, 0, 1])


class Writes(Users):
    def test_insert(self):
        users = self.indexed()
        users.insert(1, user(1))
        self.rejects("ALREADY_EXISTS", "", users.insert, 1, user(2))
        self.rejects("DUPLICATE", "email", users.insert, 2, user(1))
        self.assertEqual((users.get(1), users.keys("city")), (user(1), [1]))

    def test_several_inserts_are_atomic(self):
        users = self.indexed()
        self.rejects("DUPLICATE", "email", users.insert_many, [[1, user(1)], [2, user(2)], [3, user(1)]])
        self.rejects("ALREADY_EXISTS", "", users.insert_many, [[1, user(1)], [1, user(2)]])
        users.insert_many([])
        users.insert_many([[number, user(number)] for number in range(1, 1001)], ttl_ms=3600000)
        self.assertEqual((users.count("city", "Oslo"), len(set(self.versions(DOCUMENTS).values()))), (1000, 1))

    def test_update(self):
        users = self.indexed()
        users.insert_many([[1, {**user(1), "id": 2**62 + 1, "old": 1}], [2, user(2)]], ttl_ms=3600000)
        expiry = users.get_document(1)[3]
        expected = {**user(1), "address": {"city": "Oslo", "zip": "0150"}, "age": 31, "id": 2**63 - 1, "visits": {"today": -0.5}}
        self.assertEqual(users.update(1, {"address": {"zip": "0150"}, "old": None}, add={"age": 1, "id": 2**62 - 2, "visits.today": -0.5}), expected)
        self.assertEqual((users.get(1), users.keys("city", "Oslo", 31), users.get_document(1)[3]), (expected, [1], expiry))
        self.rejects("OVERFLOW", "", users.update, 1, add={"id": 1})
        self.rejects("WRONG_TYPE", "", users.update, 1, add={"email": 1})
        self.rejects("WRONG_TYPE", "city", users.update, 1, {"age": "old"})
        self.rejects("DUPLICATE", "email", users.update, 1, {"email": "2@example.com"})
        self.rejects("NOT_FOUND", "", users.update, 3, {"age": 1})
        users.update(1, {"age": 32}, ttl_ms=7200000)
        self.assertEqual((users.get_document(1)[3] > expiry, users.verify()), (True, []))

    def test_conditions(self):
        users = self.indexed()
        for method, *arguments in (("put", user(1, age=5)), ("update", {"age": 5}), ("delete",)):
            for holds in ("if_version", "if_fields"):
                users.put(1, user(1))
                old = users.get_document(1)[2]
                users.put(1, user(1, age=31))
                for condition in ({"if_version": old}, {"if_fields": {"address.city": "Oslo", "age": 30}}):
                    self.rejects("CONDITION_FAILED", "", getattr(users, method), 1, *arguments, **condition)
                current = {"if_version": users.get_document(1)[2], "if_fields": {"address.city": "Oslo", "age": 31.0, "none": None}}
                getattr(users, method)(1, *arguments, **{holds: current[holds]})
                self.assertEqual(users.get(1), user(1, age=5) if arguments else None)
        with self.assertRaises(Rejected):
            users.put(1, user(1), if_version=old)
        self.assertIsNone(users.get(1))

    def test_concurrent_writes_of_one_document_all_apply(self):
        users = self.indexed()
        users.insert(1, user(1, age=0))
        results = users.at_once(*[call("update", 1, add={"age": 1})] * 20)
        self.assertEqual(sorted(it["result"]["age"] for it in results), list(range(1, 21)))
        self.assertEqual(users.at_once(*(call("put", 2, user(2, age=age)) for age in range(10))), [{"result": None}] * 10)
        self.assertEqual((users.count("city"), users.verify()), (2, []))

    def test_the_new_calls_in_a_transaction(self):
        def body(ask):
            inside = Collection(ask)
            inside.insert(2, user(2))
            self.rejects("ALREADY_EXISTS", "", inside.insert, 2, user(3))
            self.rejects("CONDITION_FAILED", "", inside.update, 1, {"age": 1}, if_fields={"age": 1})
            self.assertEqual((inside.update(2, add={"age": 1}), inside.delete(3)), (user(2, age=31), False))
            self.assertEqual((inside.get_many([1, 2]), inside.keys(), inside.count("city", "Oslo", 31)), ([user(1), user(2, age=31)], [1, 2], 1))
        users = self.indexed()
        users.insert(1, user(1))
        users.ask.transact(body)
        self.assertEqual((users.keys("city"), users.verify()), ([1, 2], []))

    def test_a_transaction_that_fails_writes_no_document(self):
        users = self.indexed()
        self.assertEqual(users.ask("transact"), {"attempt": True})
        users.insert(1, user(1))
        self.assertEqual((users.ask("raise"), list(self.stored.rows())), ({"raised": True}, [SCHEMA]))

    def test_a_note_is_kept(self):
        self.cluster.create(name := f"{self.stored.name}-notes", shards=1, replicas=1, options={"provenance": True})
        self.stored.name = name
        (users := self.open()).insert(1, user(1), note="joined")
        users.update(1, add={"age": 1}, note="birthday")
        self.assertEqual([it["writers"][0]["note"] for it in users.ask("history", key=row_key(1))["versions"]], ["birthday", "joined"])

    def test_raw_writes_maintain_the_indexes(self):
        users = self.indexed()
        users.ask.commit(put(row_key(1), json.dumps(user(1)).encode()))
        self.assertEqual(users.keys("email", "1@example.com"), [1])
        self.fails("CONDITION_FAILED DUPLICATE", users.ask.commit, put(row_key(2), json.dumps(user(1)).encode()))
        with self.assertRaises(grpc.RpcError) as caught:
            self.stored.write({row_key(2): b'{"email":2}'})
        self.assertEqual((detail(caught.exception).reason, users.keys(), users.verify()), ("WRONG_TYPE", [1], []))

    def test_clearing_deletes_more_entries_than_fit_in_a_commit(self):
        users = self.open()
        users.create_index("tags", [["tags", "integer[]"]])
        for number in range(12):
            users.insert(number, {"tags": list(range(1000))})
        self.assertEqual((users.ask("clear", prefix=DOCUMENTS)["deleted"], list(self.stored.rows())), (12, [SCHEMA]))


def is_written(message):
    """Returns whether the message has the outcome of a write."""
    if message.is_request or message.method not in ("DocWrite", "Batch", "Transact"):
        return False
    replies = message.body.replies if message.method == "Batch" else []
    return message.method == "DocWrite" or any(it.HasField("doc_write") for it in replies) or any(it.HasField("committed") for it in message.steps())


class Losses(Users):
    def test_a_write_whose_response_is_lost_applies_once(self):
        def rule(message):
            (message.lose if is_written(message) and losses and losses.pop() else message.forward)()
        self.indexed()
        users, losses, results = self.open(self.relay(rule)), [], []
        for write in (lambda: users.insert(1, user(1)), lambda: users.update(1, add={"age": 1}),
                      lambda: self.rejects("DUPLICATE", "email", users.insert, 2, user(1)),
                      lambda: users.ask.transact(lambda ask: Collection(ask).update(1, add={"age": 1})), lambda: users.delete(1)):
            losses.append(True)
            results.append(write())
            self.assertEqual(losses, [])
        self.assertEqual(results, [None, user(1, age=31), None, (user(1, age=32), 1), True])

    def test_a_write_is_settled_at_its_timeout(self):
        def rule(message):
            if message.commits() and any(it.settle for it in message.commits()):
                settled.set()
            (message.lose if is_lost(message) and not settled.is_set() else message.forward)()
        self.open().insert(1, user(1))
        users, settled, is_lost = Collection(self.connect(relay := self.relay(rule), timeout_ms=SHORT)), threading.Event(), is_written
        self.assertEqual((users.update(1, add={"age": 1}), settled.is_set()), (user(1, age=31), True))
        settled, is_lost = threading.Event(), Message.commits
        self.fails("UNAVAILABLE DEADLINE_EXCEEDED", users.update, 1, add={"age": 1})
        relay.deliver_late()
        self.assertEqual(self.open().get(1), user(1, age=31))


class Batched(Losses):
    def test_gets_writes_and_finds_share_streams(self):
        self.indexed().insert(1, large := {**user(1), "text": "x" * (MIB - 100)})
        users = self.open(relay := self.relay())
        users.insert(2, user(2))
        self.rejects("DUPLICATE", "email", users.put, 3, user(2))
        self.fails("NOT_FOUND", users.find, "name")
        self.assertTrue([users.get(1), users.find("city")[0][1], users.update(1, {"age": 30})] == [large] * 3)
        self.assertEqual(users.ask.transact(lambda ask: (Collection(ask).delete(1), Collection(ask).keys("city"))), ((True, [2]), 1))
        self.assertEqual({message.method for message in relay.messages} - {"Hello", "Check"}, {"Batch"})
        self.assertLess(max(message.body.ByteSize() for message in relay.messages if message.method == "Batch"), MIB / 2)


class MixedTest(Users, Case):
    clients = CLIENTS

    def test_indexes_are_built_and_dropped_by_all_clients_while_all_write(self):
        def write(users, first):
            for number in range(first, 10**6, len(self.clients)):
                users.put(number, user(number))
                users.put(1 + number % 300, user(1 + number % 300, age=number))
                written.append(number)
                if stop.is_set():
                    break
        self.seed(300)
        stop, written = threading.Event(), []
        writers, builders = ([Collection(self.connect(client=client)) for client in self.clients] for _ in range(2))
        with concurrent.futures.ThreadPoolExecutor(2 * len(self.clients)) as pool:
            writing = [pool.submit(write, users, 1000 + i) for i, users in enumerate(writers)]
            try:
                wait(lambda: len(written) > 20)
                for name, fields, unique in (("email", EMAIL, True), ("gone", EMAIL, False), ("city", CITY_AGE, False)):
                    self.assertEqual(sum(pool.map(lambda users: users.create_index(name, fields, unique=unique), builders)), 1)
                self.assertEqual(sum(pool.map(lambda users: users.drop_index("gone"), builders)), 1)
                self.assertEqual([users.verify() for users in builders], [[]] * len(self.clients))
            finally:
                stop.set()
        for future in writing:
            future.result()
        self.assertEqual((builders[0].verify(), len(self.entries())), ([], 2 * (300 + len(written))))


class Cases(Released, Reads, Writes, Losses):
    pass


for_clients(globals(), Cases, CLIENTS)
for_clients(globals(), Batched, [f"Batched{client}" for client in CLIENTS])
