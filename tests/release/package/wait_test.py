# SPDX-License-Identifier: Apache-2.0
"""`cluster status --wait-healthy` on a development cluster."""
import os
import subprocess
import tempfile
import unittest

from ports import dev_port
from programs import LIGHTCONE, PATIENCE_S, run


class Wait(unittest.TestCase):
    def test_it_waits_for_a_node_that_the_others_still_take_for_alive(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        environment = {"PATH": os.environ["PATH"], "LIGHTCONE_DEV_DIR": folder}
        wait = [LIGHTCONE, "cluster", "status", "--wait-healthy"]
        self.addCleanup(run, LIGHTCONE, "dev", "down", env=environment)
        run(LIGHTCONE, "dev", "up", "--port", str(dev_port()), env=environment)
        self.assertRegex(run(*wait, env=environment), "nodes live +3 of 3")
        run(LIGHTCONE, "dev", "kill", "3", env=environment)
        self.assertRegex(run(*wait, "--timeout", "1", env=environment, code=1), "node 3: |not every")
        waiter = subprocess.Popen(wait, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(waiter.kill)
        self.assertIn("waiting: ", waiter.stderr.readline())
        self.assertIsNone(waiter.poll())
        run(LIGHTCONE, "dev", "start", "3", env=environment)
        self.assertRegex(waiter.communicate(timeout=PATIENCE_S)[0], "nodes live +3 of 3")
        self.assertEqual(waiter.returncode, 0)
