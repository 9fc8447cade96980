# SPDX-License-Identifier: Apache-2.0
"""Nodes close idle client connections. This takes five minutes."""
import unittest

import grpc
import lightcone

from cluster import Cluster, put_request, wait
from stubs import pb, rpc


class IdleConnectionsTest(unittest.TestCase):
    # Regression: grpcio 1.51 leaks the socket of a channel that is closed while it connects, and keeps answering its pings.
    def test_idle_clients_reconnect_and_streams_stay_open(self):
        cluster = self.enterContext(Cluster(1)).found(1).create("t", shards=1, replicas=1)
        address, states = cluster.nodes[0].rpc, []
        db = self.enterContext(lightcone.connect(f"lightcone://{address}/t"))
        db.put("a", "1")
        busy, idle = (self.enterContext(grpc.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1)])) for _ in range(2))
        stream = rpc.DataStub(busy).Watch(pb.WatchRequest(keyspace="t"), 800)
        next(stream)
        rpc.DataStub(idle).Commit(put_request("t", b"a", b"2"), 30)
        idle.subscribe(states.append)
        wait(lambda: grpc.ChannelConnectivity.IDLE in states, 720, "the end of an idle connection")
        rpc.DataStub(idle).Commit(put_request("t", b"a", b"3"), 30)
        db.put("a", "last")
        self.assertTrue(any(b"last" in it.SerializeToString() for it in stream))
