# SPDX-License-Identifier: Apache-2.0
"""Import and export, with files as programs, spreadsheets and people save them."""
import csv
import gzip
import io
import json
import lzma
import os
import random
import subprocess
import unittest

from cluster import LIGHTCONE, put, wait
from command_case import CommandCase
from stubs import pb

IMPORT = "lightcone kv import $KS - "
PAIRS = [("007", 'say "hi"'), ("Zoë", "a,b;c\td|e"), ("path", "C:\\temp\r\nnext"), ("zero", ""), ("😀", " -1.10 ")]


def table(rows, **dialect):
    out = io.StringIO()
    csv.writer(out, **dialect).writerows(rows)
    return out.getvalue()


class ImportTest(CommandCase):
    def test_each_kind_in_each_wrapping(self):
        objects = [{"key": key, "value": value} for key, value in PAIRS]
        kinds = [("JSON lines", "".join(json.dumps(it) + "\r\n" for it in objects)),
                 ("a JSON array", json.dumps(objects, indent=2, ensure_ascii=False)),
                 ("CSV", table([("key", "value"), *PAIRS])),
                 ("CSV", table([("ID", "text"), *PAIRS], delimiter=";", quoting=csv.QUOTE_ALL)),
                 ("TSV", table([("Key", "text"), *PAIRS], delimiter="\t"))]
        wrappings = [("UTF-8", str.encode), ("UTF-8 with a byte order mark", lambda text: text.encode("utf-8-sig")),
                     ("UTF-16BE", lambda text: text.encode("utf-16-be")),
                     ("gzip, UTF-16LE with a byte order mark", lambda text: b"".join(gzip.compress(bytes([it])) for it in text.encode("utf-16")))]
        for kind, text in kinds:
            for name, wrap in wrappings:
                with self.subTest(kind=kind, wrapping=name):
                    self.renew()
                    self.assertIn(f"read as {kind} ({name})", self.sh(IMPORT, wrap(text)).decode())
                    self.assertEqual(self.rows(), {key.encode(): value.encode() for key, value in PAIRS})

    def test_what_has_one_meaning(self):
        record = b'{"id": 1, "big": 123456789012345678901234567890, "x": [1.10, null]}'
        for text, options, value in [
                (b"name,id,city\nAda,1,Z\xc3\xbc\n", "", '{"name":"Ada","city":"Zü"}'.encode()),
                (b"name,nr,city\nAda,1,Bonn\n", "--key-column nr --value-column city", b"Bonn"),
                (b"sep=;\r\nid;a,b\r\n1;2,5\r\n;\r\n", "", b"2,5"), (b"id;a,b\n1;2\n", "", b"2"), (b"id,v\r1,x\r", "", b"x"),
                (b'id, v\n1, "x, y"\n', "", b"x, y"), (b"\n,id,v,\n,1,x,\n", "", b"x"), (b"id\n1", "", b""),
                (b",id,v\n0,1,x\n", "", b'{"1":"0","v":"x"}'), (b"Report\n\nid,v\n1,x\n", "--skip-lines 1", b"x"),
                (b'1\t{"a":"b"}\n', "--no-header", b'{"a":"b"}'), (b'id\tv\n1\t"x"\n', "--quotes none", b'"x"'),
                (b'id,v\n1,5" disk\n1,5" disk\n', "", b'5" disk'), (b"id,v\n1,x\n1,y\n", "--last-wins", b"y"),
                (b"id,v\n1,\x80\n", "--encoding windows-1252", "€".encode()),
                (b"[" + record + b"]", "", record), (record, "--value-column x", b"[1.10, null]"),
                (b'{"key":1,"value":"x"},\n\xef\xbb\xbf{"key":1,"value":' + record + b"}", "", record)]:
            with self.subTest(text=text):
                self.renew()
                self.sh(IMPORT + options, text)
                self.assertEqual(self.rows(), {b"1": value})

    def test_what_has_two_meanings_or_none(self):
        for text, says in [
                (b"ada,1\nbob,2\n", "line 1: .*--key-column.*--no-header"), (b"id,a;b\n1,2;3\n", "--delimiter ',' or --delimiter ';'"),
                (b'id\tv\n1\t"x"\n', "line 2: .*--quotes csv.*--quotes none"), (b"id,v\n1,M\xfcller\n", "line 2: .*--encoding"),
                (b"id,v\n1,2,5\n", "line 2: found 3 fields"), (b"id,v,w\n1,2\n", "line 2: found 2 fields"),
                (b'id,v\n1,"x\n2,y\n', "line 2: .*unterminated quote"),
                (b"id,v,v\n1,2,3\n", "same name"), (b"id,v\n,x\n", "the key is 0 bytes"), (b"id,v\nid,v\n", "repeats the header"),
                (b'{"name":"Ada"}', "--key-column"), (b'{"key":"a","value":null}', "null"), (b"[", "truncated"),
                (b'{"key":"a"\n{"key":"b","value":""}', "line 1: invalid JSON"), (b'{"key":"a","value":"x","type":"counter"}', "line 1: .*type"),
                (gzip.compress(b"id,v\n1,abcdefgh")[:-12], "gzip data is truncated"), ("id,v\n1,xy".encode("utf-16")[:-1], "incomplete character"),
                (b"PK\3\4rest", "xlsx"), (lzma.compress(b"id\n"), "xzcat")]:
            with self.subTest(text=text):
                self.sh(IMPORT, text, 1, says)
                self.assertEqual(self.rows(), {})
        self.sh(IMPORT, b'id,v\n1,"x\ny"\n1,z\n', 1, "(?s)line 4: overwrote.*--last-wins")

    def test_random_tables_as_python_writes_them(self):
        rows = [[str(i)] + ["".join(random.choices(' ",;\t\r\n\\aé😀', k=random.randrange(40))) for _ in "ab"] for i in range(8000)]
        self.sh(IMPORT, gzip.compress(table([["id", "a", "b"], *rows]).encode("utf-16")))
        self.assertEqual({key.decode(): json.loads(value) for key, value in self.rows().items()}, {key: {"a": a, "b": b} for key, a, b in rows})

    def test_two_architectures(self):
        self.sh(IMPORT, b"".join(b"Package: p\nVersion: 1\nArchitecture: %s\n\n" % it for it in (b"amd64", b"i386", b"amd64", b"i386")))
        self.assertEqual({key: value.split()[-1] for key, value in self.rows().items()}, {b"p=1": b"amd64", b"p:i386=1": b"i386"})

    def test_large_values_need_one_attempt(self):
        value = b"x" * (1 << 20)
        text = b"".join(b'{"key":"%d","value":"%s"}\n' % (i, value) for i in range(100))
        self.assertEqual(json.loads(self.sh("lightcone --format json kv import $KS -", text))["retries"], 0)
        self.assertTrue(list(self.rows().values()) == [value] * 100)

    def test_a_quiet_feed_arrives_and_fails_in_time(self):
        with subprocess.Popen([LIGHTCONE, "kv", "import", self.keyspace, "-"], env=self.environment, bufsize=0, stdin=subprocess.PIPE,
                              stderr=subprocess.DEVNULL) as feed:
            feed.stdin.write(b'{"key":"a","value":"1"}\n')
            wait(lambda: self.rows() == {b"a": b"1"})
            feed.stdin.write(b'{"key":"b","value":"x","type":"counter"}\n')
            self.assertEqual(feed.wait(30), 1)


class ExportTest(CommandCase):
    def commit(self, mutations):
        self.node.data_service.Commit(pb.CommitRequest(keyspace=self.keyspace, mutations=mutations), timeout=30)

    # Regression: an export lost the types of values.
    def test_every_type_and_key_comes_back(self):
        def merge(element):
            self.commit([pb.Mutation(merge=pb.Merge(key=b"%d" % it, type=it, **({"amount": 2 ** 60} if it < 3 else {"element": element})))
                         for it in range(1, 6)])
        put(self.node, self.keyspace, b"\xff\xff\0", bytes(range(256)))
        merge(b"\xfe")
        self.sh("lightcone kv export $KS dump")
        merge(b"a")
        wanted = self.rows()
        self.renew()
        put(self.node, self.keyspace, b"1", b"plain")
        self.sh("lightcone kv import $KS dump; lightcone kv import $KS dump; lightcone kv export $KS | cmp - dump")
        merge(b"a")
        self.assertEqual(self.rows(), wanted)

    # Regression: an export mixed rows from several snapshots.
    def test_one_snapshot_for_a_slow_reader(self):
        for i in range(60):
            put(self.node, self.keyspace, b"a%d" % i, b"x" * (1 << 20))
        put(self.node, self.keyspace, b"z", b"old")
        last = self.sh("lightcone kv export $KS | { head -c 1; lightcone kv put $KS z new; cat; } | tail -n 1")
        self.assertEqual(json.loads(last), {"key": "z", "value": "old"})

    # Regression: an export truncated its target file first.
    def test_only_a_whole_export_replaces_the_file(self):
        put(self.node, self.keyspace, b"k", b"v" * 100000)
        self.sh("echo yesterday >dump; chmod 640 dump; ln -s dump link")
        self.sh("lightcone kv export nowhere link", code=1, says="no keyspace")
        self.sh("ulimit -f 8; lightcone kv export $KS link", code=1, says="too large")
        self.node.pause()
        try:
            self.sh("lightcone kv export $KS link & until compgen -G 'dump.*'; do sleep 0.1; done; sleep 0.2; kill $!; wait $!", code=143, says="^")
        finally:
            self.node.resume()
        self.assertEqual((self.sh("cat dump"), sorted(os.listdir(self.folder))), (b"yesterday\n", ["dump", "link"]))
        self.assertEqual(self.sh("lightcone kv export $KS link; lightcone kv export $KS /dev/stdout | cmp - dump; stat -c %a dump"), b"640\n")


if __name__ == "__main__":
    unittest.main()
