# SPDX-License-Identifier: Apache-2.0
"""The reasons of errors. The node derives them from its messages, so rewording one must not lose its reason."""
import unittest

import grpc

from cluster import Cluster, detail, put, wait
from scrape import series
from stubs import pb, rpc
from transaction import Failed, Transaction


def error_of(call, request):
    try:
        response = call(request, timeout=30)
        if isinstance(response, grpc.Call):
            list(response)
    except grpc.RpcError as error:
        return detail(error)
    return pb.ErrorDetail()


class ReasonsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1)).found().create("t", 1, 1)
        cls.data, cls.admin = cls.cluster.nodes[0].data_service, cls.cluster.nodes[0].admin

    def test_a_missing_keyspace(self):
        calls = [(self.data.Read, pb.ReadRequest(keyspace="none", keys=[b"k"])), (self.data.Read, pb.ReadRequest(keyspace_id=999, keys=[b"k"])),
                 (self.data.Scan, pb.ScanRequest(keyspace="none")), (self.data.Watch, pb.WatchRequest(keyspace="none")),
                 (self.admin.ShardList, pb.ShardListRequest(keyspace="none")), (self.admin.TopicList, pb.TopicListRequest(keyspace="none")),
                 (self.admin.KeyspaceDelete, pb.KeyspaceRetireRequest(keyspace="none"))]
        self.assertEqual([error_of(*call).reason for call in calls], ["NO_SUCH_KEYSPACE"] * len(calls))
        with self.assertRaises(Failed) as caught:
            Transaction(self.data, keyspace="none")
        self.assertEqual(caught.exception.error.reason, "NO_SUCH_KEYSPACE")

    def test_a_keyspace_that_is_deleted_under_a_watch(self):
        self.cluster.create("brief", 1, 1)
        watch = self.data.Watch(pb.WatchRequest(keyspace="brief"), timeout=30)
        next(watch)
        self.admin.KeyspaceDelete(pb.KeyspaceRetireRequest(keyspace="brief"), timeout=30)
        self.assertEqual(error_of(lambda *_, **__: watch, None).reason, "NO_SUCH_KEYSPACE")

    def test_a_missing_topic_is_not_a_missing_keyspace(self):
        error = error_of(self.admin.TopicDelete, pb.TopicDeleteRequest(keyspace="t", name="no such keyspace"))
        self.assertEqual((error.status, error.reason), ("NOT_FOUND", ""))

    def test_an_unknown_mutation(self):
        self.assertEqual(error_of(self.data.Commit, pb.CommitRequest(keyspace="t", mutations=[pb.Mutation()])).reason, "UNKNOWN_MUTATION")


class SlowTest(unittest.TestCase):
    def test_a_shard_without_a_surviving_replica(self):
        cluster = self.enterContext(Cluster(3)).found().create("t", 1, 1)
        nodes = cluster.node_ids()
        (shard,) = Cluster.shards("t", nodes[1])
        lost = shard.replicas[0].node
        nodes.pop(lost).kill()
        request = pb.ShardUnsafeRecoverRequest(shard=shard.id, gone=[lost])
        wait(lambda: error_of(nodes[min(nodes)].admin.ShardUnsafeRecover, request).reason == "NO_COMPLETE_REPLICA", 90, "the refusal")

    # Regression: the message blamed the stream's age.
    def test_a_reader_that_stalls(self):
        self.stall(readers=1, value_size=64 << 10)

    def test_large_responses_get_no_extra_time_when_memory_is_short(self):
        self.stall(readers=16, value_size=1 << 20)

    def stall(self, readers, value_size):
        node = self.enterContext(Cluster(1, "  memory_mb: 512", http=True)).found().create("t", 1, 1).nodes[0]
        for number in range((16 << 20) // value_size):
            put(node, "t", b"%d" % number, bytes(value_size))
        link = self.enterContext(grpc.insecure_channel(node.rpc, [("grpc.http2.bdp_probe", 0)]))
        scans = []
        for _ in range(readers):
            scans.append(rpc.DataStub(link).Scan(pb.ScanRequest(keyspace="t", page_rows=1), timeout=300))
            next(scans[-1])
        wait(lambda: series(node)["rpc_in_flight_requests"] < readers, 120, "the end of a stream")
        with self.assertRaises(grpc.RpcError) as caught:
            list(scans[0])
        self.assertEqual((caught.exception.code(), caught.exception.details().split(":")[0]), (grpc.StatusCode.DEADLINE_EXCEEDED, "STREAM_STALLED"))
