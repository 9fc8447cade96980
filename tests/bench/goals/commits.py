# SPDX-License-Identifier: Apache-2.0
"""Commits on three nodes beside three etcd members. The workloads and their goals are those of loads.py."""
import argparse
from collections.abc import Iterator

import loads
import suite
from goals.ratio import Ratio
from peers import Etcd

LOADS = "put,put2,put10,transfer,transfer-library,zipf,zipf-library"


def beside_etcd(arguments: argparse.Namespace) -> Iterator[Ratio]:
    goals = {goal.load: goal.bound for goal in loads.GOALS if goal.versus == "etcd"}
    for ours, etcd in suite.run(loads.select(LOADS, None), arguments):
        yield Ratio(loads.WORKLOADS[ours["load"]].title, Etcd.release(), ours["rounds"], etcd["rounds"], goals.get(ours["load"]),
                    note=f"{ours['outstanding']} in flight")
