# SPDX-License-Identifier: Apache-2.0
"""`lightcone doc`, and the other commands that write or delete the keys of a collection."""
import json
import unittest

from cluster import Cluster
from command_case import CommandCase
from lightcone import pack
from stubs import pb
from terminal import Terminal

BIG = 1234567890123456789


class DocCase(CommandCase):
    def doc(self, verb, words="", **more):
        return self.sh(f"lightcone doc {verb} $KS users {words}", **more).decode()

    def json(self, verb, words="", **more):
        return json.loads(self.doc(verb, f"{words} --format json", **more))

    def keys(self, words=""):
        return [it["key"] for it in self.json("find", words)["documents"]]

    def load(self, documents):
        self.sh("lightcone kv import $KS - --collection users", "".join(json.dumps(it) + "\n" for it in documents).encode())


class BasicsTest(DocCase):
    def test_a_documents_life(self):
        self.assertEqual(self.doc("index create", "by_email email:string --unique"), "index by_email created: 0 documents indexed\n")
        self.assertRegex(self.doc("insert", f"""7 '{{"email": "a@x", "merchant": {BIG}, "rate": 1.10}}'"""), "^committed at ")
        self.doc("insert", "7 {}", code=1, says="(?s)already.*`doc put` replaces it")
        self.doc("put", """8 '{"email":"a@x"}'""", code=1, says="(?s)by_email.*nothing was changed")
        updated = f'{{"email":"b@x","merchant":{BIG + 1},"rate":1.10,"address":{{"city":"Oslo"}}}}\n'
        self.assertEqual(self.doc("update", "7 --set email=b@x --set address.city=Oslo --add merchant=+1 --if email=a@x"), updated)
        self.assertEqual(self.doc("get", "7"), updated)
        self.assertEqual(self.json("get", "7")["document"]["merchant"], BIG + 1)
        self.assertEqual(self.doc("find", "by_email b@x"), "7\t" + updated)
        self.assertEqual(self.doc("count", "by_email a@x"), "0\n")
        self.doc("delete", "7")
        self.doc("delete", "7", code=1, says="has no document 7")
        self.doc("delete", "7 --missing-ok")
        self.assertEqual(list(self.rows()), [pack(("users", "schema"))])


class WriteTest(DocCase):
    def test_keys_keep_their_types(self):
        for key in "ann", "007", """'["eu",7]'""", BIG, "-3", "--literal [x]", "--literal 8":
            self.doc("put", f"{key} {{}}")
        keys = [("ann",), ("007",), ("eu", 7), (BIG,), (-3,), ("[x]",), ("8",)]
        self.assertEqual(set(self.rows()), {pack(("users", "doc", *key)) for key in keys})
        self.assertEqual(self.keys(), ["007", "8", "[x]", "ann", ["eu", 7], -3, {"int": str(BIG)}])
        self.sh('lightcone doc find $KS users | cut -f1 | while read -r key; do lightcone doc delete $KS users "$key"; done')
        self.assertEqual(self.rows(), {})

    def test_a_key_of_the_wrong_type_gets_a_hint(self):
        self.doc("put", "--literal 7 {}")
        self.doc("put", "8 {}")
        for verb, words in ("get", ""), ("update", "--set a=1"), ("delete", ""):
            self.doc(verb, f"7 {words}", code=1, says="""(?s)no document 7.*string key: write it as '"7"'""")
            self.doc(verb, f"""'"8"' {words}""", code=1, says="integer key: write it as 8\n")
        self.assertFalse(self.json("get", "7", code=1, says='"NOT_FOUND"')["found"])
        self.doc("get", "9", code=1, says="doc find lists")
        self.doc("put", "7 {}", says="warning: if you meant another document")

    def test_documents_come_from_files_and_pipes(self):
        text = '{\r\n  "name": "Zoë  Ö"\r\n}\r\n'
        (self.folder / "user.json").write_bytes(text.encode("utf-16"))
        self.doc("put", "1 --file user.json")
        self.doc("insert", "2 -", stdin=text.encode())
        self.assertEqual(set(self.rows().values()), {'{"name":"Zoë  Ö"}'.encode()})
        self.assertEqual(self.doc("update", "2 --file -", stdin=b'{"name":null,"a":[]}'), '{"a":[]}\n')
        self.doc("put", "3 -", stdin=b'{"a":"%s"}' % (b"x" * (1 << 20)), code=1, says="1 MiB|1048576")
        self.doc("put", "3 -", stdin=b'{"a":' * 257 + b"1" + b"}" * 257, code=1, says="deep|nest")

    def test_mistakes_are_refused_before_anything_is_written(self):
        for verb, words, says in [
                ("put", "1", "specify DOCUMENT"), ("put", "1 [1]", "expected a JSON object"), ("put", "1 {a:1}", r"invalid JSON.*byte 2"),
                ("put", "1 {} --file x", "either"), ("put", "'' {}", "key is empty"), ("put", "[1 {}", "--literal"),
                ("put", "1 {} --ttl 1h --expires-at now", "cannot be used with"), ("put", "1 {} --if-version 0", "not a version"),
                ("update", "1", "specify a change"), ("update", "1 --set a", "PATH=VALUE"), ("update", "1 --set a..b=1", "PATH=VALUE"),
                ("update", "1 --set a=[1", "not valid JSON"), ("update", "1 --add n=x", "not a number"),
                ("update", "1 --set a=1 --unset a.b", "twice"), ("update", "1 {} --set a=1", "cannot be used with"),
                ("index create", "i email", "PATH:TYPE"), ("find", "--start 1 --above 1", "cannot be used with")]:
            with self.subTest(line=f"{verb} {words}"):
                self.doc(verb, words, code=2, says=says)
        self.assertEqual(self.rows(), {})

    def test_versions_notes_expiry_and_retries(self):
        first = self.json("put", """1 '{"n":1}' --ttl 1h --note 'ticket 7'""")["timestamp"]
        got = self.json("get", "1")
        self.assertEqual(got["version"], first)
        self.assertIn('note="ticket 7"', self.sh("""lightcone --tuples history $KS '["users","doc",1]'""").decode())
        for _ in range(2):
            again = self.json("update", f"1 --add n=1 --if-version {got['version_text']} --txn-id {'ab' * 16}")
            self.assertEqual((again["document"], again["expires_at"]), ({"n": 2}, got["expires_at"]))
        self.doc("update", f"1 --add n=1 --if-version {first} --format json", code=1, says='"reason": ?"CONDITION_FAILED"')
        self.doc("delete", "1 --if n=1", code=1, says="nothing was changed")
        self.assertEqual(self.doc("get", f"1 --at {first}"), '{"n":1}\n')
        self.assertNotIn("expires_at", self.json("update", "1 --ttl never"))


class FindTest(DocCase):
    def test_values_take_the_types_of_the_index(self):
        self.load({"id": n, "zip": zip_code, "n": n, "at": f"{2018 + n}-01-01T00:00:00Z", "tags": ["all", f"t{n}"]}
                  for n, zip_code in enumerate(["150", "150", "150", "null", None]))
        for index in "by_zip zip:string n:integer", "by_time at:time", "by_tag 'tags:string[]'":
            self.assertIn("5 documents indexed", self.doc("index create", index))
        for words, keys in [
                ("by_zip 150", [0, 1, 2]), ("by_zip 150 1", [1]), ("by_zip null", [4]), ("""by_zip '"null"'""", [3]),
                ("by_zip 150 --start 1", [1, 2]), ("by_zip 150 --above 1", [2]), ("by_zip 150 --end 1", [0]),
                ("by_zip 150 --through 1 --reverse", [1, 0]), ("by_tag t2", [2]), ("by_time --start 2021-01-01", [3, 4]),
                ("by_time '2019-01-01 01:00+01'", [1]), ("by_time --start -7d", []), ("--above 2", [3, 4])]:
            with self.subTest(words=words):
                self.assertEqual(self.keys(words), keys)
                self.assertEqual(self.json("count", words.replace("--reverse", ""))["count"], len(keys))
        self.assertEqual(self.doc("find", "--start 4 --fields zip,at,absent,tags"), '4\tnull\t2022-01-01T00:00:00Z\t\t["all","t4"]\n')
        self.doc("find", "by_zip 150 x", code=2, says="n: expected an integer")
        self.doc("find", "by_zip 150 1 --start 1", code=2, says="too few")
        self.doc("find", "by_zap", code=1, says="did you mean by_zip")

    def test_pages_and_cursors(self):
        self.load({"id": n, "n": -n} for n in range(2500))
        self.doc("index create", "by_n n:integer")
        self.assertEqual(self.keys("by_n"), list(reversed(range(2500))))
        first = self.json("find", "by_n --limit 1500")
        self.doc("delete", "0")
        rest = self.json("find", f"by_n --limit 1000 --after {first['after']} --at {first['snapshot']}")
        self.assertEqual(([it["key"] for it in rest["documents"]], rest["after"]), (list(reversed(range(1000))), None))
        self.assertEqual(self.doc("count"), "2499\n")
        self.assertEqual(self.sh("lightcone doc find $KS users | head -1"), b'1\t{"id":1,"n":-1}\n')

    def test_a_terminal_gets_a_table_and_no_control_characters(self):
        self.load([{"id": "a\x1b", "name": "\x9b31m"}])
        for words, shown in [(["find", self.keyspace, "users", "--fields", "name"], b'KEY        name\r\n"a\\u001b"  \\xc2\\x9b31m'),
                             (["get", self.keyspace, "users", "a\x1b"], b'\r\n  "name": "\\u009b31m"\r\n}')]:
            terminal = Terminal({**self.environment, "NO_COLOR": "1"}, "doc", *words)
            self.addCleanup(terminal.close)
            terminal.expect(shown)


class CollectionsTest(DocCase):
    def put(self, keys):
        mutations = [{"put": {"key": it, "value": b"{}"}} for it in keys]
        self.node.data_service.Commit(pb.CommitRequest(keyspace=self.keyspace, mutations=mutations), timeout=30)

    def test_collections_are_found_among_other_keys(self):
        self.assertEqual(self.sh("lightcone doc collections $KS --format json | tr -d ' \n'"), b'{"collections":[],"complete":true}')
        self.put(pack((name, kind, n)) for name, kind in (("cart", "a"), ("cart", "doc"), ("log", "entry"), ("users", "doc")) for n in range(600))
        self.put([b"text", *(pack((f"guest{n}", 1)) for n in range(600))])
        self.sh("lightcone doc index create $KS users by_email email:string; lightcone doc index create $KS new by_age age:integer")
        self.sh("lightcone doc index create $KS gone by_age age:integer; lightcone doc index drop $KS gone by_age")
        first = self.cluster.shards(self.keyspace, self.node)[0].id
        self.sh(f"""lightcone shard split {first} --tuples '["users","doc",300]'""")
        rows = [line.split() for line in self.sh("lightcone doc collections $KS").decode().splitlines()]
        self.assertEqual(rows, [["COLLECTION", "INDEXES"], ["cart", "-"], ["new", "by_age"], ["users", "by_email"]])
        self.assertIn(b'"complete": false', self.sh("lightcone doc collections $KS --steps 1 --format json", code=4, says="may be missing"))
        self.sh("lightcone doc collections $KS --steps 1 --quiet", code=4, says="may be missing")

    # Regression: the search stopped after 200 pages of 256 keys.
    def test_the_search_has_no_limit_by_default(self):
        for first in range(0, 55000, 5000):
            self.put(pack((f"guest{n}", 1)) for n in range(first, first + 5000))
        self.doc("put", "7 {}")
        self.assertEqual(json.loads(self.sh("lightcone doc collections $KS --format json")),
                         {"collections": [{"name": "users", "indexes": []}], "complete": True})


class IndexTest(DocCase):
    def test_creating_listing_and_dropping(self):
        self.load({"id": n, "email": "same"} for n in range(2))
        self.doc("index create", "by_email email:string --unique", code=1, says="by_email.*same")
        self.assertEqual(self.json("index list"), {"indexes": []})
        self.assertEqual(self.json("index create", "by_email email:string a:b:time")["indexed"], 2)
        self.assertEqual(self.doc("index create", "by_email email:string a:b:time"), "index by_email already exists\n")
        self.doc("index create", "by_email email:integer", code=1, says="definition")
        self.assertEqual(self.doc("index list").splitlines()[1].split(), ["by_email", "email:string", "a:b:time", "no", "ready"])
        self.assertEqual([self.json("index drop", "by_email")["changed"] for _ in range(2)], [True, False])
        self.assertEqual(len(self.rows()), 3)

    def test_verifying_finds_what_older_raw_writes_broke(self):
        self.cluster = self.enterContext(Cluster(1, "dev_max_cluster_version: 13")).found()
        self.node = self.cluster.nodes[0]
        self.renew()
        schema = {"format": 1, "next": 2, "dropped": [],
                  "indexes": [{"id": 1, "name": "by_n", "fields": [["n", "integer"]], "unique": False, "ready": True}]}
        rows = [(["users", "doc", 1], {"n": 1}), (["users", "doc", 2], {"n": "two"}), (["users", "schema"], schema)]
        self.sh("lightcone kv import $KS -", "".join(json.dumps({"key": key, "value": value}) for key, value in rows).encode())
        self.doc("get", "1", code=1, says="cluster upgrade")
        self.node.kill()
        self.node.config.write_text(self.node.config.read_text().replace("dev_max_cluster_version: 13", ""))
        self.node.start()
        self.cluster.wait_until_whole(120)
        self.sh("lightcone cluster upgrade", says="^")
        self.assertEqual(self.doc("index verify", code=1, says="(?s)2 problems remain.*--repair"), "missing\tby_n\t1\ninvalid\tby_n\t2\n")
        problems = self.json("index verify", "--repair", code=1, says="1 problem remains")["problems"]
        self.assertEqual([(it["key"], it["repaired"]) for it in problems], [(1, True), (2, False)])
        self.doc("delete", "2")
        self.assertEqual(self.doc("index verify"), "the indexes match the documents\n")
        self.assertEqual(self.keys("by_n 1"), [1])


class RawWriteTest(DocCase):
    def setUp(self):
        super().setUp()
        self.doc("index create", "by_email email:string --unique")
        self.doc("index create", "by_tag 'tags:integer[]'")

    def fill(self, count):
        self.load({"id": n, "email": f"{n}@x", "tags": list(range(30))} for n in range(count))

    def kv(self, line, **more):
        return self.sh(f"lightcone --tuples kv {line}", **more)

    def test_raw_writes_are_completed_or_refused(self):
        self.fill(3)
        self.kv("""put $KS '["users","doc",0]' '{"email":"new@x"}'""")
        self.kv("""delete $KS '["users","doc",1]'""")
        self.assertEqual(self.keys("by_email"), [2, 0])
        before = self.rows()
        self.kv("""put $KS '["users","doc",5]' '{"email":"2@x"}'""", code=1, says="by_email")
        self.kv("""incr $KS '["users","doc",6]'""", code=1, says="update")
        self.kv("""delete $KS --prefix '["users","index"]'""", code=1, says="(?s)document.*fix the cause")
        self.kv("""delete $KS '["users","schema"]'""", code=1, says="index")
        self.sh("lightcone --tuples txn run $KS -", b"""delete-range ["users","doc"] ["users","e"]\n""", 1, "drop")
        self.assertEqual(self.rows(), before)

    def test_deleting_in_many_commits(self):
        shard = self.cluster.shards(self.keyspace, self.node)[0].id
        self.sh(f"""lightcone --tuples shard split {shard} '["users","doc",300]' '["users","index"]' '["users","schema"]'""", says="^")
        self.fill(700)
        self.kv("""delete $KS --start '["users","doc",600]' --end '["users","e"]'""")
        self.assertEqual(self.doc("count", "by_tag 29"), "600\n")
        self.doc("index verify")
        self.kv("delete $KS --all")
        self.assertEqual(self.rows(), {})
        self.doc("put", """1 '{"email":1}'""")

    def test_a_restore_brings_the_indexes_back(self):
        self.fill(50)
        saved = self.rows()
        self.sh("lightcone backup create $KS --to backups", says="^")
        self.doc("index drop", "by_tag")
        self.doc("update", "1 --set email=changed")
        self.sh("lightcone backup restore backups --into $KS --replace", says="^")
        self.assertEqual(self.rows(), saved)
        self.doc("put", """99 '{"tags":[77]}'""")
        self.assertEqual(self.keys("by_tag 77"), [99])


if __name__ == "__main__":
    unittest.main()
