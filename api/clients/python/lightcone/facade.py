# SPDX-License-Identifier: Apache-2.0
"""Builds the public methods from the core's, with the same signatures and docstrings. A public object keeps its core in `_core`."""
import contextlib
import functools
import inspect
from collections.abc import Callable, Coroutine, Generator
from typing import Any, Concatenate, ParamSpec, TypeVar

from .cursor import Cursor
from .runtime_threads import run

P = ParamSpec("P")
T = TypeVar("T")
U = TypeVar("U")


def _detach(wrapper: T) -> T:
    """Keeps the signature but drops `__wrapped__`, from which mocks and frameworks would conclude that the wrapper is async."""
    attributes = vars(wrapper)
    attributes["__signature__"] = inspect.signature(attributes.pop("__wrapped__"))
    return wrapper


def wrapped(method: Callable[Concatenate[Any, P], T], wrap: Callable[[T], U]) -> Callable[Concatenate[Any, P], U]:
    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> U:
        return wrap(method(self._core, *args, **kwargs))
    return _detach(call)


def blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._core, *args, **kwargs))
    return _detach(call)


def awaitable(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    @functools.wraps(method)
    async def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await method(self._core, *args, **kwargs)
    return call


def _iterate(cursor: Cursor[T]) -> Generator[T, None, None]:
    with contextlib.closing(cursor):
        while (items := run(cursor.next())) is not None:
            yield from items


def iterating(method: Callable[Concatenate[Any, P], Cursor[T]]) -> Callable[Concatenate[Any, P], Generator[T, None, None]]:
    return wrapped(method, lambda cursor: _iterate(cursor))
