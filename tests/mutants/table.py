# SPDX-License-Identifier: Apache-2.0
"""Reads table.txt, which names the directed cases that kill each mutant."""
import pathlib
import re
from typing import NamedTuple

from runs import Case

TABLE = pathlib.Path("tests/mutants/table.txt")
HEADER = pathlib.Path("dataplane/base/mutant_list.inc")


class Mutant(NamedTuple):
    name: str
    cases: list[Case]


def parse(text: str) -> list[Mutant]:
    mutants, program = [], ""
    for line in text.splitlines():
        if not line or line.startswith("#"):
            continue
        if line.startswith("["):
            program = line.strip("[]")
        elif program and re.fullmatch(r"\w+( +\S+)+", line):
            name, *cases = line.split()
            mutants.append(Mutant(name, [Case(program, case) for case in cases]))
        else:
            raise SystemExit(f"{TABLE}: expected MUTANT CASE... below a [program], got: {line}")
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
