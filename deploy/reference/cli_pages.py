# SPDX-License-Identifier: Apache-2.0
"""The CLI reference. `lightcone man` writes the command table in a small subset of roff, which this file converts."""
import pathlib
import re
import subprocess
import tempfile
import textwrap
from typing import NamedTuple

from page_kit import PAGE_SIZE_MAX, ROOT, Pages, inline, page, prose, sentence, table

SOURCE = "the command table in api/cli"
FOOTER = "See also the [global options and exit codes](README.md)."
ESCAPES = {"e": "\\", "-": "-", "(aq": "'", "(dq": '"', "(ga": "`", "(ha": "^", "(ti": "~", "&": "", "fB": "", "fI": "", "fR": ""}


class Command(NamedTuple):
    name: str
    summary: str
    body: str  # Markdown


def plain(roff: str) -> str:
    if request := re.search(r"(?m)^\..*", roff):
        raise ValueError(f"unsupported roff request: {request[0]}")
    return re.sub(r"\\(\(..|f.|.)", lambda found: ESCAPES[found[1]], roff)


def sections(path: pathlib.Path) -> dict[str, str]:
    return dict(re.findall(r"(?s)\n\.SH ([^\n]+)(.*?)(?=\n\.SH |\Z)", path.read_text()))


def items(roff: str) -> list[list[str]]:
    """Returns the term and the description of each tagged paragraph."""
    return [plain(item).split("\n", 1) for item in roff.split("\n.TP\n")[1:]]


def item_table(title: str, roff: str) -> str:
    return table((title, "Description"), ((f"`{term}`", inline(text)) for term, text in items(roff)))


def code(language: str, text: str) -> str:
    return f"```{language}\n{textwrap.dedent(text).rstrip()}\n```"


def command(roff: str) -> Command:
    heading, usage, rest = roff.split("\n", 2)
    name, summary = plain(heading).split(": ", 1)
    middle, examples = ("\n" + rest).removesuffix(".EE").split("\n.PP\nExamples:\n.PP\n.EX\n")
    details = plain(middle.split("\n.TP\n")[0].removeprefix("\n.PP\n"))
    blocks = [prose(sentence(summary)), code("text", plain(usage))]
    # Indented lines are aligned by hand, so they keep their layout.
    blocks += [code("text", part) if part.startswith(" ") else prose(part.strip()) for part in re.split(r"(?m)((?:^ .*\n?)+)", details)]
    blocks += [item_table("Option", middle), code("sh", plain(examples))]
    return Command(name, summary, "\n\n".join(filter(None, blocks)))


def noun_pages(noun: str, summary: str, commands: list[Command]) -> Pages:
    """Returns one page or, if that would be too long, an index and a page per command."""
    title, intro = f"lightcone {noun}", prose(sentence(summary))
    if [each.name for each in commands] == [noun]:
        return {f"cli/{noun}.md": page(SOURCE, title, commands[0].body, FOOTER)}
    text = page(SOURCE, title, intro, *(f"## {each.name}\n\n{each.body}" for each in commands), FOOTER)
    if len(text.encode()) <= PAGE_SIZE_MAX:
        return {f"cli/{noun}.md": text}
    files = {each.name.replace(" ", "-") + ".md": each for each in commands}
    index = table(("Command", "Description"), ((f"[{each.name}]({file})", inline(each.summary)) for file, each in files.items()))
    pages = {f"cli/{file}": page(SOURCE, f"lightcone {each.name}", each.body, FOOTER) for file, each in files.items()}
    return pages | {f"cli/{noun}.md": page(SOURCE, title, intro, index, FOOTER)}


def generate() -> Pages:
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([ROOT / "bazel-bin/api/cli/lightcone", "man", folder], check=True)
        manuals = {f"{path.stem}(1)": sections(path) for path in pathlib.Path(folder).iterdir()}
    overview = manuals["lightcone(1)"]
    pages: Pages = {}
    rows = []
    for manual, summary in items(overview["DESCRIPTION"]):
        noun = manual.removeprefix("lightcone-").removesuffix("(1)")
        commands = [command(roff) for roff in manuals[manual]["DESCRIPTION"].split("\n.SS ")[1:]]
        pages |= noun_pages(noun, summary, commands)
        rows.append((f"[{noun}]({noun}.md)", inline(summary), ", ".join(each.name.partition(" ")[2] for each in commands)))
    pages["cli/README.md"] = page(
        SOURCE, "CLI reference", "These pages describe every `lightcone` command. `lightcone help COMMAND` prints the same text.",
        code("text", plain(overview["SYNOPSIS"]).strip()), "## Commands", table(("Command", "Description", "Subcommands"), rows),
        "## Global options", prose(plain(overview["OPTIONS"].split("\n.TP\n")[0])), item_table("Option", overview["OPTIONS"]),
        "## Exit codes", item_table("Code", overview["EXIT STATUS"]))
    return pages
