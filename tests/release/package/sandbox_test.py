# SPDX-License-Identifier: Apache-2.0
"""No shipped sandbox kills a process for a system call, or lets it set the clock. The units of 0.4 killed a node that called adjtimex."""
import re
import unittest

from programs import CHECKOUT


class Sandboxes(unittest.TestCase):
    def files(self, pattern):
        found = {path.name: path.read_text() for path in (CHECKOUT / "deploy").rglob(pattern)}
        self.assertGreaterEqual(len(found), 3)
        return found.items()

    def test_units(self):
        for name, text in self.files("*.service"):
            def values(key):
                return re.findall(rf"(?m)^{key}=(.*)", text)

            with self.subTest(name):
                self.assertEqual(values("SystemCallErrorNumber"), ["EPERM"])
                self.assertEqual(values("CapabilityBoundingSet"), [""])
                calls = " ".join(values("SystemCallFilter"))
                self.assertNotRegex(calls, "[~:]", "a deny list can override the error number")
                if "lightconed" in values("ExecStart")[0]:
                    self.assertLessEqual({"adjtimex", "clock_adjtime"}, set(calls.split()))
                    self.assertEqual(values("ProtectClock"), [])

    def test_manifests(self):
        """The default profiles of the container runtimes return an error for a forbidden call."""
        for name, text in self.files("kubernetes/*.yaml"):
            with self.subTest(name):
                self.assertEqual(re.findall(r"seccompProfile:(.*)", text), [" {type: RuntimeDefault}"] * text.count(" containers:"))
                self.assertEqual(re.findall(r"capabilities:(.*)", text), [" {drop: [ALL]}"] * text.count(" image:"))
