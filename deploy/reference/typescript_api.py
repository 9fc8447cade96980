# SPDX-License-Identifier: Apache-2.0
"""Reads a TypeScript declaration file in which each declaration and member starts a line. Anything else is an error."""
import re

from client_api import Call, Field, Module, Type

# An optional comment, and then one line. A type alias continues over indented lines.
ITEM = re.compile(r"(?m)^(?: */\*\*(?P<comment>(?:[^*]|\*(?!/))*)\*/\n)? *(?P<code>(?:export )?type .*(?:\n +.*)*|\S.*)")
PRIVATE = re.compile(r"//|import |declare const |private |export \{ \w+ as \w+ \};")
FUNCTION = re.compile(r"(?:export|declare) (function (\w+).*);")
ALIAS = re.compile(r"(?s)(?:export )?(type (\w+).*);")
BLOCK = re.compile(r"export ((?:interface|class) (\w+).*?) \{(\}| readonly \[kind\]: '\w+' \})?")
METHOD = re.compile(r"((\w+|\[Symbol\.\w+\])[<(].*);")
FIELD = re.compile(r"(?:readonly )?(\w+\??: .*);")


def _add_call(calls: list[Call], name: str, signature: str, comment: str) -> None:
    if calls and calls[-1].name == name:
        calls[-1].signatures.append(signature)
        calls[-1].description += f"\n\n{comment}" if comment else ""
    else:
        calls.append(Call(name, [signature], comment))


def _add_member(kind: Type, code: str, comment: str) -> None:
    if found := METHOD.fullmatch(code):
        _add_call(kind.calls, found[2].strip("[]"), found[1], comment)
    elif found := FIELD.fullmatch(code):
        kind.fields.append(Field(found[1], comment))
    else:
        raise ValueError(f"expected a method or a field of {kind.name}, but found: {code}")


def read(text: str) -> Module:
    module = Module()
    exported = dict(re.findall(r"export \{ (\w+) as (\w+) \}", text))
    block: Type | None = None
    for item in ITEM.finditer(re.sub(r"(?ms)^declare global \{.*?^\}", "", text)):
        code, comment = item["code"], re.sub(r"(?m)^ *\* ?", "", item["comment"] or "").strip()
        if PRIVATE.match(code):
            continue
        if block and code == "}":
            block = None
        elif block:
            _add_member(block, code, comment)
        elif found := FUNCTION.fullmatch(code):
            _add_call(module.functions, exported.get(found[2], found[2]), found[1], comment)
        elif found := ALIAS.fullmatch(code):
            module.types.append(Type(found[2], found[1], comment))
        elif found := BLOCK.fullmatch(code):
            errors = {"Error", *(kind.name for kind in module.types if kind.is_error)}
            declaration = found[1] if len(found[1].split()) > 2 or "<" in found[1] else ""
            module.types.append(Type(found[2], declaration, comment, is_error=found[1].partition(" extends ")[2] in errors))
            block = None if found[3] else module.types[-1]
        else:
            raise ValueError(f"expected a function, a type, an interface or a class, but found: {code}")
    return module
