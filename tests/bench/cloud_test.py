# SPDX-License-Identifier: Apache-2.0
"""cloud.py at a tiny size, and its verdict on made-up latencies."""
import math
import subprocess
import sys
import unittest

import cloud


def phase(slow_ms, slow_count):
    made = cloud.Phase()
    made.rounds, made.seconds, made.milliseconds = 1, 1, {"put": [slow_ms] * slow_count + [10] * (200 - slow_count)}
    return made


class CloudTest(unittest.TestCase):
    def test_the_verdict_compares_the_99th_percentiles(self):
        for without, during, verdict in ((phase(10, 0), phase(30, 200), "met"), (phase(10, 0), phase(math.inf, 2), "met"),
                                         (phase(10, 0), phase(31, 3), "MISSED"), (phase(10, 0), phase(math.inf, 3), "MISSED"),
                                         (phase(math.inf, 3), phase(10, 0), "void")):
            self.assertEqual([row.split()[-1] for row in cloud.rows_of(5, "backup", without, during)], [verdict])

    def test_every_event_gets_its_rows(self):
        output = subprocess.check_output([sys.executable, cloud.__file__, "--megabytes=40", "--seconds=1", "--sync-ms=5"], text=True)
        print(output)
        rows = [line.split() for line in output.splitlines() if line.endswith((" met", " MISSED"))]
        self.assertEqual([(row[1], row[5]) for row in rows], [(event, op) for event in cloud.EVENTS for op in ("put", "get")])
        for row in rows[::2]:
            self.assertGreaterEqual(float(row[7]), 5, "a put was faster than a sync, so the disk is not emulated")
