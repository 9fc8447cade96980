# SPDX-License-Identifier: Apache-2.0
"""Master keys for nodes that are encrypted at rest."""
import base64
import hashlib
import os
import pathlib

from cluster import Node


def new_key() -> str:
    return base64.b64encode(os.urandom(32)).decode()


def key_id(key: str) -> str:
    return hashlib.sha256(base64.b64decode(key)).hexdigest()[:8]


def key_file(node: Node) -> pathlib.Path:
    return pathlib.Path(node.config).with_suffix(".key")


def write_keys(node: Node, *keys: str) -> None:
    staged = key_file(node).with_suffix(".new")
    staged.write_text("".join(f"{key}\n" for key in keys))
    staged.replace(key_file(node))


def encrypt(node: Node, key: str) -> None:
    """Call it before the node's first start."""
    write_keys(node, key)
    node.config.write_text(f"{node.config.read_text()}encryption.key_file: {key_file(node)}\n")
