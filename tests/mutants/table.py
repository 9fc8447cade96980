# SPDX-License-Identifier: Apache-2.0
"""Reads and updates table.txt, which names the seeds and the directed cases that kill each mutant."""
import pathlib
import re
from typing import NamedTuple

from runs import Case, Seed

TABLE = pathlib.Path("tests/mutants/table.txt")
HEADER = pathlib.Path("dataplane/base/mutant_list.inc")


class Mutant(NamedTuple):
    name: str
    seeds: list[Seed]
    cases: list[Case]


def parse(text: str) -> list[Mutant]:
    mutants, program = [], ""
    for line in text.splitlines():
        if not line or line.startswith("#"):
            continue
        if line.startswith("["):
            program = line.strip("[]")
        elif program and re.fullmatch(r"\w+ +(-|([\w-]+:\d+,?)+)( +\S+)+", line):
            name, seeds, *cases = line.split()
            mutants.append(Mutant(name, [Seed(plan, int(number)) for plan, number in re.findall(r"([\w-]+):(\d+)", seeds)],
                                  [Case(program, case) for case in cases]))
        else:
            raise SystemExit(f"{TABLE}: expected MUTANT SEEDS CASE... below a [program], got: {line}")
    return mutants


def load(only: list[str]) -> list[Mutant]:
    """Returns the named mutants, or all. Exits unless the table has exactly one row for each mutant of the header."""
    mutants = parse(TABLE.read_text())
    listed = [mutant.name for mutant in mutants]
    declared = re.findall(r"^ *X\((\w+),", HEADER.read_text(), re.M)
    if unknown := {*listed, *only} - set(declared):
        raise SystemExit(f"not in {HEADER}: {', '.join(sorted(unknown))}")
    if wrong := [name for name in declared if listed.count(name) != 1]:
        raise SystemExit(f"{TABLE} needs exactly one row for: {', '.join(wrong)}")
    return [mutant for mutant in mutants if not only or mutant.name in only]


def set_seed(name: str, seed: Seed) -> None:
    TABLE.write_text(re.sub(rf"^({name} +)\S+ +", lambda row: f"{row[1]}{seed!s:19} ", TABLE.read_text(), flags=re.M))
