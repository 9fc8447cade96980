# SPDX-License-Identifier: Apache-2.0
"""An index build from JavaScript on three nodes, beside the last release with its own client, which did the work."""
import argparse
import json
from collections.abc import Iterator

from goals import baseline, documents
from goals.commands import output_of
from goals.languages import client_of, install
from goals.ratio import Ratio, alternate
from measure import Result, settle
from peers import Ours

GOAL = 3


def run_step(peer: Ours, step: str, count: int) -> Result:
    """Builds, checks or drops an index in the keyspace `documents`."""
    command = ["env", *client_of(peer), *install("JavaScript", "index_load")]
    return dict(json.loads(output_of(*command, f"lightcone://{peer.address}/documents", step, count)))


def build_on(cluster: Ours, arguments: argparse.Namespace) -> Result:
    with cluster as peer:
        documents.create(peer, "documents", arguments.keys)
        settle(peer.pids, 5 * arguments.seconds)
        result = {**run_step(peer, "build", arguments.keys), **baseline.memory_of(peer)}
        run_step(peer, "check", arguments.keys)
    return result


def beside_the_last_release(arguments: argparse.Namespace) -> Iterator[Ratio]:
    sides = alternate(lambda: build_on(baseline.current(), arguments), lambda: build_on(baseline.former(arguments), arguments), arguments.rounds)
    yield Ratio(f"Index build, {arguments.keys:,} documents", baseline.NAME, *sides, GOAL)
    yield baseline.memory_ratio("index build", *sides)
