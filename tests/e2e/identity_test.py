# SPDX-License-Identifier: Apache-2.0
"""One transaction id belongs to one request, against a real process: a repeat gets the first outcome in whatever order
it names its mutations, another request is refused where the two share a shard, and what committed is never called
anything else, whichever key is asked with."""
import os
import unittest

import grpc

from cluster import Cluster
from stubs import generated_id, pb

# A key in each of four shards.
SHARDS = {name: bytes([64 * i + 32]) for i, name in enumerate("abcd")}


class IdentityTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.cluster.__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.cluster.found().create("t", shards=4, replicas=1)
        cls.data = cls.cluster.nodes[0].data_service

    def add(self, txn_id, names, case):
        """Adds one to a counter in each shard named; the commit's timestamp, None when the id is another request's."""
        merges = [pb.Mutation(merge=pb.Merge(key=SHARDS[name] + case, type=pb.MERGE_TYPE_COUNTER, amount=1))
                  for name in names]
        try:
            request = pb.CommitRequest(keyspace="t", txn_id=txn_id, mutations=merges)
            return self.data.Commit(request, timeout=10).timestamp
        except grpc.RpcError as error:
            self.assertEqual(error.code(), grpc.StatusCode.INVALID_ARGUMENT, error.details())
            return None

    def counters(self, case):
        keys = [first + case for first in SHARDS.values()]
        rows = self.data.Read(pb.ReadRequest(keyspace="t", keys=keys), timeout=10).rows
        return "".join(name for name, row in zip(SHARDS, rows) for _ in range(int(row.value or 0)))

    def test_another_request_under_an_id_is_refused(self):
        for number, (first, second) in enumerate(
                (("a", "ab"), ("a", "ba"), ("ab", "a"), ("ab", "b"), ("ab", "bc"), ("ab", "cb"), ("ab", "cab"),
                 ("abc", "cb"), ("abcd", "dc"), ("a", "b"), ("ab", "cd"))):
            with self.subTest(first=first, second=second):
                case, txn_id = b"other%d" % number, os.urandom(16)
                self.assertIsNotNone(self.add(txn_id, first, case))
                self.assertIsNone(self.add(txn_id, second, case))
                self.assertEqual(self.counters(case), first)

    def test_a_repeat_is_the_same_in_any_order(self):
        for number, (first, second) in enumerate((("a", "a"), ("ab", "ba"), ("abc", "bca"), ("abcd", "dcba"))):
            with self.subTest(first=first, second=second):
                case, txn_id = b"same%d" % number, os.urandom(16)
                told = self.add(txn_id, first, case)
                self.assertEqual(self.add(txn_id, second, case), told)
                self.assertEqual(self.counters(case), first)

    def test_a_repeat_on_one_shard_is_the_same_in_any_order(self):
        txn_id = os.urandom(16)
        puts = [pb.Mutation(put=pb.Put(key=b"\x20one%d" % i, value=b"%d" % i)) for i in range(5)]
        told = [self.data.Commit(pb.CommitRequest(keyspace="t", txn_id=txn_id, mutations=order), timeout=10).timestamp
                for order in (puts, puts[::-1], puts[2:] + puts[:2])]
        self.assertEqual(len(set(told)), 1)

    def test_a_refusal_is_the_same_in_any_order(self):
        """Also when the order makes another shard the first, and the condition would hold by now."""
        txn_id = os.urandom(16)
        keys = [first + b"refused" for first in SHARDS.values()][:2]
        puts = [pb.Mutation(put=pb.Put(key=key, value=b"x")) for key in keys]
        told = []
        for order in (puts, puts[::-1]):
            request = pb.CommitRequest(keyspace="t", txn_id=txn_id, mutations=order,
                                       conditions=[pb.Condition(key=keys[0], exists=True)])
            answer = self.data.Commit(request, timeout=5)
            told.append((answer.result, answer.timestamp))
            self.data.Commit(pb.CommitRequest(keyspace="t", mutations=puts), timeout=5)
        self.assertEqual(told[0][0], pb.COMMIT_RESULT_CONDITION_FAILED)
        self.assertEqual(told[0], told[1])

    def test_what_committed_is_never_called_anything_else(self):
        txn_id = generated_id()
        told = self.add(txn_id, "ba", b"status")
        for name, first in SHARDS.items():
            for settle in (False, True):
                with self.subTest(name=name, settle=settle):
                    answer = self.data.TxnStatus(
                        pb.TxnStatusRequest(keyspace="t", txn_id=txn_id, key=first + b"x", settle=settle), timeout=10)
                    if name in "ab" or settle:
                        self.assertEqual((answer.result, answer.timestamp), (pb.COMMIT_RESULT_COMMITTED, told))
                    else:
                        self.assertFalse(answer.known)


if __name__ == "__main__":
    unittest.main()
