# SPDX-License-Identifier: Apache-2.0
"""The CLI reference. `lightcone man` writes the command table in a small subset of roff, which this file converts."""
import pathlib
import re
import subprocess
import tempfile
import textwrap
from typing import NamedTuple

from page_kit import ROOT, Pages, inline, page, prose, sentence, table

SOURCE = "the command table in api/cli"
FOOTER = "See also the [global options and exit codes](README.md)."
INTRO = """
`lightcone help COMMAND` prints a command's options and examples. The packages install the same text as man pages, and
in the folder `cli` beside this page. See also [using the CLI](../how-to/use-the-cli.md) and [exit codes](errors.md#exit-codes).
"""
ESCAPES = {"e": "\\", "-": "-", "(aq": "'", "(dq": '"', "(ga": "`", "(ha": "^", "(ti": "~", "&": "", "fB": "", "fI": "", "fR": ""}


class Command(NamedTuple):
    name: str
    summary: str
    body: str  # Markdown


class Noun(NamedTuple):
    name: str
    summary: str
    commands: list[Command]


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


def noun_page(noun: Noun) -> str:
    if [each.name for each in noun.commands] == [noun.name]:
        blocks = [noun.commands[0].body]
    else:
        blocks = [prose(sentence(noun.summary)), *(f"## {each.name}\n\n{each.body}" for each in noun.commands)]
    return page(SOURCE, f"lightcone {noun.name}", *blocks, FOOTER)


def noun_table(nouns: list[Noun], name_format: str) -> str:
    return table(("Command", "Description", "Subcommands"),
                 ((name_format.format(name), inline(summary), ", ".join(each.name.partition(" ")[2] for each in commands))
                  for name, summary, commands in nouns))


def load(cli: pathlib.Path) -> tuple[dict[str, str], list[Noun]]:
    """Returns the sections of lightcone(1), and the nouns that it lists."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([cli, "man", folder], check=True)
        manuals = {f"{path.stem}(1)": sections(path) for path in pathlib.Path(folder).iterdir()}
    overview = manuals["lightcone(1)"]
    nouns = []
    for manual, summary in items(overview["DESCRIPTION"]):
        commands = [command(roff) for roff in manuals[manual]["DESCRIPTION"].split("\n.SS ")[1:]]
        nouns.append(Noun(manual.removeprefix("lightcone-").removesuffix("(1)"), summary, commands))
    return overview, nouns


def generate() -> Pages:
    _, nouns = load(ROOT / "bazel-bin/api/cli/lightcone")
    return {"cli.md": page(SOURCE, "Commands", INTRO, noun_table(nouns, "`{0}`"))}


def full(cli: pathlib.Path) -> Pages:
    overview, nouns = load(cli)
    index = page(
        SOURCE, "CLI reference", "These pages describe every `lightcone` command. `lightcone help COMMAND` prints the same text.",
        code("text", plain(overview["SYNOPSIS"]).strip()), "## Commands", noun_table(nouns, "[{0}]({0}.md)"),
        "## Global options", prose(plain(overview["OPTIONS"].split("\n.TP\n")[0])), item_table("Option", overview["OPTIONS"]),
        "## Exit codes", item_table("Code", overview["EXIT STATUS"]))
    return {"cli/README.md": index} | {f"cli/{noun.name}.md": noun_page(noun) for noun in nouns}
