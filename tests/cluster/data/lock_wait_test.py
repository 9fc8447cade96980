# SPDX-License-Identifier: Apache-2.0
"""A C program that has lost a race for a lock, and therefore waits in the node."""
import subprocess

from cluster import ROOT, put
from command_case import CommandCase
from grpc_proxy import Breakpoint
from stubs import pb


class LockWaitTest(CommandCase):
    def setUp(self):
        """Holds the waiter's first Acquire, while the lock is free."""
        super().setUp()
        self.commits, self.acquires = 0, []
        self.proxy = self.enterContext(Breakpoint(self.node.rpc, self.interfere))
        words = [ROOT / "bazel-bin/tests/cluster/data/lock_waiter", f"lightcone://{self.proxy.address}/{self.keyspace}"]
        self.waiter = self.enterContext(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(self.waiter.kill)
        self.assertTrue(self.proxy.reached.wait(60))

    def interfere(self, method, message):
        """A rival holds the lock during the first two commits, but during no read."""
        for item in pb.BatchRequest.FromString(message).items if method == "Batch" else []:
            self.commits += item.HasField("commit")
            if self.commits <= 2 and item.HasField("commit"):
                put(self.node, self.keyspace, b"k", b"f" * 32, timeout=60)
            elif self.commits <= 2:
                self.node.data_service.Commit(pb.CommitRequest(keyspace=self.keyspace, mutations=[{"delete": {"key": b"k"}}]), timeout=60)
        if method == "Acquire":
            self.acquires.append(pb.AcquireRequest.FromString(message))
        return method == "Acquire"

    def result(self):
        self.assertEqual(self.waiter.wait(60), 0)
        status, token, session = self.waiter.stdout.read().split()[-3:]
        return status, int(token), int(session)

    # Regression: a session read under the lock could miss the writes of the previous owner.
    def test_the_lock_is_part_of_the_session(self):
        self.proxy.release()
        status, token, session = self.result()
        self.assertEqual(status, "OK")
        self.assertGreaterEqual(session, token)
        self.assertNotEqual(self.acquires[0].hlc, 0)

    def test_the_callback_runs_and_can_cancel_the_wait(self):
        self.assertEqual([self.waiter.stdout.readline() for _ in range(2)], ["waiting\n"] * 2)
        self.waiter.stdin.close()
        self.assertEqual(self.result()[0], "CANCELLED")
        self.node.data_service.Acquire(self.acquires[0], timeout=60)  # The request arrives late.
        self.assertEqual(self.rows(), {})
