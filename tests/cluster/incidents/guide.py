# SPDX-License-Identifier: Apache-2.0
"""Follows the `console` blocks of a how-to guide, whose output was pasted from another run."""
import pathlib
import re

from cluster import ROOT
from page import BLOCK, Reader, section

TIME = r"\d{4}-\d\d-\d\dT[\d:.]+Z(?:\+\d+)?"
VARYING = re.compile("|".join((
    TIME,
    r"\d{8}-\d{6}-\w+",  # the end of a backup's ID
    r"\.?\b(?=[a-f]*\d)[0-9a-f]{8,}\b",  # a hash, an ID or a timestamp
    r"\b\d[\d.]* ?(?:[mu]?s|min|[hd]|[KM]?i?B)\b",  # a duration or a size
    r"\bvm/\d+",  # a runner
    r"\bentry \d+",
    r"(?<=restored from )\S+@\S+|(?<=merged with )\S+",  # a restore can start from either of two equal homes
)))


class Guide(Reader):
    def __init__(self, page: str, headings: list[str], folder: pathlib.Path, names: dict[str, str]) -> None:
        """Reads the sections below `headings`, or the whole page. `names` replaces the page's paths and addresses."""
        text = "".join(section(f"how-to/{page}", it) for it in headings) or (ROOT / "docs/how-to" / page).read_text()
        text = "".join(f"```console\n{block}```\n" for language, block in BLOCK.findall(text) if language == "console")
        super().__init__(re.sub("|".join(map(re.escape, names)), lambda name: names[name[0]], text), folder)
        for step in self.steps:
            step.shown = [VARYING.sub("...", line) for line in step.shown]

    def choose(self, value: str) -> None:
        """Puts a time or a token of this run into the next command, in place of the page's."""
        self.steps[0].command, count = re.subn(rf"{TIME}|(?<=--confirm )\w+", value, self.steps[0].command)
        if count != 1:
            raise AssertionError(f"`{self.steps[0].command}` has {count} times or tokens")
