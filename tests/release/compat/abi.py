# SPDX-License-Identifier: Apache-2.0
"""The binary interface of a shared library, recorded by abidw and compared by abidiff."""
import pathlib
import re
import subprocess
import tempfile
from xml.etree import ElementTree

NEW_STATUS = "[suppress_type]\ntype_kind = enum\nname = status\nchanged_enumerators = STATUS_COUNT\n"


def record(library: pathlib.Path, header: str) -> str:
    """Returns the ABI as XML. Structs that the header does not define are opaque, and may change freely."""
    public = set(re.findall(r"(?m)^struct (\w+) \{", header))
    options = ["--no-corpus-path", "--no-comp-dir-path", "--no-show-locs", "--no-architecture", "--no-elf-needed", "--exported-interfaces-only"]
    corpus = ElementTree.fromstring(subprocess.check_output(["abidw", *options, "--type-id-style", "hash", library]))
    for struct in list(corpus.iter("class-decl")):
        if struct.get("name") not in public and struct.get("is-anonymous") != "yes":
            struct[:] = []
            struct.attrib.pop("size-in-bits", None)
            struct.set("is-declaration-only", "yes")
    corpus[:] = [part for part in corpus if not part.tag.startswith("undefined-")]  # newer versions of abidw list imports too
    drop_unreachable(corpus)
    # Without full debug information abidiff compares only the names of the symbols, and passes.
    used = public & set(re.findall(r"struct (\w+) [*\w]", header))
    missing = used - {struct.get("name") for struct in corpus.iter("class-decl") if len(struct)}
    missing |= {symbol.attrib["name"] for symbol in corpus.iter("elf-symbol")} - {item.get("elf-symbol-id") for item in corpus.iter()}
    if missing:
        raise ValueError(f"{library.name} lacks debug information for {', '.join(sorted(missing))}")
    ElementTree.indent(corpus)
    return ElementTree.tostring(corpus, encoding="unicode") + "\n"


def drop_unreachable(corpus: ElementTree.Element) -> None:
    """Keeps only the exported symbols and the types that they refer to."""
    items = [item for unit in corpus.findall("abi-instr") for item in unit]
    kept: set[ElementTree.Element] = set()
    found = {item for item in items if item.get("elf-symbol-id")}
    while found:
        kept |= found
        used = {value for item in found for part in item.iter() for key, value in part.items() if key.endswith("-id")}
        found = {item for item in items if item.get("id") in used} - kept
    for unit in corpus.findall("abi-instr"):
        unit[:] = [item for item in unit if item in kept]
        if not len(unit):
            corpus.remove(unit)


def breaks(released: str, current: str) -> str:
    """Returns abidiff's report of every change other than an addition; empty if there is none."""
    with tempfile.TemporaryDirectory() as folder:
        for name, text in ("released", released), ("current", current), ("allowed", NEW_STATUS):
            pathlib.Path(folder, name).write_text(text)
        done = subprocess.run(["abidiff", "--no-default-suppression", "--no-added-syms", "--suppressions", "allowed", "released", "current"],
                              cwd=folder, capture_output=True, text=True, check=False)
    return f"abidiff: exit code {done.returncode}\n{done.stdout}{done.stderr}" if done.returncode else ""
