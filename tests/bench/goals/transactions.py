# SPDX-License-Identifier: Apache-2.0
"""Transactions through the C library beside three etcd members: the rows of `compare --layouts` that matter most, on the real disk."""
import argparse
import contextlib
from collections.abc import Iterator, Sequence

from goals.ratio import Ratio
from loads import LAYOUTS, select
from peers import Etcd
from report import describe_placement
from suite import run_layout

ROWS = {f"{name}-{suffix}": (layout, load) for layout, suffix in (("default", "1"), ("8", "8"))
        for name, load in (("transfer", "transfer-library"), ("zipf", "zipf-library"), ("additions", "transfer-add"))}


def beside_etcd(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    for name, layout in LAYOUTS.items():
        if chosen := [ROWS[row][1] for row in rows if ROWS[row][0] == name]:
            workloads = {workload.name: workload for workload in select(",".join(chosen), None)}
            with contextlib.closing(run_layout(layout, list(workloads.values()), None, arguments)) as finished:
                for ours, theirs in finished:
                    yield Ratio(f"C, {layout.title}: {workloads[ours['load']].title.partition(',')[0]}", Etcd.release(), ours["rounds"],
                                theirs["rounds"], layout.goals[ours["load"]], note=describe_placement(ours))
