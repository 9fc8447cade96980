# SPDX-License-Identifier: Apache-2.0
import unittest

from drill_plan import DISASTERS, STEPS, draw


class PlanTest(unittest.TestCase):
    def test_a_seed_always_means_the_same(self):
        self.assertEqual(draw(7), draw(7))
        self.assertNotEqual(draw(7).steps, draw(13).steps)

    def test_thirty_seeds_cover_every_choice(self):
        plans = [draw(seed) for seed in range(1, 31)]
        self.assertEqual({step for plan in plans for step in plan.steps}, {*STEPS, "revoke", "add_home", "remove_home"})
        self.assertEqual({len(plan.regions) for plan in plans}, {1, 2, 3})
        self.assertEqual({len(plan.regions) for plan in plans if plan.disaster == "region"}, {2, 3})
        for feature in ("tls", "homes", "follows"):
            self.assertEqual({plan.disaster for plan in plans if getattr(plan, feature)}, set(DISASTERS), feature)
        self.assertTrue(any(plan.read_replicas for plan in plans if plan.disaster == "region"))

    def test_homes_stay_within_the_regions(self):
        for plan in map(draw, range(500)):
            homes = len(plan.homes)
            for step in plan.steps:
                homes += (step == "add_home") - (step == "remove_home")
                self.assertTrue(bool(plan.homes) <= homes <= len(plan.regions), plan)
