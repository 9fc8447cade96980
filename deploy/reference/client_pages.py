# SPDX-License-Identifier: Apache-2.0
"""The references of the Python and JavaScript clients. Run as a program, it updates only them, which needs no build."""
import dataclasses
import importlib
import re
import sys
import textwrap

import python_api
import typescript_api
from client_api import Call, Field, Module, Type
from page_kit import ROOT, Pages, inline, page, prose

CLIENTS = ROOT / "api/clients"
FIRST = ["Database", "Transaction", "Collection", "Documents", "Consumer", "Effect", "Watch", "Mirror", "Lock"]
ALIASES = {"values": ["Data", "PlainKey", "Key"], "expiry": ["Duration", "Instant"], "consistency": ["Level"],
           "documents": ["FieldType", "ProblemKind"]}
PYTHON = """\
This page has an entry for each call of the package `lightcone`. To install the package, see
[Use the Python client](../how-to/python-client.md). [Client libraries](clients.md) describes the behavior and the options
that all calls share."""
ASYNCIO = """\
`lightcone.aio` has the same classes and calls as the blocking API. [Use asyncio](../how-to/python-client.md#use-asyncio) says
which calls to await. These entries are those that differ."""
JAVASCRIPT = """\
This page has an entry for each call of the package `lightcone-db`. To install the package, see
[Use the JavaScript client](../how-to/javascript-client.md). [Client libraries](clients.md) describes the behavior and the
options that all calls share."""
TESTING = "These calls are in `{}`. See [Test applications](../how-to/test-applications.md)."


def _link(title: str, text: str = "") -> str:
    anchor = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
    return f"[{text or title}](#{anchor})"


def _links(links: list[str]) -> str:
    return textwrap.fill(", ".join(link.replace(" ", "\0") for link in links), 120, break_long_words=False, break_on_hyphens=False).replace("\0", " ")


def _code(language: str, signatures: list[str]) -> str:
    """Breaks long lines between parameters."""
    lines = []
    for line in "\n".join(signatures).splitlines():
        parts = re.split(r"(?<=[,;]) (?=[*\w]+\??[:,])", line)
        lines.append(parts[0])
        for part in parts[1:]:
            if len(lines[-1]) + len(part) < 110:
                lines[-1] += " " + part
            else:
                lines.append("    " + part)
    return "\n".join([f"```{language}", *lines, "```"]) if lines else ""


def _fields(fields: list[Field]) -> str:
    def item(field: Field) -> str:
        text = inline(field.description)
        return f"- `{field.declaration}`" + (f": {text[0].upper()}{text[1:].removesuffix('.')}." if text else "")
    return "\n".join(map(item, fields))


def _call(language: str, title: str, call: Call) -> list[str]:
    return [f"### {title}", _code(language, call.signatures), prose(call.description)]


def _type(language: str, level: str, kind: Type) -> list[str]:
    titles = [f"{kind.name}.{call.name}" if call.name != kind.name else f"{kind.name} constructor" for call in kind.calls]
    index = _links([_link(title, call.name) for title, call in zip(titles, kind.calls)]) if len(titles) > 5 else ""
    blocks = [f"{level} {kind.name}", _code(language, [kind.declaration]), prose(kind.description), _fields(kind.fields), index]
    return blocks + [block for title, call in zip(titles, kind.calls) for block in _call(language, title, call)]


def _section(language: str, title: str, introduction: str, module: Module) -> list[str]:
    index = _links([_link(function.name) for function in module.functions]) if len(module.functions) > 5 else ""
    return [f"## {title}", introduction, index, *(block for function in module.functions for block in _call(language, function.name, function)),
            *(block for kind in module.types for block in _type(language, "###", kind))]


def _body(language: str, module: Module, extras: list[list[str]]) -> list[str]:
    """Returns the table of contents and the sections: functions, the types with calls, other types, errors and `extras`."""
    def returning(*results: str) -> list[Call]:
        return [function for function in module.functions if function.signatures[0].endswith(results)]

    parts = returning(" Mutation") + returning(" Condition")
    objects = sorted((kind for kind in module.types if kind.calls), key=lambda kind: (FIRST + [kind.name]).index(kind.name))
    plain = sorted((kind for kind in module.types if not kind.calls and not kind.is_error), key=lambda kind: kind.name)
    errors = sorted((kind for kind in module.types if kind.is_error), key=lambda kind: (kind.name != "LightconeError", kind.name))
    functions = sorted((function for function in module.functions if function not in parts), key=lambda function: function.name != "connect")
    sections = [
        _section(language, "Functions", "", Module(functions)),
        *(_type(language, "##", kind) for kind in objects),
        _section(language, "Mutations and conditions",
                 "These functions send nothing. Pass each `Mutation` to [`commit`](#databasecommit), and each `Condition` in the option `when`.",
                 Module(parts)),
        _section(language, "Types", "", Module(types=plain)),
        _section(language, "Errors", "See [what the errors mean](errors.md#what-the-errors-mean) for causes and remedies.",
                 Module(types=errors)),
        *extras]
    contents = _links([_link(section[0].removeprefix("## ")) for section in sections])
    return [f"Contents: {contents}", *(block for section in sections for block in section)]


def _python_module(name: str) -> Module:
    if str(CLIENTS / "python") not in sys.path:
        sys.path.insert(0, str(CLIENTS / "python"))
    return python_api.read(importlib.import_module(name))


def modules() -> dict[str, Module]:
    """Returns the public modules of both clients, by the name under which a program imports them."""
    declarations = {"lightcone-db": "index.d.ts", "lightcone-db/testing": "testing.d.ts"}
    return ({name: _python_module(name) for name in ("lightcone", "lightcone.aio", "lightcone.testing")}
            | {name: typescript_api.read((CLIENTS / "javascript" / file).read_text()) for name, file in declarations.items()})


def _differences(blocking: Module, aio: Module) -> Module:
    """Returns what `aio` adds or describes differently, under qualified names."""
    known = {kind.name: kind for kind in blocking.types}
    result = Module([dataclasses.replace(function, name=f"aio.{function.name}") for function in aio.functions])
    for kind in aio.types:
        twin = known.get(kind.name, Type("", "", ""))
        if absent := {call.name for call in twin.calls} - {call.name for call in kind.calls}:
            raise ValueError(f"aio.{kind.name} lacks {sorted(absent)}")
        same = {call.name for call in twin.calls} | ({"aclose"} if twin.name else set())
        calls, fields = [call for call in kind.calls if call.name not in same], [field for field in kind.fields if field not in twin.fields]
        if calls or fields or kind.description != twin.description:
            result.types.append(Type(f"aio.{kind.name}", "", kind.description, fields, calls))
    return result


def generate() -> Pages:
    found = modules()
    aliases = _fields([python_api.alias(f"lightcone.{module}", name) for module, names in ALIASES.items() for name in names])
    python = _body("python", found["lightcone"], [
        ["## Type aliases", aliases],
        _section("python", "Asyncio", ASYNCIO, _differences(found["lightcone"], found["lightcone.aio"])),
        _section("python", "Testing", TESTING.format("lightcone.testing"), found["lightcone.testing"])])
    javascript = _body("ts", found["lightcone-db"], [
        _section("ts", "Testing", TESTING.format("lightcone-db/testing"), found["lightcone-db/testing"])])
    return {"python.md": page("the docstrings of api/clients/python", "Python reference", PYTHON, *python),
            "javascript.md": page("the declarations of api/clients/javascript", "JavaScript reference", JAVASCRIPT, *javascript)}


if __name__ == "__main__":
    for file, content in generate().items():
        (ROOT / "docs/reference" / file).write_text(content)
