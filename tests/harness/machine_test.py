# SPDX-License-Identifier: Apache-2.0
"""procfs.py and stalls.py."""
import os
import subprocess
import unittest
from unittest import mock

import procfs
import stalls


class MachineTest(unittest.TestCase):
    def test_a_process_that_exits_between_open_and_read_is_not_running(self):
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
            self.assertTrue(procfs.is_running(process.pid))
            stat = self.enterContext(open(f"/proc/{process.pid}/stat"))
        with mock.patch("pathlib.Path.read_text", lambda path: stat.read()):
            self.assertFalse(procfs.is_running(process.pid))

    def attempts(self, action):
        calls = []

        @stalls.repeat_after_stall
        def failing(case):
            calls.append(action())
            case.fail()
        self.assertRaises(AssertionError, failing, unittest.TestCase())
        return len(calls)

    def test_a_failure_is_repeated_only_after_a_stall(self):
        freeze = ["sh", "-c", "kill -STOP $0; sleep 0.8; kill -CONT $0", str(os.getpid())]
        self.assertEqual(self.attempts(lambda: subprocess.run(freeze, check=True)), stalls.ATTEMPTS)
        with mock.patch("stalls.STALL_S", 3600):
            self.assertEqual(self.attempts(lambda: None), 1)
