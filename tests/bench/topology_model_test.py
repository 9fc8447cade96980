# SPDX-License-Identifier: Apache-2.0
"""Checks the floors, fault tolerance and percentiles that the topology benchmark reports."""
import itertools
import unittest
from unittest import mock

from topology_model import (COMMIT, FIBER_KM_PER_MS, FOLLOWER_READ, LOCATIONS, RELAY_KM_PER_MS, STRONG_READ, VACUUM_KM_PER_MS, Layout, percentile,
                            round_trip_km, spread)

DEGREE_KM = 2 * 111.195  # a round trip over one degree of a great circle


class Floors(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(mock.patch.dict(LOCATIONS, {str(east): (0, east) for east in (0, 10, 30, 70)}))

    def assert_degrees(self, km: float, degrees: float) -> None:
        self.assertAlmostEqual(km / DEGREE_KM, degrees, places=3)

    def test_paths_follow_great_circles(self) -> None:
        for a, b, degrees in (((5, 5), (5, 5), 0), ((0, 7), (90, 0), 90), ((0, 170), (0, -170), 20), ((60, 0), (60, 180), 60),
                              ((45, 0), (45, 90), 60), ((-30, 9), (20, 9), 50)):
            LOCATIONS.update(a=a, b=b)
            self.assert_degrees(round_trip_km("a", "b"), degrees)

    def test_virginia_to_dublin_at_each_speed(self) -> None:
        km = round_trip_km("us-east", "eu-west")
        self.assertEqual([round(km / speed) for speed in (VACUUM_KM_PER_MS, FIBER_KM_PER_MS, RELAY_KM_PER_MS)], [36, 55, 82])

    def test_the_quorum_is_the_nearest_majority_of_voters(self) -> None:
        for leader, voters, degrees in (("0", "70 0 10", 10), ("70", "70 0 10", 60), ("0", "0 70 0", 0), ("0", "0 10 30 70 70", 30),
                                        ("0", "0 0 10 10 30 70 70", 10), ("0", "0 0 10 10 30 30 70 70 70", 30)):
            self.assert_degrees(Layout(leader, voters.split(), [leader] * 2).quorum_km(), degrees)

    def test_each_operation_has_its_own_path(self) -> None:
        layout = Layout("0", ["0", "10", "10"], ["30"])
        for client, floors in {"0": (10, 0, 0), "30": (40, 30, 0), "70": (80, 70, 40)}.items():
            for operation, degrees in zip((COMMIT, STRONG_READ, FOLLOWER_READ), floors):
                self.assert_degrees(layout.floor_km(operation, client), degrees)


class Layouts(unittest.TestCase):
    def test_regions_without_a_voter_get_a_read_replica(self) -> None:
        self.assertEqual(spread(3, 5), Layout("us-east", ["eu-west", "us-east", "us-west"], ["ap-northeast", "eu-central"]))
        self.assertEqual(spread(5, 3), Layout("us-east", ["eu-west", "us-east", "us-east", "us-west", "us-west"], []))

    def test_a_layout_survives_the_loss_of_its_largest_regions(self) -> None:
        survived = [spread(voters, regions).regions_survived() for regions, voters in itertools.product((1, 3, 5), (3, 5, 7, 9))]
        self.assertEqual(survived, [0, 0, 0, 0, 1, 1, 1, 1, 1, 2, 1, 2])


class Percentiles(unittest.TestCase):
    def test_a_percentile_needs_ten_samples_beyond_it(self) -> None:
        for count, percent, expected in (20, 50, 10), (19, 50, None), (200, 95, 190), (199, 95, None), (1000, 99, 990), (0, 50, None):
            self.assertEqual(percentile(list(range(count, 0, -1)), percent), expected)
