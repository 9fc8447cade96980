# SPDX-License-Identifier: Apache-2.0
"""Runners share the jobs, and take over from each other."""
import fcntl
import os
import select
import shutil
import signal
import time

import s3_mock
from cluster import Cluster, wait
from ports import free_ports
from runner_case import JobCase, children, is_alive

NAMES = ("backup", "ledger", "mail", "feed")


class RunnersTest(JobCase):
    def setUp(self):
        super().setUp()
        self.bucket = bucket = self.enterContext(s3_mock.serve())
        (self.folder / "s3.conf").write_text("".join(f"{name}={value}\n" for name, value in bucket.settings().items()))
        self.s3, self.orders = f"s3://{s3_mock.NAME}", set()

    def create_all(self):
        self.cli(f"job create backup backup --all --to {self.s3}/backups --s3-config s3.conf --interval 1s --keep 30d")
        self.cli(f"job create ledger ledger --keyspace shop --to {self.s3}/ledger --s3-config s3.conf --signing-key shop.key --interval 1s")
        self.cli(f"job create outbox mail --keyspace shop --topic mail --to {self.receiver.url}/mail --secret-file hook.secret")
        self.create_feed("--prefix order/")

    def order(self):
        key = f"order/{len(self.orders)}"
        self.cli("txn run shop -", stdin=f"put {key} paid\nemit mail {key} {key}\n")
        self.orders.add(key)

    def owners(self):
        return {name: it["runner"] and int(it["runner"].rsplit("/")[1]) for name, it in self.jobs().items()}

    def check_takeover(self, fail, recover=lambda runner, commands: None):
        first = self.runner()
        self.create_all()
        self.order()
        self.catch_up(*NAMES)
        second, commands = self.runner(), children(first.pid)
        self.assertEqual(len(commands), 4)
        self.order()
        fail(first.pid, commands)
        self.order()
        wait(lambda: set(self.owners().values()) == {second.pid}, 120, "the takeover")
        self.catch_up(*NAMES)
        recover(first.pid, commands)
        wait(lambda: not any(map(is_alive, commands)), 60, "the end of the former commands")
        self.order()
        self.catch_up(*NAMES)
        self.assertEqual({it["state"] for it in self.jobs().values()}, {"running"})
        self.assertEqual((self.keys(), {it.decode() for it in self.receiver.bodies("/mail")}), (self.orders, self.orders))
        config = f"--s3-config {self.folder}/s3.conf"
        self.assertEqual(self.json(f"ledger verify {self.s3}/ledger --public-key {self.folder}/shop.pub --live shop {config}")["gaps"], [])
        self.assertEqual([it["keyspace"] for it in self.json(f"backup list {self.s3}/backups {config}")["backups"]], ["shop"])
        self.cli(f"backup restore {self.s3}/backups --keyspace shop --until latest --into copy {config}")
        self.assertEqual(self.cli("kv export copy"), self.cli("kv export shop"))
        for name in NAMES:
            self.cli(f"job delete {name}")
        self.assertEqual((self.json("pin list shop")["pins"], children(second.pid)), ([], []))
        self.assertNotIn("continuous", self.cli("backup status"))

    def test_a_killed_runner_is_replaced(self):
        self.check_takeover(lambda runner, commands: os.kill(runner, signal.SIGKILL))

    def test_a_frozen_runner_is_replaced(self):
        self.check_takeover(lambda runner, commands: os.kill(runner, signal.SIGSTOP))

    def test_a_frozen_machine_is_replaced(self):
        self.check_takeover(lambda runner, commands: [os.kill(it, signal.SIGSTOP) for it in (runner, *commands)],
                            lambda runner, commands: [os.kill(it, signal.SIGCONT) for it in (*commands, runner)])

    def test_a_command_that_dies_or_stops_is_restarted(self):
        runner = self.runner()
        self.create_feed("--prefix order/")
        for number in (signal.SIGKILL, signal.SIGSTOP):
            self.catch_up("feed")
            os.kill(*children(runner.pid), number)
            self.order()
        self.catch_up("feed")
        self.assertEqual(self.keys(), self.orders)

    def test_a_sender_that_hangs_is_restarted(self):
        """Its write blocks on a full pipe, while another thread keeps reporting its position."""
        path = self.folder / "mail"
        self.cli(f"job create outbox mail --keyspace shop --topic mail --to {path}")
        self.runner("--hang-timeout", "5s")
        self.catch_up("mail")
        path.unlink()
        os.mkfifo(path)
        pipe = self.enterContext(open(path, "r+b", buffering=0))
        self.cli("txn run shop -", stdin=f"emit mail key {'x' * 200000}\n")
        self.assertTrue(select.select([pipe], [], [], 60)[0])
        path.unlink()
        wait(lambda: path.exists() and path.stat().st_size > 200000, 120, "the message")

    def test_a_backup_with_one_hung_keyspace_is_restarted(self):
        self.runner("--hang-timeout", "2s")
        self.cli(f"job create backup backup --all --to {self.folder}/saved --interval 1s")
        self.catch_up("backup")
        self.catch_up("backup")
        self.cli("job pause backup")
        segment = max(self.folder.glob("saved/log-*/*.log"))
        aside = segment.rename(self.folder / "aside")
        os.mkfifo(segment)
        self.cli("job resume backup")
        wait(lambda: "unresponsive" in str(self.jobs()["backup"]["problem"]), 60, "the restart")
        aside.rename(segment)
        self.catch_up("backup")

    def test_slow_work_and_outages_are_not_hangs(self):
        self.cli("txn run shop -", stdin="".join(f"put {number} {'x' * 1000}\n" for number in range(100)))
        self.order()
        self.cli(f"job create backup backup --keyspace shop --to {self.folder}/saved --rate 4KB")
        self.cli(f"job create ledger ledger --keyspace shop --to {self.folder}/ledger --signing-key shop.key")
        down = f"--keyspace shop --to http://127.0.0.1:{free_ports(1)[0]}/down --secret-file hook.secret"
        self.cli(f"job create outbox mail --topic mail {down}")
        self.cli(f"job create feed feed {down}")
        runner = self.runner("--hang-timeout", "10s")
        wait(lambda: len(children(runner.pid)) == 4, 60, "the commands")
        commands = children(runner.pid)
        self.catch_up("backup")
        self.assertEqual(children(runner.pid), commands)

    def test_waiting_for_a_thread_that_retries_is_not_a_hang(self):
        """No log may pass a change of the catalog that is not saved."""
        def refuse(request):
            if request.method == "PUT" and "catalog." in request.key:
                refused.append(request)
                raise s3_mock.Refusal(503, "SlowDown")

        runner, refused = self.runner("--hang-timeout", "10s"), []
        self.cli(f"job create backup backup --all --to {self.s3}/backups --s3-config s3.conf --interval 1s")
        self.catch_up("backup")
        commands, self.bucket.before = children(runner.pid), refuse
        self.cli("keyspace create other")
        wait(lambda: len(refused) >= 9, 120, "retries")
        self.assertEqual(children(runner.pid), commands)

    def test_slow_responses_are_not_hangs(self):
        def delay(request):
            if request.method == "PUT" and not delayed:
                delayed.append(request)
                time.sleep(9)

        delayed, self.bucket.before = [], delay
        runner = self.runner("--hang-timeout", "5s")
        self.cli(f"job create backup backup --keyspace shop --to {self.s3}/backups --s3-config s3.conf --interval 1s")
        wait(lambda: delayed, 60, "the upload")
        commands = children(runner.pid)
        self.catch_up("backup")
        self.assertEqual(children(runner.pid), commands)

    def test_a_slow_receiver_is_not_a_hang(self):
        def delay(*_):
            if not commands:
                commands.extend(children(runner.pid))
                time.sleep(8)
            return True

        commands, self.receiver.verify_request = [], delay
        runner = self.runner("--hang-timeout", "5s")
        self.create_feed()
        self.catch_up("feed")
        self.assertEqual(children(runner.pid), commands)

    def test_waiting_for_the_lock_of_a_ledger_is_not_a_hang(self):
        """A long `ledger erase` holds it."""
        runner = self.runner("--hang-timeout", "5s")
        self.cli(f"job create ledger ledger --keyspace shop --to {self.folder}/ledger --signing-key shop.key --interval 1s")
        self.catch_up("ledger")
        commands = children(runner.pid)
        with open(self.folder / "ledger/lock", "r+b") as lock:
            for waiter_then_writer in (2, 1):
                fcntl.lockf(lock, fcntl.LOCK_EX, 1, waiter_then_writer)
            time.sleep(9)
        self.catch_up("ledger")
        self.assertEqual(children(runner.pid), commands)

    def test_a_job_leaves_a_runner_that_lacks_its_secret(self):
        self.runner(secrets=self.folder / "missing")
        self.create_feed()
        self.reaches("feed", "failing")
        second = self.runner()
        self.catch_up("feed")
        self.assertEqual(self.owners(), {"feed": second.pid})

    def test_a_reset_of_all_nodes_ends_a_feed(self):
        def restart(change_files):
            self.node.kill()
            os.kill(*children(runner.pid), signal.SIGKILL)  # as the loss of its lock would
            change_files(self.node.data, self.folder / "copy")
            self.node.start()
            self.cluster.wait_until_whole(120)

        runner = self.runner()
        self.create_feed()
        self.catch_up("feed")
        restart(shutil.copytree)
        self.catch_up("feed")
        restart(lambda data, copy: (shutil.rmtree(data), shutil.move(copy, data)))
        self.assertEqual(runner.wait(120), 1)
        self.runner()
        wait(lambda: "all nodes were reset" in str(self.jobs()["feed"]["problem"]), 120, "the end of the feed")

    def test_a_runner_takes_only_jobs_whose_data_may_be_in_its_region(self):
        def takes(runner, *names):
            wait(lambda: {name for name, pid in self.owners().items() if pid == runner.pid} == set(names), 90, f"the jobs {names}")

        self.cluster = self.enterContext(Cluster(3)).found()
        self.node = self.cluster.nodes[0]
        for name, regions in ("shop", "any"), ("wide", "region1,region2,region3"), ("first", "region1"), ("second", "region2"):
            self.cli(f"keyspace create {name} --regions {regions} --replicas 1")
            self.cli(f"job create feed {name} --keyspace {name} --to {self.folder}/{name}")
        backup = f"job create backup all --replace --all --to {self.folder}/saved"
        self.cli(backup)
        unplaced = self.runner()
        takes(unplaced, "shop", "wide")
        placed = self.runner("--region", "region2")
        takes(placed, "second")
        self.catch_up("shop", "wide", "second")
        for report in self.cli("job list"), str(self.json("cluster status")["findings"]):
            self.assertRegex(report, "first.*may be only in region1: start `job run --region")
            self.assertRegex(report, "all.*no region may hold all keyspaces")
        self.assertFalse((self.folder / "first").exists() or (self.folder / "saved").exists())
        self.cli("keyspace alter first --read-regions region2")
        self.cli("keyspace alter shop --regions region2")
        takes(placed, "shop", "first", "second", "all")
        self.cli("keyspace alter second --regions region3")
        takes(placed, "shop", "first")
        self.cli(f"{backup} --any-region")
        self.catch_up("all")
        takes(self.runner("--region", "any"), "second")

    def test_the_job_of_a_home_runs_at_any_home_and_moves_with_a_restore(self):
        self.cluster = self.enterContext(Cluster(3)).found()
        self.node = self.cluster.nodes[0]
        self.cli("keyspace create carts --everywhere --homes region1,region2")
        self.cli(f"job create backup backup --keyspace carts@region2 --to {self.folder}/saved --interval 1s")
        self.assertIn("only in region1,region2:", self.reaches("backup", "waiting")["problem"])
        self.runner("--region", "region1")
        self.catch_up("backup", keyspace="carts@region2")
        self.cli("keyspace alter carts --name baskets")
        self.cli(f"backup create baskets@region1 --to {self.folder}/once")
        self.cli(f"backup restore {self.folder}/once --into baskets --replace")
        self.catch_up("backup", keyspace="baskets@region2")
        self.assertEqual(self.jobs()["backup"]["keyspace"], "baskets@region2")

    def test_only_force_ends_the_feed_of_a_home(self):
        self.cluster = self.enterContext(Cluster(3)).found()
        self.node = self.cluster.nodes[0]
        self.cli("keyspace create carts --everywhere")
        self.cli(f"backup create carts@region1 --to {self.folder}/once")
        self.cli(f"job create feed feed --keyspace carts@region2 --to {self.folder}/feed")
        restore = f"backup restore {self.folder}/once --into carts --replace"
        for line in "keyspace delete carts", "keyspace alter carts --homes region1,region3", restore:
            self.assertRegex(self.cli(line, 1), "would end (a )?feed")
        self.cli("kv put carts@region2 key 1")
        self.cli("keyspace alter carts --homes region1,region2")
        self.cli(f"{restore} --force")

    def test_a_lost_shard_neither_hides_a_feed_job_nor_keeps_it(self):
        self.cluster = self.enterContext(Cluster(3)).found()
        self.node = self.cluster.nodes[0]
        self.cli("keyspace create shop --regions region3 --replicas 1")
        self.create_feed()
        self.cluster.nodes[2].kill()
        wait(lambda: self.json("cluster status")["shard_leaderless_count"] == 1, 60, "the loss")
        self.assertIn("would end feed feed,", self.cli("keyspace delete shop", 1))
        self.cli("job delete feed --force --timeout 3s")
        self.cli("keyspace delete shop")

    def test_runners_share_the_jobs(self):
        runners = {self.runner().pid for _ in range(2)}
        for number in range(6):
            self.create_feed(name=f"feed{number}")
        wait(lambda: set(self.owners().values()) == runners, 90, "work for both")

    def test_a_cluster_backup_restores_the_jobs_paused(self):
        def fields():
            return {name: {field: it.get(field) for field in ("kind", "keyspace", "destination", "keep_ms", "start", "secret_file")}
                    for name, it in self.jobs().items()}

        runner = self.runner()
        self.create_all()
        self.catch_up(*NAMES)
        runner.terminate()
        self.assertEqual(runner.wait(60), 0)
        self.cli(f"backup create --all --to {self.folder}/once")
        saved = fields()
        for source in (f"{self.folder}/once", f"{self.s3}/backups --until latest --s3-config {self.folder}/s3.conf"):
            self.node = self.enterContext(Cluster(1)).found().nodes[0]
            self.cli(f"backup restore --all {source}")
            self.assertEqual(fields(), saved)
            self.assertEqual({it["state"] for it in self.jobs().values()}, {"paused"})
            if "lightcone-jobs" in self.cli("keyspace list"):  # for the ledger's checkpoint, without any lock or status
                self.assertEqual([self.cli(f"kv count lightcone-jobs {it}") for it in ("", "--prefix ledger/")], ["1\n"] * 2)
