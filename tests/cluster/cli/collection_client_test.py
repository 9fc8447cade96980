# SPDX-License-Identifier: Apache-2.0
"""The collection calls of liblightcone. The cases are in collection_client.c."""
import subprocess
import unittest

import grpc
from cluster import ROOT
from command_case import CommandCase
from grpc_proxy import Proxy
from stubs import pb

PROGRAM = ROOT / "bazel-bin/tests/cluster/cli/collection_client"


class LossyProxy(Proxy):
    """Breaks a call in place of the first response to each write, and so hides its outcome."""

    def __init__(self, target):
        self.lost = set()
        super().__init__(target)

    def serve(self, path, requests, context):
        for message in super().serve(path, requests, context):
            writes = [pb.DocWriteResponse.FromString(message)] if path.endswith("/DocWrite") else []
            if path.endswith("/Batch"):
                writes = [it.doc_write for it in pb.BatchResponse.FromString(message).replies if it.HasField("doc_write")]
            ids = {it.txn_id for it in writes} - self.lost
            if ids:
                self.lost |= ids
                context.abort(grpc.StatusCode.UNAVAILABLE, "the response was lost")
            yield message


class ClientTest(CommandCase):
    def run_cases(self, address):
        done = subprocess.run([PROGRAM], env={"ADDRESS": address, "KEYSPACE": self.keyspace},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=600, check=False)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_directly(self):
        self.run_cases(self.node.rpc)

    def test_with_lost_responses(self):
        proxy = self.enterContext(LossyProxy(self.node.rpc))
        self.run_cases(proxy.address)
        self.assertGreater(len(proxy.lost), 40)


if __name__ == "__main__":
    unittest.main()
