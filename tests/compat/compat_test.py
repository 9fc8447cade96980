# SPDX-License-Identifier: Apache-2.0
"""Every public interface of the last release still exists unchanged."""
import unittest

import abi
from baselines import ABI, HEADER, INTERFACES, LIBRARY, lost, released


class CompatTest(unittest.TestCase):
    def test_every_released_fact_still_holds(self):
        for name, facts in INTERFACES.items():
            with self.subTest(name):
                if report := lost(released(name), facts()):
                    self.fail(f"released, but now removed or changed:\n{report}")

    def test_the_library_keeps_its_abi(self):
        if report := abi.breaks(ABI.read_text(), abi.record(LIBRARY, HEADER.read_text())):
            self.fail(report)
