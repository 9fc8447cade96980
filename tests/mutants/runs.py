# SPDX-License-Identifier: Apache-2.0
"""Runs one seed or one directed case, with and without a mutant. Paths are relative to the root of a built checkout."""
import functools
import os
import re
import signal
import subprocess
from typing import NamedTuple

TIMEOUT_S = 300.0
STOP_CODES = (-signal.SIGABRT, 70)  # of ASSERT and FATAL
STOP = r"^(?:ASSERT failed|FATAL) at .*"
FAILED = r"^\[  (?:ERROR |FAILED)  \].*"


class NoVerdict(Exception):
    """The run shows neither that the mutant is killed nor that it survives."""


def execute(command: list[str], variables: dict[str, str]) -> tuple[int, str]:
    """Returns the exit code and the output."""
    hidden = ("LIGHTCONE_MUTANT", "TEST_SHARD_INDEX", "TEST_TOTAL_SHARDS", "CMOCKA_MESSAGE_OUTPUT")
    inherited = {name: value for name, value in os.environ.items() if name not in hidden}
    try:
        done = subprocess.run(command, env=inherited | variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_S, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise NoVerdict(str(error)) from error
    return done.returncode, done.stdout.decode(errors="replace")


def find(pattern: str, output: str) -> str:
    found = re.search(pattern, output, re.M)
    return found[0] if found else ""


class Seed(NamedTuple):
    number: int

    def __str__(self) -> str:
        return f"seed {self.number}"

    def failure(self, mutant: str) -> str:
        """Returns why the run fails, or "" if it passes."""
        command = ["bazel-bin/tests/sim/sim", "--seed", str(self.number), "--once"]
        code, output = execute(command + (["--mutant", mutant] if mutant else []), {})
        if code == 0 and find(r"^1 passed, 0 failed$", output):
            return ""
        # The simulator also reports a run whose process was killed from outside, which proves nothing.
        reason = find(STOP, output) or find(r"(?<=^FAILED: )(?!.*process).+", output)
        if code == 1 and reason and find(r"^0 passed, 1 failed$", output):
            return reason
        raise NoVerdict(f"{self}: exit code {code} without a verdict\n{output[-2000:]}")


class Case(NamedTuple):
    program: str
    name: str  # of a cmocka case, or the path of a Raft script

    def __str__(self) -> str:
        return self.name

    def failure(self, mutant: str) -> str:
        """Returns why the case fails, or "" if it passes."""
        command = [f"bazel-bin/{self.program}"]
        variables = {"LIGHTCONE_MUTANT": mutant} if mutant else {}
        if self.name.endswith(".txt"):
            command.append(self.name)
        else:
            variables |= {"LD_PRELOAD": "bazel-bin/tests/mutants/one_case.so", "LIGHTCONE_CASE": self.name}
        code, output = execute(command, variables)
        if (count := len(set(re.findall(r"\[ RUN      \] (.*)", output)))) != 1:  # a case may run in several formats
            raise NoVerdict(f"{self} selects {count} cases of {self.program}")
        if code == 0 and "[       OK ]" in output:
            return ""
        if code in (1, *STOP_CODES) and (reason := find(FAILED if code == 1 else STOP, output)):
            return reason.rpartition("] --- ")[2]
        raise NoVerdict(f"{self}: exit code {code} without a verdict\n{output[-2000:]}")


@functools.cache
def baseline(run: Seed | Case) -> str:
    return run.failure("")


def check_baseline(run: Seed | Case) -> None:
    if reason := baseline(run):
        raise NoVerdict(f"{run} also fails without the mutant: {reason}")


def kill(run: Seed | Case, mutant: str, with_baseline: bool = True) -> str:
    """Returns how the run kills the mutant, or "" if the mutant survives it."""
    reason = run.failure(mutant)
    if reason and with_baseline:
        check_baseline(run)
    return reason and f"{run}: {reason[:150]}"
