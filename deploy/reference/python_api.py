# SPDX-License-Identifier: Apache-2.0
"""Reads the names in a Python module's `__all__`. The imported objects say what is public, and their source has the signatures."""
import ast
import functools
import inspect
import re
import sys
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from client_api import Call, Field, Module, Type

# A public method keeps the signature of the core method that it wraps; see the client's facade.py.
PUBLIC_TYPES = {r"\bCursor\b": "Iterator", r"\bSubscription\b": "Consumer", r"\bFeed\b": "Watch", r"\bReplica\b": "Mirror",
                r"\bOwnership\b": "Lock", r"\bBaseTransaction\b": "Transaction", r"\b_Self\b": "Self", r"\bpb\.": "",
                r"\bPair\b": "tuple[bytes, bytes]", r"\bBatch\b": "tuple[list[Change], int]"}
PROTOCOL_METHODS = {"send", "throw"}  # of a generator
Function = ast.FunctionDef | ast.AsyncFunctionDef


@functools.cache
def _source(module: str) -> tuple[ast.Module, list[str]]:
    text = inspect.getsource(sys.modules[module])
    return ast.parse(text), text.splitlines()


def _definition(thing: Any) -> Any:
    """Returns the syntax tree of a class or function. Of several overloads, the last one is the implementation. Setters are skipped."""
    node: Any = _source(thing.__module__)[0]
    for name in thing.__qualname__.split("."):
        named = [child for child in node.body if getattr(child, "name", "") == name]
        node = [child for child in named if f"{name}.setter" not in map(ast.unparse, child.decorator_list)][-1]
    return node


def _comment(module: str, node: ast.stmt) -> str:
    return _source(module)[1][(node.end_lineno or node.lineno) - 1].partition("  # ")[2]


def _type(node: ast.expr) -> str:
    text = node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ast.unparse(node)
    for private, public in PUBLIC_TYPES.items():
        text = re.sub(private, public, text)
    return text


def _parameter(argument: ast.arg, default: ast.expr | None, module: str) -> str:
    text = argument.arg + (f": {_type(argument.annotation)}" if argument.annotation else "")
    if isinstance(default, ast.Name):
        return f"{text} = {getattr(sys.modules[module], default.id)!r}"
    return f"{text} = {ast.unparse(default)}" if default else text


def _call(name: str, function: Any) -> Call:
    node: Function = _definition(function)
    given, module = node.args, function.__module__
    defaults = [None] * (len(given.args) - len(given.defaults)) + given.defaults
    parameters = [_parameter(argument, default, module) for argument, default in zip(given.args, defaults) if argument.arg != "self"]
    if given.vararg or given.kwonlyargs:
        parameters.append("*" + (_parameter(given.vararg, None, module) if given.vararg else ""))
    parameters += [_parameter(argument, default, module) for argument, default in zip(given.kwonlyargs, given.kw_defaults)]
    result = f" -> {_type(node.returns)}" if node.returns else ""
    decorators = "".join(f"@{ast.unparse(decorator)}\n" for decorator in node.decorator_list)
    return Call(name, [f"{decorators}{name}({', '.join(parameters)}){result}"], ast.get_docstring(node) or "")


def _attributes(kind: type) -> Iterator[tuple[str, ast.Assign | ast.AnnAssign]]:
    """Yields the assignments to attributes in the body of a class and in its constructor."""
    body = _definition(kind).body
    for node in body + [inner for node in body if getattr(node, "name", "") == "__init__" for inner in node.body]:
        if isinstance(node, (ast.Assign, ast.AnnAssign)):
            target = ast.unparse(node.target if isinstance(node, ast.AnnAssign) else node.targets[0])
            if node in body or target.startswith("self."):
                yield target.removeprefix("self."), node


def _fields(kind: type, bases: list[type]) -> list[Field]:
    types: dict[str, str] = {}
    comments: dict[str, str] = {}
    for base in bases:
        for name, node in _attributes(base):
            if not name.startswith("_") and not inspect.isfunction(getattr(kind, name, None)):
                comments[name] = _comment(base.__module__, node) or comments.get(name, "")
                if isinstance(node, ast.AnnAssign):
                    types[name] = f": {_type(node.annotation)}"
                elif isinstance(node.value, ast.Constant):
                    types[name] = f": {type(node.value.value).__name__}"
    fields = [Field(name + types.get(name, ""), comment) for name, comment in comments.items()]
    return fields + [Field(f"{name}: {_type(_definition(member.fget).returns)}", member.__doc__ or "")
                     for base in bases for name, member in vars(base).items() if isinstance(member, property) and not name.startswith("_")]


def _class(name: str, kind: type, package: str) -> Type:
    bases = [base for base in reversed(kind.__mro__) if base.__module__.partition(".")[0] == package]
    documented = (text for base in reversed(bases) if (text := ast.get_docstring(_definition(base))))
    entry = Type(name, "", next(documented, ""))
    if issubclass(kind, Exception):
        entry.is_error, entry.declaration = True, f"class {name}({kind.__bases__[0].__name__})"
        entry.description = inspect.cleandoc(kind.__doc__ or "")  # That of its base would not describe it.
        entry.fields = [field for field in _fields(kind, [kind]) if field.declaration != "status: str" or kind.__bases__ == (Exception,)]
        return entry
    members = {name: member for base in bases for name, member in vars(base).items() if not name.startswith("_") and name not in PROTOCOL_METHODS}
    entry.fields = _fields(kind, bases)
    entry.calls = [_call(name, member) for name, member in members.items() if inspect.isfunction(member)]
    if getattr(constructor := vars(kind).get("__init__"), "__doc__", None):  # Only a constructor for applications has a docstring.
        entry.calls.insert(0, _call(name, constructor))
    return entry


def read(module: ModuleType) -> Module:
    """Leaves out the classes that protoc has generated."""
    result = Module()
    for name in module.__all__:
        thing = getattr(module, name)
        if not inspect.isclass(thing):
            result.functions.append(_call(name, thing))
        elif not thing.__module__.endswith("_pb2"):
            result.types.append(_class(name, thing, module.__name__.partition(".")[0]))
    return result


def alias(module: str, name: str) -> Field:
    """Returns a type alias that signatures use."""
    node, = (node for node in _source(module)[0].body if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == name)
    return Field(ast.unparse(node), _comment(module, node))
