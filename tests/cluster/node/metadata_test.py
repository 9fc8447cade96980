# SPDX-License-Identifier: Apache-2.0
"""The limit on metadata is exact, although newer versions of gRPC enforce their usual one at random."""
import unittest

import grpc

from cluster import Cluster
from stubs import pb


class MetadataTest(unittest.TestCase):
    def test_metadata_is_limited_to_16_kib(self) -> None:
        node, = self.enterContext(Cluster(1)).found().nodes
        for _ in range(20):
            node.admin.NodeList(pb.NodeListRequest(), timeout=60, metadata=[("padding", "x" * 15500)])
            with self.assertRaises(grpc.RpcError) as caught:
                node.admin.NodeList(pb.NodeListRequest(), timeout=60, metadata=[("padding", "x" * 16400)])
            self.assertEqual(caught.exception.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)


if __name__ == "__main__":
    unittest.main()
