# SPDX-License-Identifier: Apache-2.0
"""Importing the tables of other databases: key templates, existing keys and PostgreSQL's COPY text format."""
import csv
import io
import json
import shlex
import unittest
import uuid

from cluster import Cluster, cli
from command_case import CommandCase
from lightcone import pack

IMPORT = "lightcone kv import $KS - "
UUID = "00112233-4455-6677-8899-aabbccddeeff"


def key(template):
    return f"{IMPORT} --key {shlex.quote(template)} "


class TemplateTest(CommandCase):
    # Regression: the second table replaced the first without a warning.
    def test_tables_share_a_keyspace(self):
        customers, orders = b"id,name\n1,Ada\n", b"id,customer,status\n1,1,paid\n"
        self.sh(key('["customer", {id}]'), customers)
        self.sh(key('["order", {id}]'), orders)
        self.sh(key("order/{id}"), orders)
        order = b'{"customer":"1","status":"paid"}'
        self.assertEqual(self.rows(), {pack(("customer", 1)): b"Ada", pack(("order", 1)): order, b"order/1": order})
        self.sh(key('("order", {id})'), orders.replace(b"paid", b"lost"), 1, r'(?s)key \["order",1\] already exists.*--replace.*--key')

    def test_keys_are_those_of_the_clients(self):
        row = f"id,zip,a.b,uuid,v\n-12,007,x,{UUID},y\n".encode()
        record = b'{"id": 18446744073709551616, "s": "7", "a.b": 1, "a": {"b": 2, "c": {"d": true}}, "\\u00e9": "\\u0000"}'
        for template, text, wanted in [
                ('["o", {id}, "{id}", \'z{zip}\', ["{A.B}"]]', row, pack(("o", -12, "-12", "z007", ("x",)))),
                ('[{"uuid": "{uuid}"}, UUID("{uuid}"), {"double": {id}}, {"int": "5"}]', row, pack((uuid.UUID(UUID), uuid.UUID(UUID), -12.0, 5))),
                (r"\x5b{zip}:{id}\x7b}\x00", row, b"[007:-12{}\0"),
                ('[{id}, {s}, {"int": {s}}, "{a.b}", "{a.c.d}", {é}]', record, pack((2 ** 64, "7", 7, "1", "true", "\0"))),
                ("{s}/{a.c.d}", record, b"7/true"),
                ("[{Item.pk.S}, {Item.sk.N}]", b'{"Item":{"pk":{"S":"1"},"sk":{"N":"2"}}}', pack(("1", 2))),
                ("[{_id.$oid}, {a.$numberLong}, {b.$numberInt}, {N}]",
                 b'{"_id":{"$oid":"65a1"},"a":{"$numberLong":"3"},"b":{"$numberInt":"4"},"N":"5"}', pack(("65a1", 3, 4, "5")))]:
            with self.subTest(template=template):
                self.renew()
                self.sh(key(template), text, says=r"\A\Z|control character")
                self.assertEqual(list(self.rows()), [wanted])

    def test_a_field_cannot_change_the_tuple(self):
        names = ['a", 1, "b', "it's", "back\\", "\\x41", "{id}", "é]"]
        table = io.StringIO()
        csv.writer(table).writerows([["name"], *zip(names)])
        self.sh(key("""["a", "{name}", '{name}']"""), table.getvalue().encode())
        self.sh(key('["b", {name}]'), json.dumps([{"name": it} for it in names]).encode())
        self.assertEqual(set(self.rows()), {pack(("a", it, it)) for it in names} | {pack(("b", it)) for it in names})

    def test_values(self):
        self.sh(key("a/{1}/{2}") + "--no-header", b"1,2,3\n")
        self.sh(key("b/{Item.id.N}") + "--value-column Item", b'{"Item":{"id":{"N":"1"}}}')
        self.sh(key("c/{id}"), b'{"id": 1}')
        self.assertEqual(self.rows(), {b"a/1/2": b"3", b"b/1": b'{"id":{"N":"1"}}', b"c/1": b'{"id": 1}'})
        self.sh(key("d/{id}"), b'{"id": 1}\n{"id": 1, "v": 2}', 1, "line 2: .*same key")

    # Regression: a first row with the ID 1 was taken for the header.
    def test_a_forgotten_no_header(self):
        self.sh(key("t/{1}"), b"1,a\n2,b\n", 1, "line 1: .*add --no-header;.*--skip-lines 1")
        self.assertEqual(self.rows(), {})
        self.sh(IMPORT + "--key-column 1", b"1,a\n2,b\n", 1, "line 1: .*add --no-header")
        self.sh(key("t/{1}") + "--no-header --skip-lines 1", b"1,a\n2,b\n")
        self.sh(key("pandas/{1}"), b",v\n0,c\n")
        self.assertEqual(self.rows(), {b"t/2": b"b", b"pandas/0": b"c"})

    # Regression: they counted as the same row.
    def test_different_fields_make_the_same_key(self):
        self.sh(key("a/{user}/{tag}"), b"user,tag\nann,a/b\nann/a,b\n", 1, "line 3: .*same key")
        self.sh(key("b/{user}/{tag}"), b"user,tag\nann,a/b\nann,a/b\n")

    def test_a_field_keeps_one_type(self):
        rows = b'{"id": 1}\n{"id": "2"}\n'
        self.sh(key('["a", {id}]'), rows, 1, "line 2: .*mixes strings and numbers")
        self.sh(key('["b", {"int": "{id}"}]'), rows)
        self.sh(key("c/{id}"), rows)
        self.assertEqual(set(self.rows()), {pack(("a", 1)), pack(("b", 1)), pack(("b", 2)), b"c/1", b"c/2"})

    # Regression: the whole line became the value.
    def test_an_export_needs_its_value_named(self):
        self.sh(key("copy/{key}"), b'{"key":"k","value":"v"}', 1, "--value-column value")
        self.sh(key("copy/{key}") + "--value-column value", b'{"key":"k","value":"v"}')
        self.sh(key("row/{key}"), b'{"key":"k","value":"v","n":1}')
        self.assertEqual(self.rows(), {b"copy/k": b"v", b"row/k": b'{"key":"k","value":"v","n":1}'})

    def test_quiet_keeps_the_warning_in_the_summary(self):
        summary = json.loads(self.sh("lightcone --quiet --format json kv import $KS - 2>&1", b"id\n42.0\n"))
        self.assertRegex(*summary["warnings"], "reformatted")

    def test_refusals(self):
        for template, text, code, says in [
                ("[{id}]", b"id\nada\n", 1, 'line 2: .*not a plain integer.*write "{id}" in quotes'), ("[{id}]", b"id\n007\n", 1, "plain integer"),
                ("[{id}]", b'{"id": 1.5}', 1, "plain integer"), ("{id}/{b}", b"id,b\n1,\n", 1, "line 2: --key: {b} is empty"),
                ("{a.b}", b'{"a": {"b": null}}', 1, "null or missing"), ("{a.b}", b'{"a": 1}', 1, "null or missing"),
                ("{a}", b'{"a": {"N": 1, "E": 2}}', 1, "is an object"), ("{a}", b'{"a": {}}', 1, "is an object"),
                ("{nr}", b"id\n1\n", 1, 'line 1: no column "nr"'),
                ("{id}", b'{"Items": [{"id": 1}]}', 1, "wraps an array"), ("[order, {id}]", b"id\n1\n", 1, "--key: invalid tuple"),
                ("a/{key}", b"key,value,lightcone_base64\nk,v,\n", 1, "cannot be changed"), ("{id}", b"Package: p\nVersion: 1\n", 1, "debian"),
                ("id", b"", 2, "has no field"), ("{id", b"", 2, "like {id}"), ("{}", b"", 2, "like {id}"), ("{a}" * 17, b"", 2, "up to 16")]:
            with self.subTest(template=template, text=text):
                self.sh(key(template), text, code, says)
        self.sh(key("{id}") + "--key-column id", code=2, says="cannot be used")
        self.assertEqual(self.rows(), {})

    def test_a_sample_takes_the_same_options(self):
        text = "".join(f"{number}\t\\N\n" for number in range(100))
        cli("keyspace", "create", "sampled", "--shards", "2", "--sample", "-", "--no-header", "--backslashes", "copy", "--key", '["order", {1}]',
            address=self.node.rpc, stdin=text)
        self.assertRegex(self.sh("lightcone shard list sampled --tuples"), rb'\["order",(49|50|51)\]')

    # Regression: the message named two causes, and showed the key's bytes.
    def test_a_sold_out_counter_names_its_key(self):
        for command in "txn run $KS -", "shell $KS":
            self.sh(f"lightcone {command} --tuples", b'incr ["stock", 7] -1 min 0\n', 1,
                    r'(?s)key \["stock",7\].*changed: the counter would go out of bounds\n')


class OutageTest(unittest.TestCase):
    # Regression: the check for existing keys waited for an unrelated shard until --timeout.
    def test_an_import_needs_only_its_own_shards(self):
        cluster = self.enterContext(Cluster(3)).found()
        # In a strict keyspace, every write needs the first shard.
        cli("keyspace", "create", "s", "--no-strict", "--replicas", "1", "--split-at", "h", "--split-at", "p", address=cluster.addresses)
        cluster.wait_until_whole()
        shards = json.loads(cli("--format", "json", "shard", "list", "s", address=cluster.addresses).stdout)["shards"]
        (dead,) = (node for node in cluster.nodes if node.number == shards[0]["leader"])
        row = next(it["start"] for it in shards if it["leader"] != dead.number)
        dead.stop()
        alive = next(node for node in cluster.nodes if node is not dead)
        for _ in "first run", "rerun":
            cli("--timeout", "1h", "kv", "import", "s", "-", address=alive.rpc, stdin=f"id\n{row}\n")


class CopyTest(CommandCase):
    # Regression: escapes were imported as text, without a warning.
    def test_escapes_and_nulls(self):
        rows = b'1\t{"item": "27\\\\" screen"}\t\\N\n2 \t"a\\tb\\r\\n\\b\\f\\v"\t\\\\N\n\\\\.\t\\303\\251\\x41\\xg\\q\\\t\t\n'
        wanted = {b"1": ['{"item": "27\\" screen"}', None], b"2 ": ['"a\tb\r\n\b\f\v"', "\\N"], b"\\.": ["éAxgq\t", ""]}
        for text, options, names in ((b"id\ta\tb\n" + rows, "", "ab"), (rows + b"\\.\n\n", "--no-header", "23"),
                                     (rows.replace(b"\n", b"\r\n"), "--no-header", "23")):
            self.renew()
            self.sh(f"{IMPORT} --backslashes copy {options}", text, says="including the whitespace")
            self.assertEqual({name: json.loads(value) for name, value in self.rows().items()},
                             {name: dict(zip(names, fields)) for name, fields in wanted.items()})

    def test_json_lines(self):
        row = json.dumps({"id": 1, "item": '27" \\ screen\n'}).encode()
        self.sh(key("t/{id}") + "--backslashes copy", row.replace(b"\\", b"\\\\") + b'\n{"id":\\n2}\n\\.\n')
        for line in b'{"id": 3}\tx\n', b'{"id": 3} {"id": 4}\n':
            self.sh(IMPORT + "--backslashes copy", line, 1, "line 1: expected one JSON object")
        self.assertEqual(self.rows(), {b"t/1": row, b"t/2": b'{"id":\n2}'})

    def test_another_delimiter_is_recognized(self):
        self.sh(IMPORT, b"id|v\n1|\\N\n", 1, "line 2: .*--backslashes copy")

    def test_a_path_in_a_semicolon_file_is_no_escape(self):
        self.sh(IMPORT, b"id;v\n1;C:\\temp\n")
        self.assertEqual(self.rows(), {b"1": b"C:\\temp"})

    def test_a_null_value_is_empty(self):
        self.sh(IMPORT + "--backslashes copy --delimiter '|'", b"id|v\na\\|b|\\N\n", says='line 2: "v" is NULL')
        self.assertEqual(self.rows(), {b"a|b": b""})

    def test_refusals(self):
        for text, says in ((b"\\N\t\\N\n", "line 2: the key is 0 bytes"), (b"1\t\\377\n", "line 2: .*UTF-8"), (b"1\tx\\", "ends in a backslash"),
                           (b"\\.\n1\tx\n", "one table at a time")):
            self.sh(IMPORT + "--backslashes copy", b"id\tv\n" + text, 1, says)
        self.assertEqual(self.rows(), {})

    def test_other_files_keep_their_backslashes(self):
        for value in b"a\\\\b", b"\\N":
            self.sh(IMPORT, b"id\tv\n1\t" + value, 1, "line 2: .*--backslashes copy.*--backslashes literal")
        self.assertEqual(self.rows(), {})
        for value, options in ((b"a\\\\b", "--backslashes literal"), (b"C:\\temp\\docs", "")):
            self.renew()
            self.sh(IMPORT + options, b"id\tv\n1\t" + value)
            self.assertEqual(self.rows(), {b"1": value})


if __name__ == "__main__":
    unittest.main()
