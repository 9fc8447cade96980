# SPDX-License-Identifier: Apache-2.0
"""`lightconed migrate` on a node at cluster version 10, the last one whose Raft log must be converted. The last release writes it."""
import argparse
import os
import time
from collections.abc import Iterator

from goals import baseline, growth
from goals.commands import expect, output_of, write
from goals.ratio import Ratio, alternate
from measure import Result
from peers import child_seconds

VERSION = 10


def migrate(size: int, arguments: argparse.Namespace) -> Result:
    rows = [(b"key-%012d" % number, b"%0200d" % number) for number in range(size)]
    with baseline.former(arguments, nodes=1, settings=f"dev_max_cluster_version: {VERSION}") as peer:
        (node,) = peer.cluster.nodes
        baseline.create(peer, "old")
        write(peer, "old", rows)
        node.kill()  # a clean stop would truncate the log
        began, cpu = time.monotonic(), child_seconds()
        report = output_of(os.environ["LIGHTCONED"], "migrate", node.data)
        cost = growth.cost_of(size / (time.monotonic() - began), 0, 1e6 * (child_seconds() - cpu) / size)
        expect(f"{report!r} reports a migration", "migrated" in report, True)
        node.program = os.environ["LIGHTCONED"]
        node.config.write_text(node.config.read_text().replace(peer.settings, ""))
        node.start()
        peer.cluster.wait_until_whole(120)
        expect("the migrated rows are right", list(peer.rows("old", b"", b"")) == rows, True)
    return cost


def of_a_node(arguments: argparse.Namespace) -> Iterator[Ratio]:
    large, small = growth.sizes(arguments)
    yield growth.ratio_of("lightconed migrate, per row", *alternate(lambda: migrate(large, arguments), lambda: migrate(small, arguments),
                                                                    arguments.rounds), arguments)
