# SPDX-License-Identifier: Apache-2.0
"""The public names and arguments of the Python, JavaScript and Go clients. Types are compared only in Go."""
import dis
import inspect
import re
from types import ModuleType
from typing import Any, Iterator


def function_facts(name: str, function: Any) -> Iterator[str]:
    parameters = inspect.signature(function).parameters.values()
    required = [item.name for item in parameters if item.default is item.empty and item.kind not in (item.VAR_POSITIONAL, item.VAR_KEYWORD)]
    yield f"{name} requires ({', '.join(required)})"
    positional = [item.name for item in parameters if item.kind in (item.POSITIONAL_ONLY, item.POSITIONAL_OR_KEYWORD)]
    if required == positional[:len(required)]:  # A call that passes more still works, so an argument may become optional.
        yield from (f"{name} requires ({', '.join(positional[:count + 1])})" for count in range(len(required), len(positional)))
    for position, item in enumerate(parameters):
        if item.kind not in (item.KEYWORD_ONLY, item.VAR_KEYWORD):
            yield f"{name} argument {position}: {item.name}"
        if item.kind not in (item.POSITIONAL_ONLY, item.VAR_POSITIONAL):
            yield f"{name} keyword {item.name}"


def attributes(kind: type) -> set[str]:
    """Returns the names that the class declares or that its constructor assigns."""
    steps = list(dis.get_instructions(vars(kind)["__init__"])) if "__init__" in vars(kind) else []
    return {*vars(kind), *inspect.get_annotations(kind), *(step.argval for step in steps if step.opname == "STORE_ATTR")}


def class_facts(name: str, kind: type, package: ModuleType) -> Iterator[str]:
    yield from (f"{name} extends {base.__name__}" for base in kind.__mro__[1:-1] if base.__name__ in package.__all__ or base.__module__ == "builtins")
    top = package.__name__.split(".")[0]
    bases = [base for base in kind.__mro__ if base.__module__.split(".")[0] == top and not hasattr(base, "DESCRIPTOR")]
    members = {member for base in bases for member in attributes(base) if not member.startswith("_")}
    protocols = ("__enter__", "__iter__", "__next__", "__aenter__", "__aiter__", "__anext__", "__await__")  # inherited from anywhere
    for member in members | {member for member in protocols if hasattr(kind, member)}:
        yield f"{name}.{member}"
        if inspect.isfunction(getattr(kind, member, None)):
            yield from function_facts(f"{name}.{member}", getattr(kind, member))


def python_facts(package: ModuleType) -> Iterator[str]:
    for name in package.__all__:
        value = getattr(package, name)
        yield name
        if inspect.isclass(value):
            yield from class_facts(name, value, package)
        elif callable(value):
            yield from function_facts(name, value)


def signature_facts(name: str, rest: str) -> Iterator[str]:
    """`rest` is what follows the name in its declaration."""
    yield name
    if rest.startswith("?"):
        yield f"{name} is optional"
    yield from (f"{name} option {option}" for group in re.findall(r"\{.*?\}", rest) for option in re.findall(r"(\w+)\?:", group))
    if re.match(r"(<[^<>]*>)?\(", rest):  # a function, not a generic type
        flat = re.sub(r"\([^()]*\)|\{[^{}]*\}", "", rest.split("(", 1)[1]).split(")")[0]
        parameters = re.findall(r"(\w+)(\??):", flat)
        yield f"{name} requires ({', '.join(parameter for parameter, optional in parameters if not optional)})"
        yield from (f"{name} argument {position}: {parameter}" for position, (parameter, _) in enumerate(parameters))


def javascript_facts(typings: str) -> Iterator[str]:
    """Reads index.d.ts, which has one declaration per line."""
    scope = ""
    for line in re.sub(r"(?s)/\*.*?\*/|//[^\n]*", "", typings).splitlines():
        if found := re.match(r"(?:export \w+|declare function|export \{ \w+ as) (\w+)(.*)", line):
            scope = found[1]
            yield from signature_facts(scope, found[2])
            yield from (f"{scope} extends {base}" for base in re.findall(r"^ extends (\w+)", found[2]))
        elif found := re.match(r"  (?:readonly )?(\w+)(.*)", line):
            yield from signature_facts(f"{scope}.{found[1]}", found[2])
        elif line.startswith("  |"):
            yield from signature_facts(scope, line)


def go_facts(source: str) -> Iterator[str]:
    """Reads the output of gofmt, because the default tier has no Go."""
    scope = ""
    for line in re.sub(r"[ \t]*//.*", "", source).splitlines():
        text = " ".join(line.split())
        if found := re.match(r"func (?:\((?:\w+ )?(\*?[A-Z]\S*)\) )?([A-Z].*?)(?: \{.*)?$", line):
            scope = ""
            yield f"func {found[1] + '.' if found[1] else ''}{found[2]}"
        elif re.match(r"(type|const|var) [A-Z]", line):
            scope = text.split()[1]
            yield text.split("{")[0].strip()
        elif re.match(r"\S", line):
            scope = text.split()[0] if re.match(r"(const|var) \($", line) else ""
        elif scope and re.match(r"\t[A-Z]", line):
            yield f"{scope} {text}"
