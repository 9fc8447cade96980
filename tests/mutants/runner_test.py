# SPDX-License-Identifier: Apache-2.0
"""The runner itself, on a table of one mutant, with a real unit test and shell scripts in place of the simulator."""
import contextlib
import io
import os
import pathlib
import tempfile
import unittest
from unittest import mock

import check
import runs
import table

MUTANT = "LEAD_UNCHECKED"
SIM = "tests/sim/sim"
UNIT = "tests/unit/dataplane/hlc/hlc_test"
KILLER = "test_hlc_observe_refuses_beyond_the_lead"
UNRELATED = "test_hlc_parse_survives_noise"
SIMULATE = ("--first-seed=5", "--simulate=4")
PASS = "echo '1 passed, 0 failed'"
FAIL = "echo 'FAILED: a lost write'; echo '0 passed, 1 failed'; exit 1"


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.write_text(text)


def program(name, script):
    path = pathlib.Path("bazel-bin", name)
    write(path, f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def simulator(mutated):
    program(SIM, f'case "$*" in "--seed 7 --once --mutant {MUTANT}") {mutated};; *) {PASS};; esac')


def row(text, unit=UNIT):
    write(table.TABLE, f"[{unit}]\n{MUTANT} {text}\n")


class RunnerTest(unittest.TestCase):
    def setUp(self):
        built = pathlib.Path("bazel-bin").resolve()
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        for name in (UNIT, "tests/mutants/one_case.so"):
            link = pathlib.Path("bazel-bin", name)
            link.parent.mkdir(parents=True)
            link.symlink_to(built / name)
        write(table.HEADER, f'    X({MUTANT}, "a bug")\n')
        row(KILLER)
        simulator(FAIL)

    def expect(self, code, text, *arguments):
        runs.baseline.cache_clear()
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(check.main(list(arguments)), code, output.getvalue())
        self.assertIn(text, output.getvalue())

    def test_a_seed_kills(self):
        self.expect(0, "killed by seed 7: a lost write", *SIMULATE)

    def test_a_case_kills(self):
        self.expect(0, f"killed by {KILLER}")

    def test_a_simulator_without_a_verdict_fails(self):
        for script in ("exit 0", "exit 1", "exit 2", "kill -KILL $$", FAIL.replace("a lost write", "the process of the run ended by signal 9")):
            program(SIM, script)
            self.expect(1, "without a verdict", *SIMULATE)
            simulator(script)
            self.expect(1, "without a verdict", *SIMULATE)

    def test_a_simulator_that_detects_nothing_fails(self):
        simulator(PASS)
        self.expect(1, "survives seeds 5..8", *SIMULATE)

    def test_a_run_that_fails_anyway_is_no_kill(self):
        program(SIM, FAIL)
        self.expect(1, "also fails without the mutant", *SIMULATE)
        program(UNIT, "echo '[ RUN      ] a'; echo '[  FAILED  ] a'; exit 1")
        self.expect(1, "also fails without the mutant")
        self.expect(1, "also fails without the mutant", "--only=baseline")

    def test_a_timeout_is_no_kill(self):
        simulator("exec sleep 1000")
        with mock.patch.object(runs, "TIMEOUT_S", 0.1):
            self.expect(1, "timed out", *SIMULATE)

    def test_a_case_that_is_killed_or_skipped_is_no_kill(self):
        for script in ("kill -KILL $$", "echo '[  SKIPPED ] a'"):
            program(UNIT, f"echo '[ RUN      ] a'; if [ $LIGHTCONE_MUTANT ]; then {script}; else echo '[       OK ] a'; fi")
            self.expect(1, "without a verdict")

    def test_a_missing_program_is_no_kill(self):
        row(KILLER, "tests/unit/missing_test")
        self.expect(1, "No such file")

    def test_a_misspelled_case_is_no_kill(self):
        row(f"{KILLER}s")
        self.expect(1, "selects 0 cases")

    def test_every_directed_case_must_kill(self):
        row(f"{KILLER} {UNRELATED}")
        self.expect(1, f"survives {UNRELATED}")
        self.expect(1, f"survives {UNRELATED}", "--only=mutated")

    def test_the_table_must_equal_the_header(self):
        for rows, message in (("", "exactly one row"), (f"{MUTANT} a\n" * 2, "exactly one row"), (f"{MUTANT} a\nOTHER a", "not in .*OTHER"),
                              (MUTANT, "expected MUTANT")):
            write(table.TABLE, f"[{UNIT}]\n{rows}")
            self.assertRaisesRegex(SystemExit, message, check.main, [])

    def test_shards_cover_each_mutant_once(self):
        mutants = table.parse("[p]\nA a\nB a\nC c\nD a\nE e")
        covered = []
        for index in "012":
            with mock.patch.dict(os.environ, TEST_SHARD_INDEX=index, TEST_TOTAL_SHARDS="3"):
                covered += check.shard(mutants)
        self.assertCountEqual(covered, mutants)
