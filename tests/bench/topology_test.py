# SPDX-License-Identifier: Apache-2.0
"""Runs the topology benchmark at a tiny size, and checks that it rejects a run in the wrong layout."""
import subprocess
import sys
import unittest

import topology
from cluster import transfer
from topology_model import spread
from topology_systems import start_lightcone


class Topology(unittest.TestCase):
    def test_read_replicas_and_nine_voters_are_measured_beside_etcd(self) -> None:
        options = "--regions 5 --voters 3 9 --samples 20 --etcd-samples 20".split()
        output = subprocess.check_output([sys.executable, topology.__file__, *options], text=True)
        rows = [dict(zip(topology.COLUMNS, line[2:-2].split(" | "))) for line in output.splitlines()[2:]]
        self.assertEqual(len(rows), 2 * 3 * 3)
        for row in rows:
            self.assertEqual([bool(row[column]) for column in ("p50", "p95", "staleness p50", "etcd p50")],
                             [True, False, row["operation"] == "follower read", (row["voters"], row["client"]) != ("3", "ap-northeast")], row)

    def test_another_placement_or_leader_is_rejected(self) -> None:
        layout = spread(3, 1)
        with start_lightcone(layout, [layout.leader]) as system:
            with self.assertRaisesRegex(AssertionError, "commit from us-east .* below the floor"):
                topology.measure(system, spread(5, 5), [layout.leader], 20)
            system.layout = spread(3, 3)
            self.assertRaisesRegex(AssertionError, "replicas moved", system.verify)
            system.layout = layout
            transfer(system.world.cluster, system.shard.id, min(system.region_of.keys() - {system.shard.leader}))
            self.assertRaisesRegex(AssertionError, "leader changed", system.verify)
