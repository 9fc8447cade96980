# SPDX-License-Identifier: Apache-2.0
"""A node whose catalog may be out of date does not tell clients that a keyspace is missing."""
import unittest

import grpc
from cluster import Cluster, cli, pb, wait


def read(node, keyspace):
    return node.data_service.Read.future(pb.ReadRequest(keyspace=keyspace, keys=[b"k"]), timeout=60)


def wait_for_code(node, code):
    wait(lambda: read(node, "missing").code() == code, 60, code.name)


class StaleCatalogTest(unittest.TestCase):
    def setUp(self):
        self.nodes = self.enterContext(Cluster(3)).found().nodes
        wait_for_code(self.nodes[2], grpc.StatusCode.NOT_FOUND)

    def test_a_node_that_wakes_up_denies_no_new_keyspace(self):
        first, _, sleeper = self.nodes
        sleeper.pause()
        create = pb.KeyspaceCreateRequest(name="new")
        done = (grpc.StatusCode.OK, grpc.StatusCode.ALREADY_EXISTS)
        wait(lambda: first.admin.KeyspaceCreate.future(create, timeout=30).code() in done, 120, "the keyspace")
        reads = [read(sleeper, "new") for _ in range(20)]
        sleeper.resume()
        self.assertNotIn(grpc.StatusCode.NOT_FOUND, [it.code() for it in reads])
        wait_for_code(sleeper, grpc.StatusCode.NOT_FOUND)

    def test_an_isolated_node_denies_no_keyspace(self):
        for node in self.nodes[:2]:
            node.pause()
        wait_for_code(self.nodes[2], grpc.StatusCode.UNAVAILABLE)
        for command in ("kv get missing k", "keyspace delete missing", "keyspace erase missing", "grant add app reader missing"):
            with self.subTest(command):
                self.assertIn("may be out of date", cli("--timeout", "2s", *command.split(), address=self.nodes[2].rpc, check=False).stderr)
        self.nodes[0].resume()
        wait_for_code(self.nodes[2], grpc.StatusCode.NOT_FOUND)
