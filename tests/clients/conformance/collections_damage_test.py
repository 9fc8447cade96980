# SPDX-License-Identifier: Apache-2.0
"""Collections that raw writes or an interrupted client have left behind at cluster version 13, where nothing guards them."""
import json

from case import Keyspace, for_clients, start_cluster
from collection_calls import CLIENTS, Collection
from collection_case import CITY_AGE, DOCUMENTS, EMAIL, ENTRIES, SCHEMA, Users, documents, row_key, user
from stubs import pb

AT_VERSION_13 = "dev_max_cluster_version: 13"
BY_EMAIL = ENTRIES + b"\x15\x01"
EXACT = 1300000000000000000


def schema(*indexes, ready=True, dropped=()):
    """An index is its name, its fields and whether it is unique."""
    listed = [{"id": i, "name": name, "fields": fields, "unique": unique, "ready": ready} for i, (name, fields, unique) in enumerate(indexes, 1)]
    return {SCHEMA: json.dumps({"format": 1, "next": 1 + len(indexes) + len(dropped), "indexes": listed, "dropped": dropped}).encode()}


def emails(count):
    """Returns the entries of a unique index."""
    return {BY_EMAIL + b"\x02%d@example.com\x00" % number: row_key(number).removeprefix(DOCUMENTS) for number in range(1, count + 1)}


def text(document):
    return json.dumps(document).encode()


UNIQUE = "email", EMAIL, True
ROWS = {
    "rounded": {**schema(("owner", [["owner", "number"]], False)), row_key(1): text({"owner": EXACT + 1}),
                BY_EMAIL + bytes.fromhex("21 c3b20a871cc00200 1501"): b"\x15\x01"},
    "unreadable": {**schema(UNIQUE, ("city", CITY_AGE, False)), **emails(1), row_key(1): text(user(1))[:-1],
                   ENTRIES + b"\x15\x02\x02Oslo\x00\x15\x1e\x15\x01": b"\x15\x01"},
    "building": {**schema(UNIQUE, ready=False), **documents(450), **emails(300), BY_EMAIL: row_key(300), row_key(449): text(user(1))},
    "dropping": {**schema(dropped=[1]), **documents(50), **emails(50)},
    "newer": {SCHEMA: b'{"format":3}'},
    "unindexed": {**schema(UNIQUE), **documents(1200)},
    **dict.fromkeys(("verify", "repair"), {**schema(UNIQUE), **documents(151), **emails(150), row_key(1): None, row_key(2): b"[]",
                                           row_key(3): b'{"email": 3}', row_key(4): text(user(5))}),
}
PROBLEMS = [["invalid", "", 2], ["invalid", "email", 3], ["duplicate", "email", 4], ["expiry", "email", 6], ["missing", "email", 151],
            *(["stale", "email", number] for number in (1, 2, 3, 4))]


class Cases(Users):
    @classmethod
    def setUpClass(cls):
        cls.cluster = start_cluster(cls.enterClassContext, extra=AT_VERSION_13)
        cls.keyspaces = {name: Keyspace(cls.cluster) for name in ROWS}
        node, = cls.cluster.nodes
        for name, rows in ROWS.items():
            cls.keyspaces[name].write(rows)
        for name in ("verify", "repair"):
            expiring = {"put_expiring": {"key": row_key(6), "value": text(user(6)), "ttl_ms": 3600000}}
            node.data_service.Commit(pb.CommitRequest(keyspace=cls.keyspaces[name].name, mutations=[expiring]), timeout=120)
        cls.check_refusal_before_the_upgrade()
        node.kill()
        node.config.write_text(node.config.read_text().replace(AT_VERSION_13, ""))
        node.start()
        cls.cluster.wait_until_whole(120)
        node.admin.ClusterUpgrade(pb.ClusterUpgradeRequest(), timeout=120)

    @classmethod
    def check_refusal_before_the_upgrade(cls):
        case = cls()
        try:
            users = case.planted("dropping")
            for method, *arguments in (("get", 1), ("put", 1, {}), ("delete", 1), ("find",), ("drop_index", "email")):
                case.assertIn("lightcone cluster upgrade", case.fails("FAILED_PRECONDITION", getattr(users, method), *arguments).message)
            case.fails("FAILED_PRECONDITION", users.ask.transact, lambda ask: Collection(ask).delete(1))
        finally:
            case.doCleanups()

    def setUp(self):
        pass

    def planted(self, name):
        self.stored = self.keyspaces[name]
        return self.open()

    def test_a_rounded_entry_is_not_taken_for_a_match(self):
        users = self.planted("rounded")
        self.rejects("INEXACT_NUMBER", "owner", users.find, "owner", EXACT)
        self.assertIn(["invalid", "owner", 1], users.verify())
        users.put(1, {})
        self.assertEqual(users.keys("owner", EXACT), [])

    def test_an_unreadable_document_keeps_its_unique_value(self):
        users = self.planted("unreadable")
        self.rejects("UNREADABLE_DOCUMENT", "email", users.find, "email", "1@example.com")
        self.rejects("UNREADABLE_DOCUMENT", "city", users.find, "city")
        self.rejects("UNREADABLE_DOCUMENT", "email", users.put, 2, user(1))
        self.assertTrue(users.delete(1))
        users.put(2, user(1))

    def test_a_backfill_resumes_after_a_crash(self):
        users = self.planted("building")
        done = self.versions(BY_EMAIL + b"\x02")
        self.assertEqual(users.indexes(), [["email", EMAIL, True, False]])
        self.rejects("INDEX_INCOMPLETE", "email", users.find, "email", "1@example.com")
        self.rejects("DUPLICATE", "email", users.put, 451, user(1))
        users.put(449, user(449))  # must not take the first document's entry with it
        users.put(451, user(451))
        self.assertFalse(users.create_index("email", EMAIL, unique=True))
        self.assertEqual((sorted(users.keys("email")), users.verify(), len(self.entries())), (list(range(1, 452)), [], 451))
        self.assertLessEqual(done.items(), self.versions(ENTRIES).items())

    def test_a_drop_resumes_after_a_crash(self):
        users = self.planted("dropping")
        self.assertEqual(len(self.entries()), 50)
        self.assertEqual((users.drop_index("email"), self.entries()), (False, {}))

    def test_a_newer_schema_is_refused(self):
        self.fails("NOT_SUPPORTED", self.planted("newer").put, 1, user(1))

    def test_verify_reports_damage_and_find_returns_no_wrong_document(self):
        users = self.planted("verify")
        self.assertCountEqual(users.verify(), PROBLEMS)
        self.assertEqual([users.keys("email", f"{number}@example.com") for number in range(1, 6)], [[], [], [], [], [5]])
        self.assertEqual((users.keys("email", start="1@", limit=2), users.count("email")), ([20, 21], 146))
        for number in (2, 3, 4, 6, 151):
            users.put(number, user(number))
        users.put(152, user(1))
        self.assertEqual(users.verify(), [])

    def test_repair_fixes_the_entries_and_leaves_the_documents(self):
        users, permanent = self.planted("repair"), PROBLEMS[:3]
        self.assertCountEqual(users.verify(repair=True), [[*it, it not in permanent] for it in PROBLEMS])
        self.assertCountEqual(users.verify(), permanent)
        self.assertEqual(users.keys("email", "151@example.com"), [151])

    def test_repair_goes_on_beyond_the_problems_that_it_returns(self):
        users = self.planted("unindexed")
        self.assertEqual([len(users.verify()), len(users.verify(repair=True)), users.verify(), users.count("email")], [1000, 1000, [], 1200])


for_clients(globals(), Cases, CLIENTS)
