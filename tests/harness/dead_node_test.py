# SPDX-License-Identifier: Apache-2.0
"""The log of a node that dies reaches the test's output, although no exception passes through its cluster."""
import contextlib
import io
import signal
import unittest

from cluster import Cluster


def output_of(*steps):
    """Runs each step as a case of a class that shares one node."""
    class Shared(unittest.TestCase):
        @classmethod
        def setUpClass(cls):
            cls.node, = cls.enterClassContext(Cluster(1)).found().nodes

        def __init__(self, step):
            super().__init__()
            self.step = step

        def runTest(self):
            self.step(self.node)
    with contextlib.redirect_stderr(io.StringIO()) as output:
        result = unittest.TestSuite(map(Shared, steps)).run(unittest.TestResult())
    assert result.wasSuccessful(), result.errors + result.failures
    return output.getvalue()


def crash(node):
    node.process.send_signal(signal.SIGABRT)
    node.process.wait(60)


class DeadNodeTest(unittest.TestCase):
    def test_a_crash_is_reported_once_whatever_follows(self):
        for name in "log_text", "start", "kill", "stop":
            with self.subTest(name):
                output = output_of(crash, lambda node: getattr(node, name)())
                self.assertEqual(output.count("node 1 has died"), 1)
                self.assertIn("node.ready", output)

    def test_a_deliberate_end_is_not_reported(self):
        self.assertEqual(output_of(lambda node: node.stop(), lambda node: node.start(), lambda node: node.kill(), lambda node: node.start()), "")
