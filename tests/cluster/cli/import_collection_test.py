# SPDX-License-Identifier: Apache-2.0
"""`kv import` and `kv export` with collections."""
import json
import unittest
import uuid

from command_case import CommandCase
from lightcone import pack, unpack

IMPORT = "lightcone kv import $KS - --collection users "
BIG = 1234567890123456789


def lines(*objects):
    return "".join(json.dumps(it) + "\n" for it in objects).encode()


class CollectionCase(CommandCase):
    def index(self, *definitions, collection="users"):
        for definition in definitions:
            self.sh(f"lightcone doc index create $KS {collection} {definition}")

    def documents(self):
        prefix = pack(("users", "doc"))
        return {unpack(key)[2:]: json.loads(value) for key, value in self.rows().items() if key.startswith(prefix)}

    def found(self, words):
        return [line.split(b"\t")[0].decode() for line in self.sh(f"lightcone doc find $KS users {words}").splitlines()]


class BasicsTest(CollectionCase):
    def test_csv_in_and_json_out(self):
        self.index("by_email email:string --unique", "by_place address.floor:integer active:boolean")
        summary = self.sh(IMPORT, b"id,email,zip,address.floor,address.zip,active,No. 1\n1,a@x,007,3,01,TRUE,x\n2,,,,,f,\n3,,,4.0,,,\n")
        self.assertIn(b"key: id (integers); value: a document of 6 columns", summary)
        first = {"email": "a@x", "zip": "007", "active": True, "No. 1": "x", "address": {"floor": 3, "zip": "01"}}
        second = {"email": None, "zip": "", "active": False, "No. 1": "", "address": {"floor": None, "zip": ""}}
        exported = list(map(json.loads, self.sh("lightcone kv export $KS --collection users").splitlines()))
        self.assertEqual(exported[:2], [{"key": 1, "document": first}, {"key": 2, "document": second}])
        self.assertEqual((len(exported), self.found("by_place 4")), (3, ["3"]))


class DocumentsTest(CollectionCase):
    def test_every_format_round_trips(self):
        keys = [7, "7", "", " a", "=1;=2", ["eu", 7], [[1]], {"int": str(BIG)}, {"uuid": str(uuid.UUID(int=5))}, {"bytes": "ff00"}, -1]
        text = lines(*({"key": key, "document": {"n": BIG + n, "s": 'a;=b,"\t\x7f\x9bé'}} for n, key in enumerate(keys)),
                     {"key": "brief", "document": {}, "expires_at": "2040-01-01T00:00:00Z"})
        self.index("by_n n:int64")
        self.sh(IMPORT, text)
        documents = self.documents()
        self.assertEqual((len(documents), documents[(BIG,)]["n"]), (len(keys) + 1, BIG + 7))
        exported = self.sh("lightcone kv export $KS --collection users")
        self.assertIn(b'{"key":"brief","document":{},"expires_at":"2040-01-01T00:00:00.000000Z+0"}\n', exported)
        for name in "a.jsonl", "a.json", "a.csv", "a.tsv.gz":
            with self.subTest(name=name):
                self.sh(f"lightcone kv export $KS {name} --collection users")
                self.sh(f"lightcone kv import $KS {name}", code=1, says="import it with --collection")
                self.renew()
                self.sh(f"lightcone kv import $KS {name} --collection users")
                self.assertEqual(self.documents(), documents)
                self.assertEqual(self.sh("lightcone kv export $KS --collection users"), exported)

    def test_a_second_csv_file_keeps_the_type_of_the_keys(self):
        self.sh(IMPORT, b"id,n\nA1,a\n7,b\n")
        self.sh(IMPORT + "--replace", b"id,n\n7,c\n")
        self.assertEqual(self.documents(), {("A1",): {"n": "a"}, ("7",): {"n": "c"}})
        self.renew()
        self.sh(IMPORT, b"id,n\n7,a\n")
        self.sh(IMPORT + "--replace", b"id,n\n7.0,b\n", code=1, says="unlike the collection's keys")
        self.assertEqual(self.documents(), {(7,): {"n": "a"}})

    def test_csv_keys_are_uuids_like_those_of_the_collection(self):
        key = uuid.UUID(int=0xab << 100)
        self.sh(IMPORT, lines({"key": {"uuid": str(key)}, "document": {}}))
        text = f"id,n\n{str(key).upper()},a\n".encode()
        self.assertIn(b"(UUIDs)", self.sh(IMPORT + "--replace", text))
        self.assertEqual(self.documents(), {(key,): {"n": "a"}})
        self.sh(IMPORT, b"id,n\nx,a\n", 1, "not a UUID")
        self.sh(IMPORT + "--types id:string", b"id,n\nx,a\n")
        self.sh(IMPORT, text, 1, "both string and UUID keys")
        self.sh(IMPORT + """--key '[{"uuid": "{id}"}]'""", text.lower())
        self.assertEqual(self.documents(), {(key,): {"n": "a"}, ("x",): {"n": "a"}})

    def test_declared_types(self):
        text = b'id,cents,paid,"a,b",zip\n007,90,yes,"{1,2}",01\n8,,f,,\n'
        self.sh(IMPORT + "--types id:integer", text)
        self.sh("lightcone doc index create $KS users by_cents cents:integer", code=1, says="--replace --types")
        self.sh(IMPORT + "--replace --types id:integer,cents:integer --types 'a,b:int64[],paid:boolean'", text)
        self.index("by_cents cents:integer")
        self.assertEqual(self.documents(), {(7,): {"cents": 90, "paid": True, "a,b": [1, 2], "zip": "01"},
                                            (8,): {"cents": None, "paid": False, "a,b": None, "zip": ""}})
        self.renew()
        self.sh(IMPORT + "--types id:string", b"id,n\n7,a\n")
        for types, text, code, says in [("n:integer", b"id,n\n1,x\n", 1, 'line 2: column "n": expected an integer'),
                                        ("id:integer", b"id,n\nx,1\n", 1, "line 2: the key: expected an integer"),
                                        ("m:integer", b"id,n\n1,1\n", 1, 'no column "m"'),
                                        ("id:boolean", b"id,n\n1,1\n", 1, "must be string, integer or int64"),
                                        ("id:integer --key 'a{id}'", b"id,n\n1,1\n", 1, "template"),
                                        ("n:integer", b'{"id": 1, "n": "1"}', 1, "only to columns"),
                                        ("n:int", b"", 2, "expected COLUMN:TYPE"),
                                        ("n:integer,n:number", b"", 2, "twice")]:
            with self.subTest(types=types):
                self.sh(IMPORT + "--types " + types, text, code, says)
        self.sh("lightcone kv import $KS - --types n:integer", b"", 2, "requires --collection")
        self.assertEqual(self.documents(), {("7",): {"n": "a"}})

    def test_a_misspelled_collection_is_noticed(self):
        self.sh(IMPORT, b"id,n\n1,a\n")
        backup = self.sh("lightcone kv export $KS backup.jsonl --collection users; cat backup.jsonl")
        says = '"usres" has no documents and no indexes.*users'
        self.sh("lightcone kv export $KS backup.jsonl --collection usres", code=1, says=says)
        self.assertEqual(self.sh("cat backup.jsonl"), backup)
        self.assertEqual(self.sh("lightcone doc count $KS usres", says=says), b"0\n")
        self.assertEqual(self.sh("lightcone doc find $KS usres", says=says), b"")
        self.index("by_n n:integer", collection="fresh")
        self.assertEqual(self.sh("lightcone kv export $KS --collection fresh 2>&1; lightcone doc count $KS fresh 2>&1"), b"0\n")
        self.assertEqual(self.sh("lightcone doc find $KS users --above 1 2>&1"), b"")

    def test_keys_come_from_a_field_or_a_template(self):
        for options, text, expected in [
                ("", b'{\n "id": "7"\n}', {("7",): {"id": "7"}}),
                ("", b'{"key": [1, 2], "id": 3}', {(1, 2): {"key": [1, 2], "id": 3}}),
                ("--key-column n --value-column d", b'{"n": 1, "d": {"a": 1}}{"n": 2, "d": "{}"}', {(1,): {"a": 1}, (2,): {}}),
                ("--key '[{a.b}, {c}]'", b'{"a": {"b": "x"}, "c": 1}', {("x", 1): {"a": {"b": "x"}, "c": 1}}),
                ("", b"id,name\n007,Ada\n8,Bo\n", {("007",): {"name": "Ada"}, ("8",): {"name": "Bo"}}),
                ("--key '{id}'", b"id\n8\n", {("8",): {}}),
                ("--tuples", b'id,a\n"[1,2]",b\n', {(1, 2): {"a": "b"}}),
                ("--value-column d", b'id,d\n1,"{""a"":1}"\n', {(1,): {"a": 1}})]:
            with self.subTest(text=text):
                self.renew()
                self.sh(IMPORT + options, text)
                self.assertEqual(self.documents(), expected)

    def test_the_columns_of_postgresql(self):
        self.index("by_id id:int64", "by_tag 'tags:string[]'", "by_city address.city:string placed:time", "by_name name:string")
        self.sh(IMPORT, b'ID,Tags,address,placed\n1,"{a,""b c""}","{""city"": ""Oslo""}",2030-01-01 01:00:00+01\n2,,,\n',
                says='no column holds the indexed field "name"')
        self.assertEqual(self.documents(), {(1,): {"id": 1, "tags": ["a", "b c"], "address": {"city": "Oslo"}, "placed": "2030-01-01 01:00:00+01"},
                                            (2,): {"id": 2, "tags": None, "address": None, "placed": None}})
        self.assertEqual(self.found("by_city Oslo 2030-01-01"), ["1"])

    def test_a_bad_row_is_named(self):
        self.index("by_email email:string --unique", "by_n a.n:integer")
        self.sh(IMPORT, lines({"id": 0, "email": "taken"}))
        good = [{"id": n, "email": f"{n}@x"} for n in range(1, 300)]
        for options, text, says in [
                ("", lines(*good, {"id": 999, "email": "taken"}), "line 300: .*by_email.*taken"),
                ("", lines(*good, {"id": 999, "a": {"n": "1"}}), "line 300: .*by_n"),
                ("", b'{"id": 1, "email": "1@x"}\n{"id": 999,}', "line 2: invalid JSON"),
                ("", b'{"id": 999, "a":' + b"[" * 256 + b"]" * 256 + b"}", "line 1: the document"),
                ("", b'{"id": 1.5}', 'line 1: field "id"'),
                ("", b'{"id": null}', 'line 1: field "id"'),
                ("", b'{"name": 1}', "--key-column"),
                ("", b'{"key": "a", "value": "{}"}', "export of raw keys"),
                ("""--key '["users", "doc", {id}]'""", b'{"id": 999}', "only the document's own key"),
                ("--value-column a", b"id,a\n999,[]\n", "line 2: the document: expected a JSON object"),
                ("", b'id,email,a.n\n999,e,"1,234"\n', 'line 2: column "a.n", which is indexed: expected an integer'),
                ("", b"id,Email,a.n\n999,taken,1\n", "line 2: .*by_email"),
                ("", b"id,email,a,a.n\n999,e,,1\n", "lies inside"),
                ("", b"id,email,a.n\n500,e,1\nx,f,1\n", "line 3: .*not a plain integer")]:
            with self.subTest(says=says):
                self.sh(IMPORT + options, text, 1, says)
        self.assertNotIn((999,), self.documents())
        self.sh("lightcone doc index verify $KS users")

    def test_commits_shrink_until_their_entries_fit(self):
        self.index("by_tag 'tags:integer[]'")
        self.sh(IMPORT + "--outstanding 4096", lines(*({"id": n, "tags": list(range(25))} for n in range(1100))))
        self.assertEqual(self.sh("lightcone doc count $KS users by_tag 24"), b"1100\n")

    def test_an_export_refuses_what_is_no_document(self):
        self.sh("""lightcone --tuples kv put $KS '["users","doc",1]' $'{\\n}'; lightcone --tuples kv put $KS '["users","doc",2]' text""")
        export = "lightcone kv export $KS --collection users "
        self.sh(export, code=1, says="not a document")
        self.assertEqual(self.sh(export + "--lossy", says="omitted.*: 1"), b'{"key":1,"document":{}}\n')
        self.sh(export + "--prefix a", code=2, says="cannot be used with")


class KeyspaceTest(CollectionCase):
    def setUp(self):
        super().setUp()
        self.index("gone n:integer", "by_email email:string --unique", "by_tag 'tags:string[]'")
        self.sh("lightcone doc index drop $KS users gone")
        self.sh(IMPORT, lines(*({"id": n, "email": f"{n}@x", "tags": ["a"]} for n in range(20))))
        self.lookalikes = {pack(("blog", "index", 1, "a")): b"1", pack(("blog", "index", 1)): b"2", pack(("blog", "schema")): b"{}", b"z": b""}
        self.sh("lightcone kv import $KS -", lines(*({"key": key.decode(), "value": value.decode()} for key, value in self.lookalikes.items())))
        self.export = self.sh("lightcone kv export $KS")
        self.renew()

    def check(self, count):
        self.sh("lightcone doc index verify $KS users")
        self.assertEqual((self.found("by_email 7@x"), len(self.found("by_tag a"))), (["7"], count))
        rows = self.rows()
        self.assertEqual({key: rows[key] for key in self.lookalikes}, self.lookalikes)

    def test_into_an_empty_keyspace_in_any_order(self):
        for created in 2, 0:
            summary = json.loads(self.sh("tac | lightcone --format json kv import $KS -", self.export))
            self.assertEqual((summary["rows"], summary["index_rows_skipped"], summary["indexes_created"]), (24, 41, created))
            self.check(20)
        self.assertEqual(len(self.rows()), len(self.export.splitlines()))

    def test_into_a_collection_with_other_documents_and_indexes(self):
        self.index("by_tag 'tags:string[]'", "by_id id:integer")
        self.sh(IMPORT, lines({"id": 7, "email": "old"}, {"id": 100, "email": "3@x", "tags": ["a"]}))
        self.sh("lightcone kv import $KS -", self.export, 1, "already exists")
        self.sh("lightcone kv import $KS - --replace", self.export, 1, "(?s)by_email.*not all indexes were created")
        self.sh("lightcone doc update $KS users 100 --set email=100@x")
        self.sh("lightcone kv import $KS -", self.export)
        self.check(21)
        self.assertEqual(len(self.found("by_id")), 21)


if __name__ == "__main__":
    unittest.main()
