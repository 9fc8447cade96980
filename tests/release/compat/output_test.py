# SPDX-License-Identifier: Apache-2.0
"""The admin commands keep the names, types and order of their released JSON members."""
import pathlib
import unittest

import output
from cluster import LIGHTCONE

BASELINES = pathlib.Path(__file__).parent / "baseline"


class OutputTest(unittest.TestCase):
    def test_released_members_stay(self):
        now = output.shapes(LIGHTCONE)
        for line in (line for release in BASELINES.iterdir() for line in (release / "output.txt").read_text().splitlines()):
            command, members = line.split(": ")
            with self.subTest(command):
                self.assertEqual(output.missing(members.split(), now[command]), [])

    def test_only_additions_pass(self):
        released = list(output.members({"a": 1, "b": [{"c": "x"}]}, ""))
        for value, lost in [({"new": 0, "a": 2, "b": [{"c": "y", "d": 1}]}, []), ({"a": "1", "b": [{"c": "x"}]}, ["a:int"]),
                            ({"b": [{"c": "x"}], "a": 1}, ["b[].c:str"]), ({"a": 1, "b": [{"d": "x"}]}, ["b[].c:str"])]:
            self.assertEqual(output.missing(released, list(output.members(value, ""))), lost)
