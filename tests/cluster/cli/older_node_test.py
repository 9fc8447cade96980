# SPDX-License-Identifier: Apache-2.0
"""Commands through a proxy that behaves like a node of release 0.5, as during a rolling upgrade."""
import json
import unittest
from collections.abc import Iterator
from typing import Any

import grpc

from command_case import CommandCase
from grpc_proxy import Proxy
from stubs import pb


class OlderNode(Proxy):
    def __init__(self, target: str) -> None:
        self.scans: list[Any] = []
        super().__init__(target)

    def serve(self, path: str, requests: Iterator[bytes], context: Any) -> Iterator[bytes]:
        method = path.rpartition("/")[2]
        if method == "KeyspaceHomes":
            context.abort(grpc.StatusCode.PERMISSION_DENIED, "this requires the operator role")
        for response in super().serve(path, (self.request(method, it) for it in requests), context):
            if method == "MapGet":  # The client must not find a way around the proxy.
                shard_map = pb.MapGetResponse.FromString(response)
                for node in shard_map.nodes:
                    node.rpc_address = self.address
                response = shard_map.SerializeToString()
            yield response

    def request(self, method: str, message: bytes) -> bytes:
        if method == "Scan":
            scan = pb.ScanRequest.FromString(message)
            self.scans.append(scan)
            scan.snapshot_per_page = not scan.one_snapshot
            return bytes(scan.SerializeToString())
        if method == "NodePurge":
            purge = pb.NodePurgeRequest.FromString(message)
            purge.list_boundaries = False
            return bytes(purge.SerializeToString())
        return message


class OlderNodeTest(CommandCase):
    def setUp(self) -> None:
        super().setUp()
        self.proxy = self.enterContext(OlderNode(self.node.rpc))
        self.environment["LIGHTCONE_ADDRESS"] = self.proxy.address

    def test_a_scan_asks_for_one_snapshot(self) -> None:
        self.sh("lightcone kv put $KS a 1; lightcone kv put $KS z 1")
        for options in "", "--one-snapshot", "--snapshot-per-page":
            self.assertEqual(json.loads(self.sh(f"lightcone --format json kv scan $KS {options}"))["row_count"], 2)
        self.assertEqual([(it.one_snapshot, it.ends_at_limit) for it in self.proxy.scans], [(True, True), (True, False), (False, False)])

    def test_an_export_fails_if_the_state_of_the_home_is_unknown(self) -> None:
        direct = f"lightcone --address {self.node.rpc}"
        self.sh(f"{direct} keyspace create $KS-all --everywhere; {direct} kv put $KS-all a 1", says="with 1 voter")
        self.sh("lightcone kv export $KS-all", code=1, says="cannot tell whether .* is catching up")
        self.assertEqual(self.sh("lightcone kv export $KS-all --lossy"), self.sh(f"{direct} kv export $KS-all"))

    def test_a_purge_that_keeps_the_boundaries_needs_no_list_of_them(self) -> None:
        self.sh("lightcone keyspace alter $KS --retention 10s")
        self.assertIn(b"purged all nodes", self.sh("lightcone cluster purge $KS --keep-boundaries", says="cannot list the shard boundaries"))
        self.sh("lightcone cluster purge $KS", code=1, says="cannot list the shard boundaries")


if __name__ == "__main__":
    unittest.main()
