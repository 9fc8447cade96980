# SPDX-License-Identifier: Apache-2.0
"""Writes data/VERSION-COMMIT-cluster.tar.xz for each release since 0.2 that has none, with that release's own binaries.

usage: tests/harness/run tests/upgrade/generate_cluster.py

The three nodes are killed while they differ, so expected.json holds what the release answers after it has restarted them.
"""
import base64
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
from typing import Any

from cluster import Cluster, get, put, wait
from generate_data import Writer, pack, write
from stored import DAY_MS, HOMES, TIMEOUT, admin, archive_of, cluster_at, observe, rows
from stubs import pb
from versions import RELEASES, Former


class ClusterWriter(Writer):
    def move(self) -> None:
        """Leaves a replica that began with a snapshot. It ends on the first node, and its read replica is on the second."""
        self.cluster.create("moved", 1, replicas=1)
        put(self.node, "moved", b"key", b"moved")
        ids = {node: number for number, node in self.cluster.node_ids().items()}
        for node in self.cluster.nodes[2], self.node:
            self.command(f"shard place {Cluster.shards('moved', self.node)[0].id} --voters {ids[node]} --wait")
        if self.version >= 11:
            self.command("keyspace alter moved --read-regions region2")
            wait(lambda: any(it.role == pb.REPLICA_ROLE_LEARNER for it in Cluster.shards("moved", self.node)[0].replicas), 120, "a read replica")

    def restore_in_place(self) -> None:
        self.keyspace("replaced")
        self.command("backup create replaced --to backups")
        put(self.node, "replaced", b"undone", b"")
        self.command("backup restore backups --into replaced --replace")

    def follow(self) -> list[Any]:
        """Logs writes and a shard merge. Returns two timestamps in the log, each with its rows."""
        def point(tag: bytes) -> tuple[int, Any]:
            at = self.commit(write(b"point", tag), {"increment": {"key": b"hits", "amount": 1, "ttl_ms": DAY_MS, "returns_value": True}})
            return at, rows(self.node, self.version, "main")

        def saved() -> int:
            listed = subprocess.run([self.cli, *"--format json backup list followed --key-file key".split()], cwd=self.folder, capture_output=True)
            return max((int(it["restorable_until"]) for it in json.loads(listed.stdout or "{}").get("backups", ())), default=0)

        (self.folder / "key").write_bytes(base64.b64encode(bytes(32)))
        words = [self.cli, "--address", self.node.rpc, *"backup follow main --to followed --key-file key --compress --interval 2s".split()]
        with subprocess.Popen(words, cwd=self.folder, env={**os.environ, **self.node.environment}) as follower:
            try:
                wait(saved, 120, "the base backup")
                points = [point(b"first")]
                self.data(b"unflushed")
                self.command(f"shard merge {Cluster.shards('main', self.node)[-2].id}")
                points.append(point(b"second"))
                wait(lambda: saved() > points[-1][0], 120, "the change log")
            finally:
                follower.kill()
        return points

    def create_homes(self) -> None:
        self.command("keyspace create carts --everywhere --homes region1,region2 --split-at m")
        for home in HOMES:
            self.command(f"kv incr {home} stock 10 --min 0")
        wait(lambda: all(get(self.node, home, b"stock") == b"20" for home in HOMES), 120, "replication")

    def remove_home(self) -> None:
        self.command("keyspace create tickets --everywhere --homes region1,region2")
        self.command("kv incr tickets@region2 stock 5 --min 0")
        wait(lambda: get(self.node, "tickets@region1", b"stock") == b"5", 120, "replication")
        self.command("keyspace alter tickets --homes region1 --heir region1 --force")

    def diverge(self) -> None:
        """Leaves a commit in each home that the other lacks."""
        admin(self.node, "DevBlock", nodes=[number for number, node in self.cluster.node_ids().items() if node is not self.node])
        for node, home in zip(self.cluster.nodes, HOMES):
            mutations = [write(home.encode(), b"seen"), write(b"conflict", home.encode()),
                         {"merge": {"key": b"stock", "type": pb.MERGE_TYPE_COUNTER, "amount": -1, "min": {"value": 0}}},
                         {"merge": {"key": b"sold", "type": pb.MERGE_TYPE_COUNTER, "amount": 1}},
                         {"merge": {"key": b"set", "type": pb.MERGE_TYPE_SET, "element": home.encode()}}]
            answer = node.data_service.Commit(pb.CommitRequest(keyspace=home, mutations=mutations), timeout=TIMEOUT)
            assert answer.result == pb.COMMIT_RESULT_COMMITTED and get(node, home, b"sold") == b"1", answer

    def everything(self) -> dict[str, Any]:
        self.move()
        self.catalogue()
        if self.version >= 13:
            self.jobs()
        inputs: dict[str, Any] = {"past": self.data(b"flushed"), "commits": self.commits}
        if self.version >= 13:
            inputs.update(self.run_feed(inputs["past"]))
        if self.version >= 12:
            inputs["copied"] = self.copy()
            self.remove_home()
        if self.version >= 11:
            self.restore_in_place()
            self.create_homes()
            inputs["followed"] = self.follow()
        else:
            self.data(b"unflushed")
        self.cluster.nodes[2].kill()
        self.cluster.wait_until_whole()
        self.command(f"shard split {Cluster.shards('main', self.node)[0].id} d")
        self.commit(write(b"a-missed", b""), write(b"z-missed", b""))
        if self.version >= 11:
            self.diverge()
        return inputs


def generate(former: Former) -> None:
    cluster = cluster_at(former, 0, 3)
    for node in cluster.nodes:
        node.program = former.built("lightconed")
    with cluster, tempfile.TemporaryDirectory() as scratch:
        writer = ClusterWriter(cluster.found(), former)
        assert admin(writer.node, "ClusterStatus").cluster_version == former.version
        inputs = writer.everything()
        for node in cluster.nodes:
            node.close()
        copy = shutil.copytree(writer.folder, pathlib.Path(scratch, writer.folder.name), ignore=shutil.ignore_patterns("ballast*"))
        for node in cluster.nodes:
            node.start()
        cluster.wait_until_whole()
        writer.command("cluster status --wait-healthy")
        seen = observe(cluster, former.version, inputs)
        assert all(seen.values()), f"a query found nothing: {[name for name in seen if not seen[name]]}"
        (copy / "expected.json").write_text(json.dumps({"inputs": inputs, "seen": seen}, indent=1))
        pack(copy, archive_of(former, "cluster"))


if __name__ == "__main__":
    for release in RELEASES[1:]:
        if not archive_of(release, "cluster").exists():
            generate(release)
            print(archive_of(release, "cluster").name, flush=True)
