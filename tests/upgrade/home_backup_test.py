# SPDX-License-Identifier: Apache-2.0
"""The backups of homes that were taken at cluster version 11 can be restored. Today's libraries refuse such a cluster, so this uses gRPC."""
import subprocess
import tempfile
import unittest

import grpc

from active_case import place
from cluster import Cluster, Node, cli, get, put, wait
from stubs import pb
from versions import FORMER, RELEASES


def add_seats(node: Node, region: str, amount: int, buyer: str) -> int:
    seats = {"merge": {"key": b"seats", "type": pb.MERGE_TYPE_COUNTER, "amount": amount, "min": {"value": 0}}}
    request = pb.CommitRequest(keyspace=f"carts@{region}", txn_id=buyer.encode() * 8, mutations=[seats, {"put": {"key": buyer.encode()}}])
    response = node.data_service.Commit(request, timeout=60)
    assert response.result == pb.COMMIT_RESULT_COMMITTED, response
    return int(response.timestamp)


class ReleasedBackupTest(unittest.TestCase):
    # Regression: the stock was not listed, and the retry of the lost sale reported success.
    def test_a_lost_sale_is_listed_and_not_confirmed(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        cluster = Cluster(3)
        nodes = place(cluster, ("eu", "us", "ap"))
        for node in cluster.nodes:
            node.program = FORMER[11].daemon()
        self.enterContext(cluster).found(deadline=90)
        nodes["eu"].admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="carts", splits=[b"m"], everywhere=True, homes="eu,us"), timeout=60)
        wait(lambda: all(cluster.shards("carts@us", node) for node in cluster.nodes), 60, "the keyspace on every node")
        add_seats(nodes["eu"], "eu", 10, "hq")
        wait(lambda: get(nodes["us"], "carts@us", b"seats", 60) == b"10", 60, "the stock in us")
        put(nodes["us"], "carts@us", b"marker", b"1", 60)
        wait(lambda: get(nodes["eu"], "carts@eu", b"marker", 60), 60, "the commits of us in eu")
        ids = cluster.node_ids()
        for node in cluster.nodes:
            node.admin.DevBlock(pb.DevBlockRequest(nodes=[number for number, other in ids.items() if other is not node]), timeout=30)
        times = {region: add_seats(nodes[region], region, -1, region) for region in ("us", "eu")}
        for region in times:
            words = ["--address", nodes[region].rpc, "backup", "create", f"carts@{region}", "--to", folder]
            subprocess.run([RELEASES[-1].built("lightcone"), *words], timeout=120, check=True)
        other = Cluster(1)
        place(other, ("eu",))
        (new,) = self.enterContext(other).found().nodes
        report = cli("backup", "restore", folder, "--into", "carts", "--stocks", "seats", address=new.rpc, timeout=120).stdout
        self.assertRegex(report, "lost: .* us\nunverified: .*: seats\n  to see its rows: lightcone backup restore DIR --backup")
        self.assertRaisesRegex(grpc.RpcError, "INVALID_ARGUMENT", add_seats, new, "eu", -1, "us")
        self.assertEqual((add_seats(new, "eu", -1, "eu"), get(new, "carts@eu", b"seats")), (times["eu"], b"9"))
