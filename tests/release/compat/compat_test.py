# SPDX-License-Identifier: Apache-2.0
"""Every public interface of every release still exists unchanged."""
import unittest

import abi
from baselines import ABIS, HEADER, INTERFACES, LIBRARY, broken_on_purpose, lost, released


class CompatTest(unittest.TestCase):
    def test_every_released_fact_still_holds(self):
        for name, facts in INTERFACES.items():
            with self.subTest(name):
                now = set(facts())
                self.assertEqual(broken_on_purpose(name) & now, set(), "breaks.txt lists a fact that still holds")
                if report := lost(released(name), now):
                    self.fail(f"released, but now removed or changed:\n{report}")

    def test_the_library_keeps_its_abi(self):
        current = abi.record(LIBRARY, HEADER.read_text())
        for baseline in ABIS:
            with self.subTest(baseline.parent.name):
                if report := abi.breaks(baseline.read_text(), current):
                    self.fail(report)
