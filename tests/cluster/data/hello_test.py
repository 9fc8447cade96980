# SPDX-License-Identifier: Apache-2.0
"""Data.Hello, the metadata that ties a call to one cluster, and the action in an error."""
import os
import re
import subprocess
import tempfile
import unittest

import grpc

from cluster import LIGHTCONED, Cluster, channel, detail, get, put, put_request, wait
from scrape import series
from secure import SecureCluster
from stubs import pb, rpc
from transaction import Failed, Transaction

OTHER = "0123456789abcdef" * 2
WRONG = ("UNAVAILABLE", "WRONG_CLUSTER", pb.ACTION_NEXT_NODE)
MALFORMED = ("INVALID_ARGUMENT", "", pb.ACTION_GIVE_UP)
PATHS = [f"/{service.full_name}/{method.name}" for service in pb.DESCRIPTOR.services_by_name.values() for method in service.methods]
PATHS += ["/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch", "/lightcone.v1.Data/Missing"]
HELLO = "/lightcone.v1.Data/Hello"


def hello(link):
    return rpc.DataStub(link).Hello(pb.HelloRequest(), timeout=30, wait_for_ready=True)


def error_of(link, path, *clusters, request=b""):
    """Returns the ErrorDetail of a call of any kind that names these clusters; an empty one if it passes."""
    call = link.stream_stream(path)(iter([request]), timeout=30, metadata=[("lightcone-cluster", it) for it in clusters])
    try:
        next(call, None)
        return pb.ErrorDetail()
    except grpc.RpcError as error:
        return detail(error)
    finally:
        call.cancel()


def verdict(error):
    return error.status, error.reason, error.action


class JoinedTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Cluster(1, http=True)).found().create("t", 1, 1).nodes[0]
        cls.link = cls.node.channel
        cls.own = cls.node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=30).cluster_id.hex()

    def commit(self, key, *clusters):
        return error_of(self.link, "/lightcone.v1.Data/Commit", *clusters, request=put_request("t", key, b"v").SerializeToString())

    def test_hello_names_the_node_and_its_cluster(self):
        wait(lambda: hello(self.link).serving)
        self.assertEqual(hello(self.link), pb.HelloResponse(cluster_id=bytes.fromhex(self.own), node=1, serving=True, region="region1"))

    def test_a_write_for_another_cluster_is_not_applied(self):
        error = self.commit(b"stray", OTHER)
        self.assertEqual((verdict(error), get(self.node, "t", b"stray")), (WRONG, None))
        self.assertRegex(error.message, f"{self.own}.*{OTHER}.*restart the client if the cluster was replaced$")
        self.assertEqual((self.commit(b"meant", self.own).status, get(self.node, "t", b"meant")), ("", b"v"))

    def test_each_method_is_refused_and_counted(self):
        name = 'rpc_refused_total{reason="wrong_cluster"}'
        before = series(self.node)[name]
        self.assertEqual({path: verdict(error_of(self.link, path, OTHER)) for path in PATHS}, dict.fromkeys(PATHS, WRONG))
        self.assertEqual(series(self.node)[name] - before, len(PATHS))

    def test_malformed_and_repeated_values_are_refused(self):
        for clusters in [self.own, OTHER], [self.own, self.own], [""], [OTHER.upper()], [self.own[1:]], [self.own + "0"], ["g" * 32]:
            error = self.commit(b"odd", *clusters)
            self.assertEqual((verdict(error), error.field, get(self.node, "t", b"odd")), (MALFORMED, "lightcone-cluster", None), clusters)

    def test_trailers_batch_and_transact_carry_the_action(self):
        missing = pb.ReadRequest(keyspace="missing", keys=[b"k"])
        self.assertEqual(error_of(self.link, "/lightcone.v1.Data/Read", request=missing.SerializeToString()).action, pb.ACTION_GIVE_UP)
        late = put_request("t", b"late", b"v", txn_id=os.urandom(16))
        self.node.data_service.TxnStatus(pb.TxnStatusRequest(keyspace="t", txn_id=late.txn_id, key=b"late", settle=True), timeout=30)
        replies = self.node.data_service.Batch(iter([pb.BatchRequest(items=[pb.BatchItem(tag=1, commit=late)])]), timeout=30)
        self.assertEqual(next(replies).replies[0].error.action, pb.ACTION_NEW_ID)
        transaction = Transaction(self.node.data_service)
        self.addCleanup(transaction.close)
        transaction.get(b"contended")
        put(self.node, "t", b"contended", b"first")
        with self.assertRaises(Failed) as caught:
            transaction.put(b"contended", b"second")
            transaction.commit()
        self.assertEqual(caught.exception.error.action, pb.ACTION_RUN_AGAIN)


class StartTest(unittest.TestCase):
    def test_before_and_after_cluster_init(self):
        cluster = self.enterContext(Cluster(2))
        one, two = cluster.nodes
        self.assertEqual(hello(one.channel), pb.HelloResponse())
        error = error_of(one.channel, HELLO, OTHER)
        self.assertEqual(verdict(error), WRONG)
        self.assertRegex(error.message, f"has not joined a cluster.*{OTHER}")
        cluster.found(replicas=1)
        own = hello(one.channel).cluster_id
        self.assertEqual((len(own), hello(two.channel).cluster_id, hello(two.channel).node), (16, own, 2))
        # The catalog's only replica is gone, and the other node answers from its first moment.
        one.kill()
        two.kill()
        two.start()
        self.assertEqual(hello(self.enterContext(channel(two.rpc))), pb.HelloResponse(cluster_id=own, node=2, region="region2"))

    def test_an_admin_change_in_doubt_must_not_be_resent(self):
        cluster = self.enterContext(Cluster(2)).found(replicas=1)
        cluster.nodes[0].kill()
        with self.assertRaises(grpc.RpcError) as caught:
            cluster.nodes[1].admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="t", replicas=1), timeout=60)
        self.assertEqual(detail(caught.exception).action, pb.ACTION_GIVE_UP)
        self.assertIn(detail(caught.exception).status, ("UNAVAILABLE", "DEADLINE_EXCEEDED", "UNKNOWN_OUTCOME"))

    def test_a_development_node(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        process = self.enterContext(subprocess.Popen([LIGHTCONED, "dev", "--data", f"{folder}/data", "--rpc", "127.0.0.1:0"],
                                                     stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        self.addCleanup(process.kill)
        link = self.enterContext(channel(re.search(r"clients dial (\S+);", process.stdout.readline())[1]))
        self.assertEqual([verdict(error_of(link, HELLO, it)) for it in (OTHER, hello(link).cluster_id.hex())], [WRONG, ("", "", 0)])

    def test_the_wrong_cluster_is_reported_before_missing_credentials(self):
        cluster = self.enterContext(SecureCluster(1)).found()
        link = self.enterContext(cluster.channel(cluster.pki.anonymous()))
        own = hello(link).cluster_id.hex()
        self.assertEqual([verdict(error_of(link, "/lightcone.v1.Data/Read", it)) for it in (OTHER, own)],
                         [WRONG, ("UNAUTHENTICATED", "", pb.ACTION_GIVE_UP)])
