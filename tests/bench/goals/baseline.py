# SPDX-License-Identifier: Apache-2.0
"""Clusters with default settings: of this checkout, and of the last release."""
import argparse
import functools
import os
import pathlib

from goals.commands import output_of
from goals.ratio import Ratio
from measure import Result, peak_mib
from peers import ROOT, Ours

COMMIT, NAME = "ae4b5e5", "release 0.5"
CHECKOUT = pathlib.Path(os.environ.get("LIGHTCONE_CHECKOUT", ROOT))  # has the history, unlike a test's copy of the sources
MEMORY_GOAL = 1


@functools.cache
def release_build() -> str:
    return output_of(ROOT / "tests/upgrade/former", "--optimized", COMMIT).strip() + "/lightconed"


def current(nodes: int = 3, settings: str = "") -> Ours:
    return Ours(empty=True, nodes=nodes, settings=settings)


def former(arguments: argparse.Namespace, nodes: int = 3, settings: str = "") -> Ours:
    return Ours(empty=True, nodes=nodes, settings=settings, program=arguments.baseline or release_build())


def create(peer: Ours, keyspace: str) -> None:
    peer.cluster.create(keyspace, shards=0, replicas=0)  # 0 leaves an option unset


def memory_of(peer: Ours) -> Result:
    """Returns the most memory that any of the nodes has used since it started."""
    return {"peak_mib": max(map(peak_mib, peer.pids))}


def memory_ratio(load: str, ours: list[Result], theirs: list[Result]) -> Ratio:
    return Ratio(f"Peak memory of a node: {load}", NAME, ours, theirs, MEMORY_GOAL, "peak_mib")
