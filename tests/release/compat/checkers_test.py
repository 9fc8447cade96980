# SPDX-License-Identifier: Apache-2.0
"""Each checker accepts additions and reports breaking changes. Most cases edit a copy of the real interface."""
import pathlib
import shutil
import tempfile
import types
import unittest

import abi
import c_header
import clients
import commands
import schema
import tables
from baselines import ABIS, CLI, DAEMON, HEADER, ROOT, TYPINGS, go_sources, lost, released, table_sources

PASSES = None
PUBLIC = """enum status { STATUS_OK, STATUS_IO, STATUS_COUNT };
struct row { char found; long version; };
void clear(struct row *row);
"""
LIBRARY = PUBLIC + """ struct client { int secret; };
enum status get(struct client *client, struct row *row) { return client && row; }
int count(int limit) { return limit; }
"""
PYTHON = """__all__ = ["Database", "Busy"]
class Busy(ValueError): pass
class Database:
    def __init__(self): self.name = ""
    def get(self, key, at=0, *, timeout=1): pass
    def _private(self): pass
"""


class CheckersTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def check(self, report, text, edits):
        """Each edit is (old text, new text, a part of the expected report or PASSES)."""
        self.assertEqual(report(text), "")
        for old, new, expected in edits:
            with self.subTest(old=old, new=new):
                self.assertTrue(old in text, "the edit no longer applies")
                found = report(text.replace(old, new, 1))
                if expected is PASSES:
                    self.assertEqual(found, "")
                else:
                    self.assertIn(expected, found)

    def test_an_empty_baseline_is_an_error(self):
        self.assertRaises(ValueError, lost, [], ["fact"])

    def test_protobuf(self):
        for path in (ROOT / "api/proto").glob("*.proto"):
            shutil.copyfile(path, self.folder / path.name)

        def report(text):
            (self.folder / "lightcone.proto").write_text(text)
            return lost(released("protobuf"), schema.facts(self.folder))
        self.check(report, (self.folder / "lightcone.proto").read_text(), [
            ("message Put {", "message Added {} message Put { bool added = 99;", PASSES),
            ("service Data {", "service Data { rpc Added(Put) returns (Put);", PASSES),
            ("ROLE_ADMIN = 4;", "ROLE_ADMIN = 4; ROLE_ADDED = 99;", PASSES),
            *(("bool found = 1;", new, "ReadRow 1") for new in (
                "", "bool hit = 1;", "bool found = 99;", "uint32 found = 1;", "repeated bool found = 1;", "oneof one { bool found = 1; }",
                'bool found = 1 [json_name = "hit"];')),
            ("ROLE_ADMIN = 4;", "ROLE_ADMIN = 99;", "ROLE_ADMIN"),
            ("reserved 5 to 8, 14,", "bool reused = 14; reserved 5 to 8,", "14: reserved"),
            ("map<string, string>", "map<string, bytes>", "HeadersEntry"),
            ("rpc Count(", "rpc Tally(", "Data.Count"),
            ("(stream ScanResponse)", "(ScanResponse)", "Data.Scan"),
            ("package lightcone.v1;", "package lightcone.v2;", "Data.Read"),
        ])

    def test_header(self):
        self.check(lambda text: lost(released("header"), c_header.facts(text)), HEADER.read_text(), [
            ("struct lc_row {", "#define LC_ADDED 1\nstruct lc_added { int a; }; void lc_added(void); struct lc_row {", PASSES),
            ("LC_REGISTER }", "LC_REGISTER, LC_ADDED }", PASSES),
            (")\n\nenum status {", ') X(ADDED, "added", false)\n\nenum status {', PASSES),
            ('#define LC_VERSION "', '#define LC_VERSION "9', PASSES),
            ("uint32_t end_low;", "uint32_t end_low; int appended;", "size of struct lc_row"),
            ("uint32_t end_low;", "uint32_t renamed;", "end_low"),
            ("uint32_t end_low;", "int32_t end_low;", "end_low"),
            ("LC_COUNTER = 1,", "LC_COUNTER = 1, LC_INSERTED,", "LC_REGISTER = 5"),
            ("LC_ADDRESSES_MAX = 16", "LC_ADDRESSES_MAX = 8", "LC_ADDRESSES_MAX"),
            ("LC_WAIT_FOREVER UINT64_MAX", "LC_WAIT_FOREVER 0", "LC_WAIT_FOREVER"),
            ('"not found", false', '"not found", true', "NOT_FOUND"),
            ("bool slice_has_prefix(", "bool slice_starts_with(", "slice_has_prefix"),
            ("lc_lock_release(struct", "lc_lock_release(int flags, struct", "lc_lock_release"),
            ("typedef void (*lc_done_fn)", "typedef int (*lc_done_fn)", "lc_done_fn"),
        ])

    def test_a_field_inserted_into_the_padding_of_lc_row_fails(self):
        report = lost(released("header"), c_header.facts(HEADER.read_text().replace("uint32_t end_high;", "bool inserted; uint32_t end_high;", 1)))
        self.assertIn("struct lc_row field 02: struct slice key", report)
        self.assertNotIn("size of", report)

    def record(self, source, debug="-g"):
        c_header.gcc(source, debug, "-shared", "-fPIC", "-o", str(self.folder / "library.so"))
        return abi.record(self.folder / "library.so", PUBLIC)

    def test_abi(self):
        before = self.record(LIBRARY)
        self.check(lambda text: abi.breaks(before, self.record(text)), LIBRARY, [
            ("int count(", "void added(void) {} int count(", PASSES),
            ("int secret;", "long more; int secret;", PASSES),
            ("STATUS_COUNT", "STATUS_ADDED, STATUS_COUNT", PASSES),
            ("STATUS_IO", "STATUS_INSERTED, STATUS_IO", "STATUS_IO"),
            ("STATUS_COUNT };\nstruct row {", "STATUS_ADDED, STATUS_COUNT };\nstruct row { long inserted;", "inserted"),
            ("int count(", "static int count(", "Removed function"),
            ("int limit", "long limit", "count"),
            ("char found;", "char found; int inserted;", "inserted"),
            ("long version;", "long version; long appended;", "appended"),
            ("long version;", "int version;", "version"),
        ])

    def test_the_abi_baseline_has_the_layout_of_the_structs(self):
        before = ABIS[-1].read_text()
        self.check(lambda text: abi.breaks(before, text), before, [('name="lc_row" size-in-bits="', 'name="lc_row" size-in-bits="1', "lc_row")])

    def test_a_library_without_types_is_an_error(self):
        for debug in "-g0", "-g1":
            self.assertRaisesRegex(ValueError, "lacks debug information for .*row", self.record, LIBRARY, debug)

    def test_cli(self):
        self.check(lambda text: lost(released("cli"), commands.cli_facts(text)), commands.completion(CLI), [
            ("-l quiet", "-l added -d ''\ncomplete -c lightcone -n 'true' -l quiet -s q", PASSES),
            ("'table json'", "'table yaml json'", PASSES),
            ("'table json'", "'table'", "lightcone --format=json"),
            ("kv' -a put", "kv' -a set", "lightcone kv put"),
            ("kv put' -l ttl", "kv put' -l lifetime", "lightcone kv put --ttl VALUE"),
            ("-l quiet", "-l quiet -x", "lightcone --quiet"),
            ("-l help -s h", "-l help", "or -h"),
        ])

    def test_daemon(self):
        program = self.folder / "lightconed"
        program.write_text(f'#!/bin/sh\ncase $2 in -c|--pollers) exit 2;; --set|-z) exit 0;; esac\nexec "{DAEMON}" "$@"\n')
        program.chmod(0o755)
        self.assertEqual(lost(released("daemon"), commands.daemon_facts(program)).splitlines(),
                         ["lightconed --pollers VALUE", "lightconed --set VALUE", "lightconed -c VALUE"])

    def test_tables(self):
        self.check(lambda text: lost(released("tables"), tables.facts(text)), table_sources(), [
            ("X(GAUGE, replicas,", 'X(GAUGE, added, "Help.", NULL)\nX(GAUGE, replicas,', PASSES),
            ("X(GAUGE, replicas,", "X(GAUGE, copies,", "metric replicas gauge"),
            ("X(GAUGE, replicas,", "X(COUNTER, replicas,", "metric replicas gauge"),
            ('"method", "code"', '"method"', "label code"),
            ('"read.threads"', '"read.workers"', "node setting read.threads"),
            ('{"balance"', '{"rebalance"', "cluster setting balance"),
            ("CLI_UNKNOWN = 3", "CLI_UNKNOWN = 4", "exit code UNKNOWN"),
        ])

    def test_python(self):
        def facts(text):
            module = types.ModuleType("client")
            exec(text, vars(module))
            return clients.python_facts(module)
        self.check(lambda text: lost(facts(PYTHON), facts(text)), PYTHON, [
            ("at=0, *,", "at=0, added=0, *, more=0,", PASSES),
            ("_private", "added", PASSES),
            ("at=0", "inserted=0, at=0", "argument 2: at"),
            ("timeout=1", "timeout=1, needed", "requires"),
            ("timeout", "deadline", "keyword timeout"),
            ("self.name", "self.title", "Database.name"),
            ("def get", "def read", "Database.get"),
            (', "Busy"', "", "Busy"),
            ("ValueError", "Exception", "extends ValueError"),
        ])

    def test_go(self):
        self.check(lambda text: lost(released("go"), clients.go_facts(text)), go_sources(), [
            ("type Row struct {", "func Added() {}\ntype Row struct {\n\tAdded bool", PASSES),
            ("(s *socket) Read(", "(s *socket) Take(", PASSES),
            ("(db *DB) Ping(", "(db *DB) ping(", "DB.Ping"),
            ("func Limit(n int)", "func Limit(n int64)", "Limit"),
            ("\tPrefetch uint32", "\tPrefetch int", "ConsumeOptions Prefetch"),
            ("type Timestamp uint64", "type Timestamp int64", "Timestamp"),
            ('= "LOCK_BUSY"', '= "BUSY"', "ErrLockBusy"),
        ])

    def test_javascript(self):
        self.check(lambda text: lost(released("javascript"), clients.javascript_facts(text)), TYPINGS.read_text(), [
            ("later(ms?: number)", "added(): void;\n  later(ms?: number, reason?: string)", PASSES),
            ("later(ms?: number)", "later(ms: number)", "Effect.later requires"),
            ("later(ms?: number)", "later(reason?: string, ms?: number)", "Effect.later argument 0"),
            ("  campaign(", "  elect(", "Database.campaign"),
            ("{ room?:", "{ prefetch?:", "option room"),
            ("  certs?:", "  certs:", "certs is optional"),
            ("remove as delete", "remove as drop", "delete"),
            ("LockBusy extends ConditionFailed", "LockBusy extends Error", "LockBusy"),
        ])
