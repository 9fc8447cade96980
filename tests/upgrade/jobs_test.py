# SPDX-License-Identifier: Apache-2.0
"""The jobs of release 0.5 run through a rolling upgrade, under old and new runners, and then follow a rename."""
import json
import pathlib
import subprocess
import tempfile
import unittest

from cluster import LIGHTCONE, LIGHTCONED, Cluster, wait
from versions import FORMER

DEADLINE = 120


class JobsTest(unittest.TestCase):
    def cli(self, line, stdin=None):
        done = subprocess.run([self.program, "--address", self.cluster.addresses, "--format", "json", *line.split()],
                              input=stdin, capture_output=True, text=True, timeout=DEADLINE, check=False)
        self.assertEqual(done.returncode, 0, f"{line}: {done.stderr}")
        return json.loads(done.stdout)

    def start_runner(self, program):
        runner = self.enterContext(subprocess.Popen([program, "--address", self.cluster.addresses, "job", "run", "--secrets", self.folder]))
        self.addCleanup(runner.kill)
        return runner

    def write(self, keyspace="shop"):
        key = f"order/{len(self.written)}"
        self.written.add(key)
        return int(self.cli(f"txn run {keyspace} -", f"put {key} paid\nemit mail {key} {key}\n")["timestamp"])

    def delivered(self, name):
        return {it.get("key") for it in map(json.loads, (self.folder / name).read_text().split("\n")[:-1])} - {None}

    def check(self, keyspace="shop"):
        now = self.write(keyspace)
        wait(lambda: all(int(it.get("position", 0)) >= now for it in self.cli("job list")["jobs"]), DEADLINE, "the jobs")
        self.assertEqual((self.delivered("feed"), self.delivered("mail")), (self.written, self.written))

    def test_jobs_continue_without_a_gap(self):
        self.folder = folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cluster, self.program, self.written = Cluster(), FORMER[13].built("lightcone"), set()
        for node in self.cluster.nodes:
            node.program = FORMER[13].daemon()
        self.enterContext(self.cluster).found()
        for line in ("keyspace create shop", "outbox topics create shop mail", f"ledger keygen example.com/shop --out {folder}/shop",
                     f"job create feed feed --keyspace shop --to {folder}/feed",
                     f"job create outbox mail --keyspace shop --topic mail --to {folder}/mail",
                     f"job create backup backup --keyspace shop --to {folder}/saved --interval 1s",
                     f"job create ledger ledger --keyspace shop --to {folder}/ledger --signing-key shop.key --interval 1s"):
            self.cli(line)
        runner = self.start_runner(self.program)
        self.check()
        for node, program in zip(self.cluster.nodes, (LIGHTCONE, self.program, LIGHTCONE)):
            node.stop()
            node.program = LIGHTCONED
            node.start()
            self.cluster.wait_until_whole(DEADLINE)
            self.check()
            runner.terminate()
            self.assertEqual(runner.wait(DEADLINE), 0)
            self.write()
            runner = self.start_runner(program)
            self.check()
        self.program = LIGHTCONE
        for line in "cluster upgrade", "keyspace alter shop --name store", "keyspace create shop", "kv put shop stranger 1":
            self.cli(line)
        self.check("store")
        self.assertEqual(self.cli(f"ledger verify {folder}/ledger --public-key {folder}/shop.pub --live store")["gaps"], [])
        (backup,) = self.cli(f"backup list {folder}/saved")["backups"]
        self.cli(f"backup restore {folder}/saved --backup {backup['id']} --until latest --into copy")
        self.assertEqual(self.cli("kv count copy")["count"], len(self.written))
