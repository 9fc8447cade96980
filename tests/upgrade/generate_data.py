#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Writes data/VERSION-COMMIT.tar.xz for each row of versions.txt that has none, with that commit's own binaries.

usage: tests/harness/run tests/upgrade/generate_data.py

An archive holds a killed node's data directory, its backups, and expected.json: what the old binary answered just before the kill.
"""
import base64
import io
import json
import pathlib
import queue
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
from typing import Any

from cluster import Cluster, put, wait
from stored import (DAY_MS, FEED_FILE, RUN_JOBS, TIMEOUT, admin, archive_of, changes, clock_at, cluster_at, command, etcd, messages, newest_epoch,
                    observe, outcomes, rows, running)
from stubs import pb, rpc
from versions import HERE, TABLE, Former

QUIET_S = 12  # without a new table for so long, flushes and garbage collection have finished
WATERMARK_S = 7 * 3600  # A shard asks for a watermark six hours after a cross-shard commit.
# Runs with the release's own Python client.
COLLECTION = """
import sys
import lightcone

url, tag = sys.argv[1:]
with lightcone.connect(url) as db:
    users = db.collection("users")
    users.put(f"ada-{tag}", {"email": f"ada@{tag}.example", "city": "Rome", "age": 36})
    users.create_index("email", {"email": "string"}, unique=True)
    users.create_index("city", {"city": "string", "age": "integer"})
    users.create_index("dropped", {"age": "number"})
    users.drop_index("dropped")
    users.put(f"ada-{tag}", {"email": f"ada@{tag}.example", "city": "Oslo", "age": 37})
    users.put((tag, 7), {"city": "Oslo"})
    users.put("deleted", {"email": "deleted@example.com", "city": "Oslo"})
    users.delete("deleted")
"""


def write(key: bytes, value: bytes) -> dict[str, Any]:
    return {"put": {"key": key, "value": value}}


class Writer:
    def __init__(self, cluster: Cluster, former: Former) -> None:
        self.cluster, self.node, self.version = cluster, cluster.nodes[0], former.version
        self.cli, self.folder = former.built("lightcone"), self.node.data.parent
        self.former = former
        self.commits: list[str] = []
        self.revisions: list[int] = []

    def command(self, line: str) -> None:
        command(self.cli, self.node, f"--timeout {1000 * TIMEOUT} {line}")

    def commit(self, *mutations: dict[str, Any], result: int = pb.COMMIT_RESULT_COMMITTED, **more: Any) -> int:
        request = pb.CommitRequest(keyspace="main", txn_id=b"%016d" % len(self.commits), mutations=mutations, **more)
        answer = self.node.data_service.Commit(request, timeout=TIMEOUT)
        assert answer.result == result, answer
        self.commits.append(base64.b64encode(request.SerializeToString()).decode())
        return int(answer.timestamp)

    def keyspace(self, name: str, **more: Any) -> None:
        self.cluster.create(name, 1, replicas=len(self.cluster.nodes), **more)
        put(self.node, name, b"key", name.encode())

    def catalogue(self) -> None:
        node = self.node
        self.cluster.create("main", 3, replicas=len(self.cluster.nodes), splits=[b"h", b"p"])
        if self.version >= 3:
            for name in "mail", "paused":
                admin(node, "TopicCreate", keyspace="main", name=name)
        if self.version >= 4:
            admin(node, "TopicAlter", keyspace="main", name="mail", refusals_max=1)
            admin(node, "TopicAlter", keyspace="main", name="paused", paused=True, visibility_ms=7000, bytes_max=1 << 24)
        if self.version >= 6:
            admin(node, "ClusterSettings", set=[{"name": "balance", "value": "off"}, {"name": "ranges.size_max_mb", "value": "77"}])
            admin(node, "KeyspaceAlter", keyspace="main", policy={"voters": len(self.cluster.nodes), "leaders": "region1"})
        if self.version >= 7:
            admin(node, "ClusterSettings", set=[{"name": "keyspaces.keep_ms", "value": str(2 * DAY_MS)}])
            for name in "deleted", "erased":
                self.keyspace(name)
                admin(node, "KeyspaceDelete", keyspace=name, by="operator")
            admin(node, "KeyspaceErase", keyspace="erased", by="operator")
        if self.version >= 8:
            self.collected_keyspace()
        if self.version >= 9:
            admin(node, "GrantAdd", user="app", role=pb.ROLE_WRITER, keyspace="main", prefix=b"a", by="operator")
            admin(node, "GrantAdd", user="ops", role=pb.ROLE_OPERATOR, by="operator")
            admin(node, "TokenCreate", user="app", ttl_ms=DAY_MS, by="operator")
            admin(node, "TokenCreate", user="ops", never_expires=True, by="operator")
            admin(node, "TokenRevoke", id=admin(node, "TokenCreate", user="app", ttl_ms=DAY_MS).token.id)
            admin(node, "ClusterSettings", set=[{"name": "auth", "value": "log"}])
        if self.version >= 10:
            self.keyspace("sessions", ttl_ms=DAY_MS)
        if self.version >= 11:
            admin(node, "TopicAlter", keyspace="main", name="paused", deliveries_max=9)
            admin(node, "TopicCreate", keyspace="main", name="deleted")
            admin(node, "TopicDelete", keyspace="main", name="deleted")
        if self.version >= 12:
            self.keyspace("etcd", etcd=True)
            self.keyspace("books", strict=True, options={"provenance": True, "max_size": 1 << 30, "max_ops": 50000, "max_bandwidth": 1 << 28})
            admin(node, "CertRevoke", add={"subject": "user/app", "key_sha256": "ab" * 32})
            admin(node, "CertRevoke", add={"subject": "node/lost", "key_sha256": "cd" * 32, "older_than_s": 1700000000})
            self.command("ledger keygen example.com/books --out books")
        if self.version >= 13:
            self.keyspace("people")

    def jobs(self) -> None:
        """Only the feed ever runs. Its path is absolute, as jobs require, but names the runner's working directory."""
        self.command(f"job create feed search --keyspace main --old --start a --to /proc/self/cwd/{FEED_FILE}")
        for name, options in {
                "backup nightly": "--all --keep 30d --to s3://backups/prod --s3-config s3.conf --key-file backup.key",
                "ledger audit": "--keyspace books --to s3://audit/books --s3-config s3.conf --signing-key books.key --interval 5s",
                "outbox mail": "--keyspace main --topic mail --to https://mail.example/hook --secret-file hook.secret --concurrency 3",
                "feed deleted": "--keyspace main --to /deleted"}.items():
            self.command(f"job create {name} {options}")
            self.command(f"job pause {name.split()[1]}")
        admin(self.node, "JobChange", action=pb.JOB_ACTION_DELETE, name="deleted", id=admin(self.node, "JobList").jobs[-1].id)

    def run_feed(self, past: int) -> dict[str, Any]:
        """Leaves the feed's position after all commits so far, and a change index from `past` on. Returns the inputs of version 13."""
        last = changes(self.node, past)[-1]["timestamp"]
        with running(self.cli, self.node, RUN_JOBS):
            wait(lambda: admin(self.node, "JobList").jobs[0].status.position >= last, 120, "the feed's position")
        (self.folder / FEED_FILE).unlink()
        return {"epoch": newest_epoch(self.node), "revisions": self.revisions, "fed": self.commit(write(b"unfed", b""))}

    def await_watermark(self) -> None:
        """Restarts the single node, whose clock has been behind by WATERMARK_S, at the date of the archive."""
        old = min(self.commit(write(b"a-old", value), write(b"z-old", value)) for value in (b"garbage", b""))
        number = next(item.id for item in admin(self.node, "KeyspaceList").keyspaces if item.name == "main")
        self.node.stop()
        self.node.environment = clock_at(self.former, 0)
        self.node.start()
        self.cluster.wait_until_whole()
        # No call shows the watermark. A leader asks for it just before it raises the GC threshold.
        wait(lambda: admin(self.node, "ShardRetain", keyspace_id=number).gc > old, 120, "garbage collection")

    def collection(self, tag: bytes) -> None:
        with tempfile.TemporaryDirectory() as folder:
            packed = subprocess.check_output(["git", "-C", HERE.parents[1], "archive", f"{self.former.commit}:api/clients/python"])
            subprocess.run(["tar", "-x", "-C", folder], input=packed, check=True)
            subprocess.run([sys.executable, "-c", COLLECTION, f"lightcone://{self.node.rpc}/people", tag.decode()], cwd=folder, check=True)

    def copy(self) -> list[str]:
        """Restores `main` under another keyspace ID. Returns the successful commits, whose outcomes a backup keeps."""
        self.command("backup create main --to copied")
        self.command("backup restore copied --into copy")
        shutil.rmtree(self.folder / "copied")
        kept = [text for text, it in zip(self.commits, outcomes(self.node, "main", self.commits)) if it["result"] == pb.COMMIT_RESULT_COMMITTED]
        assert outcomes(self.node, "copy", kept) == outcomes(self.node, "main", kept)
        return kept

    def collected_keyspace(self) -> None:
        """Leaves a renamed keyspace whose GC threshold has passed an old version and moves no further."""
        self.keyspace("short")
        overwritten = put(self.node, "short", b"key", b"newer").timestamp
        number = admin(self.node, "KeyspaceAlter", keyspace="short", retention_ms=10000).keyspace.id
        wait(lambda: admin(self.node, "ShardRetain", keyspace_id=number).gc >= overwritten, 120, "garbage collection")
        admin(self.node, "KeyspaceAlter", keyspace="short", keep_all=True)
        admin(self.node, "KeyspaceAlter", keyspace="short", name="collected")

    def data(self, tag: bytes) -> int:
        """Writes one of each kind of record; returns a timestamp from before the deletes."""
        self.commit(write(b"both", tag))
        self.commit(write(b"empty-" + tag, b""), write(b"\x00\xff\x00" + tag, bytes(range(256))))
        past = self.commit(*(write(b"%c-%s-%02d" % (first, tag, row), tag * row) for first in b"aekz" for row in range(30)))
        put(self.node, "main", b"large-" + tag, tag * 40000)
        self.commit({"delete": {"key": b"a-%s-07" % tag}}, {"delete": {"key": b"z-flushed-%02d" % len(tag)}})
        self.commit({"delete_range": {"start": b"k-%s-10" % tag, "end": b"k-%s-20" % tag}})
        # If its outcome were lost, a retry of the failed commit would succeed.
        self.commit(write(b"guarded", tag), conditions=[{"key": b"guard-" + tag, "exists": True}], result=pb.COMMIT_RESULT_CONDITION_FAILED)
        self.commit(write(b"guard-" + tag, b""))
        for key, kind in (b"counter", pb.MERGE_TYPE_COUNTER), (b"total", pb.MERGE_TYPE_GROW_COUNTER):
            self.commit({"merge": {"key": key, "type": kind, "amount": 20}})
        for key, kind in (b"set", pb.MERGE_TYPE_SET), (b"members", pb.MERGE_TYPE_GROW_SET), (b"register", pb.MERGE_TYPE_REGISTER):
            for element in b"other", tag:
                self.commit({"merge": {"key": key, "type": kind, "element": element}})
        self.commit({"merge": {"key": b"set", "type": pb.MERGE_TYPE_SET, "element": b"other", "remove": True}})
        if self.version >= 3:
            self.outbox(tag, past)
        if self.version >= 5:
            self.commit(write(b"\xff\xff" + tag, b"high"), {"assign": {"key": b"assigned-" + tag, "type": pb.MERGE_TYPE_COUNTER, "value": b"7"}})
        if self.version >= 8:
            number = next(item.id for item in admin(self.node, "KeyspaceList").keyspaces if item.name == "main")
            admin(self.node, "ShardRetain", keyspace_id=number, pin={"id": len(tag), "at": past, "owner": tag.decode()}, ttl_ms=DAY_MS)
        if self.version >= 10:
            self.commit({"put_expiring": {"key": b"expired-" + tag, "value": tag, "ttl_ms": 1}})
            self.commit({"put_expiring": {"key": b"day-" + tag, "value": tag, "ttl_ms": DAY_MS}},
                        {"put_expiring": {"key": b"years-" + tag, "value": tag, "expires_at": past + (3000 * DAY_MS * 1000 << 12)}})
        if self.version >= 13:
            self.node.data_service.TxnStatus(pb.TxnStatusRequest(keyspace="main", txn_id=tag.ljust(16), key=b"settled", settle=True), timeout=TIMEOUT)
            self.collection(tag)
            self.revisions += [etcd(self.cluster).Put(key=b"history", value=b"%s-%d" % (tag, it)).header.revision for it in range(2)]
            etcd(self.cluster).Compact(revision=self.revisions[len(self.revisions) // 2])
        if self.version >= 12:
            client = etcd(self.cluster)
            client.Put(key=b"key", value=tag)
            client.Put(key=tag, value=tag, lease=client.LeaseGrant(TTL=3000 * DAY_MS // 1000).ID)
            put(self.node, "books", b"key", tag, note=tag.decode())
            self.command("ledger follow books --to ledger --signing-key books.key --once")
            self.command("backup create --all --to all --since last --alert-after 26h")
        return past

    def outbox(self, tag: bytes, now: int) -> None:
        def emit(key: bytes, **more: Any) -> dict[str, Any]:
            return {"emit": {"topic": "mail", "key": key + tag, "payload": tag, **more}}

        def reference(message: Any) -> dict[str, Any]:
            return {"topic": "mail", "key": message.effect.key, "position": message.position}
        self.commit(emit(b"a-", headers={"name": "value"}), emit(b"a-"), emit(b"consumed-"), emit(b"z-", not_before=now + (DAY_MS * 1000 << 12)))
        self.commit({"consume": reference(next(item for item in messages(self.node) if item.effect.key == b"consumed-" + tag))}, emit(b"relayed-"))
        if self.version < 4:
            return
        self.commit(emit(b"dead-"))
        requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        requests.put(pb.SubscribeRequest(keyspace="main", topic="mail"))
        stream = rpc.OutboxStub(self.node.channel).Subscribe(iter(requests.get, None), timeout=TIMEOUT)
        victim = next(item for batch in stream for item in batch.effects if item.effect.key == b"dead-" + tag)
        requests.put(pb.SubscribeRequest(answers=[{"effect": reference(victim), "refused": "no such address"}]))
        wait(lambda: any(item.effect.key == victim.effect.key for item in messages(self.node, dead=True)))
        requests.put(None)
        stream.cancel()

    def tables(self) -> set[pathlib.Path]:
        return set((self.node.data / "data").glob("*.sst"))

    def flush(self) -> None:
        """Changes the catalogue, which makes the node flush."""
        before = self.tables()
        self.keyspace("other")
        wait(lambda: self.tables() - before, 90, "a flush")
        while self.tables() != before:
            before = self.tables()
            time.sleep(QUIET_S)


def pack(folder: pathlib.Path, target: pathlib.Path) -> None:
    """Archives the files without owners, dates, locks, or RocksDB's informational files."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:xz") as archive:
        for path in sorted(folder.rglob("*")):
            if path.is_file() and not path.name.startswith(("LOCK", "lock", "LOG", "OPTIONS-", "ballast", "node")):
                content = path.read_bytes()
                assert folder.name.encode() not in content and socket.gethostname().encode() not in content, f"{path} names this machine"
                entry = tarfile.TarInfo(str(path.relative_to(folder)))
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))
    target.write_bytes(packed.getvalue())


def generate(former: Former) -> None:
    version = former.version
    cluster = cluster_at(former, -WATERMARK_S if version >= 13 else 0)
    node = cluster.nodes[0]
    node.program = former.built("lightconed")
    with cluster:
        writer = Writer(cluster.found(), former)
        assert max(admin(node, "ClusterStatus").cluster_version, 1) == version
        writer.catalogue()
        if version >= 13:
            writer.await_watermark()
            writer.jobs()
        inputs: dict[str, Any] = {"past": writer.data(b"flushed"), "commits": writer.commits}
        if version >= 13:
            inputs.update(writer.run_feed(inputs["past"]))
            writer.command(f"shard merge {Cluster.shards('main', node)[-2].id}")
        if version >= 6:
            admin(node, "ShardSplit", shard=Cluster.shards("main", node)[0].id, key=b"d")
        if version >= 8:
            writer.command("backup create main --to backups")
        if version >= 12:
            inputs["copied"] = writer.copy()
        writer.flush()
        flushed = writer.tables()
        writer.data(b"unflushed")
        if version >= 8:
            writer.command("backup create main --to backups --since last")
        written = rows(node, version, "main")
        seen = observe(cluster, version, inputs)
        node.kill()
        assert writer.tables() == flushed, "the second half was flushed too"
        assert seen["rows"]["main"] == written, "a retried commit was applied again"
        assert all(seen.values()), f"a query found nothing: {[name for name in seen if not seen[name]]}"
        (node.data.parent / "expected.json").write_text(json.dumps({"inputs": inputs, "seen": seen}, indent=1))
        pack(node.data.parent, archive_of(former))


if __name__ == "__main__":
    for row in TABLE:
        if not archive_of(row).exists():
            generate(row)
            print(archive_of(row).name, flush=True)
