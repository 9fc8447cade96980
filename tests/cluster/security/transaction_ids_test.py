# SPDX-License-Identifier: Apache-2.0
"""A transaction ID means one request: across shards, splits and users, and only while its outcome is kept."""
import os
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor

import grpc

from cluster import cli, detail, get, wait
from secure import SecureCluster
from stubs import generated_id, pb, rpc

COMMITTED, ABORTED = pb.COMMIT_RESULT_COMMITTED, pb.COMMIT_RESULT_ABORTED
DAY = 86400


def add(key):
    return pb.Mutation(increment=pb.Increment(key=key, amount=1))


class User:
    def __init__(self, data, keyspace):
        self.data, self.keyspace = data, keyspace

    def commit(self, txn_id, *keys, **more):
        request = pb.CommitRequest(keyspace=self.keyspace, txn_id=txn_id, mutations=map(add, keys), **more)
        return self.data.Commit(request, timeout=60)

    def clear(self, txn_id, start, end):
        mutation = pb.Mutation(delete_range=pb.DeleteRange(start=start, end=end))
        return self.data.Commit(pb.CommitRequest(keyspace=self.keyspace, txn_id=txn_id, mutations=[mutation]), timeout=60)

    def transact(self, txn_id, key):
        steps = [pb.TransactRequest(begin=pb.TransactBegin(keyspace=self.keyspace, txn_id=txn_id)),
                 pb.TransactRequest(write=pb.TransactWrite(mutations=[add(key)])), pb.TransactRequest(commit=pb.TransactCommit())]
        return list(self.data.Transact(iter(steps), timeout=60))[-1]

    def status(self, txn_id, key, settle=False):
        return self.data.TxnStatus(pb.TxnStatusRequest(keyspace=self.keyspace, txn_id=txn_id, key=key, settle=settle), timeout=60)


class Case(unittest.TestCase):
    def create(self, *splits):
        self.keyspace = f"k{os.urandom(4).hex()}"
        self.cluster.create(self.keyspace, shards=0 if splits else 1, replicas=1, splits=splits)
        return User(self.node.data_service, self.keyspace)

    def user(self, name, prefix):
        self.node.admin.GrantAdd(pb.GrantAddRequest(user=name, role=pb.ROLE_WRITER, keyspace=self.keyspace, prefix=prefix), timeout=60)
        return User(rpc.DataStub(self.enterContext(self.cluster.channel(self.cluster.pki.client(name)))), self.keyspace)

    def refused(self, status, call, *arguments, **more):
        with self.assertRaises(grpc.RpcError) as caught:
            call(*arguments, **more)
        self.assertEqual(detail(caught.exception).status, status, caught.exception)
        return detail(caught.exception)

    def cli(self, *words, **more):
        return cli("--certs", str(self.cluster.root), *words, address=self.node.rpc, **more)

    def values(self, *keys):
        return [int(get(self.node, self.keyspace, key) or 0) for key in keys]


class IdsTest(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(1)).found()
        cls.node = cls.cluster.nodes[0]

    def split(self, key):
        shard = self.cluster.shards(self.keyspace, self.node)[-1]
        self.cli("shard", "split", str(shard.id), key)

    def test_requests_meet_on_any_shards_and_after_a_split(self):
        root = self.create()
        ids = [os.urandom(16) for _ in range(8)] + [generated_id()[:6] + b"\x70\x00" + uuid.uuid4().bytes[8:]]  # and a UUIDv7
        first = [root.commit(txn_id, b"order/1").timestamp for txn_id in ids]
        self.split("order/5")
        self.split("order/9")
        for txn_id, timestamp in zip(ids, first):
            self.refused("INVALID_ARGUMENT", root.commit, txn_id, b"order/7")
            self.assertEqual(root.transact(txn_id, b"order/7").error.status, "INVALID_ARGUMENT")
            self.assertEqual(root.commit(txn_id, b"order/1").timestamp, timestamp)
            root.commit(later := os.urandom(16), b"order/7")
            self.refused("INVALID_ARGUMENT", root.commit, later, b"order/1")
        self.assertEqual(self.values(b"order/1", b"order/7"), [len(ids)] * 2)

    def test_a_generated_id_adds_no_shard(self):
        root = self.create(b"order/5", b"order/9")
        txn_id = generated_id()
        root.commit(txn_id, b"order/7")
        self.assertEqual([root.status(txn_id, key).known for key in (b"a", b"order/7", b"z")], [False, True, False])

    def test_a_failed_condition_keeps_its_position(self):
        root = self.create(b"order/5", b"order/9")
        txn_id, conditions = os.urandom(16), [pb.Condition(key=b"order/7", absent=True), pb.Condition(key=b"order/8", exists=True)]
        for _ in range(2):
            response = root.commit(txn_id, b"order/7", conditions=conditions)
            self.assertEqual((response.result, response.failed_condition), (pb.COMMIT_RESULT_CONDITION_FAILED, 1))

    def test_a_rejection_uses_up_the_id(self):
        root = self.create(b"g", b"p")
        for _ in range(24):
            txn_id, conditions = os.urandom(16), [pb.Condition(key=b"a", exists=True)]
            first = root.commit(txn_id, b"a", conditions=conditions)
            self.assertEqual(first.result, pb.COMMIT_RESULT_CONDITION_FAILED)
            self.refused("INVALID_ARGUMENT", root.commit, txn_id, b"h")
            self.assertEqual(root.commit(txn_id, b"a", conditions=conditions).timestamp, first.timestamp)
            self.assertEqual([root.status(txn_id, b"a").result, root.status(txn_id, b"h", settle=True).result], [first.result] * 2)

    def test_settling_with_an_unrelated_key_is_final(self):
        root = self.create(b"order/5", b"order/9")
        for txn_id in (generated_id(), os.urandom(16)):
            self.assertEqual(root.status(txn_id, b"a", settle=True).result, ABORTED)
            self.refused("CANCELLED", root.commit, txn_id, b"order/7")
            self.assertEqual(root.status(txn_id, b"order/7").result, ABORTED)

    def test_an_old_id_is_never_called_aborted(self):
        root = self.create(b"m")
        marked = generated_id(age_s=2 * DAY)
        for txn_id in (marked, marked[:6] + b"\x70" + os.urandom(9)):
            for call in (lambda: root.status(txn_id, b"a"), lambda: root.status(txn_id, b"a", settle=True), lambda: root.status(txn_id, b"a"),
                         lambda: root.commit(txn_id, b"a", settle=True), lambda: root.commit(txn_id, b"a")):
                error = self.refused("UNKNOWN_OUTCOME", call)
                self.assertEqual((error.reason, error.action), ("OUTCOME_EXPIRED", pb.ACTION_GIVE_UP))
        self.assertEqual(root.status(generated_id(age_s=DAY / 2), b"a", settle=True).result, ABORTED)

    def test_a_client_whose_clock_is_behind_can_commit(self):
        root = self.create()
        txn_id = generated_id(age_s=2 * DAY)
        timestamp = root.commit(txn_id, b"a").timestamp
        self.assertEqual(root.status(txn_id, b"a", settle=True).timestamp, timestamp)

    def test_users_have_their_own_ids(self):
        for splits in ((), (b"a/5", b"b/", b"b/5")):
            root = self.create(*splits)
            ann, bob, txn_id = self.user("ann", b"a/"), self.user("bob", b"b/"), os.urandom(16)
            first = ann.commit(txn_id, b"a/7").timestamp
            self.assertFalse(bob.status(txn_id, b"b/1").known)
            second = bob.commit(txn_id, b"b/1").timestamp
            self.assertGreater(second, first)
            self.assertEqual([ann.commit(txn_id, b"a/7").timestamp, ann.status(txn_id, b"a/1", settle=True).timestamp,
                              root.status(txn_id, b"a/1", settle=True).timestamp], [first] * 3)
            self.assertEqual([bob.commit(txn_id, b"b/1").timestamp, bob.commit(txn_id, b"b/1", settle=True).timestamp,
                              bob.status(txn_id, b"b/1").timestamp], [second] * 3)
            self.refused("INVALID_ARGUMENT", bob.commit, txn_id, b"b/2")
            self.refused("INVALID_ARGUMENT", ann.commit, txn_id, b"a/2")
            self.assertEqual(self.user("cy", b"c/").transact(txn_id, b"c/1").committed.result, COMMITTED)
            self.assertEqual(self.values(b"a/7", b"b/1", b"c/1"), [1, 1, 1])

    def test_a_user_settles_only_their_own_requests(self):
        root = self.create(b"b/")
        ann, bob = self.user("ann", b"a/"), self.user("bob", b"b/")
        for settles_first in (True, False):
            txn_id = os.urandom(16)
            if not settles_first:
                ann.commit(txn_id, b"a/1")
            self.assertEqual(bob.status(txn_id, b"b/1", settle=True).result, ABORTED)
            self.assertEqual(ann.commit(txn_id, b"a/1").result, COMMITTED)
            self.assertEqual(ann.status(txn_id, b"a/1", settle=True).result, COMMITTED)
            self.refused("CANCELLED", bob.commit, txn_id, b"b/1")
        self.assertEqual(self.values(b"a/1", b"b/1"), [2, 0])
        self.assertEqual(root.status(txn_id := os.urandom(16), b"b/1", settle=True).result, ABORTED)
        self.refused("CANCELLED", ann.commit, txn_id, b"a/1")

    def test_a_retry_by_another_user_gets_the_original_outcome(self):
        self.create(b"a/5")
        old, new, txn_id = self.user("old", b"a/"), self.user("new", b"a/"), os.urandom(16)
        first = old.commit(txn_id, b"a/1").timestamp
        self.assertEqual([new.commit(txn_id, b"a/1").timestamp, new.commit(txn_id, b"a/1", settle=True).timestamp,
                          new.status(txn_id, b"a/1", settle=True).timestamp], [first] * 3)
        self.assertEqual(self.values(b"a/1"), [1])

    def taken_id(self):
        """Returns an ID under which an unrelated user has committed."""
        self.user("other", b"z/").commit(txn_id := os.urandom(16), b"z/1")
        return txn_id

    def test_an_abort_binds_every_user_of_its_key(self):
        self.create(b"a/5", b"b/")
        app, checker, bob = self.user("app", b"a/"), self.user("checker", b"a/"), self.user("bob", b"ab/")
        many = [b"a/0/%d" % i for i in range(600)]
        for txn_id in (os.urandom(16), self.taken_id()):
            self.assertEqual(checker.status(txn_id, b"a/7", settle=True).result, ABORTED)
            self.refused("CANCELLED", app.commit, txn_id, *many, b"a/7")
            self.assertEqual(self.user("late", b"a/").transact(txn_id, b"a/7").error.status, "CANCELLED")
            self.refused("CANCELLED", self.user("sweeper", b"a/").clear, txn_id, b"a/", b"a0")
            self.refused("CANCELLED", app.commit, txn_id, b"a/8")
            self.assertEqual([user.status(txn_id, b"a/7").result for user in (checker, app)], [ABORTED] * 2)
            self.assertEqual(bob.clear(txn_id, b"ab/", b"ab0").result, COMMITTED)
        self.assertEqual(self.values(b"a/7", many[0]), [0, 0])

    def test_settling_finds_any_users_commit_to_its_key(self):
        root = self.create(b"a/5", b"b/")
        app, checker, bob = self.user("app", b"a/"), self.user("checker", b"a/"), self.user("bob", b"ab/")
        for send in (lambda txn_id: app.commit(txn_id, b"a/1", b"a/7"), lambda txn_id: app.clear(txn_id, b"a/", b"a0")):
            txn_id = os.urandom(16)
            self.assertEqual(self.user("other", b"z/").status(txn_id, b"z/1", settle=True).result, ABORTED)
            first = send(txn_id).timestamp
            for user, settle in ((checker, True), (checker, False), (root, False), (root, True)):
                response = user.status(txn_id, b"a/7", settle=settle)
                self.assertEqual((response.result, response.timestamp), (COMMITTED, first))
            self.assertEqual(bob.status(txn_id, b"ab/1", settle=True).result, ABORTED)

    def test_an_administrator_settles_past_another_users_rejection(self):
        root = self.create(b"b/")
        ann, bob, txn_id = self.user("ann", b"a/"), self.user("bob", b"b/"), os.urandom(16)
        rejected = bob.commit(txn_id, b"b/1", conditions=[pb.Condition(key=b"b/2", absent=True), pb.Condition(key=b"b/1", exists=True)])
        ann.commit(txn_id, b"a/1")
        self.assertEqual(root.status(txn_id, b"a/1", settle=True).result, COMMITTED)
        response = root.status(txn_id, b"b/1", settle=True)
        self.assertEqual((response.result, response.failed_condition), (rejected.result, 1))

    def test_a_reader_of_a_key_cannot_abort_its_writers(self):
        root = self.create()
        ann, bob, txn_id = self.user("ann", b"a/"), self.user("bob", b"b/"), os.urandom(16)
        self.node.admin.GrantAdd(pb.GrantAddRequest(user="bob", role=pb.ROLE_READER, keyspace=self.keyspace, prefix=b"a/"), timeout=60)
        self.assertEqual(bob.status(txn_id, b"b/1", settle=True).result, ABORTED)
        self.assertFalse(bob.status(txn_id, b"a/1").known)
        self.assertEqual(ann.commit(txn_id, b"a/1").result, COMMITTED)
        root.status(txn_id := os.urandom(16), b"a/1", settle=True)
        self.assertEqual([bob.status(txn_id, b"a/1").result for _ in range(2)], [ABORTED] * 2)

    def test_a_retry_by_another_user_finds_a_private_id(self):
        self.create(b"a/5")
        old, new, txn_id = self.user("old", b"a/"), self.user("new", b"a/"), self.taken_id()
        first = old.commit(txn_id, b"a/1", b"a/7").timestamp
        self.assertEqual([new.commit(txn_id, b"a/7", b"a/1").timestamp, new.commit(txn_id, b"a/1", b"a/7").timestamp,
                          new.commit(txn_id, b"a/1", b"a/7", settle=True).timestamp], [first] * 3)
        self.refused("INVALID_ARGUMENT", new.commit, txn_id, b"a/1")
        self.assertEqual(self.values(b"a/1", b"a/7"), [1, 1])

    def test_a_commit_races_with_another_users_settling(self):
        self.create(b"a/5")
        app, checker = self.user("app", b"a/"), self.user("checker", b"a/")
        with ThreadPoolExecutor(1) as pool:
            for i in range(40):
                txn_id, key = self.taken_id(), b"a/%d" % i
                sent = pool.submit(app.commit, txn_id, key)
                time.sleep(i / 4000)
                told = checker.status(txn_id, key, settle=True)
                sent.exception()
                if told.known:
                    self.assertEqual(self.values(key), [int(told.result == COMMITTED)])


class AuthenticationTest(Case):
    def test_a_retry_spans_turning_it_on(self):
        self.cluster = self.enterContext(SecureCluster(1, secure=False)).found()
        self.node = self.cluster.nodes[0]
        txn_id = os.urandom(16)
        first = self.create(b"a/5").commit(txn_id, b"a/1").timestamp
        self.node.stop()
        self.cluster.set_tls(self.node)
        self.node.start()
        self.cluster.wait_until_whole()
        ann = self.user("ann", b"a/")
        self.assertEqual([ann.commit(txn_id, b"a/1").timestamp, ann.status(txn_id, b"a/7", settle=True).timestamp], [first] * 2)
        self.assertEqual(self.values(b"a/1"), [1])


class UpgradeTest(Case):
    def test_a_retry_spans_it(self):
        cap = "dev_max_cluster_version: 13"
        self.cluster = self.enterContext(SecureCluster(1, extra=cap)).found()
        self.node = self.cluster.nodes[0]
        self.create(b"a/5", b"a/9")
        ann, txn_id = self.user("ann", b"a/"), os.urandom(16)
        first = ann.commit(txn_id, b"a/7", note="the stamp stays").timestamp
        self.node.stop()
        self.node.config.write_text(self.node.config.read_text().replace(cap, ""))
        self.node.start()
        self.cluster.wait_until_whole()
        wait(lambda: self.cli("cluster", "upgrade", check=False).returncode == 0, 60, "the upgrade")
        ann.commit(later := os.urandom(16), b"a/7")
        self.refused("INVALID_ARGUMENT", ann.commit, later, b"a/1")
        self.assertEqual([ann.commit(txn_id, b"a/7").timestamp, ann.status(txn_id, b"a/1", settle=True).timestamp], [first] * 2)
        self.assertEqual(self.values(b"a/7"), [2])


if __name__ == "__main__":
    unittest.main()
