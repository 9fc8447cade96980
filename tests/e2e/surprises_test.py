# SPDX-License-Identifier: Apache-2.0
"""Input that the CLI could take differently than it was meant: ambiguous times, and statements whose writes would get lost."""
import unittest

from command_case import CommandCase


class TimesTest(CommandCase):
    def test_an_ambiguous_time_causes_a_warning_wherever_it_is_accepted(self) -> None:
        for time, says in [("2090-01-01T00:00:00Z+01", "UTC"), ("2090-01-01T00:00:00Z+2", "UTC"), ("2090-01-01T00:00:00.000000Z+0100", "UTC"),
                           ("2090010112", "Unix time"), ("2912312359", "Unix time")]:
            self.sh(f"lightcone kv put $KS a 1 --expires-at {time}", says=f"--expires-at .*read as (a )?{says}")
            self.sh("lightcone txn run $KS -", f"put a 1 expires-at {time}".encode(), says=f"line 1: .*read as (a )?{says}")
            self.sh("lightcone kv import $KS -", b'{"key": "a", "value": "1", "expires_at": "%s"}' % time.encode(), says="line 1: .*ambiguous")
            self.sh("lightcone kv import $KS -", f"key,value,expires_at,lightcone_base64\na,1,{time},".encode(), says="line 2: .*ambiguous")
        self.sh("lightcone watch $KS --after 0 --until 2020-01-01T00:00:00Z+01", says="--until .*read as UTC")
        self.sh("lightcone report --from 2020-01-01T00:00:00Z+01", says="--from .*read as UTC")

    def test_a_clear_time_causes_none(self) -> None:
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


if __name__ == "__main__":
    unittest.main()
