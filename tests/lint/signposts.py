# SPDX-License-Identifier: Apache-2.0
"""Checks that signposts lead somewhere: paths under `See:`, pages and sections in comments, links, and file tables of READMEs."""
import fnmatch
import pathlib
import re
from collections.abc import Iterator

Finding = tuple[int, str]  # line, text
PATH = re.compile(r"(?<![\w./-])((?:api|controlplane|dataplane|deploy|docs|storage|tests|txn)/[\w./*-]*[\w*]|[\w./-]+\.(?:md|[ch]|py|pml|proto)\b)")
SECTIONS = re.compile(r'([\w./-]+\.md)\b((?:(?:,| and)?\s+\(?"[^"]+")*)')
LINK = re.compile(r"\]\(([\w./-]*)(?:#([\w-]+))?\)")
UNLISTED = ("BUILD", "README.md", "*_internal.h", ".*")


def resolve(root: pathlib.Path, source: pathlib.Path, name: str) -> pathlib.Path | None:
    """Finds a path beside its source, or from the root."""
    return next((found for base in (source.parent, root) for found in base.glob(name)), None)


def titles(page: pathlib.Path) -> list[str]:
    """Returns the headings, and the bold words that begin a paragraph or an item."""
    return [a or b for a, b in re.findall(r"(?m)^#+ (.*)|^(?:- )?\*\*(.+?)\*\*", page.read_text())]


def of_comments(root: pathlib.Path, source: pathlib.Path) -> Iterator[Finding]:
    text = source.read_text(errors="replace")
    for block in re.finditer(r"// .*(?:\n *//.*)*", text):
        line = text.count("\n", 0, block.start()) + 1
        comment = re.sub(r"\s*//\s*", " ", block[0])
        for name in PATH.findall(comment.partition(" See: ")[2]):
            if resolve(root, source, name) is None:
                yield line, f"{name} does not exist"
        for name, sections in SECTIONS.findall(comment):
            page = resolve(root, source, name)
            if page is None:
                yield line, f"{name} does not exist"
                continue
            for section in re.findall(r'"([^"]+)"', sections):
                if not any(title.startswith(section) for title in titles(page)):
                    yield line, f'{name} has no section "{section}"'


def of_links(page: pathlib.Path) -> Iterator[Finding]:
    for line, text in enumerate(page.read_text().splitlines(), 1):
        for name, anchor in LINK.findall(text):
            target = page.parent / (name or page.name)
            if not target.exists():
                yield line, f"{name} does not exist"
            elif anchor and anchor not in (re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles(target)):
                yield line, f"{target.name} has no section #{anchor}"


def expand(name: str) -> list[str]:
    """Makes two names of `a.{h,c}`."""
    parts = re.fullmatch(r"(.*?)\{(.*?)\}(.*)", name)
    return [each for choice in parts[2].split(",") for each in expand(parts[1] + choice + parts[3])] if parts else [name]


def of_file_table(root: pathlib.Path, readme: pathlib.Path) -> Iterator[Finding]:
    """Compares the tables whose first column is `file` with the folder. A header stands for its source too."""
    text = readme.read_text()
    tables = list(re.finditer(r"(?m)^\| files? \|.*\n(?:\|.*\n)+", text))
    if not tables:
        return
    line = text.count("\n", 0, tables[0].start()) + 1
    cells = " ".join(row.split("|")[1] for table in tables for row in table[0].splitlines())
    names = [name for quoted in re.findall(r"`([^`]+)`", cells) for name in expand(quoted)]
    for name in names:
        if resolve(root, readme, name) is None:
            yield line, f"{name} is in the table and not in the folder"
    patterns = [*UNLISTED, *(re.sub(r"\.[ch]$", ".[ch]", name) for name in names)]
    for file in readme.parent.iterdir():
        if file.is_file() and not any(fnmatch.fnmatch(file.name, pattern) for pattern in patterns):
            yield line, f"{file.name} is in the folder and not in the table"


def check(folder: str, path: str) -> Iterator[Finding]:
    root = pathlib.Path(folder)
    file = root / path
    if file.suffix in (".c", ".h"):
        yield from of_comments(root, file)
    if file.suffix == ".md":
        yield from of_links(file)
    if file.name == "README.md":
        yield from of_file_table(root, file)
