# SPDX-License-Identifier: Apache-2.0
"""The facts of the public C header on which source code depends, as the compiler sees them.

abidiff does not cover these: macros, inline functions and unused enums leave no trace in the library, and a renamed field keeps the ABI.
"""
import pathlib
import re
import subprocess
import tempfile
from typing import Iterator

UNSTABLE = {"LC_VERSION", "STATUS_COUNT", "STATUS_LIST"}  # their values change with each release or each new status


def gcc(source: str, *options: str) -> str:
    return subprocess.run(["gcc", "-std=c17", "-x", "c", "-", *options], input=source, stdout=subprocess.PIPE, text=True, check=True).stdout


def macro_facts(text: str) -> Iterator[str]:
    system = gcc("\n".join(re.findall(r"(?m)^#include.*", text)), "-E", "-dM").splitlines()
    for line in set(gcc(text, "-E", "-dM").splitlines()) - set(system):
        name = re.findall(r"\w+", line)[1]
        yield f"#define {name}" if name in UNSTABLE else line.strip()
        if name == "STATUS_LIST":
            yield from (f"status {status} retryable {retryable}" for status, retryable in re.findall(r'X\((\w+), *".*?", *(\w+)\)', line))


def declarations(text: str) -> str:
    """Returns the header's own code, preprocessed, on one line."""
    parts = re.split(r'(?m)^# \d+ "(.*?)".*$', gcc(text, "-E"))
    return " ".join(" ".join(code for file, code in zip(parts[1::2], parts[2::2]) if file == "<stdin>").split())


def struct_facts(code: str) -> Iterator[str]:
    """A field's position is part of its fact, because C initialises structs by position."""
    for name, body in re.findall(r"((?:struct|union) \w+) \{((?:[^{}]|\{[^{}]*\})*)\}", code):
        yield from (f"{name} field {position:02}: {field.strip()}" for position, field in enumerate(body.split(";")[:-1]))


def compiled_facts(text: str, code: str) -> Iterator[str]:
    """Compiles a program that prints the enumerators and sizes, and has the compiler list the prototypes."""
    values = {f"size of {name}": f"sizeof({name})" for name in re.findall(r"((?:struct|union) \w+) \{", code)}
    for enum, body in re.findall(r"(enum(?: \w+)?) \{(.*?)\}", code):
        values.update({f"{enum} {name}": name for name in re.findall(r"(?:^|,) ?(\w+)", body) if name not in UNSTABLE})
    prints = "".join(f'printf("{label} = %lld\\n", (long long){value});' for label, value in values.items())
    with tempfile.TemporaryDirectory() as folder:
        gcc(f'{text}\n#line 1 "probe"\n#include <stdio.h>\nint main(void) {{{prints}}}', "-o", f"{folder}/probe", "-aux-info", f"{folder}/functions")
        yield from subprocess.check_output(f"{folder}/probe", text=True).splitlines()
        yield from re.findall(r"(?m)^/\* <stdin>:.*?\*/ (.*?);", pathlib.Path(folder, "functions").read_text())


def facts(text: str) -> Iterator[str]:
    code = declarations(text)
    yield from macro_facts(text)
    yield from struct_facts(code)
    yield from compiled_facts(text, code)
    yield from re.findall(r"typedef [^;]*", code)
