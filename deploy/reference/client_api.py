# SPDX-License-Identifier: Apache-2.0
"""The public API of a client library, in a form that is the same for every language."""
import dataclasses


@dataclasses.dataclass
class Call:
    name: str
    signatures: list[str]  # one per overload
    description: str


@dataclasses.dataclass
class Field:
    declaration: str
    description: str


@dataclasses.dataclass
class Type:
    """A class, an interface or an alias."""
    name: str
    declaration: str  # empty if it would only repeat the name
    description: str
    fields: list[Field] = dataclasses.field(default_factory=list)
    calls: list[Call] = dataclasses.field(default_factory=list)
    is_error: bool = False


@dataclasses.dataclass
class Module:
    functions: list[Call] = dataclasses.field(default_factory=list)
    types: list[Type] = dataclasses.field(default_factory=list)

    def undescribed(self) -> list[str]:
        """Returns the names of the functions, types and methods that have no description."""
        names = [function.name for function in self.functions if not function.description]
        for kind in self.types:
            names += [kind.name] * (not kind.description) + [f"{kind.name}.{call.name}" for call in kind.calls if not call.description]
        return names
