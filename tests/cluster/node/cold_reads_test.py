# SPDX-License-Identifier: Apache-2.0
"""Data that is larger than the cache: threads read it, and the shard loop serves others meanwhile."""
import concurrent.futures
import contextlib
import ctypes
import os
import pathlib
import random
import unittest

import grpc

import procfs
from cluster import Cluster, get, put, wait
from scrape import series
from stubs import pb

PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_DETACH, WAIT_FOR_THREADS = 0x4206, 0x4207, 17, 0x40000000
ROWS = 3000


def key(number):
    return b"%05d" % number


def value(number):
    return random.Random(number).randbytes(8000)


class ColdTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster(1, "  write_buffer_mb: 1\nread: {threads: 1, waiting_max: 4}", http=True)
        cls.cluster = cls.enterClassContext(cluster).found().create("t", 2, 1, splits=[key(ROWS // 2)]).create("other", 1, 1)
        cls.node = cluster.nodes[0]
        for first in range(0, ROWS, 100):
            puts = [pb.Mutation(put=pb.Put(key=key(i), value=value(i))) for i in range(first, first + 100)]
            wait(lambda: cls.commits(puts), 60, "room for a commit")

    @classmethod
    def commits(cls, puts):
        with contextlib.suppress(grpc.RpcError):
            return cls.node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=puts), timeout=30)

    def metric(self, name, rank):
        return series(self.node)[f'{name}{{rank="{rank}"}}']

    def scan(self, **more):
        pages = self.node.data_service.Scan(pb.ScanRequest(keyspace="t", **more), timeout=120)
        return [(row.key, row.value) for page in pages for row in page.rows]

    @contextlib.contextmanager
    def stopped(self, name):
        """Stops that thread of the node while it waits for a job, as a disk that does not answer would."""
        task = procfs.threads(self.node.process.pid, name)[0]
        ptrace = ctypes.CDLL(None).ptrace
        wait(lambda: "\nState:\tS" in (task / "status").read_text(), 30, "an idle thread")
        if ptrace(PTRACE_SEIZE, int(task.name), None, None) != 0:
            self.skipTest("this machine lets no parent stop a thread of its child")
        try:
            ptrace(PTRACE_INTERRUPT, int(task.name), None, None)
            os.waitpid(int(task.name), WAIT_FOR_THREADS)
            yield
        finally:
            ptrace(PTRACE_DETACH, int(task.name), None, None)

    def test_every_row_is_read(self):
        before = [self.metric("read_jobs_total", rank) for rank in ("short", "long")]
        rows = [(key(i), value(i)) for i in range(ROWS)]
        self.assertTrue(self.scan() == rows)
        self.assertTrue(self.scan(reverse=True) == rows[::-1])
        self.assertTrue(self.scan(start=key(7), limit=3) == rows[7:10])
        self.assertTrue(all(get(self.node, "t", key(i)) == value(i) for i in range(0, ROWS, 7)))
        self.assertIsNone(get(self.node, "t", b"00001x"))
        self.assertGreater(self.metric("read_jobs_total", "short"), before[0])
        self.assertGreater(self.metric("read_jobs_total", "long"), before[1])

    def test_work_in_the_background_gives_way_to_the_loop(self):
        tasks = {}
        for task in pathlib.Path(f"/proc/{self.node.process.pid}/task").iterdir():
            with contextlib.suppress(OSError):  # gRPC's threads come and go
                tasks[(task / "comm").read_text().strip()] = int(task.name)
        own = os.getpriority(os.PRIO_PROCESS, 0)
        for name, more in (("shard", 0), ("rocksdb:high", 0), ("rocksdb:low", 5), ("reader", 0), ("chunk-reader", 5), ("walker", 10)):
            self.assertEqual(os.getpriority(os.PRIO_PROCESS, tasks[name]), min(19, own + more), name)
        self.assertEqual(os.sched_getscheduler(tasks["rocksdb:high"]), os.SCHED_BATCH)
        self.assertEqual(os.sched_getscheduler(tasks["reader"]), os.SCHED_OTHER)

    def test_a_scan_that_hangs_holds_up_nothing_else(self):
        with concurrent.futures.ThreadPoolExecutor() as threads:
            with self.stopped("walker"):
                scan = threads.submit(self.scan, limit=500)
                wait(lambda: self.metric("read_waiting_jobs", "long") > 0, 30, "a job that waits")
                put(self.node, "other", b"k", b"v")
                self.assertEqual([get(self.node, "t", key(i)) for i in (5, 2005)], [value(5), value(2005)])
                self.assertFalse(scan.done())
            self.assertEqual(len(scan.result()), 500)

    def test_too_many_reads_that_wait_are_refused(self):
        put(self.node, "other", b"k", b"v")
        many = pb.ReadRequest(keyspace="t", keys=[key(i) for i in range(40)])  # more than the loop reads itself
        with self.stopped("reader"):
            calls = [self.node.data_service.Read.future(many, timeout=60) for _ in range(5)]
            wait(lambda: any(call.done() for call in calls), 30, "a refusal")
            self.assertIn("read.waiting_max", next(call for call in calls if call.done()).details())
            put(self.node, "other", b"k", b"w")
        self.assertEqual([row.value for row in next(call for call in calls if call.code() == grpc.StatusCode.OK).result().rows],
                         [value(i) for i in range(40)])
        self.assertGreater(self.metric("read_refused_total", "short"), 0)

    def test_a_node_stops_in_the_middle_of_scans(self):
        scans = [self.node.data_service.Scan(pb.ScanRequest(keyspace="t"), timeout=60) for _ in range(3)]
        for scan in scans:
            next(scan)
        self.assertEqual(self.node.stop(), 0)
        self.node.start()
        self.cluster.wait_until_whole()
        self.assertEqual(get(self.node, "t", key(1)), value(1))


if __name__ == "__main__":
    unittest.main()
