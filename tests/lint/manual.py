# SPDX-License-Identifier: Apache-2.0
"""Checks what users read: the wording of pages and messages, and the links of the manual's pages."""
import os
import pathlib
import re
from collections.abc import Iterator

from signposts import LINK, Finding

TERMS = {
    "anew": "again",
    "burdened": "under write pressure",
    "for ever": "forever",
    "for good": "permanently",
    "founders?": "initial member",
    "hollow": "empty, awaiting a snapshot",
    "judges?": "checker, evaluate",
    "keys? that ends?": "expire",
    "mend(?:s|ed)?": "fix",
    "outrun": "behind the truncated log",
    "packers?": "compression format",
    "sick": "unhealthy",
    "there and back": "round trip",
    "whole copy": "complete replica",
}
AVOIDED = re.compile(r"(?i)(?<![\w./%-])(?:" + "|".join(f"({term})" for term in TERMS) + r")(?![\w=-]|\.\w)")
# Readers paste commands. Prose may describe these options, together with their cost.
WEAKENS = re.compile(r"^\s*(?:\$ |kubectl .*)?lightconed? [^#]*?(--survive[ =](?:node|zone)|--(?:voters|replicas)[ =]1(?!\S)|--ignore-policy"
                     r"|keyspace .*--regions[ =](?!any)[\w-]+(?:,[\w-]+)?(?!\S)|token create .*--ttl[ =]never|\w+=off|auth=log|insecure=true)")


def wording(line: int, text: str) -> Iterator[Finding]:
    """Released names are allowed in backticks or quotes."""
    for match in AVOIDED.finditer(re.sub(r'`[^`]*`|"\w+"', "", text)):
        usual = next(usual for usual, found in zip(TERMS.values(), match.groups()) if found)
        yield line, f'"{match[0]}": the usual term is "{usual}"'


def wording_of_page(path: str, text: str) -> Iterator[Finding]:
    if path.startswith(("docs/", "README.md")):
        for number, line in enumerate(text.splitlines(), 1):
            yield from wording(number, line)
            if found := WEAKENS.search(line):
                yield number, f'"{found[1]}": an example must not weaken a default'


def wording_of_messages(code: str) -> Iterator[Finding]:
    """Checks the string literals of C code without comments. A single word is a name, not a message."""
    for number, line in enumerate(code.splitlines(), 1):
        for literal in re.findall(r'"((?:\\.|[^"\\])*)"', line):
            if " " in literal:
                yield from wording(number, literal)


def links(root: str, page: str) -> set[str]:
    names = [name for name, _ in LINK.findall(pathlib.Path(root, page).read_text()) if name]
    return {os.path.normpath(os.path.join(os.path.dirname(page), name)) for name in names}


def structure(root: str, files: list[str]) -> Iterator[tuple[str, str]]:
    """Yields a page and its problem."""
    pages = {path: links(root, path) for path in files if path.startswith("docs/") and path.endswith(".md")}
    indexed = {"docs/README.md"}.union(*(targets for page, targets in pages.items() if page.endswith("/README.md")))
    for page, targets in pages.items():
        if page not in indexed:
            yield page, "no README.md of the manual links to it"
        for target in targets:
            if not target.startswith("docs/"):
                yield page, f"the link to {target} is dead in the packages, which ship only docs/"
