# SPDX-License-Identifier: Apache-2.0
"""Input that the CLI could take differently than it was meant: ambiguous times, and statements whose writes would get lost."""
import unittest

from command_case import CommandCase
from terminal import Terminal


class TimesTest(CommandCase):
    def test_an_ambiguous_time_is_refused_wherever_a_time_is_accepted(self) -> None:
        for time, says in [("2090-01-01T00:00:00Z+01", "UTC"), ("2090-01-01T00:00:00Z+2", "UTC"), ("2090-01-01T00:00:00.000000Z+0100", "UTC"),
                           ("2090010112", "Unix time"), ("2912312359", "Unix time")]:
            self.sh(f"lightcone kv put $KS a 1 --expires-at {time}", code=2, says=f"--expires-at.*ambiguous.*{says}")
            self.sh("lightcone txn run $KS -", f"put a 1 expires-at {time}".encode(), 2, f"line 1: .*ambiguous.*{says}")
            self.sh("lightcone kv import $KS -", b'{"key": "a", "value": "1", "expires_at": "%s"}' % time.encode(), 1, "line 1: .*ambiguous")
            self.sh("lightcone kv import $KS -", f"key,value,expires_at,lightcone_base64\na,1,{time},".encode(), 1, "line 2: .*ambiguous")
        self.assertEqual(self.rows(), {})
        self.sh("lightcone watch $KS --after 0 --until 2020-01-01T00:00:00Z+01", code=2, says="--until.*ambiguous")
        self.sh("lightcone report --from 2020-01-01T00:00:00Z+01", code=2, says="--from.*ambiguous")

    def test_an_expiry_column_that_would_have_no_effect_is_refused(self) -> None:
        table = b"key,value,expires_at\na,1,2090-01-01T00:00Z\n"
        for options in "", "--value-column value":
            self.sh(f"lightcone kv import $KS - {options}", table, 1, "would set no expiry time.*--ttl never")
        self.assertEqual(self.rows(), {})
        self.sh("lightcone kv import $KS - --value-column value --ttl never", table, says="sets no expiry time")
        self.assertEqual(self.rows(), {b"a": b"1"})

    def test_a_clear_time_is_accepted(self) -> None:
        for time in ("2090-01-01T00:00:00+01:00", "2090-01-01T00:00:00.000000Z+7", "2090-01-01T00:00:00Z+0", "2090010112s", "2999999999"):
            self.sh(f"lightcone kv put $KS a 1 --expires-at {time}")

    def test_a_duration_without_a_clear_unit(self) -> None:
        self.sh("lightcone kv import $KS - --retry 60", says="--retry 60: .*milliseconds")
        self.sh("lightcone kv count $KS --timeout 1M", says="--timeout 1M: .*minutes")
        self.sh("lightcone kv import $KS - --retry 0 --timeout 20000; lightcone kv import $KS - --retry 60ms")
        self.sh("lightcone shell --timeout 999ms", b"version\n")

    def test_a_put_that_has_already_expired(self) -> None:
        self.sh("lightcone shell $KS", b"put a 1\nput a 2 expires-at 2020-01-01T00:00Z\n", says="deletes the key")
        self.assertEqual(self.rows(), {})


class StatementsTest(CommandCase):
    def test_input_that_ends_inside_a_transaction_is_an_error(self) -> None:
        for end in (b"", b"quit\n"):
            self.sh("lightcone shell $KS --quiet", b"begin\nput a 1\n" + end, code=1, says="ended before commit")
        self.sh("lightcone shell $KS --format json", b"begin\nput a 1\n", code=1, says='"error"')
        self.assertEqual(self.rows(), {})

    def test_the_rest_of_a_failed_transaction_is_not_committed(self) -> None:
        """Regression: the error ended the transaction, so the second put committed on its own."""
        terminal = Terminal(self.environment, "shell", self.keyspace, "--no-history")
        self.addCleanup(terminal.close)
        for line, answer in [(b"begin", b"*> "), (b"put debit 1", b"*> "), (b"get ''", b"rolled back"), (b"put credit 1", b"> "),
                             (b"commit", b"lightcone shell"), (b"put next 1", b"committed at")]:
            terminal.type(line + b"\n")
            terminal.expect(line)
            terminal.seen = terminal.seen.partition(line)[2]
            terminal.expect(answer)
        self.assertEqual(self.rows(), {b"next": b"1"})

    def test_a_pasted_transaction_with_a_failed_line_is_not_committed(self) -> None:
        terminal = Terminal(self.environment, "shell", self.keyspace, "--no-history")
        self.addCleanup(terminal.close)
        for line in (b"assert seat free", b"incr debit -1O", b"inrc debit -10", b"use other"):
            terminal.type(b"begin\nput before 1\n%b\nincr credit 10\ncommit\nhelp\n" % line)
            terminal.expect(b"Quote words")
            self.assertEqual(self.rows(), {}, line)

    def test_a_data_command_is_refused_in_a_transaction(self) -> None:
        for command in ("kv put KS a 1", "kv get KS a", "txn run KS -", "outbox skip KS mail 1", "outbox dead back KS mail",
                        "outbox dead drop KS mail", "outbox topics delete KS mail"):
            script = f"begin\nput b 1\n{command.replace('KS', self.keyspace)}\ncommit\n"
            self.sh("lightcone shell $KS", script.encode(), 1, "outside the open transaction")
        self.assertEqual(self.rows(), {})
        self.sh("lightcone shell $KS", b"begin\ntxn list\ncommit\n")

    def test_a_semicolon_does_not_separate_statements(self) -> None:
        self.sh("lightcone txn run $KS -", b"delete a; delete b", 2, "semicolon")
        self.sh("lightcone txn run $KS -", b"put a 1;", 2, "semicolon")
        self.assertEqual(self.rows(), {})
        self.sh("lightcone txn run $KS -", b"put a 'x;'\nput b x;y")

    def test_a_range_that_cannot_hold_a_key_is_refused(self) -> None:
        self.sh("lightcone kv scan $KS --prefix p/ --start 3", code=2, says="cannot be used")
        self.sh("lightcone kv scan $KS --start z --end a", code=2, says="must be greater")
        self.sh("lightcone shell $KS", b"scan z a\n", code=1, says="start")
        self.sh("lightcone shell $KS", b"delete-range z a\n", code=1, says="start")

    def test_a_watch_on_one_key(self) -> None:
        longest = "u" * 4096
        self.sh("lightcone txn run $KS -", f"put user/1 a\nput user/10 b\nput user/1\\x00 c\nput {longest} d".encode())
        for key, value in [("user/1", "a"), (longest, "d")]:
            changes = self.sh(f"lightcone watch $KS {key} --after 0 --until now", says="resume").decode()
            self.assertEqual([line.split("\t")[1:] for line in changes.splitlines()], [["put", key, value]])
        self.sh("lightcone watch $KS user/1 --prefix user/", code=2, says="cannot be used")


if __name__ == "__main__":
    unittest.main()
