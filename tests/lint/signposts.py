# SPDX-License-Identifier: Apache-2.0
"""Checks that signposts lead somewhere: paths under `See:`, pages and sections in comments, and links."""
import pathlib
import re
from collections.abc import Iterator

Finding = tuple[int, str]  # line, text
PATH = re.compile(r"(?<![\w./-])((?:api|controlplane|dataplane|deploy|docs|storage|tests|txn)/[\w./*-]*[\w*]|[\w./-]+\.(?:md|[ch]|py|pml|proto)\b)")
SECTIONS = re.compile(r'([\w./-]+\.md)\b((?:(?:,| and)?\s+\(?"[^"]+")*)')
LINK = re.compile(r"\]\(([\w./-]*)(?:#([\w-]+))?\)")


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


def check(folder: str, path: str) -> Iterator[Finding]:
    root = pathlib.Path(folder)
    file = root / path
    if file.suffix in (".c", ".h"):
        yield from of_comments(root, file)
    if file.suffix == ".md":
        yield from of_links(file)
