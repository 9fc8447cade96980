# SPDX-License-Identifier: Apache-2.0
"""Import and export, with files as programs, spreadsheets and people save them."""
import csv
import gzip
import io
import json
import lzma
import os
import random
import re
import subprocess
import time
import unittest

from cluster import LIGHTCONE, put, wait
from command_case import CommandCase
from stubs import pb

IMPORT = "lightcone kv import $KS - --replace "
PAIRS = [("007", 'say "hi"'), ("Zoë", "a,b;c\td|e"), ("path", "C:\\temp\r\nnext"), ("zero", ""), ("😀", " -1.10 ")]
EXPORT_HEADER = b"key,value,type,expires_at,lightcone_base64\n"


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
                     ("UTF-16BE with a byte order mark", lambda text: ("\ufeff" + text).encode("utf-16-be")),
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
                ("id,v\n1,€\n".encode("utf-16-be"), "--encoding UTF-16BE", "€".encode()),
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
                *(("id,v\n1,x\n".encode(name), "without a byte order mark.*--encoding") for name in ("utf-16-le", "utf-16-be", "utf-32-be")),
                (b"PK\3\4rest", "xlsx"), (lzma.compress(b"id\n"), "xzcat")]:
            with self.subTest(text=text):
                self.sh(IMPORT, text, 1, says)
                self.assertEqual(self.rows(), {})
        self.sh(IMPORT, b'id,v\n1,"x\ny"\n1,z\n', 1, "(?s)line 4: .*same key '1'.*--last-wins")
        self.assertEqual(self.rows(), {b"1": b"x\ny"})

    # Regression: damaged rows overwrote live keys before the checksum at the end of the file failed.
    def test_a_damaged_gzip_file_imports_nothing(self):
        text = b"id,v\n" + b"".join(b"%d,%s\n" % (number, b"good" * 250) for number in range(1000))
        (self.folder / "good.gz").write_bytes(packed := gzip.compress(text, compresslevel=0))
        (self.folder / "bad.gz").write_bytes(packed.replace(b"good", b"evil", 1))
        for source in "bad.gz", "- < bad.gz", "<(cat bad.gz)":
            self.sh(f"lightcone kv import $KS {source}", code=1, says="(?s)gzip data is damaged.*nothing was imported")
        self.assertEqual(self.rows(), {})
        self.sh("lightcone kv import $KS - < good.gz")
        self.assertEqual(list(self.rows().values()), [b"good" * 250] * 1000)

    # Regression: only regular files were verified.
    def test_a_large_gzip_pipe_is_staged_on_disk(self):
        rows = {b"%d" % number: b"good" * 25000 for number in range(50)}
        packed = gzip.compress(b"id,v\n" + b"".join(b"%s,%s\n" % row for row in rows.items()), compresslevel=0)
        self.sh(IMPORT, packed.replace(b"good", b"evil", 1), 1, "(?s)damaged.*nothing was imported")
        self.sh(IMPORT, packed[:-1], 1, "(?s)truncated.*nothing was imported")
        for fault in "TMPDIR=missing", "ulimit -f 100;":
            self.sh(f"{fault} {IMPORT}", packed, 1, "(?s)TMPDIR.*zcat.*nothing was imported")
        self.assertEqual(self.rows(), {})
        self.sh(IMPORT, packed + gzip.compress(b"50,row\n"))
        self.assertEqual(self.rows(), {**rows, b"50": b"row"})

    def test_a_gzip_pipe_is_imported_member_by_member(self):
        with subprocess.Popen([LIGHTCONE, "kv", "import", self.keyspace, "-"], env={**self.environment, "TMPDIR": "missing"},
                              stdin=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
            process.stdin.write(gzip.compress(b"id,v\n1,x\n2,x\n3,half"))
            wait(lambda: len(self.rows()) == 2, 60, "the first member")
            _, errors = process.communicate(gzip.compress(b"good\n", compresslevel=0).replace(b"good", b"evil"))
        self.assertRegex(errors, b"(?s)line 4: the gzip data is damaged.*rows before that line were imported")
        self.assertEqual(self.rows(), {b"1": b"x", b"2": b"x"})

    # Regression: the shell ran damaged statements before it reached the checksum.
    def test_a_damaged_gzip_script_runs_nothing(self):
        packed = gzip.compress(b"put k good\n" + (b" " * 1000 + b"\n") * 1000, compresslevel=0)
        (self.folder / "bad.gz").write_bytes(packed.replace(b"good", b"evil"))
        for source in "bad.gz", "<(cat bad.gz)":
            self.sh(f"lightcone shell $KS < {source}", code=1, says="gzip data is damaged")
        self.assertEqual(self.rows(), {})
        self.sh("lightcone shell $KS", packed)
        self.assertEqual(self.rows(), {b"k": b"good"})

    # Regression: an import remembered every key, even of an endless stream.
    def test_the_last_row_wins_beyond_the_duplicate_window(self):
        self.sh(IMPORT + " --duplicate-window 2", b"id,v\n1,x\n2,x\n3,x\n1,y\n", 0, "more keys than --duplicate-window")
        self.assertEqual(self.rows()[b"1"], b"y")

    # Regression: keys kept their padding, and the underline of a Markdown header became a row.
    def test_spaces_around_keys(self):
        for text, options, says, rows in [
                ("id,v\n1 , x \n\u00a02\u200b,y\n", "", r'line 2: "1 " was trimmed.*\(2 such rows', {b"1": b" x ", b"2": b"y"}),
                ('v      , id\n"x, "  ,  1\ny      , 22\n', "", r"\A\Z", {b"1": b"x, ", b"22": b"y"}),
                ('id,v\n"1 ",x\n', "", "including the whitespace", {b"1 ": b"x"}),
                ('{"id":"1 "}', "", "including the whitespace", {b"1 ": b'{"id":"1 "}'}),
                ("id ,v\n1 ,x \n", "--keep-spaces", r"\A\Z", {b"1 ": b"x "}),
                ('| id | v |\n|---:|:--|\n|  1 | "x" y |\n', "", "line 2: .*Markdown", {b"1": b'"x" y'}),
                ("| id | v |\n|---|---|\n| a\\|b | \\| c\\d\\||\n", "", "Markdown", {b"a|b": b"| c\\d|"}),
                ("id | v\n---+---\nc:\\| x\n", "", "underline", {b"c:\\": b"x"}),
                ("id,v\nab\0,x\n", "", "control character", {b"ab\0": b"x"}),
                ("id,v\n--,x\n", "", "missing value", {b"--": b"x"})]:
            with self.subTest(text=text):
                self.renew()
                self.sh(IMPORT + options, text.encode(), says=says)
                self.assertEqual(self.rows(), rows)
        self.sh(IMPORT, b"id,v\n1,x\n1 ,y\n", 1, "line 3: .*same key")

    # Regression: these keys were imported silently.
    def test_suspicious_keys_are_imported_with_a_warning(self):
        cases = dict.fromkeys(("42.0", "42,00", "1.2E+11", "1,234", "'007"), "reformatted")
        cases |= {"Total": "totals row", "Summe": "other keys are integers", "#N/A": "missing value"}
        for key, says in cases.items():
            self.sh(IMPORT, f"id;v\n1;x\n2;x\n{key};x\n".encode(), says=f'line 4: "{re.escape(key)}" .*{says}')
        self.assertEqual({key.decode() for key in self.rows()}, {"1", "2", *cases})
        for text in b'{"id":42.0}', b'{"key":42.0,"value":""}':
            once = r'\A{"warnings":\["line 1: [^:]*"\]}\n\Z'
            self.assertRegex(*json.loads(self.sh("lightcone --format json kv import $KS - --replace", text, says=once))["warnings"], "42.0")
        self.sh(IMPORT, b"id\n1\n2\n1.5\n10.0.0.0\n12e34\n2030-01-01\n")

    # Regression: the messages missed the cause, and valid JSON was rejected.
    def test_shapes_are_named(self):
        for text, options, says in [
                (b'{"users": [{"id": 1}]}', "", r"""wraps an array.*'\."users"\[]'"""), (b'{"users": [{"n": 1}]}', "--key-column n", "wraps"),
                (b'{"users": [' + b'{"id": 1},' * 1000000, "", "wraps"), (b'{"a": "1"}', "", "maps keys to values"),
                (self.sh("lightcone --format json kv scan $KS"), "", "output of `kv scan`"), (b"v,id\nkg, \n", "", 'column "id" is empty'),
                (b'{"id": ""}', "", 'field "id" is empty'), (rb'{"id":1,"a":{"\u0000":x}}', "", "invalid JSON")]:
            self.sh(IMPORT + options, text, 1, says)
        record = rb'{"id":1,"a":{"b\u0000":1}}'
        self.sh(IMPORT, record)
        self.assertEqual(self.rows(), {b"1": record})

    # Regression: an expired row deleted the live key, and counted as imported.
    def test_expired_rows_are_skipped(self):
        put(self.node, self.keyspace, b"a", b"live")
        # The shard is idle, so the timestamp of a read would lie before the expiry.
        feed = "{ sleep 3; cat; echo a,old,,$(date +%s.%6N),; } | "
        self.assertIn(b"already expired: 1", self.sh(feed + IMPORT, EXPORT_HEADER))
        self.assertIn(b"already expired: 1", self.sh(IMPORT, b'{"key":"a","value":"old","expires_at":"2020-01-01T00:00:00Z"}'))
        # The last row expires after the import has first read the cluster's time.
        feed = "cat; until lightcone kv get $KS b &>/dev/null; do sleep 0.05; done; echo a,old,,$(date +%s.%6N),; "
        result = json.loads(self.sh(f"{{ {feed}}} | lightcone --format json kv import $KS - --replace",
                                    EXPORT_HEADER + b"b,new,,2090-01-01T00:00:00Z,\n"))
        self.assertEqual((result["rows"], result["rows_ended"], self.rows()), (1, 1, {b"a": b"live", b"b": b"new"}))

    # Regression: a row that expired while its commit was in flight deleted the live key.
    def test_rows_that_expire_in_flight_are_skipped(self):
        for key in (b"a", b"b", b"z"):
            put(self.node, self.keyspace, key, b"live")
        with subprocess.Popen([LIGHTCONE, "--format", "json", "kv", "import", self.keyspace, "-", "--replace", "--last-wins"],
                              env=self.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
            process.stdin.write(EXPORT_HEADER + b"first,new,,2090-01-01T00:00:00Z,\n")
            wait(lambda: b"first" in self.rows())
            self.node.pause()
            self.addCleanup(self.node.resume)
            soon = round(time.time() + 1, 3)
            process.stdin.write(f"a,old,,{soon},\nb,7,counter,{soon},\nc,new,,,\nc,old,,{soon},\n"
                                f"d,old,,{soon},\nd,new,,,\ne,new,,2090-01-01T00:00:00Z,\nz,old,,{soon},\n".encode())
            wait(lambda: time.time() > soon + 0.1)
            self.node.resume()
            result = json.loads(process.communicate(timeout=120)[0])
        self.assertEqual(self.rows(), dict.fromkeys([b"a", b"b", b"z"], b"live") | dict.fromkeys([b"c", b"d", b"e", b"first"], b"new"))
        counts = {"rows": 4, "keys": 4, "repeated_keys": 0, "rows_with_end": 2, "rows_ended": 5, "bytes": 20}
        self.assertEqual((process.returncode, {name: result[name] for name in counts}), (0, counts))

    # Regression: the import made one request at a time, and the next row expired during each.
    def test_rows_sorted_by_expiry_do_not_stall_the_import(self):
        def log_index():
            return put(self.node, self.keyspace, b"a", b"").header.certificate.index
        for keys in (30000, 50):
            before, now = log_index(), time.time()
            rows = "".join(f"k{i % keys},v,,{now + i / 20000:.6f},\n" for i in range(30000))
            result = json.loads(self.sh("lightcone --format json kv import $KS - --replace --last-wins", EXPORT_HEADER + rows.encode()))
            self.assertEqual(result["rows"] + result["rows_ended"], 30000)
            self.assertIn(log_index() - before, range(1, 600), f"{keys} keys")

    # Regression: another of the import's own rows expired after each read, until the guarded commit gave up.
    def test_rows_replace_earlier_ones_that_are_expiring(self):
        with subprocess.Popen([LIGHTCONE, "kv", "import", self.keyspace, "-", "--last-wins"],
                              env=self.environment, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
            soon = time.time() + 1
            process.stdin.write(EXPORT_HEADER + "".join(f"k{i},old,,{soon + i / 1000:.6f},\n" for i in range(1000)).encode())
            process.stdin.flush()
            wait(lambda: time.time() > soon)
            process.communicate("".join(f"k{i},new,,,\n" for i in reversed(range(1000))).encode(), timeout=120)
        self.assertEqual(process.returncode, 0)
        self.assertEqual(list(self.rows().values()).count(b"new"), 1000)

    def test_a_key_counts_if_its_first_row_expires_and_its_last_row_exists(self):
        put(self.node, self.keyspace, b"a", b"new")
        with subprocess.Popen([LIGHTCONE, "--format", "json", "kv", "import", self.keyspace, "-", "--last-wins"],
                              env=self.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
            process.stdin.write(EXPORT_HEADER + b"0,x,,2090-01-01T00:00:00Z,\n")
            wait(lambda: b"0" in self.rows())
            process.stdin.write(f"a,old,,{time.time():.6f},\nb,x,,,\n".encode())
            wait(lambda: b"b" in self.rows())
            result = json.loads(process.communicate(b"a,new,,,\n", timeout=120)[0])
        self.assertEqual((result["rows"], result["keys"], result["rows_ended"]), (3, 3, 1))

    def test_only_exports_are_unescaped(self):
        self.sh(IMPORT, b"key,value\n'=a,''b\n")
        self.sh(f"{IMPORT} --ttl never", b"key,value,type,expires_at\nc,'=1,,\n", says="sets no expiry time")
        self.sh(IMPORT, b"\xef\xbb\xbfValue;Lightcone Base64;Key\r\n'=1;;d\r\n'tis;;e\r\n=1;;f\r\n")
        for text, says in ((b"k,v,,,yes", "must be key, value"), (b"k,v,,,value", '"value" is not valid base64'), (b"k,v,list,,", "unknown type"),
                           (b"k,v,,soon,", "not a valid time"), (b"k,,set,2090-01-01T00:00:00Z,", "a set cannot have")):
            self.sh(IMPORT, EXPORT_HEADER + text, 1, f"line 2: .*{says}")
        self.sh(IMPORT + "--key-column value", EXPORT_HEADER + b"k,v,,,", 1, "cannot be changed")
        self.sh(IMPORT, b"note," + EXPORT_HEADER + b"x,g,'-1,,,", 1, "columns were added")
        self.sh(IMPORT + "--value-column value", b"note," + EXPORT_HEADER + b"x,g,'-1,,,")
        self.assertEqual(self.rows(), {b"'=a": b"''b", b"c": b"""{"value":"'=1","type":"","expires_at":""}""",
                                       b"d": b"=1", b"e": b"'tis", b"f": b"=1", b"g": b"-1"})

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

    def test_commits_are_small_unless_outstanding_is_set(self):
        def commits():
            return sum(self.node.admin.NodeShow(pb.NodeShowRequest(), timeout=30).traffic.commit_buckets)

        def commits_of(options):
            before = commits()
            self.sh(f"lightcone kv import $KS - --replace {options}", b"key,value\n" + b"".join(b"a%05d,v\n" % it for it in range(16384)))
            return commits() - before
        self.assertGreaterEqual(commits_of(""), 40)
        wait(lambda: commits_of("--outstanding 4096") < 40, 60, "large commits")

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
        self.sh("lightcone kv import $KS dump --replace; lightcone kv import $KS dump --replace; lightcone kv export $KS | cmp - dump")
        merge(b"a")
        self.assertEqual(self.rows(), wanted)

    # Regression: every export was JSON Lines, and readable by all users.
    def test_the_name_selects_the_format(self):
        self.sh("for name in e.json e.csv e.jsonl.gz; do lightcone kv export $KS $name; lightcone kv import $KS $name; done")
        put(self.node, self.keyspace, b"k", b"v")
        line, sheet = b'{"key":"k","value":"v"}\n', EXPORT_HEADER + b"k,v,,,\n"
        for name, text in (("jsonl", line), ("json", b"[\n" + line + b"]\n"), ("csv", sheet), ("tsv", sheet.replace(b",", b"\t"))):
            self.assertEqual(self.sh(f"umask 022; lightcone kv export $KS a.{name}; stat -c %a a.*; cat a.*; rm a.*"), b"600\n" + text)
            self.assertEqual(self.sh(f"lightcone kv export $KS b.{name.upper()}.gz; zcat b.*; rm b.*"), text)
            self.assertEqual(self.sh(f"lightcone kv export $KS --format {name} --compression gzip | zcat"), text)
        for name in "x.xlsx", "x.parquet.gz", "x.csv.zst", "x.tar.gz", "x.xz --format csv":
            self.sh(f"lightcone kv export $KS {name}", code=2, says="unsupported")
        self.assertEqual(list(self.folder.glob("x*")), [])
        # Release 0.2 wrote JSON Lines under any name.
        for name in "old.csv.gz", "old.xlsx":
            self.assertEqual(self.sh(f"lightcone kv export $KS {name} --format jsonl --compression none; cat {name}"), line)
            self.assertRegex(self.sh(f"lightcone kv import $KS {name} --replace"), b"1 row, .*\nread as JSON lines")

    def test_a_special_byte_is_found_at_any_position(self):
        values = [b"a" * before + bytes([byte]) + b"a" * after for byte in b'",;\n\x1f\xff' for before in range(1, 34) for after in (0, 20)]
        self.commit([pb.Mutation(put=pb.Put(key=b"%03d" % number, value=value)) for number, value in enumerate(values)])
        text = self.sh("lightcone kv export $KS --format csv")
        self.assertEqual(len(re.findall(rb'\n\d{3},(?:"|\S*,value(?=\n))', text)), len(values))

    def test_every_format_reads_back_and_has_no_formulas(self):
        rng = random.Random(1)
        pieces = [it.encode() for it in "=+-@'\"\t\r\n ,;|\\aé＝\u00a0\ufeff"] * 4 + [b"\0", b"\xf8"]
        rows = {b"".join(rng.choices(pieces, k=rng.randint(1, 5))): b"".join(rng.choices(pieces, k=rng.randrange(8))) for _ in range(900)}
        rows |= {b" ": b"", b"key": b"value", b"42.0": b"007", b"quotes": b'"' * (1 << 20), b"noise": rng.randbytes(100000)}
        self.commit([pb.Mutation(put=pb.Put(key=key, value=value)) for key, value in rows.items()])
        self.commit([pb.Mutation(merge=pb.Merge(key=b"%d" % it, type=it, **({"amount": 4 * it - 5} if it < 3 else {"element": b"="})))
                     for it in range(1, 6)])
        names = "out.csv out.tsv out.json.gz"
        self.sh(f"lightcone kv put $KS ttl x --ttl 1h; for name in dump {names}; do lightcone kv export $KS $name; done")
        for name in names.split():
            self.renew()
            self.sh(f"lightcone kv import $KS {name}; lightcone kv export $KS | cmp - dump")
        self.addCleanup(csv.field_size_limit, csv.field_size_limit(1 << 23))
        for name, delimiter in ("out.csv", ","), ("out.csv", ";"), ("out.tsv", "\t"):
            with open(self.folder / name, newline="", encoding="utf-8") as file:
                signed = {cell for row in csv.reader(file, delimiter=delimiter) for cell in row if re.match(" *[-=+@＝]", cell)}
                self.assertEqual(signed, set() if delimiter == ";" else {"-1"})  # the counter

    # Regression: other programs read -5 as '-5.
    def test_a_plain_number_is_not_escaped(self):
        numbers, others = ["-5", "+49301234", "-1.25", "-1e-9", "+2.5E3"], ["-", "-5-1", "-1e", "-.", "-5 ", "-A1", "-1;-2", "'-5"]
        self.commit([pb.Mutation(put=pb.Put(key=it.encode(), value=it.encode())) for it in numbers + others])
        wanted = self.rows()
        text = self.sh("lightcone kv export $KS --format csv")
        cells = [row[:2] for row in csv.reader(io.StringIO(text.decode()))][1:]
        self.assertCountEqual([row for row in cells if row[0][0] != "'"], [[it, it] for it in numbers])
        self.assertIn(b'\n-5,"-5",', text)  # which is no formula where the delimiter is a semicolon
        self.renew()
        self.sh("lightcone kv import $KS -", text)
        self.assertEqual(self.rows(), wanted)

    # Regression: permanent keys came back with the keyspace's default TTL.
    def test_permanent_keys_stay_permanent(self):
        names = "out.jsonl", "out.json", "out.csv", "out.tsv.gz"
        self.sh("lightcone kv put $KS forever v; lightcone kv put $KS later v --ttl 5h; lightcone kv incr $KS n; lightcone kv add $KS set x")
        wanted = self.sh("lightcone kv export $KS")
        for name in names:
            self.sh(f"lightcone kv export $KS unmarked-{name}")
        self.sh("lightcone keyspace alter $KS --ttl 1h")
        for name in names:
            self.sh(f"lightcone kv export $KS {name}")
        for name in names:
            with self.subTest(name):
                self.renew()
                self.sh("lightcone keyspace alter $KS --ttl 1h")
                self.sh(f"lightcone kv import $KS unmarked-{name}", code=1, says="(?s)--ttl never.*--ttl 1h.*nothing was imported")
                self.sh(f"lightcone kv import $KS {name} --quiet; lightcone kv import $KS unmarked-{name} --ttl never")
                self.assertEqual(self.sh("lightcone keyspace alter $KS --ttl never >/dev/null; lightcone kv export $KS"), wanted)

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


class MessageTest(CommandCase):
    # Regression: the advice was to try again.
    def test_a_future_time_is_named(self):
        for line in "kv get $KS k --at", "kv count $KS --at-least", "kv export $KS --at":
            self.sh(f"lightcone {line} 2090-01-01T00:00:00Z", code=1, says=f"next: {line.split()[-1]} is in the future")

    # Regression: a pattern silently matched nothing.
    def test_a_wildcard_is_refused(self):
        put(self.node, self.keyspace, b"eu/1", b"v")
        for line in "kv delete $KS --prefix 'eu/*'", "kv delete $KS 'eu/*'", "kv scan $KS --prefix eu/%", "grant add ada reader $KS --prefix 'eu/*'":
            self.sh(f"lightcone {line}", code=2, says="is not a wildcard")
        self.sh("lightcone kv delete $KS --prefix 'eu/*' --literal")
        self.assertEqual(self.rows(), {b"eu/1": b"v"})


if __name__ == "__main__":
    unittest.main()
