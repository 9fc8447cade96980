# SPDX-License-Identifier: Apache-2.0
"""The slow cores and clocks of saturated.py work, each mode runs at a tiny size, and a missed goal fails the run."""
import contextlib
import io
import time
import unittest
from unittest import mock

import saturated
from saturated import Goals, Interval
from slow_cluster import KEYSPACE, SlowCluster, Usage

from cluster import put
from scrape import series


def run(*arguments):
    with contextlib.redirect_stdout(io.StringIO()) as output:
        code = saturated.main(list(arguments))
    return code, output.getvalue()


class Method(unittest.TestCase):
    def test_clocks_and_loops_are_slow_and_the_loop_counts_its_sleep_as_busy(self):
        factor = 40
        with SlowCluster(3, factor, factor) as cluster:
            cluster.create(is_split=False)
            cluster.slow_down()

            def turn_seconds():
                return sum(series(node)["loop_turn_duration_seconds_sum"] for node in cluster.nodes)

            began, turns, usage = time.monotonic(), turn_seconds(), Usage(cluster.nodes)
            with cluster.load("--op=put", "--outstanding=256", "--seconds=5") as reports:
                list(reports)
            turns, shares = turn_seconds() - turns, usage.loop_shares()
            seconds = time.monotonic() - began
            committed_us = put(cluster.nodes[0], KEYSPACE, b"key", b"value", timeout=60).timestamp >> 12
        self.assertLess(max(shares), 1.5 / factor)
        # On a clock that is as slow as the core, a turn takes its CPU time. Without the sleep it would take a fortieth.
        self.assertGreater(turns, 0.5 * sum(shares) * seconds)
        self.assertLess(committed_us / 1e6, time.time() - 0.5 * seconds)


class Verdicts(unittest.TestCase):
    def missed(self, *moving):
        goals = Goals()
        with contextlib.redirect_stdout(io.StringIO()):
            saturated.check_moves(goals, [Interval(10, 900, 0, False, []), *[Interval(100, 10, 0, False, [])] * 3, *moving])
        return [name.split()[1] for name in goals.missed]

    def test_moves_are_compared_with_the_quiet_time_before(self):
        self.assertEqual(self.missed(Interval(80, 20, 0, True, [])), [])
        self.assertEqual(self.missed(Interval(90, 10, 0, True, []), Interval(79, 10, 0, True, [])), ["rate"])
        self.assertEqual(self.missed(Interval(100, 21, 0, True, [])), ["p99"])
        self.assertEqual(self.missed(Interval(100, 10, 1, False, [])), ["requests"])


class Modes(unittest.TestCase):
    SHORT = ["--factor=10", "--minutes=0.05", "--interval=1", "--in-flight=16"]

    def test_scale(self):
        code, output = run("scale", "--nodes=4", "--factor=10", "--seconds=1", "--rounds=1", "--in-flight=16")
        self.assertEqual(output.count("on 4 nodes, relative to 3"), 3, output)
        self.assertEqual(output.count("met    failed requests"), 6, output)
        self.assertEqual(code, int("MISSED" in output))

    def test_grow(self):
        code, output = run("grow", "--nodes=4", *self.SHORT)
        self.assertEqual(output.count(" 1 shards on  3 nodes, led by  1, 0 moving"), 3, output)
        self.assertEqual(code, int("MISSED" in output))

    def test_a_missed_goal_fails_the_run(self):
        with mock.patch.object(saturated, "SHARE_MIN", 3):  # half of the nodes can do at most twice the mean work
            code, output = run("add", "--nodes=6", *self.SHORT)
        self.assertIn("MISSED work of a new node", output)
        self.assertEqual(code, 1)

    def test_harm(self):
        _, output = run("harm", "--nodes=3", "--loads", "ascending", *self.SHORT)
        self.assertIn("ascending: rate relative to splits=off", output)
        self.assertIn("met    ascending: failed requests", output)


if __name__ == "__main__":
    unittest.main()
