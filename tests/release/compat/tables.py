# SPDX-License-Identifier: Apache-2.0
"""The names of settings and metrics, and the CLI's exit codes, from the C tables that define them."""
import re
from typing import Iterator

SOURCES = ["api/toolkit/base/cli.h", "api/node/config_schema.c", "controlplane/catalog/catalog_settings.c", "dataplane/obs/metrics_list.h"]


def facts(text: str) -> Iterator[str]:
    def rows(table: str, pattern: str) -> list[str]:
        return re.findall(pattern, text.split(table, 1)[1].split("};", 1)[0])
    yield from (f"exit code {row}" for row in rows("enum cli_exit {", r"CLI_(\w+ = \d+)"))
    yield from (f"node setting {name}" for name in rows("CONFIG__SETTINGS[] = {", r'\{\w+\([^"]*"(.*?)"'))
    yield from (f"cluster setting {name}" for name in rows("KEYS[CATALOG_KEY_COUNT] = {", r'\{\s*"(.*?)"'))
    for kind, name, labels in re.findall(r'(?m)^X\((\w+), (\w+),[\s\\]*".*?",([^)]*)\)', text):
        yield f"metric {name} {kind.lower()}"
        yield from (f"metric {name} label {label}" for label in re.findall(r'"(\w+)"', labels))
