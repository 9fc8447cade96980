# SPDX-License-Identifier: Apache-2.0
"""A call that takes long gives one line, which says what it waited for, also when its leader is another node."""
import concurrent.futures
import os
import pathlib
import queue
import signal
import tempfile
import time
import unittest

import grpc

from cluster import Cluster, put, put_request, transfer, wait
from log_lines import line, lines
from slow_sync import slow_sync_library
from stubs import generated_id, pb

SLOW_MS, HELD_S = 300, 1.0
# The disks of these tests are slow on purpose, and their leaders are to stay.
SETTINGS = f"log: {{slow_ms: {SLOW_MS}}}\ndisk: {{slow_ms: 20000, sick_ms: 30000, stop_ms: 60000}}"


def writes(*keys):
    return [pb.Mutation(put=pb.Put(key=key, value=b"v")) for key in keys]


class SlowTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        library = slow_sync_library(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.cluster = Cluster(3, SETTINGS)
        for node in cls.cluster.nodes:
            node.environment = {"LD_PRELOAD": library}
        cls.enterClassContext(cls.cluster).found().create("t", shards=3, splits=[b"0", b"m"])
        cls.nodes = cls.cluster.node_ids()
        cls.first, cls.left, cls.right = (shard.id for shard in cls.cluster.shards("t", cls.nodes[1]))

    def setUp(self):
        transfer(self.cluster, self.first, 3)
        transfer(self.cluster, self.left, 2)
        transfer(self.cluster, self.right, 1)
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(16))
        self.started = []

    def start(self, gateway, method, call):
        """Starts call(stub, options) under a trace of its own."""
        trace = os.urandom(16).hex()
        options = {"timeout": 60, "metadata": [("traceparent", f"00-{trace}-{'1' * 16}-01")]}
        self.started.append((self.nodes[gateway], method, trace, self.pool.submit(call, self.nodes[gateway].data_service, options)))

    def commit(self, gateway, *keys):
        self.start(gateway, "Commit", lambda data, options: data.Commit(pb.CommitRequest(keyspace="t", mutations=writes(*keys)), **options))

    def expect(self, waited, **fields):
        """Each call that was started has one line, with that cause and these fields, and its times add up."""
        for node, method, trace, future in self.started:
            future.result()
            line(node, "rpc.slow", trace=trace, method=method)
            found, = lines(node, "rpc.slow", trace=trace, method=method)
            wanted = {"keyspace": "t", "waited": waited, "status": "OK", **{name: str(value) for name, value in fields.items()}}
            self.assertLessEqual(wanted.items(), found.items(), found)
            self.assertGreaterEqual(int(found["attempts"]), 1)
            self.assertAlmostEqual(sum(int(value) for name, value in found.items() if name.endswith("_ms")), int(found["ms"]), delta=10)
        self.started = []

    def hold_up(self, *numbers):
        """Stops the syncs of these nodes; returns what lets them go on."""
        controls = [pathlib.Path(f"{self.nodes[number].data}.sync_ms") for number in numbers]
        for control in controls:
            control.write_text("15000")
            self.addCleanup(control.write_text, "")
        return lambda: [control.write_text("") for control in controls]

    def lock(self, key):
        """Returns the id of a transaction that holds the key, and what ends it."""
        requests, holder = queue.SimpleQueue(), generated_id()
        self.addCleanup(requests.put, None)
        requests.put(pb.TransactRequest(begin=pb.TransactBegin(keyspace="t", txn_id=holder)))
        requests.put(pb.TransactRequest(get=pb.TransactGet(keys=[key], for_update=True)))
        answers = self.nodes[3].data_service.Transact(iter(requests.get, None), timeout=60)
        self.assertTrue(next(answers).HasField("begun") and next(answers).HasField("rows"))
        return holder.hex(), lambda: (requests.put(None), list(answers))

    def test_a_lock_and_its_holder(self):
        holder, release = self.lock(b"x")
        item = pb.BatchItem(commit=put_request("t", b"x", b"v", txn_id=generated_id()))
        talk = [pb.TransactRequest(begin=pb.TransactBegin(keyspace="t")), pb.TransactRequest(get=pb.TransactGet(keys=[b"x"], for_update=True))]
        for gateway in (1, 2):
            self.commit(gateway, b"x")
            self.start(gateway, "Batch.Commit", lambda data, options: list(data.Batch(iter([pb.BatchRequest(items=[item])]), **options)))
        time.sleep(HELD_S)
        release()
        self.expect("lock", holder=holder, shard=self.right, asked=1)
        holder, release = self.lock(b"x")
        self.start(2, "Transact.Get", lambda data, options: list(data.Transact(iter(talk), **options)))
        time.sleep(HELD_S)
        release()
        self.expect("lock", holder=holder, shard=self.right, asked=1)

    def test_the_disk_of_the_leader(self):
        release = self.hold_up(1)
        talk = [pb.TransactRequest(begin=pb.TransactBegin(keyspace="t")), pb.TransactRequest(write=pb.TransactWrite(mutations=writes(b"t"))),
                pb.TransactRequest(commit=pb.TransactCommit())]
        for gateway in (1, 3):
            self.commit(gateway, b"x%d" % gateway)
            self.commit(gateway, b"a%d" % gateway, b"y%d" % gateway)  # the other shard has answered long before
        self.start(2, "Transact.Commit", lambda data, options: list(data.Transact(iter(talk), **options)))
        time.sleep(HELD_S)
        release()
        self.expect("disk", shard=self.right)

    def test_replication_and_the_reads_behind_it(self):
        release = self.hold_up(2, 3)
        for gateway in (1, 3):
            self.commit(gateway, b"x%d" % gateway)
        time.sleep(HELD_S)
        release()
        self.expect("replication", shard=self.right)
        txn_id = generated_id()
        release = self.hold_up(2)  # the transaction is prepared on the right, and waits on the left
        commit = self.nodes[1].data_service.Commit.future(pb.CommitRequest(keyspace="t", txn_id=txn_id, mutations=writes(b"a", b"z")), timeout=60)
        wait(lambda: self.is_locked(b"z"), what="a prepared transaction")
        self.start(3, "Read", lambda data, options: data.Read(pb.ReadRequest(keyspace="t", keys=[b"z"]), **options))
        self.start(3, "Count", lambda data, options: data.Count(pb.CountRequest(keyspace="t", start=b"y"), **options))
        self.start(3, "Scan", lambda data, options: list(data.Scan(pb.ScanRequest(keyspace="t", start=b"y"), **options)))
        time.sleep(HELD_S)
        release()
        commit.result()
        self.expect("lock", holder=txn_id.hex(), shard=self.right)

    def is_locked(self, key):
        try:
            self.nodes[1].data_service.Read(pb.ReadRequest(keyspace="t", keys=[key]), timeout=0.2)
            return False
        except grpc.RpcError:
            return True

    def test_a_leader_that_is_frozen(self):
        put(self.nodes[3], "t", b"x", b"v")
        self.nodes[1].pause()
        self.addCleanup(self.nodes[1].resume)
        self.commit(3, b"x")
        self.expect("leader", shard=self.right)

    def test_sighup_reads_the_threshold_again(self):
        node = self.nodes[1]
        text = node.config.read_text()
        for slow_ms, count in ((0, 0), (3600000, 0), (SLOW_MS, 1)):
            reloads, txn_id = len(lines(node, "daemon.reloaded")), generated_id()
            node.config.write_text(text.replace(f"slow_ms: {SLOW_MS}}}", f"slow_ms: {slow_ms}}}"))
            node.process.send_signal(signal.SIGHUP)
            wait(lambda: len(lines(node, "daemon.reloaded")) > reloads)
            release = self.hold_up(1)
            commit = self.pool.submit(put, node, "t", b"x", b"v", timeout=60, txn_id=txn_id)
            time.sleep(HELD_S)
            release()
            commit.result()
            self.assertEqual(len(lines(node, "rpc.slow", txn=txn_id.hex())), count)


if __name__ == "__main__":
    unittest.main()
