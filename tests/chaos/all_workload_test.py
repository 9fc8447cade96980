# SPDX-License-Identifier: Apache-2.0
"""A run fails when a feature makes no progress, or meets an error that no fault explains."""
import unittest

import lightcone

from all_features import Registers, Sets
from all_history import History
from all_workload import Workload


class WorkloadTest(unittest.TestCase):
    def setUp(self):
        self.load = Workload(None, 1, History(), (Registers, Sets))

    def test_a_feature_that_stops_makes_the_run_void(self):
        self.load.count("registers")
        self.load.count("sets")
        self.load.wait_for_goals(0)
        self.load.count("registers")
        with self.assertRaisesRegex(AssertionError, "void, no progress: sets$"):
            self.load.wait_for_goals(0)

    def test_only_transient_errors_are_tolerated(self):
        with self.load.tolerating_faults():
            raise lightcone.Unavailable("no leader")
        with self.assertRaises(lightcone.NotFound), self.load.tolerating_faults():
            raise lightcone.NotFound("no such keyspace")
