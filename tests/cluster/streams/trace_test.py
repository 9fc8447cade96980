# SPDX-License-Identifier: Apache-2.0
"""A trace that comes in with a call goes out with its effects, and is no part of the request."""
import json
import os
import unittest

import grpc

from cluster import wait
from consumer import Consumer
from stubs import pb
from topic_case import TopicCase, emit, put

ONE_SHARD, THREE_SHARDS = (b"a", b"b", b"c"), (b"a", b"i", b"z")


def new_trace():
    return f"00-{os.urandom(16).hex()}-{os.urandom(8).hex()}-01"


def metadata(*traces):
    return [("traceparent", trace) for trace in traces if trace]


class TraceTest(TopicCase):
    def unary(self, mutations, txn_id, *traces):
        request = pb.CommitRequest(keyspace=self.name, mutations=mutations, txn_id=txn_id)
        return self.node().data_service.Commit(request, timeout=30, metadata=metadata(*traces))

    def batch(self, mutations, txn_id, trace):
        item = pb.BatchItem(commit=pb.CommitRequest(keyspace=self.name, mutations=mutations, txn_id=txn_id))
        response, = self.node().data_service.Batch(iter([pb.BatchRequest(items=[item])]), timeout=30, metadata=metadata(trace))
        self.assertEqual(response.replies[0].WhichOneof("response"), "commit", response)
        return response.replies[0].commit

    def transact(self, mutations, txn_id, trace):
        requests = [pb.TransactRequest(begin=pb.TransactBegin(keyspace=self.name, txn_id=txn_id)),
                    pb.TransactRequest(write=pb.TransactWrite(mutations=mutations)), pb.TransactRequest(commit=pb.TransactCommit())]
        *_, last = self.node().data_service.Transact(iter(requests), timeout=30, metadata=metadata(trace))
        self.assertTrue(last.HasField("committed"), last)
        return last.committed

    def headers(self):
        return {waiting.effect.payload: dict(waiting.effect.headers) for waiting in self.show()}

    def test_effects_without_a_trace_get_that_of_their_call(self):
        wanted = {}
        for send in (self.unary, self.batch, self.transact):
            for keys in (ONE_SHARD, THREE_SHARDS):
                trace, own, name = new_trace(), new_trace(), os.urandom(4)
                send([emit(keys[0], name + b"1"), emit(keys[1], name + b"2", headers={"traceparent": own}),
                      emit(keys[2], name + b"3", headers={"a": "b", "z": "y"}), put(keys[1])], os.urandom(16), trace)
                wanted |= {name + b"1": {"traceparent": trace}, name + b"2": {"traceparent": own},
                           name + b"3": {"a": "b", "traceparent": trace, "z": "y"}}
        for node in self.cluster.nodes:  # they are replayed from the logs
            node.kill()
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_whole()
        self.assertEqual(self.headers(), wanted)
        taken = Consumer(self).take(len(wanted), done=True)
        self.assertEqual({item.effect.payload: dict(item.effect.headers) for item in taken}, wanted)

    def test_a_repeat_with_another_trace_is_the_same_commit(self):
        wanted = {}
        for send in (self.unary, self.batch, self.transact):
            for keys in (ONE_SHARD[:1], ONE_SHARD, THREE_SHARDS):
                for first in (new_trace(), None):
                    txn_id = os.urandom(16)
                    mutations = [emit(key, txn_id + key) for key in keys]
                    timestamp = send(mutations, txn_id, first).timestamp
                    for trace in (new_trace(), None):
                        self.assertEqual(send(mutations, txn_id, trace).timestamp, timestamp)
                    wanted |= {txn_id + key: {"traceparent": first} if first else {} for key in keys}
        self.assertEqual(len(self.show()), len(wanted))
        self.assertEqual(self.headers(), wanted)

    def test_a_header_of_the_effect_itself_is_a_part_of_the_request(self):
        for keys in (ONE_SHARD[:1], THREE_SHARDS):
            txn_id, trace = os.urandom(16), new_trace()
            self.unary([emit(key) for key in keys], txn_id, trace)
            with self.assertRaises(grpc.RpcError) as caught:
                self.unary([emit(key, headers={"traceparent": trace}) for key in keys], txn_id, trace)
            self.assertEqual(caught.exception.code(), grpc.StatusCode.INVALID_ARGUMENT)

    def test_other_forms_and_full_headers_fail_no_commit(self):
        last = new_trace()
        for number, traces in enumerate((["nonsense"], [new_trace().upper() + "A"], [new_trace() + "-00"], [new_trace(), last])):
            self.unary([emit(b"a", b"%d" % number)], os.urandom(16), *traces)
        full = {f"h{number}": "" for number in range(128)}
        self.unary([emit(b"a", b"full", headers=full)], os.urandom(16), new_trace())
        headers = self.headers()
        self.assertIn(headers.pop(b"3"), ({}, {"traceparent": last}))  # gRPC 1.83 shows the node only the last one
        self.assertEqual(headers, {b"0": {}, b"1": {}, b"2": {}, b"full": full})

    def test_outbox_send_passes_it_on(self):
        trace, path = new_trace(), self.folder / "mail.jsonl"
        self.unary([emit(b"a")], os.urandom(16), trace)
        self.command("outbox", "send", self.name, "mail", "--file", path)
        wait(lambda: not self.show(), 60, "an empty topic")
        self.assertEqual(json.loads(path.read_text().splitlines()[0])["headers"], {"traceparent": trace})


if __name__ == "__main__":
    unittest.main()
