# SPDX-License-Identifier: Apache-2.0
"""The log of a node as a list of dictionaries."""
import re

from cluster import Node, wait

Line = dict[str, str]
FIELD = re.compile(r'([a-z0-9_.]+)=(?:"((?:[^"\\]|\\.)*)"|(\S*))')


def parse(text: str) -> list[Line]:
    """Whole lines only: the node may be in the middle of the last one."""
    return [{name: quoted or plain for name, quoted, plain in FIELD.findall(line)}
            for line in text.split("\n")[:-1] if line.startswith("ts=")]


def lines(node: Node, event: str, /, **fields: object) -> list[Line]:
    wanted = {"event": event, **{name: str(value) for name, value in fields.items()}}
    return [line for line in parse(node.log_text()) if wanted.items() <= line.items()]


def line(node: Node, event: str, /, **fields: object) -> Line:
    """Waits for such a line, and returns the last."""
    wait(lambda: lines(node, event, **fields), 60, f"a line {event} {fields} of node {node.number}")
    return lines(node, event, **fields)[-1]
