# SPDX-License-Identifier: Apache-2.0
"""The limit on metadata is exact, although newer versions of gRPC enforce their usual one at random."""
import unittest

import grpc

from cluster import Cluster
from stubs import pb, rpc


class MetadataTest(unittest.TestCase):
    def test_metadata_is_limited_to_16_kib(self) -> None:
        node, = self.enterContext(Cluster(1)).found().nodes
        for _ in range(20):
            # gRPC 1.51 closes the connection after the refusal.
            with grpc.insecure_channel(node.rpc, [("grpc.use_local_subchannel_pool", 1)]) as channel:
                call = rpc.AdminStub(channel).NodeList
                call(pb.NodeListRequest(), timeout=60, metadata=[("padding", "x" * 15500)])
                with self.assertRaises(grpc.RpcError) as caught:
                    call(pb.NodeListRequest(), timeout=60, metadata=[("padding", "x" * 16400)])
            self.assertEqual(caught.exception.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)


if __name__ == "__main__":
    unittest.main()
