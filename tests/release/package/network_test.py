# SPDX-License-Identifier: Apache-2.0
"""The stand-in for the pods' network."""
import pathlib
import tempfile
import unittest

from network import SUBNET, Namespace, Network
from packages import OBSTACLE
from programs import run


@unittest.skipIf(OBSTACLE, OBSTACLE)
class Bridge(unittest.TestCase):
    def test_a_pod_that_goes_does_not_take_the_name_server_along(self):
        network = Network(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())))
        self.addCleanup(network.close)
        going, staying = Namespace(), Namespace()
        for namespace in going, staying:
            self.addCleanup(namespace.close)
            network.attach(namespace)
        network.hub.ip("link set pod2 address 02:00:00:00:00:01")
        ask = (*staying.enter, "timeout", 10, "bash", "-c", f"exec 3<>/dev/tcp/{SUBNET}.1/53")
        run(*ask)
        network.hub.ip("link delete pod2")
        run(*ask)
