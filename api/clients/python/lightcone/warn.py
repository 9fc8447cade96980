# SPDX-License-Identifier: Apache-2.0
"""The warnings that nodes attach to responses."""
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
