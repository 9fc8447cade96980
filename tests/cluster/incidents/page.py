# SPDX-License-Identifier: Apache-2.0
"""Takes the commands of a section out of the manual, runs them as printed, and compares their output with the page's."""
import dataclasses
import os
import pathlib
import re
import subprocess
import time

from cluster import LIGHTCONE, ROOT

PATIENCE_S = 120  # after so long a wait counts as a hang, even on a busy machine
BLOCK = re.compile(r"(?ms)^ *```(\w*)\n(.*?)^ *```$")


@dataclasses.dataclass
class Step:
    command: str
    shown: list[str]  # the lines that the page prints below the command


def section(page: str, heading: str) -> str:
    """Returns the text below a heading such as "## Incidents", up to the next one of its rank or above."""
    rank = heading.index(" ")
    (text,) = re.findall(rf"(?ms)^{re.escape(heading)}\n(.*?)(?=^#{{1,{rank}}} |\Z)", (ROOT / "docs" / page).read_text())
    return str(text)


def steps_of(text: str) -> list[Step]:
    """Returns the commands of the `console` blocks. A command in any other place would escape the tests, and is an error."""
    if loose := re.findall(r"`lightconed? [^`]*`", BLOCK.sub("", text)):
        raise AssertionError(f"commands outside of a block: {loose}")
    steps = []
    for language, block in BLOCK.findall(text):
        if language != "console" or not block.lstrip().startswith("$ "):
            raise AssertionError(f"no `console` block that begins with a command: {block}")
        for line in map(str.strip, block.splitlines()):
            if line.startswith("$ "):
                steps.append(Step(line[2:], []))
            elif line:
                steps[-1].shown.append(line)
    return steps


def missing(shown: list[str], output: str) -> str | None:
    """Returns the first line of the page that the output lacks at its place. `...` stands for any text within a line."""
    lines = (" ".join(line.split()) for line in output.splitlines())
    for wanted in shown:
        pattern = ".*".join(map(re.escape, " ".join(wanted.split()).split("...")))
        if not any(re.fullmatch(pattern, line) for line in lines):
            return wanted
    return None


class Reader:
    """Follows a text from its first command to its last, in a folder and with the variables that the text names."""

    def __init__(self, text: str, folder: pathlib.Path) -> None:
        self.steps = steps_of(text)
        self.followed: list[Step] = []
        self.folder = folder
        self.variables = {"PATH": f"{os.path.dirname(LIGHTCONE)}:{os.environ['PATH']}", "no_proxy": "*"}

    def look(self, words: str) -> str:
        """Runs the next command, which may be repeated, until it shows what the page does. Returns its output."""
        return self._follow(words, PATIENCE_S)

    def act(self, words: str) -> str:
        """Runs the next command once."""
        return self._follow(words, 0)

    def again(self, words: str) -> str:
        """Returns what an earlier command prints now."""
        return self._run(next(step for step in self.followed if words in step.command)).stdout

    def finish(self) -> None:
        if self.steps:
            raise AssertionError(f"no test runs {[step.command for step in self.steps]}")

    def _run(self, step: Step) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["bash", "-euo", "pipefail", "-c", step.command], cwd=self.folder, env=self.variables, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=2 * PATIENCE_S, check=False)

    def _follow(self, words: str, patience_s: float) -> str:
        step = self.steps.pop(0)
        self.followed.append(step)
        if words not in step.command:
            raise AssertionError(f"the page goes on with `{step.command}`, the test with `{words}`")
        end = time.monotonic() + patience_s
        while True:
            done = self._run(step)
            lacks = missing(step.shown, done.stdout)
            if done.returncode == 0 and lacks is None:
                break
            if time.monotonic() >= end:
                raise AssertionError(f"`{step.command}`: exit code {done.returncode}, missing line: {lacks}\n{done.stdout}")
            time.sleep(0.2)
        if os.environ.get("LIGHTCONE_SHOW"):
            print(f"\n$ {step.command}\n{done.stdout}", end="")
        return done.stdout
