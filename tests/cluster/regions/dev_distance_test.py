#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""`lightcone dev up` with --distance and --port, and the other dev commands on such a cluster."""
import json
import os
import pathlib
import signal
import socket
import subprocess
import tempfile
import time
import unittest

from cluster import LIGHTCONE, LIGHTCONED, wait
from ports import CLIENTS, METRICS, PEERS, RELAY, are_free, dev_port

REGIONS = "us-east,eu-west,ap-south"
ROUND_TRIP_MS = {("eu-west", "us-east"): 82, ("ap-south", "us-east"): 193, ("ap-south", "eu-west"): 114, ("us-east", "us-east"): 0}


def holding(port):
    return socket.create_server(("127.0.0.1", port))


class DevDistanceTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {"LIGHTCONE_DEV_DIR": str(self.folder), "LIGHTCONED": LIGHTCONED}
        self.port = dev_port()
        self.addCleanup(self.call, "dev", "down")

    def call(self, *words):
        return subprocess.run([LIGHTCONE, *map(str, words)], env=self.environment, capture_output=True, text=True, timeout=120, check=False)

    def cli(self, *words, code=0, says=""):
        done = self.call(*words)
        self.assertEqual(done.returncode, code, (words, done.stderr))
        self.assertIn(says, done.stderr)
        return done.stdout

    def status(self):
        return json.loads(self.cli("--format", "json", "dev", "status"))

    def wait_measured(self, *pairs):
        """Waits until exactly these pairs of founders measure each other, and checks all round trips."""
        def are_measured():
            status = self.status()
            regions = {node["node"]: node["region"] for node in status["nodes"]}
            for trip in status["round_trips"]:
                self.assertEqual(round(trip["added_us"] / 1000), ROUND_TRIP_MS[tuple(sorted(regions[node] for node in trip["nodes"]))])
                if trip["measured_us"] is not None:
                    self.assertGreaterEqual(trip["measured_us"], trip["added_us"])
            return {tuple(trip["nodes"]) for trip in status["round_trips"] if trip["measured_us"] and max(trip["nodes"]) <= 3} == set(pairs)
        wait(are_measured, 60, f"measurements of {pairs}")

    def put(self, value):
        """Writes through node 1, which takes at least the shortest round trip."""
        def is_written():
            begun = time.monotonic()
            done = self.call("--address", f"127.0.0.1:{self.port}", "kv", "put", "far", "key", value)
            self.assertTrue(done.returncode != 0 or time.monotonic() - begun > 0.081)
            return done.returncode == 0
        wait(is_written, 60, f"the write of {value}")

    def test_a_cluster_with_distance_from_up_to_wipe(self):
        all_pairs = (1, 2), (1, 3), (2, 3)
        self.assertRegex(self.cli("dev", "up", "--regions", REGIONS, "--distance", "--port", self.port), r"us-east +ap-south +19\d\.\d ms")
        for place, node in enumerate(self.status()["nodes"]):
            self.assertEqual([node[f"{name}_address"] for name in ("rpc", "peer", "http", "relay")],
                             [f"127.0.0.1:{self.port + use + place}" for use in (CLIENTS, PEERS, METRICS, RELAY)])
        self.cli("keyspace", "create", "far", "--shards", 1)
        self.wait_measured(*all_pairs)
        self.put("whole")

        self.cli("dev", "kill", 3)
        self.wait_measured((1, 2))
        self.put("without 3")
        with holding(self.port + PEERS + 2):
            self.cli("dev", "start", 3, code=1, says=f"port {self.port + PEERS + 2} on 127.0.0.1, which node 3 needs for peers, is in use")
        self.cli("dev", "start", 3)
        self.wait_measured(*all_pairs)

        self.cli("dev", "partition", 2)
        self.wait_measured((1, 3))
        self.put("without 2")
        self.cli("dev", "heal")
        self.wait_measured(*all_pairs)

        os.kill(self.status()["relay"]["pid"], signal.SIGKILL)
        wait(lambda: self.status()["relay"]["state"] == "down")
        self.cli("dev", "status", says="the relay is down")
        self.wait_measured()
        with holding(self.port + RELAY):
            self.cli("dev", "up", code=1, says=f"port {self.port + RELAY} on 127.0.0.1, which node 1 needs for the relay, is in use")
        self.cli("dev", "up")
        self.wait_measured(*all_pairs)

        self.cli("dev", "up", "--nodes", 4, "--regions", "us-east,mars", code=2, says='"mars" is unknown')
        self.cli("dev", "up", "--nodes", 4, "--regions", REGIONS)
        self.assertEqual(len(self.status()["round_trips"]), 6)
        self.wait_measured(*all_pairs)
        self.assertEqual(self.cli("--address", f"127.0.0.1:{self.port + 3}", "kv", "get", "far", "key").strip(), "without 2")

        self.cli("dev", "down")
        self.assertTrue(are_free(self.port))
        self.cli("dev", "start", 1)
        self.assertEqual(self.status()["relay"]["state"], "running")
        self.cli("dev", "down", "--wipe")
        self.assertTrue(are_free(self.port))
        self.assertEqual([path.name for path in self.folder.iterdir()], ["lock"])

    def test_a_refused_plan_leaves_no_cluster(self):
        for regions in ("berlin", REGIONS + ",berlin"):
            self.cli("dev", "up", "--distance", "--regions", regions, "--port", self.port, code=2, says="us-east, us-west")
        for port in (0, 65228):
            self.cli("dev", "up", "--port", port, code=2, says="--port")
        for use, name in [(CLIENTS, "clients"), (PEERS, "peers"), (METRICS, "metrics"), (RELAY, "the relay")]:
            with holding(self.port + use + 1):
                self.cli("dev", "up", "--distance", "--port", self.port, code=1,
                         says=f"port {self.port + use + 1} on 127.0.0.1, which node 2 needs for {name}, is in use")
        self.cli("dev", "status", code=1, says="no development cluster")

    def test_a_cluster_without_distance_has_no_relay_and_keeps_its_addresses(self):
        with holding(self.port + RELAY):
            self.assertNotIn("ROUND TRIP", self.cli("dev", "up", "--nodes", 1, "--regions", "berlin", "--port", self.port))
        status = self.status()
        self.assertEqual((status["relay"], status["round_trips"], status["nodes"][0]["relay_address"]), (None, [], None))
        self.cli("dev", "up", "--port", self.port)
        self.cli("dev", "up", "--port", self.port + 1, code=1, says="ports cannot be changed")
        self.cli("dev", "up", "--distance", code=1, says="was created without --distance")

    def test_a_clock_offset_takes_a_sign_and_a_unit(self):
        self.cli("dev", "up", "--nodes", 1, "--port", self.port)
        for text, ms in ("+800", 800), ("-250", -250), ("-1.5s", -1500), ("1m5s", 65000), ("0", 0):
            self.assertEqual(json.loads(self.cli("--format", "json", "dev", "skew", 1, text))["offset_ms"], ms)
        for text in "1500us", "5MB", "+-1s":
            self.cli("dev", "skew", 1, text, code=2, says="OFFSET")
        self.cli("dev", "skew", 1, 2**64 - 1, code=1, says="offset_ms")


if __name__ == "__main__":
    unittest.main()
