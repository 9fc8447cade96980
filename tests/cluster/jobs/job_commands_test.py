# SPDX-License-Identifier: Apache-2.0
"""`lightcone job`, and what the cluster says about jobs."""
import os
import pathlib
import shutil
import signal
import subprocess
import time

import grpc
from cluster import LIGHTCONE, Cluster, wait
from kafka_mock import Kafka
from runner_case import JobCase, children, is_alive
from scrape import series
from stubs import pb, restore_id


class CommandsTest(JobCase):
    def findings(self):
        return {(it["severity"], it["text"]) for it in self.json("cluster status")["findings"] if it["check"] == "jobs"}

    def test_a_wrong_field_is_refused_at_creation(self):
        hook = "--keyspace shop --to https://example.com/a --secret-file s"
        for line, code, cause in (
                ("cron a --all --to /a", 2, "KIND must be"),
                ("backup a --to /a", 2, "either --keyspace or"),
                ("ledger a --all --to /a --signing-key k", 2, "specify the keyspace"),
                ("backup a --all", 2, "specify a destination"),
                ("backup a --all --to backups", 2, "absolute path"),
                ("backup a --all --to https://example.com", 2, "s3://BUCKET"),
                ("backup a --all --to /a --s3-config s3.conf", 2, "with this destination"),
                ("backup a --all --to /a --key-file /etc/key", 2, "not a path"),
                ("backup a --all --to /a --key-file ..", 2, "not a path"),
                ("backup a --all --to /a --interval 1h", 2, "from 1s to 2m"),
                ("backup a --all --to /a --keep 1s", 2, "--keep must be"),
                ("backup a --all --to /a --keep 84m", 2, "months or minutes"),
                ("backup a --all --to /a --prefix p", 2, "does not apply to backup jobs"),
                ("backup a --all --to /a --literal", 2, "--literal does not apply"),
                ("backup a --all --to /a --tuples", 2, "--tuples does not apply"),
                ("ledger a --keyspace shop --to /a --signing-key k --tuples", 2, "--tuples does not apply"),
                ("ledger a --keyspace shop --to /a", 2, "needs --signing-key"),
                (f"outbox a {hook}", 2, "needs --topic"),
                ("feed a --keyspace shop --to https://example.com/a", 2, "needs --secret-file"),
                ("feed a --keyspace shop --to https://ada:pw@example.com/a --secret-file s", 2, "holds no secrets"),
                ("feed a --keyspace shop --to https://example.com/a?token=1 --secret-file s", 2, "holds no secrets"),
                ("feed a --keyspace shop --to kafka://broker:9092", 2, "kafka://BROKERS/TOPIC"),
                (f"feed a {hook} --keep 1d", 2, "does not apply to feed jobs"),
                (f"feed a {hook} --ca-file=", 2, "must not be empty"),
                ("feed a --keyspace shop --to http://example.com/a --secret-file s --ca-file ca", 2, "requires an https"),
                (f"feed a {hook} --skip abc", 2, "event IDs"),
                (f"outbox a {hook} --topic mail --skip 0123456789abcdef", 2, "does not apply to outbox jobs"),
                ("feed a --keyspace shop --to /a --header-file h", 2, "with this destination"),
                (f"outbox a {hook} --topic post", 1, "post"),
                ("backup a --keyspace ship --to /a", 1, "ship"),
                ("backup A --all --to /a", 1, "a-z"),
                (f"backup a --all --to /{'a' * 2048}", 1, "at most 2048 bytes")):
            with self.subTest(line[:80]):
                self.assertIn(cause, self.cli(f"job create {line}", code))
        for change in (dict(action=pb.JOB_ACTION_CREATE), dict(action=9), dict(spec=pb.JobSpec(kind=pb.JOB_KIND_BACKUP, destination="/a")),
                       dict(action=pb.JOB_ACTION_CREATE, spec=pb.JobSpec(kind=pb.JOB_KIND_BACKUP, destination="/a", key_file="../key"))):
            with self.subTest(change), self.assertRaises(grpc.RpcError) as refusal:
                self.node.admin.JobChange(pb.JobChangeRequest(name="a", **change), timeout=30)
            self.assertEqual(refusal.exception.code(), grpc.StatusCode.INVALID_ARGUMENT)
        self.assertEqual(self.jobs(), {})
        self.assertIn('there is no job "a"', self.cli("job pause a", 1))

    def test_a_feed_keeps_its_position_until_it_is_deleted(self):
        self.cli("kv put shop order/1 a")
        self.create_feed("--scan --prefix order/")
        self.assertIn("already exists", self.cli("job create backup feed --all --to /a", 1))
        self.assertEqual(len(self.json("pin list shop")["pins"]), 1)
        self.cli("kv put shop order/2 b")
        runner = self.runner()
        self.catch_up("feed")
        self.assertEqual([(it["kind"], it["key"]) for it in self.receiver.events("/feed") if "key" in it], [("row", "order/1"), ("put", "order/2")])
        self.cli("job pause feed")
        self.assertEqual(children(runner.pid), [])
        self.cli("kv put shop order/3 c")
        replace = f"job create feed feed --replace --keyspace shop --to {self.receiver.url}/new --secret-file hook.secret --scan"
        self.assertIn("a job keeps its", self.cli(replace, 1))
        self.cli(f"{replace} --prefix order/")
        self.assertRegex(self.cli("job show feed"), r"feed send --webhook=\S+/new .* shop feed\nstate +paused")
        self.cli("job resume feed")
        self.catch_up("feed")
        self.assertEqual(self.keys("/new"), {"order/3"})
        self.cli(f"{replace} --prefix order/ --old")
        wait(lambda: children(runner.pid, "--full", "--", "--old"), 60, "the new options")
        self.cli("job delete feed")
        self.assertEqual((self.jobs(), self.json("pin list shop")["pins"], self.cli("kv count lightcone-jobs")), ({}, [], "0\n"))
        runner.terminate()
        self.assertEqual(runner.wait(60), 0)

    def send_by_hand(self, key):
        """Runs the feed `feed` as a command until it has delivered the key."""
        words = f"feed send shop feed --after now --webhook {self.receiver.url}/feed --secret-file {self.folder}/hook.secret".split()
        with subprocess.Popen([LIGHTCONE, "--address", self.node.rpc, *words], env={**os.environ, "no_proxy": "*"}) as sender:
            try:
                wait(lambda: self.receiver.events("/feed"), 60, "the start")
                now = int(self.json(f"kv put shop {key} 1")["timestamp"])
                wait(lambda: any(it["kind"] == "resolved" and int(it["timestamp"]) >= now for it in self.receiver.events("/feed")), 60, key)
            finally:
                sender.terminate()

    def test_a_feed_job_continues_the_command_of_its_name(self):
        self.send_by_hand("before")
        self.cli("kv put shop between 1")
        (pin,) = self.json("pin list shop")["pins"]
        self.assertIn("not delivered yet", self.cli(f"pin release shop {pin['id']}", 1))
        create = f"job create feed feed --keyspace shop --to {self.receiver.url}/job --secret-file hook.secret"
        self.assertIn("omit --scan", self.cli(f"{create} --scan", 1))
        self.cli(create)
        self.cli("keyspace create other")
        self.assertIn("position is in keyspace shop", self.cli(f"{create} --replace --keyspace other", 1))
        self.assertIn("not delivered yet", self.cli("job delete feed", 1))
        self.runner()
        self.catch_up("feed")
        self.assertEqual((self.keys("/job"), len(self.json("pin list shop")["pins"])), ({"between", "marker"}, 1))
        self.cli("kv put shop last 1")
        self.cli("job delete feed")
        self.assertIn("last", self.keys("/job"))

    def test_a_feed_keeps_its_position_through_the_upgrade(self):
        self.start_at_version_13()
        self.send_by_hand("before")
        self.assertIn("cluster upgrade", self.cli(f"job create feed feed --keyspace shop --to {self.folder}/feed", 1))
        self.create_feed(name="old")
        self.cli("kv put shop missed 1")
        self.upgrade()
        self.create_feed("--replace --old", "old")
        twin = f"job-{self.jobs()['old']['id']}"
        self.create_feed(name=twin)
        self.runner()
        self.catch_up("old", twin)
        self.assertEqual((self.keys("/old"), self.keys(f"/{twin}")), ({"missed", "marker"}, {"marker"}))

    def test_deleting_a_job_abandons_changes_only_by_force(self):
        self.cli(f"job create ledger ledger --keyspace shop --to {self.folder}/ledger --signing-key shop.key")
        runner = self.runner()
        wait(lambda: int(self.jobs()["ledger"].get("position", 0)), 60, "the first seal")
        runner.terminate()
        self.assertEqual(runner.wait(60), 0)
        for name, options in ("scan", "--scan --prefix none/"), ("behind", "--prefix order/"), ("idle", "--prefix none/"):
            self.create_feed(options, name)
        self.cli("kv put shop order/1 paid")
        self.cli("job pause ledger")
        self.cli("job delete idle")
        for name, state in ("scan", "waiting"), ("behind", "waiting"), ("ledger", "paused"):
            self.assertIn("not delivered yet", self.cli(f"job delete {name}", 1))
            self.reaches(name, state)
            self.cli(f"job delete {name} --force")
        self.assertEqual((self.jobs(), self.json("pin list shop")["pins"]), ({}, []))

    def test_an_unfinished_scan_is_abandoned_only_by_force(self):
        self.cli("kv put shop row poison")
        self.receiver.refused = b"poison"
        words = f"feed send shop feed --after now --scan --webhook {self.receiver.url}/feed --secret-file {self.folder}/hook.secret".split()
        with subprocess.Popen([LIGHTCONE, "--address", self.node.rpc, *words], env={**os.environ, "no_proxy": "*"}, stderr=subprocess.PIPE) as sender:
            self.assertTrue(any(b"--skip" in line for line in sender.stderr))
            sender.terminate()
        (pin,) = self.json("pin list shop")["pins"]
        self.assertIn("rows of --scan", self.cli(f"pin release shop {pin['id']}", 1))
        self.create_feed()
        self.assertIn("rows of --scan", self.cli("job delete feed", 1))
        self.forget_job()
        self.create_feed("--scan")
        self.receiver.refused = None
        self.runner()
        self.catch_up("feed")
        self.assertEqual(self.keys(), {"row", "marker"})

    def forget_job(self):
        """Leaves the feed's position."""
        self.node.admin.JobChange(pb.JobChangeRequest(action=pb.JOB_ACTION_DELETE, name="feed", id=int(self.jobs()["feed"]["id"])), timeout=30)

    def test_an_interrupted_creation_leaves_a_working_feed(self):
        def fence(action, **more):
            request = pb.KeyspaceFenceRequest(keyspace_id=locks, restore=restore_id(staging), action=action, **more)
            return self.node.admin.KeyspaceFence(request, timeout=30)

        self.cli("keyspace create lightcone-jobs")
        self.cli("keyspace create staging")
        _, locks, staging = (it["id"] for it in self.json("keyspace list")["keyspaces"])
        run = fence(pb.FENCE_ACTION_FENCE).run  # blocks the command once it has created the job
        words = f"--timeout 5m job create feed feed --keyspace shop --to {self.receiver.url}/feed --secret-file hook.secret".split()
        with subprocess.Popen([LIGHTCONE, "--address", self.node.rpc, *words]) as creator:
            try:
                wait(self.jobs, 60, "the job")
            finally:
                creator.kill()
        self.assertEqual(creator.returncode, -signal.SIGKILL)
        fence(pb.FENCE_ACTION_FINISH, run=run)
        self.cli("kv put shop first 1")
        self.assertIn("not delivered yet", self.cli("job delete feed", 1))
        self.runner()
        self.catch_up("feed")
        self.assertEqual(self.keys(), {"first", "marker"})

    def test_a_refused_feed_job_leaves_no_position(self):
        self.assertIn("a-z", self.cli(f"job create feed Feed --keyspace shop --to {self.folder}/feed", 1))
        self.assertEqual(self.json("pin list shop")["pins"], [])

    def test_only_force_deletes_or_swaps_a_keyspace_that_has_a_feed(self):
        restore = f"backup restore {self.folder}/saved --into shop --replace --swap"
        self.cli(f"backup create shop --to {self.folder}/saved")
        self.cli("keyspace create other")
        self.create_feed()
        self.cli("kv put shop undelivered 1")
        for line in "keyspace delete shop", "keyspace alter other --name shop --replace", "keyspace alter shop --name other --replace", restore:
            self.assertIn("would end feed feed,", self.cli(line, 1))
        runner = self.runner()
        self.catch_up("feed")
        self.assertEqual(self.keys(), {"undelivered", "marker"})
        runner.terminate()
        self.assertEqual(runner.wait(60), 0)
        for number, line in enumerate((f"{restore} --resume", "keyspace alter other --name shop --replace", "keyspace delete shop")):
            self.create_feed(name=f"feed{number}")
            self.assertIn("would end feed", self.cli(line, 1))
            self.cli(f"{line} --force")

    def test_a_feed_with_pins_protects_its_keyspace_until_they_are_released(self):
        self.start_at_version_13()
        self.send_by_hand("key")
        self.assertIn("would end feed feed,", self.cli("keyspace delete shop", 1))
        self.cli(f"pin release shop {self.json('pin list shop')['pins'][0]['id']}")
        self.cli("keyspace delete shop")

    def test_a_feed_that_cannot_start_is_not_created(self):
        def fence(action, **more):
            request = pb.KeyspaceFenceRequest(keyspace_id=shop, restore=restore_id(staging), action=action, **more)
            return self.node.admin.KeyspaceFence(request, timeout=30)

        def follow(number):
            request = pb.FollowerSetRequest(keyspace_id=shop, pin=pb.Pin(id=number, follower={}), ttl_ms=600000, claim=True)
            return self.node.admin.FollowerSet.future(request, timeout=60)

        self.cli("keyspace create staging")
        shop, staging = (it["id"] for it in self.json("keyspace list")["keyspaces"])
        create = f"job create feed feed --keyspace shop --to {self.receiver.url}/feed --secret-file hook.secret"
        run = fence(pb.FENCE_ACTION_FENCE).run
        self.assertIn("being restored in place", self.cli(create, 1))
        fence(pb.FENCE_ACTION_FINISH, run=run)
        self.cli(create)
        for first in range(1, 1024, 33):
            for call in [follow(number) for number in range(first, first + 33)]:
                call.result()
        self.assertIn("the feed cannot start", self.cli(create.replace("feed feed", "feed extra"), 1))
        self.assertEqual(list(self.jobs()), ["feed"])
        self.runner()
        self.catch_up("feed")

    def test_a_job_passes_its_options_to_its_command(self):
        (self.folder / "headers").write_text("Authorization: Bearer key\n")
        self.receiver.authorization, self.receiver.refused = "Bearer key", b"poison"
        for number, value in (1, "poison"), (128, "paid"):
            self.cli(f'--tuples kv put shop ["order",{number}] {value}')
        self.cli('kv put shop --literal ["order"] text')
        options = '--scan --tuples --prefix ["order"] --header-file headers --timeout 25s'
        self.create_feed(options)
        self.create_feed('--scan --literal --prefix ["order"] --header-file headers', "text")
        runner = self.runner()
        event = self.reaches("feed", "failing")["problem"].split("--skip ")[1]
        self.create_feed(f"{options} --replace --skip {event}")
        self.catch_up("feed", "text")
        self.assertEqual([it["key_tuple"] for it in self.receiver.events("/feed") if it["kind"] == "row"], [["order", 128]])
        self.assertEqual(self.keys("/text"), {'["order"]'})
        self.assertEqual(len(children(runner.pid, "--full", "--", "feed send .*--timeout=25000ms")), 1)

    def test_a_feed_job_keeps_its_collection(self):
        self.cli('doc put shop orders 128 {"paid":true}')
        self.create_feed("--scan --collection orders")
        self.assertEqual(self.jobs()["feed"]["collection"], "orders")
        create = f"job create feed feed --keyspace shop --to {self.receiver.url}/feed --secret-file hook.secret --scan --replace"
        self.assertIn("a job keeps", self.cli(f"{create} --collection users", 1))
        self.assertIn("cannot be used with", self.cli(f"{create} --collection orders --prefix a", 2))
        self.runner()
        self.catch_up("feed")
        self.assertEqual([(it["key"], it["document"]) for it in self.receiver.events("/feed") if it["kind"] != "resolved"], [(128, {"paid": True})])
        self.cli("job pause feed")
        self.reaches("feed", "paused")
        self.cli("kv put shop unrelated 1")
        self.cli("job delete feed")

    def test_a_job_keeps_the_timeout_of_its_own_line_only(self):
        feed = f"--keyspace shop --to {self.folder}/feed"
        self.cli("--timeout 30s --tuples shell shop",
                 stdin=f"job create backup backup --all --to /a\njob create feed plain {feed}\njob create feed short {feed} --timeout 9s\n")
        self.assertEqual({name: (it.get("timeout_ms"), it.get("tuples")) for name, it in self.jobs().items()},
                         {"backup": (None, None), "plain": (None, True), "short": (9000, True)})
        self.assertIn("--timeout=9000ms", self.cli("job show short"))

    def test_newer_options_wait_for_the_cluster_version(self):
        self.start_at_version_13()
        create = f"job create feed feed --keyspace shop --to {self.receiver.url} --secret-file hook.secret"
        for option in "--tuples", "--timeout=5s", "--any-region", "--header-file=headers", "--skip=0123456789abcdef":
            self.assertIn(f"{option.split('=')[0]} requires cluster version 14", self.cli(f"{create} {option}", 1))
        self.cli("shell shop", stdin=create)

    def test_an_unusable_destination_shows_with_its_cause(self):
        (self.folder / "file").touch()
        self.cli(f"job create backup blocked --keyspace shop --to {self.folder}/file/backups --interval 1s")
        self.cli("job create backup outside --keyspace shop --to /backups")
        self.cli(f"job create ledger keyless --keyspace shop --to {self.folder}/ledger --signing-key other.key")
        self.receiver.status = 503
        self.create_feed()
        self.runner("--write-dir", self.folder)
        for name, cause in (("blocked", "Not a directory"), ("outside", "writes only below"), ("keyless", "other.key: No such"), ("feed", "503")):
            self.assertIn(cause, self.reaches(name, "failing")["problem"])
            self.assertRegex(self.cli("job list"), f"\n{name}: .*{cause}")
        self.assertTrue(any(text.startswith("job feed is failing: ") for _, text in self.findings()))
        (self.folder / "file").unlink()
        (self.folder / "file").mkdir()
        self.receiver.status = 204
        for name in ("blocked", "feed"):
            self.assertIsNone(self.reaches(name, "running")["problem"])

    def test_a_ledger_without_its_pin_never_forks(self):
        ledger = self.folder / "ledger"
        create = f"job create ledger ledger --keyspace shop --to {ledger} --signing-key shop.key --interval 1s --replace"
        self.runner()
        self.cli(create)
        self.catch_up("ledger")
        self.assertIn("signing key", self.cli("job create ledger twin --keyspace shop --to /elsewhere --signing-key shop.key", 1))
        self.cli("job pause ledger")
        ledger.rename(self.folder / "moved")
        (pin,) = self.json("pin list shop")["pins"]
        self.cli(f"pin release shop {pin['id']}")
        self.cli("job resume ledger")
        wait(lambda: "a second one would fork" in (self.jobs()["ledger"]["problem"] or ""), 60)
        self.cli("job pause ledger")
        ledger = self.folder / "moved"
        create = create.replace("/ledger ", "/moved ")
        self.cli(create)
        self.cli("job resume ledger")
        wait(lambda: "--since" in (self.jobs()["ledger"]["problem"] or ""), 60)
        shutil.copy(ledger / "checkpoint", self.folder / "published")
        self.cli(f"{create} --since published")
        self.catch_up("ledger")

    def test_a_key_keeps_its_ledger_after_the_job_is_deleted(self):
        create = f"job create ledger ledger --keyspace shop --signing-key shop.key --interval 1s --replace --to {self.folder}"
        self.runner()
        self.cli(f"{create}/first")
        self.catch_up("ledger")
        self.cli("job pause ledger")
        shutil.copytree(self.folder / "first", self.folder / "old")
        self.cli("job resume ledger")
        self.catch_up("ledger")
        self.cli("job delete ledger")
        follow = f"ledger follow shop --once --signing-key {self.folder}/shop.key --to {self.folder}"
        for place in "second", f"old --since {self.folder}/old/checkpoint":
            self.assertIn("would fork", self.cli(f"{follow}/{place}", 1))
        self.cli(f"{create}/second")
        self.assertIn("would fork", self.reaches("ledger", "failing")["problem"])
        self.assertFalse((self.folder / "second/checkpoint").exists())
        shutil.copy(self.folder / "first/checkpoint", self.folder / "published")
        self.cli(f"{create}/first --since published --accept-gap")
        self.catch_up("ledger")

    # Regression: a restored cluster did not know what the key had signed.
    def test_a_key_keeps_its_ledger_in_a_restored_cluster(self):
        self.runner()
        self.cli(f"job create ledger ledger --keyspace shop --signing-key shop.key --interval 1s --to {self.folder}/first")
        self.catch_up("ledger")
        self.cli("job delete ledger")
        self.cli(f"backup create --all --to {self.folder}/saved")
        self.node = self.enterContext(Cluster(1)).found().nodes[0]
        for option in "", "--resume":
            self.cli(f"backup restore {self.folder}/saved --all {option}")
        self.assertIn("would fork", self.cli(f"ledger follow shop --once --signing-key {self.folder}/shop.key --to {self.folder}/second", 1))

    # Regression: the backup only warned, and the restore reported success.
    def test_a_backup_without_the_checkpoints_is_incomplete(self):
        def fence(action, **more):
            request = pb.KeyspaceFenceRequest(keyspace_id=ids["lightcone-jobs"], restore=restore_id(ids["staging"]), action=action, **more)
            return source.admin.KeyspaceFence(request, timeout=30)

        def restore(folder, code):
            self.node = self.enterContext(Cluster(1)).found().nodes[0]
            said = self.cli(f"backup restore {self.folder}/{folder} --all", code)
            self.assertEqual(self.cli("kv get shop k"), "v")
            return said

        source, saved = self.node, self.folder / "saved"
        self.cli("kv put shop k v")
        self.cli("keyspace create lightcone-jobs")
        self.cli("kv put lightcone-jobs ledger/00 checkpoint")
        self.cli("keyspace create staging")
        ids = {it["name"]: it["id"] for it in self.json("keyspace list")["keyspaces"]}
        self.cli(f"backup create --all --to {saved}")
        run = fence(pb.FENCE_ACTION_FENCE).run
        self.assertIn("checkpoints of ledger jobs", self.cli(f"backup create --all --to {saved}", 4))
        self.cli(f"backup prune {saved} --keep 1")
        self.assertEqual([it["missing"] for it in self.json(f"backup list {saved}")["cluster_backups"]], [[], ["lightcone-jobs"]])
        shutil.copytree(saved, self.folder / "incomplete")

        words = f"--format json backup follow --all --interval 1s --to {self.folder}/log".split()
        for code in 4, 0:
            with subprocess.Popen([LIGHTCONE, "--address", source.rpc, *words], stdout=subprocess.PIPE, text=True) as follower:
                try:
                    self.assertTrue(any('"shop"' in line for line in follower.stdout))
                    if code == 0:
                        fence(pb.FENCE_ACTION_ABORT, run=run)
                finally:
                    follower.terminate()
                follower.communicate(timeout=90)
            self.assertEqual(follower.returncode, code)
            shutil.copytree(self.folder / "log", self.folder / f"log{code}")

        self.assertIn("could fork", restore("incomplete", 4))
        self.assertEqual(self.cli("kv get lightcone-jobs ledger/00"), "checkpoint")
        self.assertIn("could fork", restore("log4 --until latest", 4))
        restore("log0 --until latest", 0)
        self.assertEqual(self.cli("kv get lightcone-jobs ledger/00"), "checkpoint")

    def create_each_kind(self):
        self.create_feed()
        self.cli(f"job create outbox mail --keyspace shop --topic mail --to {self.receiver.url}/mail --secret-file hook.secret")
        self.cli(f"job create backup backup --keyspace shop --to {self.folder}/saved --interval 1s")
        self.cli(f"job create ledger ledger --keyspace shop --to {self.folder}/ledger --signing-key shop.key --interval 1s --accept-gap")

    def write(self, keyspace, text):
        self.cli(f"txn run {keyspace} -", stdin=f"put {text} 1\nemit mail key {text}\n")

    def create_stranger(self):
        self.cli("keyspace create shop")
        self.cli("outbox topics create shop mail")
        self.write("shop", "stranger")

    def assert_only_ours(self):
        self.write("store", "ours")
        self.catch_up(*self.jobs(), keyspace="store")
        wait(lambda: self.receiver.bodies("/mail"), 60, "the message")
        self.assertEqual((self.keys() - {"marker"}, set(self.receiver.bodies("/mail"))), ({"ours"}, {b"ours"}))
        self.assertEqual(self.json(f"ledger verify {self.folder}/ledger --public-key {self.folder}/shop.pub --live store")["gaps"], [])
        (backup,) = self.json(f"backup list {self.folder}/saved")["backups"]
        self.cli(f"backup restore {self.folder}/saved --backup {backup['id']} --until latest --into copy")
        self.assertEqual(self.cli("kv export copy"), self.cli("kv export store"))

    def test_jobs_follow_a_rename(self):
        self.create_each_kind()
        self.cli("keyspace alter shop --name store")
        self.create_stranger()
        self.assertEqual({it["keyspace"] for it in self.jobs().values()}, {"store"})
        self.runner()
        self.assert_only_ours()

    # Regression: the runner took the job again only after the nodes had reported that it had no runner.
    def test_a_job_keeps_its_runner_through_a_rename(self):
        self.create_feed()
        runner = self.runner()

        def states_during(old, new):
            self.catch_up("feed", keyspace=old)
            before, states = set(children(runner.pid)), set()
            self.cli(f"keyspace alter {old} --name {new}")
            wait(lambda: states.add(self.jobs()["feed"]["state"]) or set(children(runner.pid)) - before, 60, "the new command")
            return states
        # A node may still read the lock just between its release and its next acquisition.
        self.assertIn({"running"}, (states_during(*names) for names in (("shop", "a"), ("a", "b"), ("b", "c"))))

    def test_commands_keep_their_keyspace_while_the_runner_is_behind(self):
        self.create_each_kind()
        runner = self.runner()
        self.catch_up(*self.jobs())
        commands = [(pathlib.Path(f"/proc/{it}/cmdline").read_text().split("\0")[1:-1], pathlib.Path(f"/proc/{it}/environ").read_text().split("\0"))
                    for it in children(runner.pid)]
        runner.send_signal(signal.SIGSTOP)
        self.cli("keyspace alter shop --name store")
        self.create_stranger()
        time.sleep(3)  # a backup polls the names every second
        runner.send_signal(signal.SIGCONT)
        self.assertEqual(len(commands), 4)
        for words, variables in commands:  # as if they were starting only now
            keyspace = dict(it.split("=") for it in variables if it.startswith("LIGHTCONE_JOB_KEYSPACE="))
            late = subprocess.run([LIGHTCONE, *words], env=keyspace, capture_output=True, text=True, timeout=60, check=False)
            self.assertIn("has passed from the job's keyspace", late.stderr)
        self.assert_only_ours()

    def test_a_job_moves_on_a_swap_but_not_after_a_deletion(self):
        self.cli(f"job create outbox mail --keyspace shop --topic mail --to {self.receiver.url}/mail --secret-file hook.secret")
        self.cli(f"job create backup backup --keyspace shop --to {self.folder}/saved --interval 1s")
        runner = self.runner()
        self.catch_up("mail", "backup")
        self.cli("keyspace create next")
        self.cli("keyspace alter next --name shop --replace")
        self.write("shop", "swapped")
        self.catch_up("mail", "backup")
        self.cli(f"backup restore {self.folder}/saved --keyspace shop --until latest --into copy")
        self.assertEqual(self.cli("kv export copy"), self.cli("kv export shop"))
        self.cli("keyspace delete shop")
        self.create_stranger()
        for name in "mail", "backup":
            self.assertIn("its keyspace was deleted", self.reaches(name, "failing")["problem"])
        self.assertTrue(any("its keyspace was deleted" in text for _, text in self.findings()))
        wait(lambda: not children(runner.pid), 60, "the end of the commands")
        self.assertEqual(set(self.receiver.bodies("/mail")), {b"swapped"})
        self.cli(f"job create outbox mail --replace --keyspace shop --topic mail --to {self.receiver.url}/new --secret-file hook.secret")
        wait(lambda: b"stranger" in self.receiver.bodies("/new"), 60, "the message")

    def test_jobs_get_their_keyspace_at_the_upgrade(self):
        self.start_at_version_13()
        self.cli("outbox topics create shop mail")
        self.create_each_kind()
        self.runner()
        self.catch_up(*self.jobs())
        self.assertIn("cluster upgrade", self.cli("keyspace alter shop --name store", 1))
        self.upgrade()
        self.cli("keyspace alter shop --name store")
        self.create_stranger()
        self.assert_only_ours()

    def test_deleting_a_job_keeps_the_pin_that_another_shares(self):
        self.runner()
        (self.folder / "first").mkdir()
        (self.folder / "second").symlink_to("first")
        for name in "first", "second":
            self.cli(f"job create backup {name} --keyspace shop --to {self.folder / name} --interval 1s")
            self.assertIn(f"job {name} already has", self.cli(f"job create backup all --all --to {self.folder / name}/", 1))
            self.catch_up(name)
            self.cli(f"job pause {name}")
        self.cli(f"job create backup first --replace --all --to {self.folder}/first")
        for name, left in ("second", 1), ("first", 0):
            self.cli(f"job delete {name}")
            self.assertEqual(len(self.json("pin list shop")["pins"]), left)

    def test_a_runner_in_another_region_leaves_a_job_waiting(self):
        self.cli("keyspace create local --regions region1")
        self.cli(f"job create feed local --keyspace local --to {self.folder}/local")
        self.create_feed()
        self.runner("--region", "elsewhere")
        self.catch_up("feed")
        self.assertIn("only in region1", self.reaches("local", "waiting")["problem"])
        self.assertFalse((self.folder / "local").exists())
        self.runner("--region", "region1")
        self.catch_up("local", keyspace="local")

    def test_a_backup_stays_in_the_regions_of_a_deleted_keyspace_until_it_is_erased(self):
        self.cli("keyspace alter shop --regions region1")
        self.cli(f"job create backup all --all --to {self.folder}/all")
        self.cli(f"job create backup one --keyspace shop --to {self.folder}/one")
        self.cli(f"job create outbox mail --keyspace shop --topic mail --to {self.folder}/mail")
        self.cli("keyspace create next")
        self.cli("keyspace alter next --name shop --replace")
        self.assertEqual({name: it.get("regions") for name, it in self.jobs().items()}, {"all": "region1", "one": "region1", "mail": None})
        self.cli("keyspace erase shop")
        self.assertEqual({it.get("regions") for it in self.jobs().values()}, {None})

    def test_a_backup_reads_no_restricted_keyspace_that_its_runner_has_yet_to_see(self):
        self.cli(f"job create backup all --all --to {self.folder}/all --interval 1s")
        runner = self.runner("--region", "elsewhere")
        self.catch_up("all")
        runner.send_signal(signal.SIGSTOP)
        self.cli("keyspace create local --regions region1")
        wait(lambda: any(b'"local"' in it.read_bytes() for it in self.folder.glob("all/catalog.*/names-*")), 60, "the next poll")
        time.sleep(2)
        self.assertEqual(list(self.folder.glob("all/local-*")), [])

    def test_a_job_does_not_take_the_feed_of_a_running_command(self):
        words = f"feed send shop feed --after now --file {self.folder}/by-hand".split()
        sender = self.enterContext(subprocess.Popen([LIGHTCONE, "--address", self.node.rpc, *words], stderr=subprocess.PIPE, text=True))
        self.addCleanup(sender.kill)
        self.assertIn("Ctrl-C", sender.stderr.readline())
        self.assertIn("another sender is running", self.cli(f"job create feed feed --keyspace shop --to {self.folder}/feed", 1))
        self.assertEqual((self.jobs(), len(self.json("pin list shop")["pins"])), ({}, 1))
        sender.kill()
        self.create_feed()

    def test_a_jobs_problem_shows_no_key(self):
        self.cli("kv put shop user/erika " + "x" * 2000)
        (self.folder / "settings").write_text("message.max.bytes=1000")
        kafka = Kafka()
        self.addCleanup(kafka.close)
        self.cli(f"job create feed feed --keyspace shop --to kafka://{kafka.target} --kafka-config settings --scan")
        self.runner()
        wait(lambda: "--skip" in (self.jobs()["feed"].get("problem") or ""), 60, "the refusal")
        self.assertNotIn("erika", self.jobs()["feed"]["problem"])

    def test_a_feed_that_may_not_read_its_topic_names_the_remedy(self):
        kafka, settings = Kafka(), self.folder / "settings"
        self.addCleanup(kafka.close)
        kafka.withdraw_list_offsets()
        settings.write_text("max.in.flight=1\n")
        self.start_at_version_13()
        self.cli(f"job create feed feed --keyspace shop --to kafka://{kafka.target} --kafka-config settings")
        self.node.kill()
        self.node.start()
        self.cluster.wait_until_whole(120)
        self.runner()
        self.assertIn("write_only=true", self.reaches("feed", "failing")["problem"])
        settings.write_text("max.in.flight=1\nwrite_only=true\n")
        self.catch_up("feed")

    def test_the_lag_shows_without_any_runner(self):
        self.cli(f"job create outbox mail --keyspace shop --topic mail --to {self.folder}/mail")
        self.assertIn("job run", self.reaches("mail", "waiting")["problem"])
        self.assertEqual(self.findings(), {("notice", "job mail has no runner; start `job run`")})
        self.node.admin.DevClock(pb.DevClockRequest(offset_ms=400000), timeout=10)
        wait(lambda: series(self.node).get('job_lag_seconds{name="mail"}', 0) > 300, 60, "the lag")
        self.assertIn("job mail", self.cli("cluster status --check", 1))
        self.cli("cluster status --wait-healthy --timeout 60s")
        self.cli("job delete mail")
        wait(lambda: 'job_lag_seconds{name="mail"}' not in series(self.node), 60, "the end of the series")

    def test_dev_up_starts_a_runner(self):
        def dev(*words):
            subprocess.run([LIGHTCONE, *words], env={**os.environ, "LIGHTCONE_DEV_DIR": str(folder)}, check=True, stdout=subprocess.DEVNULL)

        folder = self.folder / "dev"
        dev("dev", "up", "--nodes", "1")
        runner = int((folder / "runner.pid").read_text().split()[0])
        dev("keyspace", "create", "notes")
        dev("job", "create", "feed", "notes", "--keyspace", "notes", "--to", folder / "jobs/notes.jsonl")
        dev("kv", "put", "notes", "greeting", "hello")
        wait(lambda: any("hello" in it.read_text() for it in folder.glob("jobs/*")), 60, "the change")
        dev("dev", "down", "--wipe")
        self.assertFalse(is_alive(runner))
        self.assertEqual([it.name for it in folder.glob("jobs/*")], ["notes.jsonl"])
