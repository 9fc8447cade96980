# SPDX-License-Identifier: Apache-2.0
"""Checks the most memory that a node has used since it started."""
import pathlib
import unittest

from cluster import Node


def check_peak(case: unittest.TestCase, node: Node, limit_mb: int) -> None:
    process = pathlib.Path(f"/proc/{node.process.pid}")
    peak_mb = int((process / "status").read_text().partition("VmHWM:")[2].split()[0]) >> 10
    print(f"{case.id()}: peak {peak_mb} MiB")
    if "libjemalloc" in (process / "maps").read_text():  # sanitizers replace it, and multiply the memory
        case.assertLess(peak_mb, limit_mb)
