# SPDX-License-Identifier: Apache-2.0
"""For each test, a node with the keyspace `shop` and its topic `mail`, a webhook receiver, and a folder of secrets."""
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import unittest
from typing import Any

from cluster import LIGHTCONE, Cluster, cli, wait
from webhook import SECRET, Receiver


def children(pid: int, *filters: str) -> list[int]:
    return [int(it) for it in subprocess.run(["pgrep", "--parent", str(pid), *filters], stdout=subprocess.PIPE, check=False).stdout.split()]


def is_alive(pid: int) -> bool:
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")")[1].split()[0] != "Z"
    except OSError:
        return False


class JobCase(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cluster = self.enterContext(Cluster(1, http=True)).found()
        self.node = self.cluster.nodes[0]
        self.receiver = self.enterContext(Receiver())
        self.cli("keyspace create shop")
        self.cli("outbox topics create shop mail")
        self.cli(f"ledger keygen example.com/shop --out {self.folder}/shop")
        (self.folder / "hook.secret").write_text(SECRET)

    def start_at_version_13(self) -> None:
        self.cluster = self.enterContext(Cluster(1, extra="dev_max_cluster_version: 13")).found()
        self.node = self.cluster.nodes[0]
        self.cli("keyspace create shop")

    def upgrade(self) -> None:
        self.node.kill()
        self.node.config.write_text(self.node.config.read_text().replace("dev_max_cluster_version: 13", ""))
        self.node.start()
        self.cluster.wait_until_whole(120)
        self.cli("cluster upgrade")

    def cli(self, line: str, code: int = 0, stdin: str | None = None) -> str:
        """Returns the standard output, or the standard error of a command that must fail."""
        done = cli(*line.split(), address=self.node.rpc, check=False, stdin=stdin, timeout=120)
        self.assertEqual(done.returncode, code, f"{line}: {done.stderr}")
        return str(done.stderr if code else done.stdout)

    def json(self, line: str) -> Any:
        return json.loads(self.cli(f"--format json {line}"))

    def jobs(self) -> dict[str, Any]:
        return {it["name"]: it for it in self.json("job list")["jobs"]}

    def reaches(self, name: str, state: str) -> Any:
        try:
            wait(lambda: self.jobs()[name]["state"] == state, 90, f"{name} {state}")
        except AssertionError as error:
            self.fail(f"{error}\n{self.cli('job list')}")
        return self.jobs()[name]

    def catch_up(self, *names: str, keyspace: str = "shop") -> None:
        """Waits until the jobs have handled every commit so far."""
        now = int(self.json(f"kv put {keyspace} marker 1")["timestamp"])
        try:
            wait(lambda: all(int(it.get("position", 0)) >= now for name, it in self.jobs().items() if name in names), 120, "the jobs")
        except AssertionError as error:
            self.fail(f"{error}\n{self.cli('job list')}")

    def runner(self, *words: object, secrets: pathlib.Path | None = None) -> subprocess.Popen[bytes]:
        process = self.enterContext(subprocess.Popen(
            [LIGHTCONE, "--address", self.node.rpc, "job", "run", "--secrets", secrets or self.folder, *map(str, words)],
            env={**os.environ, "no_proxy": "*"}))
        self.addCleanup(process.send_signal, signal.SIGKILL)
        return process

    def create_feed(self, options: str = "", name: str = "feed") -> None:
        self.cli(f"job create feed {name} --keyspace shop --to {self.receiver.url}/{name} --secret-file hook.secret {options}")

    def keys(self, path: str = "/feed") -> set[str]:
        return {it["key"] for it in self.receiver.events(path) if it["kind"] != "resolved"}
