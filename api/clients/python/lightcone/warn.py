# SPDX-License-Identifier: Apache-2.0
"""Warnings: those that nodes attach to responses, and those about arguments that a release accepted."""
import inspect
import warnings

from .runtime import log

_TEXTS_MAX = 1000
_TEXT_MAX = 1024

_logged: set[str] = set()


def from_node(text: str) -> None:
    """Logs each distinct text once per process."""
    if text and (text := text[:_TEXT_MAX]) not in _logged:
        if len(_logged) >= _TEXTS_MAX:
            _logged.clear()
        _logged.add(text)
        log.warning("%s", text)


def about_argument(text: str) -> None:
    """Attributes the warning to the application's line, so that each such line is reported."""
    frame, level = inspect.currentframe(), 1
    while frame and frame.f_globals.get("__package__") == __package__:
        frame, level = frame.f_back, level + 1
    warnings.warn(text, RuntimeWarning, stacklevel=level)
