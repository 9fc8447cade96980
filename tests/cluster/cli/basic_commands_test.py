# SPDX-License-Identifier: Apache-2.0
"""Everyday commands: bytes come out as they went in, and mistakes get an answer that helps."""
import json
import re
import signal
import subprocess
import unittest

from cluster import LIGHTCONE, ROOT
from command_case import CommandCase
from terminal import Terminal

EXPIRED = b"put a 1 expires-at 2020-01-01T00:00Z\n"  # a statement that causes a warning


class EverydayTest(CommandCase):
    def test_the_examples_of_the_manual(self):
        script = re.search(r"(?s)## Keys and values\n.*?```sh\n(.*?)```", (ROOT / "docs/how-to/use-the-cli.md").read_text())[1]
        self.assertTrue(self.sh(script, says="1 of 3 replicas").endswith(b"1 key deleted\n"))

    def test_values_through_pipes(self):
        for value in (b"", b"no newline", b"a\r\nb\r\n", bytes(range(256)), b"\xef\xbb\xbfmarked"):
            self.sh("lightcone kv put $KS k --value-file -", value)
            self.assertEqual(self.sh("lightcone kv get $KS k"), value)
        self.sh("lightcone kv put $KS k --value-file -", b'"C:\\temp"\t\xff')
        self.assertEqual(self.sh("lightcone kv scan $KS; echo scan | lightcone shell $KS"), b'k\t"C:\\temp"\t\xff\n' * 2)
        self.assertEqual(self.sh("lightcone kv scan $KS --escape"), b'k\t"C:\\\\temp"\\t\\xff\n')
        self.sh("lightcone kv put $KS k --value-file -", b"two\nlines")
        self.assertEqual(self.sh("lightcone kv scan $KS", says="shown escaped"), b"k\ttwo\\nlines\n")

    # Regression: a value that began with `-h` printed the help and exited with 0.
    def test_words_with_dashes(self):
        words = ["-5", "-hello", "-", "-----BEGIN KEY-----", "-- note", "-x=1"]
        self.sh("".join(f"lightcone kv put $KS '{word}' '{word}' --if-absent\n" for word in words) + "lightcone kv put $KS -- --help --help")
        for word in ("-h", "--help", "--force"):
            self.sh(f"lightcone kv put $KS k {word}", code=2, says="after --")
        self.assertEqual(self.rows(), {word.encode(): word.encode() for word in [*words, "--help"]})
        self.assertEqual(self.sh("lightcone kv incr $KS n -3"), b"-3\n")
        self.assertIn(b"--value-file", self.sh("lightcone kv put -h"))

    # Regression: statements lost JSON quotes and everything after a quoted NUL.
    def test_statements_keep_their_data(self):
        pairs = {"a": '{"name":"Ada"}', "b": '[{"p": "C:\\\\t\\n", "n": 12345678901234567890}, "# x"]', "O'Brien": "it's", "Zürich": '5"'}
        for command in ("shell $KS", "txn run $KS -"):
            for end, encoding in (("\n", "utf-8"), ("\r\n", "utf-8-sig"), ("\r\n", "utf-16"), ("\r", "utf-8")):
                self.renew()
                self.sh(f"lightcone {command}", "".join(f"put {key} {value}{end}" for key, value in pairs.items()).encode(encoding))
                self.assertEqual(self.rows(), {key.encode(): value.encode() for key, value in pairs.items()})
            self.sh(f"lightcone {command}", b"put p C:\\temp\n", 2, "single quotes to keep the backslash")
            self.sh(f"lightcone {command}", b"put p {'a':1}\n", 2, "quotes inside a word")
            self.assertNotIn(b"p", self.rows())
            self.sh(f"lightcone {command}", b"put p 'a\0b'\n", 2, "NUL")
        self.sh("lightcone shell", b"kv import %s - --replace\nid,v\np,inline\n" % self.keyspace.encode())
        self.assertEqual(self.rows()[b"p"], b"inline")

    # Regression: the shell dropped typed non-ASCII characters.
    def test_letters_and_tabs_on_a_terminal(self):
        for locale in ("C", "C.UTF-8", "xx_XX.UTF-8"):
            terminal = Terminal({**self.environment, "TERM": "xterm", "LC_ALL": locale}, "shell", self.keyspace)
            self.addCleanup(terminal.close)
            terminal.type(f"put Müller/{locale} '東\t京'\r".encode())
            terminal.expect(b"committed")
            self.assertEqual(self.rows()[f"Müller/{locale}".encode()], "東\t京".encode())

    # Regression: a reverse scan in liblightcone dropped the row at its start key.
    def test_a_range_is_the_same_in_every_command(self):
        keys = [b"a", b"l", b"m", b"m1", b"n", b"\xff\xff", b"\xff\xff1"]
        for bounds, wanted in (("--prefix m", keys[2:4]), ("--start l --end n", keys[1:4]), ("--end m", keys[:2]),
                               (r"--prefix '\xff\xff'", keys[5:])):
            self.sh("lightcone txn run $KS -", b"".join(b"put %s v\n" % key for key in keys))
            self.assertEqual(self.sh(f"lightcone kv scan $KS --keys-only {bounds}").split(), wanted)
            self.assertEqual(self.sh(f"lightcone kv scan $KS --keys-only --reverse {bounds}").split(), wanted[::-1])
            for command in ("count $KS %s", "export $KS %s | wc -l", "delete $KS %s"):
                self.assertEqual(int(self.sh("lightcone kv " + command % bounds).split()[0]), len(wanted))
            self.assertEqual(list(self.rows()), [key for key in keys if key not in wanted])

    # Regression: `scan ... limit` in the shell stopped after the first full page.
    def test_large_ranges(self):
        self.sh("seq 100000 139999 | lightcone kv import $KS - --no-header")
        self.sh("lightcone kv scan $KS | head -1; lightcone kv export $KS | head -1; lightcone watch $KS --scan | head -1")
        for wrong in ("--prefix ''", "", "k --all", "--start 1 --end ''"):
            self.sh(f"lightcone kv delete $KS {wrong}", code=2, says="--all")
        self.sh("echo delete-range 10 12 | lightcone txn run $KS -", code=1, says="kv delete")
        self.sh("echo delete-range 10 12 | lightcone shell $KS", code=1, says="nothing was deleted.*kv delete")
        self.assertEqual((self.sh("lightcone kv delete $KS --all"), self.rows()), (b"40000 keys deleted\n", {}))
        self.sh("lightcone shell $KS", b"".join(b"put %d %s\n" % (i, b"x" * 1000000) for i in range(9)))
        self.assertEqual(self.sh("echo scan limit 8 | lightcone shell $KS | wc -l"), b"8\n")

    def test_sets_and_registers(self):
        self.sh("for it in b -a c b; do lightcone kv add $KS s $it; done; lightcone kv remove $KS s c; lightcone kv register $KS r on")
        self.assertEqual(self.sh("lightcone kv members $KS s; lightcone kv get $KS r"), b"-a\nb\non")
        self.assertEqual(self.sh("lightcone shell $KS", b"add s d\nremove s b\nregister r off\nmembers s\nget r\n"), b"-a\nd\noff\n")
        self.assertEqual(json.loads(self.sh("lightcone kv members $KS s --format json"))["members"], [{"value": "-a"}, {"value": "d"}])
        self.sh("lightcone kv members $KS r", code=1, says="not a set")
        self.sh("lightcone kv add $KS s x --grow-only", code=1, says="another type")

    # Regression: any value that was encoded like a set passed for one.
    def test_members_checks_the_type(self):
        long = "k" * 4096
        self.sh(f"""lightcone kv put $KS plain $'\\x01a'; lightcone kv put $KS empty ''; lightcone kv register $KS register $'\\x01a'
                    lightcone kv add $KS grows a --grow-only; lightcone kv add $KS {long} a""")
        for key in "plain", "empty", "register":
            for line in f"kv members $KS {key}", f"kv members $KS {key} --consistency strict", f"shell $KS <<<'members {key}'", \
                        f"txn run $KS - <<<'members {key}'":
                self.sh(f"lightcone {line}", code=1, says="not a set")
        written = json.loads(self.sh("lightcone kv get $KS " + long + " --format json"))["version"]
        self.assertEqual(self.sh(f"lightcone kv members $KS grows; lightcone kv members $KS {long}"), b"a\na\n")
        self.assertEqual(self.sh("lightcone shell $KS", b"begin\nadd new b\nmembers new grows missing\ncommit\n"), b"b\na\n")
        self.sh(f"lightcone kv members $KS plain --consistency any --at-least {written}", code=1, says="not a set")
        self.sh("lightcone kv put $KS grows later")
        self.assertEqual(self.sh(f"lightcone kv members $KS grows --at {written}"), b"a\n")

    # Regression: only the encoding of a transaction's own writes was checked.
    def test_members_checks_the_type_of_own_writes(self):
        self.sh("lightcone kv put $KS plain $'\\x01a'; lightcone kv add $KS set a")
        for writes, key in ((r"put k \x01a", "k"), ("put k ''", "k"), (r"register k \x01a", "k"), (r"put set \x01a", "set"),
                            ("add k a\nput k \\x01a", "k"), ("add plain b", "plain")):
            script = f"{writes}\nmembers {key}\n".encode()
            self.sh("lightcone shell $KS", b"begin\n" + script + b"rollback\n", code=1, says="not a set")
            self.sh("lightcone txn run $KS -", script, code=1, says="not a set")
        script = b"begin\nput k x\nrollback\nbegin\nput other x\nadd k b\nadd set c\nmembers k set\nput k x\ndelete k\nmembers k\ncommit\n"
        self.assertEqual(self.sh("lightcone shell $KS", script), b"b\na\nc\n")

    # Regression: rows that differed only in their types or expiry times had the same checksum.
    # Regression: the fix changed the default, so checksums saved with release 0.3 no longer matched.
    def test_the_checksum_covers_types_and_expiry_times(self):
        released, sums = "580fd4e9-34c3c953a7018420", []  # what release 0.3 prints for all four
        for write in "put $KS k v", "register $KS k v", "put $KS k v --ttl 1h", "put $KS k v --ttl 2h":
            self.sh(f"lightcone kv delete $KS --all; lightcone kv {write}")
            sums.append(json.loads(self.sh("lightcone kv checksum $KS --metadata --format json"))["checksum"])
            self.assertEqual(self.sh("lightcone kv checksum $KS").decode(), f"{released}  1 rows  2 bytes\n")
        self.assertEqual((sums[0], len(set(sums))), (released, 4))
        original = self.keyspace
        self.renew()
        self.sh(f"lightcone kv export {original} | lightcone kv import $KS -")
        self.assertIn(sums[-1], self.sh("lightcone kv checksum $KS --metadata").decode())

    # Regression: the warnings followed the error as separate JSON values. Scripts parse stderr as one.
    def test_a_failed_script_reports_one_json_value(self):
        self.sh("lightcone --format json shell $KS 2>errors", b"begin\nput a 1\nassert b 2\n", code=1)
        report = json.loads((self.folder / "errors").read_text())
        self.assertEqual((report["error"]["status"], report["warnings"][0]), ("CONDITION_FAILED", "stopped at line 3"))

    # Regression: the warnings of earlier lines, or more than 256 of them, became separate JSON values.
    def test_earlier_warnings_join_the_json_error(self):
        for command in "shell $KS", "txn run $KS -":
            self.sh(f"lightcone --format json {command} 2>errors", EXPIRED * 300 + b"assert b 2\n", code=1)
            report = json.loads((self.folder / "errors").read_text())
            self.assertEqual((report["error"]["status"], sum("in the past" in it for it in report["warnings"])), ("CONDITION_FAILED", 300))

    # Regression: the warnings waited for the end of the command, which never came.
    def test_a_signal_prints_the_pending_json_warnings(self):
        for number in signal.SIGTERM, signal.SIGINT, signal.SIGHUP:
            with subprocess.Popen(["env", "--default-signal", LIGHTCONE, "--format", "json", "txn", "run", self.keyspace, "-"],
                                  env=self.environment, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as process:
                process.stdin.write(EXPIRED + (b" " * 1000 + b"\n") * 2000)  # returns only after the first line was parsed
                process.stdin.flush()
                process.send_signal(number)
                self.assertEqual(process.wait(60), -number)
                self.assertRegex(*json.load(process.stderr)["warnings"], "line 1: .*in the past")

    def test_typos_and_the_version(self):
        for line, meant in (("kv sacn", "kv scan"), ("clutser status", "cluster"), ("put", "kv put"), ("--adress x", "--address"),
                            ("kv scan $KS -limit 1", "--limit"), ("help kv del", "kv delete"), ("shell <<<'gte a'", "get")):
            self.sh(f"lightcone {line}", code=2, says=f"did you mean {meant}\\?")
        self.sh("lightcone kv get x$KS k", code=1, says=f"did you mean {self.keyspace}\\?")
        self.assertEqual(self.sh("lightcone --version"), self.sh("lightcone version"))

    def test_times_and_large_numbers(self):
        self.sh("lightcone kv put $KS k v; sleep 0.1")
        self.assertEqual(self.sh("lightcone kv count $KS --at -5m; lightcone kv count $KS --at $(TZ=JST-9 date -Ins)"), b"0\n1\n")
        replica = json.loads(self.sh("lightcone shard show 1 --format json"))["replicas"][0]
        self.assertEqual(int(replica["lease_remaining_us_string"]), replica["lease_remaining_us"])


if __name__ == "__main__":
    unittest.main()
