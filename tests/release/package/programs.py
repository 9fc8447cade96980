# SPDX-License-Identifier: Apache-2.0
"""Where the checkout and its programs are, and how the tests run a command."""
import functools
import os
import pathlib
import re
import subprocess
import time
from collections.abc import Callable
from typing import Any, TypeVar

CHECKOUT = pathlib.Path(__file__).resolve().parents[3]
LIGHTCONE = pathlib.Path(os.environ.get("LIGHTCONE", CHECKOUT / "bazel-bin/api/cli/lightcone"))
LIGHTCONED = pathlib.Path(os.environ.get("LIGHTCONED", CHECKOUT / "bazel-bin/api/daemon/lightconed"))
PATIENCE_S = 180  # after so long a wait counts as a hang, even on a busy machine
T = TypeVar("T")


def run(*words: object, code: int = 0, **options: Any) -> str:
    """Returns what a command printed on both streams; another exit code than `code` fails the test."""
    line = [str(word) for word in words]
    options.setdefault("timeout", 1800)
    if "input" not in options:
        options["stdin"] = subprocess.DEVNULL
    done = subprocess.run(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options)
    if done.returncode != code:
        raise AssertionError(f"{' '.join(line)}: exit code {done.returncode}, not {code}\n{done.stdout[-6000:]}")
    return str(done.stdout)


def documented(name: str, page: str = "install") -> str:
    """Returns the block of a how-to page whose first line is a comment with that name."""
    (block,) = re.findall(rf"(?s)\n((?:#|//) {re.escape(name)}\n.*?)```", (CHECKOUT / f"docs/how-to/{page}.md").read_text())
    return str(block)


def until(what: str, probe: Callable[[], T]) -> T:
    """Returns the first result of the probe that is true."""
    end = time.monotonic() + PATIENCE_S
    while not (result := probe()):
        if time.monotonic() > end:
            raise AssertionError(f"waited in vain for {what}")
        time.sleep(0.1)
    return result


@functools.cache
def help_of(command: str) -> str:
    return run(LIGHTCONE, "help", *command.split())


def listed(noun: str) -> str:
    return help_of(noun).split("\nCommands\n")[1].split("\n\n")[0]


def nouns() -> list[str]:
    return re.findall(r"(?m)^  (\w+)", listed(""))


def commands_of(noun: str) -> list[str]:
    if "\nusage: " in help_of(noun):
        return [noun]
    return [" ".join(name.split()) for name in re.findall(r"(?m)^  ([a-z-]+(?: [a-z-]+\b(?=\s))*)", listed(noun))]


def commands() -> list[str]:
    return [command for noun in nouns() for command in commands_of(noun)]
