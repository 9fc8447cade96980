# SPDX-License-Identifier: Apache-2.0
"""Follows the guides to backups, restores and recovery on local clusters, and checks what their prose promises."""
import json
import os
import pathlib
import re
import shlex
import subprocess
import tempfile
import time
import unittest

import s3_mock
from cluster import LIGHTCONE, LIGHTCONED, wait
from guide import TIME, Guide
from page import PATIENCE_S
from ports import dev_port
from webhook import SECRET, Receiver

S3 = "--s3-config s3.conf --key-file backup.key"


class GuideCase(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.state, self.port = self.folder / "cluster", dev_port()
        self.backups = self.state / "jobs/backups"
        self.variables = dict(PATH=os.environ["PATH"], LIGHTCONED=LIGHTCONED, LIGHTCONE_DEV_DIR=str(self.state))
        self.bucket, self.receiver = self.enterContext(s3_mock.serve()), self.enterContext(Receiver())
        self.secrets = {"s3.conf": "".join(f"{name}={value}\n" for name, value in self.bucket.settings().items()),
                        "backup.key": SECRET, "hook.secret": SECRET}
        self.names = {"/srv/backups": str(self.backups), "/srv/ledger": f"{self.folder}/ledger", "10.0.0.1:7401": f"127.0.0.1:{self.port}",
                      "s3://backups/": f"s3://{s3_mock.NAME}/backups/", "s3://audit/": f"s3://{s3_mock.NAME}/audit/",
                      "https://mail.example": f"{self.receiver.url}/mail", "https://search.example": f"{self.receiver.url}/search"}
        self.addCleanup(self.cli, "dev down --wipe")

    def start(self, options="--secure"):
        self.cli(f"dev up --port {self.port} --regions eu-west,us-east,ap-south {options}")
        for name, text in self.secrets.items():
            self.add_secret(name, text)

    def add_secret(self, name, text):
        for folder in self.folder, self.state / "secrets":
            folder.mkdir(exist_ok=True)
            (folder / name).write_text(text)
            (folder / name).chmod(0o600)

    def guide(self, page, *headings):
        guide = Guide(page, list(headings), self.folder, self.names)
        guide.variables = {**self.variables, **guide.variables}
        self.addCleanup(guide.finish)
        return guide

    def cli(self, line, stdin="", **variables):
        line = re.sub("|".join(map(re.escape, self.names)), lambda name: self.names[name[0]], line)
        done = subprocess.run([LIGHTCONE, *shlex.split(line)], cwd=self.folder, env={**self.variables, **variables}, input=stdin,
                              capture_output=True, text=True, timeout=PATIENCE_S, check=False)
        self.assertEqual(done.returncode, 0, f"{line}: {done.stderr}")
        return done.stdout

    def json(self, line, stdin=""):
        return json.loads(self.cli(f"--format json {line}", stdin))

    def put(self, keyspace, *rows):
        return int(self.json(f"txn run {keyspace} -", "".join(f"put {row}\n" for row in rows))["timestamp"])

    def rows(self, keyspace):
        return {row["key"]: row["value"] for row in map(json.loads, self.cli(f"kv export {keyspace}").splitlines())}

    def next_second(self):
        """Returns a round time that lies between the commits before and after this call."""
        second = int(time.time()) + 1
        time.sleep(second + 0.2 - time.time())
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))

    def await_jobs(self, *names):
        """Waits until the jobs have saved or delivered every commit so far."""
        now = int(time.time() * 1e6) << 12

        def are_current():
            time.sleep(0.5)
            jobs = {job["name"]: job for job in self.json("job list")["jobs"]}
            return all(jobs[name]["state"] == "running" and int(jobs[name].get("position") or 0) >= now for name in names)
        wait(are_current, PATIENCE_S, f"the progress of {names}")

    def follow_all(self):
        self.cli("job create backup main --all --to /srv/backups --interval 1s")
        self.await_jobs("main")

    def open_shop(self):
        self.cli("keyspace create shop")
        self.cli("outbox topics create shop mail")
        self.put("shop", "customer/ann Ann", "order/1 paid", "order/2 paid", "order/3 open")
        self.cli("grant add app writer shop")

    def create_ledger_key(self):
        self.cli("ledger keygen example.com/shop --out shop")
        self.add_secret("shop.key", (self.folder / "shop.key").read_text())
        self.secrets["shop.key"] = (self.folder / "shop.key").read_text()


def undo_time(output):
    return re.search(rf"--from live --at ({TIME})", output)[1]


def token_of(plan):
    return re.search(r"--confirm (\w+)", plan)[1]


class RestoreTest(GuideCase):
    def test_undo_a_mistake(self):
        self.start()
        self.open_shop()
        good, before = self.rows("shop"), self.next_second()
        self.cli("kv delete shop --prefix order/")
        self.put("shop", "customer/bo Bo")
        damaged, guide = self.rows("shop"), self.guide("restore.md", "## Undo a mistake")
        guide.act("history")
        for words in "kv scan", "--plan", "--replace":
            guide.choose(before)
            output = guide.act(words)
        self.assertEqual(self.rows("shop"), good)
        guide.choose(undo_time(output))
        guide.act("--replace")
        self.assertEqual(self.rows("shop"), damaged)
        guide.choose(before)
        guide.act("kv export")
        guide.act("kv import")
        self.assertEqual(self.rows("shop"), {**good, **damaged})

    def test_bring_back_a_keyspace(self):
        self.start()
        self.open_shop()
        self.follow_all()
        self.put("shop", "order/4 open")
        self.await_jobs("main")
        good, guide = self.rows("shop"), self.guide("restore.md", "## Bring back a keyspace")
        self.cli("keyspace delete shop")
        guide.act("--deleted")
        guide.act("keyspace restore")
        self.assertEqual(self.rows("shop"), good)
        self.assertIn("app", self.cli("grant list"))
        self.cli("keyspace delete shop")
        self.await_jobs("main")
        self.cli("keyspace erase shop")
        guide.look("backup list")
        guide.act("backup restore")
        self.assertEqual(self.rows("shop"), good)
        self.assertNotIn("app", self.cli("grant list"))
        guide.act("kv count")
        guide.act("grant add")

    def test_one_tenant(self):
        self.start()
        self.cli("keyspace create shop")
        self.put("shop", "acme/order/1 paid", "acme/order/2 open", "bolt/order/1 open")
        self.follow_all()
        before = self.next_second()
        self.put("shop", "acme/order/1 null", "acme/order/id status")
        self.put("shop", "bolt/order/1 paid")
        self.await_jobs("main")
        guide = self.guide("restore-tenant.md")
        for words in "--plan", "--replace":
            guide.choose(before)
            guide.act(words)
        guide.act("kv scan")
        self.assertEqual(self.rows("shop"), {"acme/order/1": "paid", "acme/order/2": "open", "bolt/order/1": "paid"})

    def test_an_active_active_keyspace(self):
        self.start()
        self.cli("keyspace create carts --everywhere --homes eu-west,us-east")
        self.put("carts@eu-west", "cart/ann tea")
        self.put("carts@us-east", "cart/bo pen")
        self.cli("backup create carts --to /srv/backups")
        self.put("carts@eu-west", "cart/ann later")
        guide, saved = self.guide("restore-active-active.md"), {"cart/ann": "tea", "cart/bo": "pen"}
        guide.act("backup list")
        guide.act("carts-restored")
        self.assertEqual(self.rows("carts-restored@us-east"), saved)
        output = guide.act("--replace")
        self.assertEqual(self.rows("carts@eu-west"), saved)
        guide.act("keyspace restore")
        guide.choose(undo_time(output))
        guide.act("--from live")
        self.assertEqual(self.rows("carts@eu-west"), {**saved, "cart/ann": "later"})

    def test_after_losing_the_cluster(self):
        self.start()
        self.open_shop()
        self.create_ledger_key()
        self.cli("grant add group:okta:support reader shop")
        token = self.cli("token create app").strip()
        self.cli("cert client laptop --dir cluster/certs")
        self.cli("cert revoke cluster/certs/laptop/client.crt")
        jobs = self.guide("jobs.md")
        for kind in "backup", "ledger", "outbox", "feed":
            jobs.act(f"job create {kind}")
        self.await_jobs("main", "search")
        jobs.look("job list")
        jobs.look("job show")
        self.put("shop", "order/4 open")
        self.await_jobs("main")
        saved = self.rows("shop")
        self.cli("job pause audit")
        self.secrets["last.checkpoint"] = self.bucket.objects["audit/shop/checkpoint"].decode()
        self.cli("dev down --wipe")

        guide = self.guide("lost-cluster.md")
        guide.act("backup list")
        guide.act("backup verify")
        self.start()
        self.receiver.posts.clear()
        for words in "backup restore", "grant list", "token list", "cert revoked", "job list":
            guide.act(words)
        self.assertEqual(self.rows("shop"), saved)
        self.assertEqual(self.cli("kv get shop order/4", LIGHTCONE_TOKEN=token), "open")
        for words in "delete main", "create backup", "resume mail", "delete search", "create feed", "--accept-gap", "resume audit":
            guide.act(words)
        self.await_jobs("main", "search")
        wait(lambda: self.json("ledger verify s3://audit/shop --s3-config s3.conf --public-key shop.pub")["gaps"], PATIENCE_S, "the gap")
        guide.look("job list")
        guide.act("create ledger")
        self.await_jobs("audit")
        self.cli("ledger verify s3://audit/shop --s3-config s3.conf --public-key shop.pub --since last.checkpoint --live shop")
        self.assertEqual({it["key"]: it["value"] for it in self.receiver.events("/search/hook") if it["kind"] == "row"}, saved)
        self.cli(f"backup restore s3://backups/prod-2 --keyspace shop --into copy {S3}")
        self.assertEqual(self.rows("copy"), saved)


class KeyspaceTest(GuideCase):
    def test_manage_and_import(self):
        self.start()
        guide = self.guide("keyspaces.md")
        for words in "create", "list", "--retention", "delete", "erase":
            guide.act(words)
        guide = self.guide("import-export.md")
        for words in "printf", "create", "import", "get", "export", "cat", "--collection", "index create", "export":
            guide.act(words)

    def test_rename_and_swap(self):
        self.start()
        self.open_shop()
        self.cli("job create outbox mail --keyspace shop --topic mail --to https://mail.example/hook --secret-file hook.secret")
        guide = self.guide("replace-keyspace.md")
        guide.act("--name store")
        guide.act("grant list")
        self.cli("txn run store -", "emit mail order/1 renamed\n")
        wait(lambda: self.receiver.bodies("/mail/hook") == [b"renamed"], PATIENCE_S, "the message")
        guide.look("job list")
        self.cli("keyspace create prices")
        self.put("prices", "tea 300")
        (self.folder / "prices.csv").write_text("key,value\ntea,350\ncoffee,400\n")
        for words in "create", "import", "--replace", "kv get", "keyspace restore", "--replace", "kv get":
            guide.act(words)


class BackupTest(GuideCase):
    def test_backups(self):
        self.start()
        self.open_shop()
        guide = self.guide("backup.md")
        guide.act("job create")
        self.await_jobs("main")
        guide.look("job list")
        guide.look("backup status")
        guide.act("backup restore")
        self.assertEqual(self.rows("shop-test"), self.rows("shop"))
        self.cli("keyspace create users")
        self.put("users", "1 Ada", "2 Grace")
        self.backups.parent.mkdir(exist_ok=True)
        guide.act("backup create")
        self.put("users", "3 Edsger")
        for words in "--since last", "verify", "restore", "prune":
            guide.act(words)
        self.assertEqual(self.rows("users-restored"), self.rows("users"))

    def test_a_ledger(self):
        self.start()
        guide = self.guide("ledger.md")
        for words in ("--provenance", "--note", "history", "keygen", "follow", "cp", "--live", "prove", "verify", "kv delete", "follow",
                      "ledger erase"):
            guide.act(words)
        self.assertNotIn("invoice/7", "".join(it.read_text() for it in (self.folder / "ledger/records").glob("*.jsonl")))
        self.cli("keyspace create next")
        self.cli("keyspace alter next --name books --replace")
        guide.act("--accept-gap")
        self.assertEqual(len(self.json("ledger verify /srv/ledger --public-key books.pub --live books")["gaps"]), 1)


class DisasterTest(GuideCase):
    def test_lost_quorums(self):
        self.start("")
        self.start("--nodes 5")  # the catalog keeps its replicas on the first three nodes
        self.cli("keyspace create shop")
        self.put("shop", "order/1 paid")
        shard, = self.json("shard list shop")["shards"]
        if {replica["node"] for replica in shard["replicas"]} != {3, 4, 5}:
            self.cli(f"shard place {shard['id']} --voters 3,4,5 --wait")
        self.put("shop", "order/2 paid")
        for node in 4, 5:
            self.cli(f"dev kill {node}")
        guide = self.guide("disaster-recovery.md", "## Recover a shard", "## Recover the cluster")
        guide.choose(token_of(guide.look("shard unsafe-recover")))
        guide.act("--confirm")
        self.cli("cluster status --wait-healthy --timeout 2m")
        for node in 2, 3:
            self.cli(f"dev kill {node}")
        guide.choose(token_of(guide.look("cluster unsafe-recover")))
        guide.act("--confirm")
        self.assertEqual(self.rows("shop")["order/1"], "paid")

    def await_homes(self):
        wait(lambda: not re.search("initializing|catching up|unreachable", self.cli("keyspace show carts")), PATIENCE_S, "serving homes")

    def test_homes(self):
        self.start("")
        guide = self.guide("active-active-operations.md")
        guide.act("create")
        self.put("carts@us-east", "cart/bo pen")
        self.await_homes()
        guide.look("keyspace show")
        guide.act("eu-west,us-east,ap-south")
        self.await_homes()
        lost = self.guide("disaster-recovery.md", "## Lost homes")
        self.cli("dev kill 3")
        lost.act("--force")
        self.cli("dev start 3")
        lost.look("keyspace restore")
        self.await_homes()
        guide.act("eu-west,ap-south")
        self.assertEqual(self.rows("carts@ap-south"), {"cart/bo": "pen"})
