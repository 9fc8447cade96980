# SPDX-License-Identifier: Apache-2.0
"""Writes the one public header from its template, and the linker's list of the functions that it declares.

usage: header.py TEMPLATE OUT_HEADER OUT_EXPORTS SOURCE...

Lines of the template:
  @copy PATH START   the definition in PATH whose first line begins with START
  @whole PATH        all of PATH but its licence line, signposts and includes
"""
import pathlib
import re
import sys

RENAMED = {"NODISCARD": "LC_NODISCARD", "RELEASE_VERSION": "LC_VERSION"}  # too general for another program's namespace


def definition(text: str, start: str) -> str:
    end = r"(?<!\\)$" if start.startswith("#") else r"\};$"
    found = re.search(f"^{re.escape(start)}.*?{end}", text, re.M | re.S)
    if found is None:
        sys.exit(f"header.py: no definition begins with {start}")
    return found[0]


def whole(text: str) -> str:
    text = re.sub(r"(?m)^(// SPDX|// See: |#pragma once|#include ).*\n", "", text)
    text = re.sub(r"^// \w+\.h - ", "// ", text)
    return re.sub(r"\n{3,}", "\n\n", text).strip()


def main(template: str, out_header: str, out_exports: str, *sources: str) -> None:
    def read(path: str) -> str:
        return next(pathlib.Path(source).read_text() for source in sources if source.endswith(path))

    text = pathlib.Path(template).read_text()
    text = re.sub(r"(?m)^@copy (\S+) (.*)", lambda line: definition(read(line[1]), line[2]), text)
    text = re.sub(r"(?m)^@whole (\S+)", lambda line: whole(read(line[1])), text)
    text = re.sub(rf"\b({'|'.join(RENAMED)})\b", lambda name: RENAMED[name[0]], text)
    pathlib.Path(out_header).write_text(text)
    functions = re.findall(r"(?m)^\w[\w *]*?\b(lc_\w+)\(", text)
    pathlib.Path(out_exports).write_text("{\nglobal:\n" + "".join(f"    {name};\n" for name in functions) + "local:\n    *;\n};\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
