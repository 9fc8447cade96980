# SPDX-License-Identifier: Apache-2.0
"""Input and Markdown helpers shared by the generators."""
import pathlib
import re
import subprocess
import textwrap
from collections.abc import Iterable, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[2]
MARK = "<!-- Generated"
Pages = dict[str, str]  # text by path, relative to docs/reference


def c_table(name: str) -> list[list[str]]:
    """Returns the rows that reference_tables.c prints for one table."""
    lines = subprocess.check_output([ROOT / "bazel-bin/api/node/reference_tables"], text=True).splitlines()
    return [line.split("\t")[1:] for line in lines if line.startswith(name + "\t")]


def page(source: str, title: str, *blocks: str) -> str:
    head = f"{MARK} from {source} by deploy/reference/generate. Do not edit. -->\n# {title}"
    return "\n\n".join(block.strip("\n") for block in (head, *blocks) if block) + "\n"


def table(titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Returns a table, or nothing if there are no rows."""
    head, *body = ("| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |" for row in (titles, *rows))
    return "\n".join([head, "|---" * len(titles) + "|", *body]) if body else ""


def inline(text: str) -> str:
    """Joins plain text into one line and escapes Markdown syntax outside code spans."""
    return re.sub(r"(`[^`]*`)|[*<#\\]", lambda found: found[1] or "\\" + found[0], " ".join(text.split()))


def prose(text: str) -> str:
    return "\n\n".join(textwrap.fill(inline(part), 120, break_on_hyphens=False, break_long_words=False) for part in text.split("\n\n"))


def sentence(text: str) -> str:
    return text[0].upper() + text[1:] + "."
