# SPDX-License-Identifier: Apache-2.0
"""Collections and their indexes."""
import concurrent.futures
import decimal
import json
import threading

from case import MIB, Case, for_clients
from cluster import get, wait
from collection_calls import CLIENTS, Collection, Rejected, call
from stubs import pb

EMAIL, CITY_AGE = [["email", "string"]], [["address.city", "string"], ["age", "integer"]]
DOCUMENTS, ENTRIES, SCHEMA = b"\x02users\x00\x02doc\x00", b"\x02users\x00\x02index\x00", b"\x02users\x00\x02schema\x00"


def row_key(number):
    return DOCUMENTS + (b"\x15%c" % number if number < 256 else b"\x16" + number.to_bytes(2, "big"))


def user(number, city="Oslo", age=30):
    return {"address": {"city": city}, "age": age, "email": f"{number}@example.com"}


class Cases:
    def open(self, *routes, client=None):
        return Collection(self.connect(*routes, client=client))

    def indexed(self):
        users = self.open()
        self.assertTrue(users.create_index("email", EMAIL, unique=True))
        self.assertTrue(users.create_index("city", CITY_AGE))
        return users

    def seed(self, count):
        self.stored.write({row_key(number): json.dumps(user(number)).encode() for number in range(1, count + 1)})

    def entries(self):
        return {key: value for key, value in self.stored.rows().items() if key.startswith(ENTRIES)}

    def rejects(self, reason, index, method, *arguments, **options):
        before = self.stored.rows()
        with self.assertRaises(Rejected) as caught:
            method(*arguments, **options)
        self.assertEqual((caught.exception.reason, caught.exception.index), (reason, index))
        self.assertIn(f'"{index}"', str(caught.exception))
        self.assertEqual(self.stored.rows(), before)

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
        self.stored.write({row_key(1): b'{"owner":%d}' % (exact + 1)})  # with the entry that release 0.5 gave it
        self.rejects("INEXACT_NUMBER", "owner", users.find, "owner", exact)
        self.assertIn(["invalid", "owner", 1], users.verify())
        users.put(1, {})
        self.assertEqual(users.keys("owner", exact), [])

    def test_an_unreadable_document_keeps_its_unique_value(self):
        users = self.indexed()
        users.put(1, user(1))
        self.stored.write({row_key(1): json.dumps(user(1)).encode()[:-1]})
        self.rejects("UNREADABLE_DOCUMENT", "email", users.find, "email", "1@example.com")
        self.rejects("UNREADABLE_DOCUMENT", "city", users.find, "city")
        self.rejects("UNREADABLE_DOCUMENT", "email", users.put, 2, user(1))
        self.assertTrue(users.delete(1))
        users.put(2, user(1))

    def test_a_document_is_no_deeper_than_every_client_can_read(self):
        users, document = self.open(), json.loads('{"a":[' * 128 + "]}" * 128)
        users.put(1, document)
        self.assertEqual(users.get(1), document)
        self.fails("INVALID_ARGUMENT", users.put, 2, {"a": document})

    def test_a_collection_that_is_not_within_the_transaction_is_refused(self):
        def body(ask):
            beside = Collection(lambda op, **fields: ask(op, via="db", **fields))
            for method, *arguments in (("get", 1), ("put", 3, user(3)), ("delete", 1), ("find", "email", "1@example.com"), ("find", "city"),
                                       ("drop_index", "city")):
                self.assertIn("would not be part", self.fails("FAILED_PRECONDITION", getattr(beside, method), *arguments).message)
        users = self.indexed()
        for number in (1, 2):  # The next put takes the path for inserts.
            users.put(number, user(number))
        before = self.stored.rows()
        users.ask.transact(body)
        self.assertEqual(self.stored.rows(), before)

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
        for number in (1, 2):  # The second takes the path for inserts.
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

    def interrupt(self, is_enough, method, *arguments, **options):
        """Kills a client in a call, at its first request after the stored rows satisfy `is_enough`."""
        def rule(message):
            if message.is_request and is_enough():
                stopped.set()
            return None if stopped.is_set() else message.forward()
        stopped = threading.Event()
        db = self.connect(self.relay(rule))
        db.send("collection", name="users", calls=json.dumps([call(method, *arguments, **options)]))
        self.assertTrue(stopped.wait(120))
        db.process.kill()

    def versions(self, prefix):
        request = pb.ScanRequest(keyspace=self.stored.name, start=prefix, end=prefix + b"\xff")
        return {row.key: (row.version, row.expires_at) for page in self.stored.node.data_service.Scan(request, timeout=120) for row in page.rows}

    def test_a_backfill_resumes_after_a_crash(self):
        self.seed(450)
        self.interrupt(lambda: len(self.entries()) > 200, "create_index", "email", EMAIL, unique=True)
        users, done = self.open(), self.versions(ENTRIES + b"\x15\x01\x02")
        self.assertLess(len(done), 450)
        self.rejects("INDEX_INCOMPLETE", "email", users.find, "email", "1@example.com")
        self.rejects("DUPLICATE", "email", users.put, 451, user(1))
        self.stored.write({row_key(449): json.dumps(user(1)).encode()})  # as if it had been there from the start
        users.put(449, user(449))  # must not take the first document's entry with it
        users.put(451, user(451))
        self.assertFalse(users.create_index("email", EMAIL, unique=True))
        self.assertEqual((sorted(users.keys("email")), users.verify(), len(self.entries())), (list(range(1, 452)), [], 451))
        self.assertLessEqual(done.items(), self.versions(ENTRIES).items())

    def test_a_drop_resumes_after_a_crash(self):
        self.seed(50)
        users = self.open()
        users.create_index("email", EMAIL)
        self.interrupt(lambda: b'"dropped":[1]' in self.stored.get(SCHEMA), "drop_index", "email")
        self.assertEqual(len(self.entries()), 50)
        self.assertEqual((users.drop_index("email"), self.entries()), (False, {}))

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

    def test_verify_reports_raw_writes_and_find_returns_no_wrong_document(self):
        self.seed(150)
        users = self.open()
        users.create_index("email", EMAIL, unique=True)
        self.stored.write({row_key(1): None, row_key(2): b"[]", row_key(3): b'{"email": 3}', row_key(4): json.dumps(user(5)).encode(),
                           row_key(151): json.dumps(user(151)).encode()})
        self.stored.node.data_service.Commit(pb.CommitRequest(keyspace=self.stored.name, mutations=[
            {"put_expiring": {"key": row_key(6), "value": get(self.stored.node, self.stored.name, row_key(6)), "ttl_ms": 3600000}}]), timeout=120)
        self.assertCountEqual(users.verify(), [["invalid", "", 2], ["invalid", "email", 3], ["duplicate", "email", 4], ["expiry", "email", 6],
                                               ["missing", "email", 151], *(["stale", "email", number] for number in (1, 2, 3, 4))])
        self.assertEqual([users.keys("email", f"{number}@example.com") for number in range(1, 6)], [[], [], [], [], [5]])
        self.assertEqual(users.keys("email", start="1@", limit=2), [20, 21])
        for number in (2, 3, 4, 6, 151):
            users.put(number, user(number))
        users.put(152, user(1))
        self.assertEqual(users.verify(), [])

    def test_a_newer_schema_is_refused(self):
        self.stored.write({SCHEMA: b'{"format":2}'})
        self.fails("NOT_SUPPORTED", self.open().put, 1, user(1))


class MixedTest(Case):
    def test_indexes_are_built_and_dropped_by_all_clients_while_all_write(self):
        def write(users, first):
            for number in range(first, 10**6, len(CLIENTS)):
                users.put(number, user(number))
                users.put(1 + number % 300, user(1 + number % 300, age=number))
                written.append(number)
                if stop.is_set():
                    break
        Cases.seed(self, 300)
        stop, written = threading.Event(), []
        writers, builders = ([Collection(self.connect(client=client)) for client in CLIENTS] for _ in range(2))
        with concurrent.futures.ThreadPoolExecutor(2 * len(CLIENTS)) as pool:
            writing = [pool.submit(write, users, 1000 + i) for i, users in enumerate(writers)]
            try:
                wait(lambda: len(written) > 20)
                for name, fields, unique in (("email", EMAIL, True), ("gone", EMAIL, False), ("city", CITY_AGE, False)):
                    self.assertEqual(sum(pool.map(lambda users: users.create_index(name, fields, unique=unique), builders)), 1)
                self.assertEqual(sum(pool.map(lambda users: users.drop_index("gone"), builders)), 1)
                self.assertEqual([users.verify() for users in builders], [[]] * len(CLIENTS))
            finally:
                stop.set()
        for future in writing:
            future.result()
        self.assertEqual((builders[0].verify(), len(Cases.entries(self))), ([], 2 * (300 + len(written))))


for_clients(globals(), Cases, CLIENTS)
