# SPDX-License-Identifier: Apache-2.0
"""The commands and flags of `lightcone` and `lightconed`, as the built programs report them."""
import pathlib
import re
import string
import subprocess
from typing import Iterator


def completion(program: pathlib.Path) -> str:
    """The CLI generates this script from the tables that its parser uses."""
    return subprocess.check_output([program, "completion", "fish"], text=True)


def cli_facts(script: str) -> Iterator[str]:
    for condition, words in re.findall(r"(?m)^complete -c lightcone -n '(.*?)' (.*?) -d '", script):
        command = "lightcone" if condition.startswith("true") else condition.removeprefix("__lightcone_at ")
        if words.startswith("-a "):
            yield f"{command} {words[3:]}"
            continue
        flag = f"{command} --{words.split()[1]}"
        yield flag + (" VALUE" if {"-x", "-r"} & set(words.split()) else "")
        yield from (f"{flag} or -{letter}" for letter in re.findall(r" -s (\w)", words))
        yield from (f"{flag}={choice}" for choices in re.findall(r" -a '(.*)'", words) for choice in choices.split())


def daemon_facts(program: pathlib.Path) -> Iterator[str]:
    """Tries each flag of the usage text, and each letter, on the parser. With --help no node starts."""
    usage = subprocess.check_output([program, "--help"], text=True)
    yield from re.findall(r"lightconed \w+", usage.split("\n\n")[0])
    for flag in {"--help", *re.findall(r"--[a-z-]+", usage), *(f"-{letter}" for letter in string.ascii_lowercase)}:
        done = subprocess.run([program, "--help", flag], capture_output=True, text=True, timeout=60, check=False)
        if done.returncode == 0:
            yield f"lightconed {flag}"
        elif "missing argument" in done.stderr:
            yield f"lightconed {flag} VALUE"
