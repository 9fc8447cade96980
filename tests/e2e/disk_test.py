# SPDX-License-Identifier: Apache-2.0
"""Disks that are slow, that hang, and that fill up, under real processes.

A slow disk is made by a library that is preloaded into a node and holds up its syncs; a full one is a
small tmpfs, which only root can mount: without root that test is skipped, and says so.
"""
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import unittest

import grpc

from cluster import Cluster, cli, get, put, put_request, serves, table_megabytes, wait
from load import Load
from slow_sync import slow_sync_library
from stubs import generated_id, pb

STOP_EXIT_STATUS = 70
# Shorter than the defaults, so that the test is; the watchdog's unit test has the others.
THRESHOLDS = "disk: {slow_ms: 400, sick_ms: 1200, stop_ms: 5000, recover_ms: 2000, reserve_mb: 0}"
# A group commit can take several syncs, and a busy machine adds to each.
ONLY_SLOW = "disk: {slow_ms: 400, sick_ms: 10000, stop_ms: 30000, recover_ms: 2000, reserve_mb: 0}"


class SlowDiskTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = tempfile.TemporaryDirectory(prefix="lightcone-slow-")
        cls.library = slow_sync_library(cls.directory.name)

    @classmethod
    def tearDownClass(cls):
        cls.directory.cleanup()

    def cluster(self, thresholds=THRESHOLDS):
        made = Cluster(3, thresholds)
        for node in made.nodes:
            node.environment = {"LD_PRELOAD": self.library}
        made.__enter__()
        self.addCleanup(made.__exit__, None, None, None)
        return made.found().create("t", shards=12)

    @staticmethod
    def sync_ms(node, text):
        pathlib.Path(f"{node.data}.sync_ms").write_text(str(text), encoding="ascii")

    @staticmethod
    def states(node):
        return re.findall(r"event=node.disk.changed from=\w+ to=(\w+)", node.log_text())

    @staticmethod
    def led_by(cluster, node, witness):
        ids = {item: number for number, item in cluster.node_ids(witness).items()}
        return sum(shard.leader == ids[node] for shard in Cluster.shards("t", witness))

    def test_a_slow_disk_gives_its_leaderships_away_and_recovers(self):
        cluster = self.cluster(ONLY_SLOW)
        slow, witness = cluster.nodes[1], cluster.nodes[0]
        self.assertGreater(self.led_by(cluster, slow, witness), 0)
        with Load(cluster, "t") as load:
            load.wait_for_progress(50)
            self.sync_ms(slow, 600)
            wait(lambda: self.led_by(cluster, slow, witness) == 0, 15, "a slow node that leads nothing")
            self.assertFalse(slow.admin.NodeShow(pb.NodeShowRequest(), timeout=5).disk_healthy)
            self.assertEqual(self.states(slow)[0], "slow")
            load.wait_for_progress(50)
            self.sync_ms(slow, "")
            wait(lambda: self.states(slow)[-1] == "ok", 20, "a disk that is well again")
            load.wait_for_progress(50)
        load.check(cluster, 0)
        self.assertNotIn("sick", self.states(slow))
        self.assertTrue(slow.alive)

    # Regression: nodes whose disks were all slow kept exchanging leaderships and committed almost nothing.
    def test_disks_that_are_slow_together_keep_their_leaders_until_one_is_alone(self):
        cluster = self.cluster(ONLY_SLOW)
        last, witness = cluster.nodes[1], cluster.nodes[0]
        self.assertGreater(self.led_by(cluster, last, witness), 0)
        with Load(cluster, "t") as load:
            load.wait_for_progress(50)
            for node in cluster.nodes:
                self.sync_ms(node, 500)
            wait(lambda: all("slow" in self.states(node) for node in cluster.nodes), 15, "three slow disks")
            load.wait_for_progress(10)
            self.assertEqual([line for node in cluster.nodes for line in node.log_text().splitlines() if "reason=disk" in line], [])
            for node in (cluster.nodes[0], cluster.nodes[2]):
                self.sync_ms(node, "")
            wait(lambda: self.led_by(cluster, last, witness) == 0, 60, "a slow node that leads nothing")
            self.assertIn("reason=disk", last.log_text())
            self.sync_ms(last, "")
            load.wait_for_progress(50)
        load.check(cluster, 0)

    def test_a_sick_disk_counts_for_nobody_until_it_is_well(self):
        cluster = self.cluster()
        sick, witness = cluster.nodes[2], cluster.nodes[0]
        with Load(cluster, "t") as load:
            load.wait_for_progress(50)
            self.sync_ms(sick, 2000)
            wait(lambda: "sick" in self.states(sick), 20, "a sick disk")
            wait(lambda: self.led_by(cluster, sick, witness) == 0, 15, "a sick node that leads nothing")
            shown = sick.admin.NodeShow(pb.NodeShowRequest(), timeout=5)
            self.assertFalse(shown.disk_healthy)
            load.wait_for_progress(50)
            self.sync_ms(sick, "")
            wait(lambda: self.states(sick)[-1] == "ok", 20, "a disk that is well again")
            wait(lambda: sick.admin.NodeShow(pb.NodeShowRequest(), timeout=5).disk_healthy, 5, "a healthy disk")
        load.check(cluster, 2)

    def test_a_disk_that_hangs_stops_its_node_and_nobody_else(self):
        """The thread that writes the log hangs in the sync; the loop sees it, and ends the process."""
        cluster = self.cluster()
        node = cluster.nodes[0]
        with Load(cluster, "t") as load:
            load.wait_for_progress(50)
            self.sync_ms(node, 600000)
            begun = time.monotonic()
            wait(lambda: node.process.poll() is not None, 30, "the end of a node whose disk hangs")
            took = time.monotonic() - begun
            self.assertEqual(node.process.returncode, STOP_EXIT_STATUS)
            self.assertGreater(took, 4.5)
            self.assertRegex(node.log_text(), r"has not finished a sync for \d+ ms \(disk.stop_ms\)")
            self.assertEqual(self.states(node), ["slow", "sick", "failed"])
            load.wait_for_progress(50)
            self.sync_ms(node, "")
            node.start()
            cluster.wait_until_whole()
            load.wait_for_progress(50)
        load.check(cluster, 0)


class FullDiskTest(unittest.TestCase):
    SIZE_MB, RESERVE_MB, VALUE = 768, 240, os.urandom(1 << 18)

    def skip_loudly(self, why):
        print(f"disk_test: NOT TESTED: a full disk: {why}", file=sys.stderr)
        self.skipTest(why)

    def setUp(self):
        if os.geteuid() != 0:
            self.skip_loudly("only root can mount a small file system")
        self.mount = tempfile.mkdtemp(prefix="lightcone-full-")
        self.addCleanup(os.rmdir, self.mount)
        done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={self.SIZE_MB}m", "tmpfs", self.mount],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            self.skip_loudly(f"no tmpfs can be mounted: {done.stderr.strip()}")
        self.addCleanup(subprocess.run, ["umount", "-l", self.mount], check=False)

    def start(self, reserve_mb=RESERVE_MB):
        logs = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        before, tempfile.tempdir = tempfile.tempdir, self.mount
        self.addCleanup(setattr, tempfile, "tempdir", before)
        cluster = Cluster(3, f"  write_buffer_mb: 4\ndisk: {{reserve_mb: {reserve_mb}}}")
        for node in cluster.nodes:
            node.log = logs / node.log.name
        cluster.__enter__()
        self.addCleanup(cluster.__exit__, None, None, None)
        self.cluster = cluster.found().create("t", shards=3)

    def free_mb(self):
        fs = os.statvfs(self.mount)
        return fs.f_bavail * fs.f_frsize >> 20

    def refusal(self, key):
        try:
            put(self.cluster.nodes[0], "t", key, b"small")
        except grpc.RpcError as error:
            return error
        return None

    def fill(self, keep_mb):
        """Grows or shrinks another program's file, so that `keep_mb` stay free."""
        with open(os.path.join(self.mount, "ballast"), "ab") as file:
            file.truncate(max(0, file.tell() - (max(0, keep_mb - self.free_mb()) << 20)))
            while self.free_mb() > keep_mb:
                file.write(bytes(1 << 20))
                file.flush()

    @contextlib.contextmanager
    def no_byte_free(self):
        """Another program takes all free space, and whatever is freed later."""
        done = threading.Event()
        with tempfile.TemporaryFile(dir=self.mount, buffering=0) as file:
            def take():
                with contextlib.suppress(OSError):
                    while True:
                        file.write(bytes(1 << 20))

            def keep_taking():
                while not done.wait(0.01):
                    take()
            take()
            thread = threading.Thread(target=keep_taking)
            thread.start()
            try:
                yield
            finally:
                done.set()
                thread.join()

    def eventually(self, line, stdin=None):
        def run():
            return cli(*line.split(), address=self.cluster.addresses, check=False, stdin=stdin)
        wait(lambda: run().returncode == 0, 60, line)

    def test_a_purge_leaves_the_reserve_alone(self) -> None:
        reserve_mb = 64  # A node that was briefly full needs an eighth more, which 12 MiB must cover.
        self.start(reserve_mb)
        node = self.cluster.nodes[0]
        request = pb.NodePurgeRequest(before=max(put(node, "t", b"%d" % i, self.VALUE).timestamp for i in range(96)))

        def waits_for_space() -> bool:
            self.fill(reserve_mb + 12)
            return "free some space" in node.admin.NodePurge(request, timeout=30).waiting_for and self.refusal(b"a") is None
        wait(waits_for_space)
        os.unlink(os.path.join(self.mount, "ballast"))
        self.eventually("cluster purge --erased")

    # Regression: nodes exited when another program took the last byte.
    def test_space_can_be_freed_when_no_node_has_a_byte_left(self):
        self.start()
        nodes = self.cluster.nodes
        self.eventually("keyspace create shop --split-at m")
        payments = [(f"txn run shop - --txn-id {1:032}", "put a 1\nput z 1"), (f"kv put shop paid once --txn-id {2:032}",)]
        for payment in payments:
            self.eventually(*payment)
        self.cluster.create("old", shards=1)
        for number in range(48):
            put(nodes[0], "t", b"overwritten", self.VALUE)
            put(nodes[0], "old", b"%d" % number, self.VALUE)
        wait(lambda: all((node.data / "data/ballast").stat().st_size >= 32 << 20 for node in nodes), 60, "the ballasts")
        with self.no_byte_free():
            wait(lambda: not any(serves(node) for node in nodes), 60, "three full disks")
            for node in nodes:
                node.kill()
            for node in nodes:
                node.start()
            self.eventually("kv get shop paid")
            wait(lambda: self.refusal(b"new").code() == grpc.StatusCode.RESOURCE_EXHAUSTED, 60, "NO_SPACE")
            for payment in payments:
                self.eventually(*payment)
            self.eventually("txn run shop -", "delete a z")
            wait(lambda: all(table_megabytes(node) >= 24 for node in nodes), 60, "flushes")
            self.eventually("keyspace alter t --retention 10s")
            self.eventually("keyspace delete old")
            self.eventually("keyspace erase old")
            wait(lambda: all(table_megabytes(node) < 2 for node in nodes), 120, "garbage collection")
        self.eventually("kv put shop after 1")
        self.assertTrue(all(node.alive for node in nodes))

    # Regression: only RocksDB's own compactions dropped removed messages, and they had no space to start.
    def test_removed_messages_free_their_space_on_a_full_disk(self) -> None:
        self.start()
        nodes = self.cluster.nodes
        self.eventually("outbox topics create t mail")
        for _ in range(12):
            self.eventually("txn run t -", "".join(f"emit mail {number} {os.urandom(30_000).hex()}\n" for number in range(16)))
        wait(lambda: all((node.data / "data/ballast").stat().st_size >= 16 << 20 for node in nodes), 60, "the ballasts")
        with self.no_byte_free():
            wait(lambda: not any(serves(node) for node in nodes), 60, "three full disks")
            wait(lambda: all(table_megabytes(node) >= 10 for node in nodes), 60, "flushes")
            self.eventually("outbox topics delete t mail --force")
            wait(lambda: all(table_megabytes(node) < 2 for node in nodes), 120, "garbage collection")

    # Regression: each retry logged its payload, until the nodes could neither lead nor vote.
    def test_retries_do_not_use_up_the_log(self):
        self.start()
        nodes = self.cluster.nodes
        self.cluster.create("wide", 2, splits=[b"m"])
        retry = put_request("wide", b"a", self.VALUE, txn_id=generated_id())
        retry.mutations.extend(put_request("wide", b"z", self.VALUE).mutations)
        nodes[0].data_service.Commit(retry, timeout=30)
        wait(lambda: all((node.data / "data/ballast").exists() for node in nodes), 60, "the ballasts")
        with self.no_byte_free():
            wait(lambda: not any(serves(node) for node in nodes), 60, "three full disks")
            for node in nodes * 100:
                node.data_service.Commit(retry, timeout=30)
            self.eventually("txn run wide -", "delete a z")

    def move_to_another_disk(self, node, *stores):
        node.stop()
        for store in stores:
            (node.data / store).symlink_to(shutil.move(node.data / store, node.log.with_suffix(f".{store}.d")))
        node.start()
        self.cluster.wait_until_whole()

    def assert_deletes_leave_space_to_erase(self, full):
        node = self.cluster.nodes[0]
        self.cluster.create("old", shards=1)
        put(node, "t", b"kept", b"1")
        wait(lambda: all((item.data / "data/ballast").exists() for item in full), 60, "the ballasts")
        with self.no_byte_free():
            wait(lambda: not any(serves(item) for item in full), 60, "full disks")
            for _ in range(300):  # more than a ballast holds
                deletes = [pb.Mutation(delete=pb.Delete(key=os.urandom(1000))) for _ in range(60)]
                try:
                    node.data_service.Commit(pb.CommitRequest(keyspace="old", mutations=deletes), timeout=30)
                except grpc.RpcError as error:
                    self.assertEqual(error.code(), grpc.StatusCode.RESOURCE_EXHAUSTED, error.details())
                time.sleep(0.05)
            self.eventually("kv get t kept")
            self.eventually("keyspace delete old")
            self.eventually("keyspace erase old")
            wait(lambda: all(table_megabytes(item) < 1 for item in full), 60, "the erasure")

    # Regression: a leader with space admitted deletes until its followers could not write their logs.
    def test_deletes_do_not_use_up_the_ballast_of_followers(self):
        self.start()
        self.move_to_another_disk(self.cluster.nodes[0], "log", "data")
        self.assert_deletes_leave_space_to_erase(self.cluster.nodes[1:])

    # Regression: tombstones took the space of the flush that an erasure needs.
    def test_deletes_do_not_use_up_the_ballast_of_the_data_store(self):
        self.start()
        for node in self.cluster.nodes:
            self.move_to_another_disk(node, "log")
        self.assert_deletes_leave_space_to_erase(self.cluster.nodes)

    def test_writes_resume_after_the_logs_ran_out_of_space(self):
        self.start(reserve_mb=0)  # so there is no ballast, and commits are admitted to the last byte
        nodes = self.cluster.nodes
        put(nodes[0], "t", b"before", self.VALUE)
        with self.no_byte_free():
            def is_blocked():
                with contextlib.suppress(grpc.RpcError):
                    put(nodes[0], "t", b"filler", self.VALUE, timeout=2)
                return sum("to=sick" in node.log_text() for node in nodes) >= 2
            wait(is_blocked, 120, "logs that cannot be written")
            time.sleep(11)  # longer than disk.stop_ms
            nodes[2].stop()
            self.assertNotRegex(nodes[2].log_text(), "FATAL|ASSERT|Assertion")
        nodes[2].start()
        self.eventually("kv put t after 1")
        self.assertEqual(get(nodes[0], "t", b"before"), self.VALUE)
        self.assertTrue(all(node.alive for node in nodes))

    def test_a_full_disk_refuses_writes_and_nothing_else(self):
        # Three nodes share the disk, and each needs a reserve for its next log segment and its growing ballasts.
        reserve_mb = 3 * self.RESERVE_MB
        subprocess.run(["mount", "-o", f"remount,size={2 * reserve_mb}m", self.mount], check=True)
        self.start(reserve_mb)
        cluster, node = self.cluster, self.cluster.nodes[0]
        put(node, "t", b"before", b"1")
        self.fill(reserve_mb + 24)
        for number in range(1000):  # until the nodes themselves fill what is left
            try:
                put(node, "t", b"k%d" % (number % 16), self.VALUE)
            except grpc.RpcError as error:
                self.assertEqual(error.code(), grpc.StatusCode.RESOURCE_EXHAUSTED, error.details())
                self.assertRegex(error.details(), rf"disk of node \d(: \d+ MiB are free, and {reserve_mb} MiB \(|, .* quorum.*)disk.reserve_mb")
                break
        else:
            self.fail("nothing was refused")
        self.assertGreater(number, 3)
        wait(lambda: not serves(node), 10, "NOT_SERVING")
        self.assertTrue(serves(node, "lightcone.v1.Data.Read"))
        # Reads, deletes, leaderships and the control plane go on.
        self.assertEqual(get(node, "t", b"before"), b"1")
        self.assertEqual(get(node, "t", b"k0"), self.VALUE)
        node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=[pb.Mutation(delete=pb.Delete(key=b"k0"))]),
                                 timeout=10)
        self.assertIsNone(get(node, "t", b"k0"))
        # A full leader hands over as long as it believes that another node has space.
        wait(lambda: all(peer.disk_state == "full" for item in cluster.nodes for peer in item.admin.NodeList(pb.NodeListRequest(), timeout=10).nodes),
             30, "three full disks, known to every node")
        self.assertEqual(get(node, "t", b"before"), b"1")
        shard = Cluster.shards("t", node)[0]
        target = next(number for number in cluster.node_ids() if number != shard.leader)
        cluster.node_ids()[shard.leader].admin.ShardTransferLeader(pb.ShardTransferLeaderRequest(shard=shard.id, target_node=target), timeout=10)
        wait(lambda: Cluster.shards("t", node)[0].leader == target, 10, "the transfer")
        cluster.create("u", shards=1)
        time.sleep(5)  # and the nodes stay up
        self.assertEqual(Cluster.shards("t", node)[0].leader, target)
        self.assertTrue(all(item.alive for item in cluster.nodes))
        self.assertEqual(get(node, "t", b"before"), b"1")
        # Room again: writes come back by themselves.
        os.remove(os.path.join(self.mount, "ballast"))
        wait(lambda: self.refusal(b"after") is None, 15, "writes after there is room")
        self.assertEqual(get(cluster.nodes[2], "t", b"after"), b"small")


if __name__ == "__main__":
    unittest.main()
