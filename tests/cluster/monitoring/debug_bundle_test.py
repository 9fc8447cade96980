# SPDX-License-Identifier: Apache-2.0
"""`lightcone debug bundle` on real clusters: what the archive has, and what it must not have."""
import base64
import fcntl
import gzip
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest
from typing import Any

import grpc

from bundle_files import Bundle
from cluster import LIGHTCONE, Cluster, Node, cli, get, put, wait
from log_lines import line, lines, parse
from ports import free_ports
from secure import SecureCluster, reload
from stubs import pb, rpc

REDACTED = "[redacted]"
NODE_FILES = {"config.json", "metrics.txt", "status.json", "health.json", "clock.json", "shards.json", "events.log"}


def node_files(bundle: Bundle, node: int) -> set[str]:
    return {name.split("/")[2] for name in bundle.files if name.startswith(f"nodes/{node}/")}


def redacted_fields(bundle: Bundle) -> set[str]:
    return {f"{it['event']} {field}" for name, text in bundle.files.items() if name.endswith(".log")
            for it in parse(text) for field, value in it.items() if REDACTED in value}


def without_txn_ids(report: object) -> str:
    """A report may quote or list a slow request, whose transaction IDs a bundle replaces with hashes."""
    return re.sub(r'(=|"(?:txn|holder)": ")(?:hash-[0-9a-f]{16}|[0-9a-f]{32})\b', r"\1ID", json.dumps(report, indent=1))


def alive(second: int, node: int = 1, more: str = "") -> str:
    return f"ts=2026-01-01T00:00:{second:02}.000000Z hlc=1 level=info event=node.alive node={node}{more}\n"


class ContentsTest(unittest.TestCase):
    def test_a_healthy_node(self) -> None:
        cluster = self.enterContext(Cluster(1, http=True)).found().create("shop", shards=0, replicas=1, splits=[b"m"])
        node = cluster.nodes[0]
        bundle = Bundle(node.rpc)
        self.assertRegex(bundle.name, r"^lightcone-debug-\d{8}T\d{6}Z\.tar\.gz$")
        self.assertEqual((bundle.mode, bundle.missing, bundle.warnings), (0o600, {}, ""))
        listed = subprocess.run(["tar", "-tz"], input=bundle.compressed, capture_output=True, check=True).stdout.decode().split()
        self.assertEqual(listed, [f"{bundle.name.removesuffix('.tar.gz')}/{it['name']}" for it in bundle.json("manifest.json")["files"]])
        self.assertEqual(node_files(bundle, 1), NODE_FILES)
        self.assertEqual(bundle.json("cluster/status.json")["cluster_id"], node.admin.ClusterStatus(pb.ClusterStatusRequest()).cluster_id.hex())
        self.assertEqual(bundle.json("cluster/nodes.json")["nodes"][0]["state"], "NODE_STATE_LIVE")
        self.assertEqual(bundle.json("cluster/settings.json")["splits"], "on")
        keyspace, = bundle.json("cluster/keyspaces.json")["keyspaces"]
        shards = [it for it in bundle.json("cluster/shards.json")["shards"] if it["keyspace_id"] == keyspace["id"]]
        self.assertEqual([(it["leader"], it["start"]) for it in shards], [(1, REDACTED)] * 2)
        settings = bundle.json("nodes/1/config.json")["settings"]
        self.assertEqual([name for name, value in settings.items() if value == REDACTED], ["data_dir"])
        self.assertEqual({name for name, text in bundle.files.items() if REDACTED in text} - {"cluster/status.json", "cluster/operations.json"},
                         {"cluster/shards.json", "nodes/1/config.json"})
        self.assertIn("build_info{", bundle.files["nodes/1/metrics.txt"])
        self.assertIn("event=raft.leader.won", bundle.files["nodes/1/events.log"])
        self.assertEqual([it["node"] for it in bundle.json("report.json")["logs"]], [1])
        for name in ("report.txt", "report.html"):
            self.assertIn(bundle.json("report.json")["summary"].lower(), bundle.files[name].lower())

    def test_a_node_without_a_cluster(self) -> None:
        node = self.enterContext(Cluster(1, http=True)).nodes[0]
        line(node, "daemon.rpc.listening")
        bundle = Bundle(node.rpc)
        self.assertEqual(bundle.missing["cluster"], "the node has not joined a cluster")
        self.assertEqual(node_files(bundle, 0), {"config.json", "metrics.txt", "health.json", "events.log"})


class FilesTest(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.nowhere = f"127.0.0.1:{free_ports(1)[0]}"
        self.log, self.output = self.folder / "log", self.folder / "out"
        self.log.write_text(alive(1))

    def start(self, *arguments: object, wrapper: tuple[str, ...] = (), **options: Any) -> "subprocess.Popen[str]":
        command = [*wrapper, LIGHTCONE, "--address", self.nowhere, "debug", "bundle", "--output", str(self.output), *map(str, arguments)]
        return self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                                  text=True, **options))

    def fails(self, process: "subprocess.Popen[str]", code: int, text: str, *left: str) -> None:
        self.assertIn(text, process.communicate(alive(1), timeout=60)[1])
        self.assertEqual((process.returncode, sorted(os.listdir(self.folder))), (code, ["log", *left]))

    def test_a_failure_leaves_no_file(self) -> None:
        self.fails(self.start(), 1, "cannot be reached")
        self.fails(self.start("--offline"), 2, "requires log files")
        self.fails(self.start("--offline", "/dev/null"), 1, "no Lightcone log lines")
        self.fails(self.start("--from", "soon"), 2, "--from")
        self.fails(self.start("--offline", self.folder / "typo"), 1, "No such file")
        self.fails(self.start("--offline", self.log, env={**os.environ, "TMPDIR": str(self.folder / "none")}), 1, "TMPDIR")
        self.fails(self.start("--offline", self.log, wrapper=("prlimit", "--fsize=500")), 1, "cannot write")
        process = self.start("--offline", "-")
        wait(lambda: any("(deleted)" in os.path.realpath(fd) for fd in pathlib.Path(f"/proc/{process.pid}/fd").iterdir()))
        process.terminate()
        self.fails(process, -signal.SIGTERM, "")

    def test_nothing_is_overwritten(self) -> None:
        process = self.start("--offline", "-")
        wait(lambda: list(self.folder.glob("out.part-*")))
        self.output.write_text("precious")
        self.fails(process, 1, "already exists", "out")
        self.fails(self.start("--offline", self.log), 1, "already exists", "out")
        self.assertEqual(self.output.read_text(), "precious")
        self.output.unlink()
        self.output.symlink_to("elsewhere")
        self.fails(self.start("--offline", self.log), 1, "already exists", "out")

    def test_from_a_data_directory_to_a_report(self) -> None:
        def run(*arguments: str) -> str:
            command = [LIGHTCONE, "--address", self.nowhere, *arguments]
            return subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=True).stdout
        (self.folder / "data/events").mkdir(parents=True)
        (self.folder / "data/identity").write_text("not a log")
        self.log.rename(self.folder / "data/events/0.log")
        names = [run("debug", "bundle", "--offline", "data").strip() for _ in range(3)]
        self.assertEqual(len(set(names)), 3)
        subprocess.run(["tar", "-xzf", names[0]], cwd=self.folder, check=True)
        for arguments in ["data/"], [names[0].removesuffix(".tar.gz")], ["--live", "data"]:
            report = json.loads(run("report", "--format", "json", *arguments))
            self.assertEqual((report["totals"]["lines"], report["notes"]), (1, []))

    def test_the_report_of_a_bundle_has_the_same_actions(self) -> None:
        # Regression: `kept` was redacted, so a home that could still be restored was reported as erased.
        events = ("home.removed keyspace=carts region=ap forced=1 kept=1", "home.stock_inherited keyspace=carts region=ap heir=eu",
                  "keyspace.homes_changed keyspace=carts homes=eu,us forced=1", "keyspace.renamed keyspace=next name=shop replaces=1",
                  "keyspace.retention_changed keyspace=shop retention_ms=1000", "keyspace.restore keyspace=7 step=finished",
                  "keyspace.deleted keyspace=7 name=shop", "topic.deleted keyspace=shop topic=mail forced=1",
                  "outbox.discarded keyspace=shop count=2", "shard.unsafe_recovery shard=16 survivor=2", "cluster.unsafe_recovery survivor=1",
                  "node.abandoned subject=3", "operations.node subject=4 to=decommissioned",
                  "admin.unconfirmed action=swap name=next keyspace=0 status=UNAVAILABLE")
        self.log.write_text(alive(1) + "".join(alive(2 + i).replace("node.alive node=1", event) for i, event in enumerate(events)))
        expected = json.loads(cli("report", "--format", "json", str(self.log), address=self.nowhere).stdout)["actions"]
        self.assertEqual(len(expected), len(events))
        actions = Bundle(self.nowhere, "--offline", str(self.log)).json("report.json")["actions"]
        self.assertEqual([it["text"] for it in actions], [it["text"] for it in expected])

    def test_the_archive_can_go_to_standard_output(self) -> None:
        def listed(*arguments: str) -> tuple[int, int, bool]:
            command = [LIGHTCONE, "--address", self.nowhere, "debug", "bundle", "--output", "-", *arguments]
            done = subprocess.run(command, cwd=self.folder, capture_output=True, check=False)
            tar = subprocess.run(["tar", "-tz"], input=done.stdout, capture_output=True, check=False)
            return done.returncode, tar.returncode, b"manifest.json" in tar.stdout
        self.assertEqual(listed("--offline", "log"), (0, 0, True))
        self.assertEqual(listed("--offline", "log", "--format", "json"), (0, 0, True))
        self.assertEqual(listed("--offline", "log", "/dev/null/typo"), (1, 2, False))
        self.assertEqual(os.listdir(self.folder), ["log"])

    def test_json_output(self) -> None:
        result = json.loads(self.start("--format", "json", self.log).communicate(timeout=60)[0])
        self.assertEqual((result["path"], result["missing"]), (str(self.output), [{"name": "cluster", "why": "no response"}]))

    def test_the_window_uses_corrected_times(self) -> None:
        inside = alive(15) + alive(46, more=" skew_ms=30000")
        self.log.write_text(alive(5) + inside + alive(25))
        bundle = Bundle(self.nowhere, "--offline", "--from", "2026-01-01T00:00:10Z", "--to", "2026-01-01T00:00:20Z", self.log)
        self.assertEqual(bundle.files["saved/0001.log"], inside)

    def test_combined_damaged_and_foreign_files(self) -> None:
        self.log.write_text(f"private-a {alive(1)}private-b {alive(1, 2)}" + json.dumps({"log": alive(2, 3, " key=private"), "host": "private"}))
        (self.folder / "private.gz").write_bytes(gzip.compress("".join(alive(3, more=f" lines={i}") for i in range(50000)).encode())[:-50])
        (self.folder / "private.txt").write_text("private\n")
        bundle = Bundle(self.nowhere, "--offline", self.folder)
        self.assertEqual(bundle.files["saved/0001.log"], f"{alive(1)}source2 {alive(1, 2)}source3 {alive(2, 3, ' key=' + REDACTED)}")
        self.assertIn("lines=100\n", bundle.files["saved/0002.log"])
        self.assertEqual(bundle.missing, {"cluster": "--offline was given", "saved/0002.log": "the file could not be read to its end",
                                          "saved/0003.log": "the file has no events"})
        self.assertEqual([name for name, text in bundle.files.items() if "private" in text], [])


class OutageTest(unittest.TestCase):
    def test_from_a_bad_clock_to_no_node(self) -> None:
        cluster = self.enterContext(Cluster(3, "log: {slow_ms: 1}", http=True)).found().create("shop")
        nodes = cluster.node_ids()
        nodes[3].admin.DevClock(pb.DevClockRequest(offset_ms=5000), timeout=30)
        wait(lambda: nodes[3].admin.NodeSkew(pb.NodeSkewRequest(), timeout=30).state == pb.SKEW_STATE_QUARANTINED)
        bundle = Bundle(nodes[3].rpc)
        self.assertEqual((bundle.missing, bundle.json("nodes/3/clock.json")["state"]), ({}, "SKEW_STATE_QUARANTINED"))

        nodes[2].kill()
        nodes[1].pause()
        line(nodes[3], "peer.silent", peer=1)
        with self.assertRaises(grpc.RpcError):
            put(nodes[3], "shop", b"k", b"v", timeout=1)
        bundle = Bundle(",".join(nodes[i].rpc for i in (1, 2, 3)), nodes[2].data / "events")
        self.assertEqual(bundle.missing, {"nodes/1": "no response", "nodes/2": "no response"})
        self.assertEqual((node_files(bundle, 3), bundle.json("cluster/status.json")["health"]), (NODE_FILES, "unavailable"))
        self.assertEqual([it["node"] for it in bundle.json("report.json")["logs"] if it["lines"]], [2, 3])

        nodes[1].resume()
        line(nodes[1], "node.paused")
        self.assertEqual((nodes[1].stop(), nodes[3].stop()), (0, 0))
        nodes[2].start()
        wait(lambda: len(lines(nodes[2], "daemon.rpc.listening")) == 2)
        # Its copy of the catalog is empty, unless it flushed before it was killed.
        bundle = Bundle(cluster.addresses)
        self.assertEqual(node_files(bundle, 2), NODE_FILES)
        self.assertIn(set(bundle.missing), ({"cluster"}, {"nodes/1", "nodes/3"}))
        live = json.loads(cli("report", "--format", "json", address=cluster.addresses).stdout)
        self.assertEqual([it["node"] for it in live["logs"] if it["lines"]], [2])

        nodes[2].kill()
        saved = [str(node.data / "events") for node in cluster.nodes]
        bundle = Bundle(cluster.addresses, *saved)
        self.assertEqual((bundle.missing, redacted_fields(bundle)), ({"cluster": "no response"}, set()))
        report = json.loads(cli("report", "--format", "json", *saved, address=cluster.addresses).stdout)
        self.assertIn("clock", {fault["kind"] for fault in report["faults"]})
        self.assertEqual(without_txn_ids(bundle.json("report.json")), without_txn_ids(report))

    def test_logs_that_are_long_hung_or_disabled(self) -> None:
        cluster = self.enterContext(Cluster(1, http=True)).found()
        node = cluster.nodes[0]
        self.assertEqual(node.stop(), 0)
        old = [alive(1, more=f" lines={i}") for i in range(60000)]
        first, second, third = "".join(old[:20000]), "".join(old[20000:40000]), "".join(old[40000:])
        for position, text in ((0, first), (10**7, second), (10**7 + len(second), third)):  # with a gap after the first
            (node.data / f"events/{position:016}.log").write_text(text)
        node.start()
        cluster.wait_until_whole()
        self.assertTrue(Bundle(node.rpc).files["nodes/1/events.log"].startswith(second + third + "ts="))

        directory = os.open(node.data / "events", os.O_RDONLY)
        self.addCleanup(os.close, directory)
        fcntl.flock(directory, fcntl.LOCK_EX)
        cluster.create("shop", shards=1, replicas=1)
        bundle = Bundle(node.rpc)
        self.assertEqual(bundle.missing, {"nodes/1/events.log": "the node could not read its older lines"})
        self.assertIn("event=raft.leader.won", bundle.files["nodes/1/events.log"])

        node.kill()
        node.config.write_text(node.config.read_text() + "log: {retain_mb: 0}\n")
        node.start()
        cluster.wait_until_whole()
        self.assertEqual(Bundle(node.rpc).missing, {"nodes/1/events.log": "log.retain_mb is 0"})


def encodings(secret: bytes) -> set[bytes]:
    """Returns lowercase search strings. Base64 has one for each alignment, without the groups that depend on neighbors."""
    found = {secret, *(b"".join(form % byte for byte in secret) for form in (b"%02x", b"\\x%02x", b"\\\\x%02x", b"\\u%04x", b"%%%02x", b"\\%03o"))}
    found |= {encode(bytes(shift) + secret)[4:-4] for shift in range(3) for encode in (base64.b64encode, base64.urlsafe_b64encode)}
    return {text.lower() for text in found}


class PrivacyTest(unittest.TestCase):
    def setUp(self) -> None:
        self.secrets: dict[str, bytes] = {}

    def canary(self, name: str) -> str:
        """Digits are the hardest case, since they look like a counter."""
        return self.secrets.setdefault(name, b"%d" % (10**17 + int.from_bytes(os.urandom(7), "big"))).decode()

    def leaks(self, text: bytes) -> set[str]:
        text = text.lower()
        return {name for name, secret in self.secrets.items() if any(form in text for form in encodings(secret))}

    def use_data(self, cluster: SecureCluster, node: Node) -> None:
        key = b"\xff\"" + self.canary("key").encode()
        cluster.create("shop", shards=0, splits=[b"\xfe" + self.canary("bound").encode()])
        while not lines(node, "rpc.slow", keyspace="shop"):
            put(node, "shop", key, self.canary("value").encode() * 20000)
        for _ in range(200):
            get(node, "shop", key)
        for keyspace, bad_key in (("k" + self.canary("typo"), key), ("shop", key * 5000)):
            with self.assertRaises(grpc.RpcError):
                put(node, keyspace, bad_key, b"v")

    def recover_a_shard(self, cluster: SecureCluster) -> None:
        nodes = cluster.node_ids()
        shard = cluster.shards("shop", nodes[1])[0]
        survivor, *lost = sorted(replica.node for replica in shard.replicas)
        for number in lost:
            nodes[number].kill()
        request = pb.ShardUnsafeRecoverRequest(shard=shard.id, gone=lost, reason=self.canary("reason"))

        def recovered() -> bool:
            try:
                request.confirm = 0
                request.confirm = nodes[survivor].admin.ShardUnsafeRecover(request, timeout=30).token
                nodes[survivor].admin.ShardUnsafeRecover(request, timeout=30)
            except grpc.RpcError as error:
                print(error.details())
            return bool(lines(nodes[survivor], "shard.unsafe_recovery"))
        wait(recovered, 60)
        wait(lambda: all(it.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=30).node_count == 3 for it in cluster.nodes if it.alive))

    def token(self, node: Node, name: str, **grant: object) -> dict[str, str]:
        user = "u" + self.canary(name)
        node.admin.GrantAdd(pb.GrantAddRequest(user=user, **grant), timeout=30)
        secret = node.admin.TokenCreate(pb.TokenCreateRequest(user=user), timeout=30).secret
        self.secrets[name + " token"] = bytes.fromhex(secret.split("_")[2])
        return {"LIGHTCONE_TOKEN": secret}

    def test_no_canary_leaks(self) -> None:
        cluster = SecureCluster(5, extra="log: {slow_ms: 1, level: debug}", http=True)
        node = cluster.nodes[0]
        node.config.write_text(node.config.read_text().replace("zone1", f"ann:{self.canary('password')}@zone"))
        self.enterContext(cluster).found(replicas=5)
        self.secrets["path"] = cluster.path.name.encode()
        self.secrets |= {str(path): path.read_bytes().split(b"\n")[2] for path in cluster.path.rglob("*.key")}
        self.use_data(cluster, node)
        certs = ["--certs", str(cluster.pki.anonymous())]
        operator, admin = self.token(node, "operator", role="ROLE_OPERATOR"), self.token(node, "admin", role="ROLE_ADMIN")
        reader = self.token(node, "reader", role="ROLE_READER", keyspace="shop", prefix=self.canary("prefix").encode())
        as_admin = {"timeout": 30, "metadata": [("authorization", "Bearer " + admin["LIGHTCONE_TOKEN"])]}
        stub = rpc.AdminStub(self.enterContext(cluster.channel(cluster.pki.anonymous())))
        cluster.create("old", shards=1)
        stub.KeyspaceDelete(pb.KeyspaceRetireRequest(keyspace="old"), **as_admin)
        node.config.write_text(node.config.read_text() + f"insecure: https://{self.canary('url')}@host\n")
        reload(node, "daemon.reload_failed")
        self.recover_a_shard(cluster)

        # The search must find the canaries in the unredacted sources.
        saved = [it.log for it in cluster.nodes]
        self.assertLessEqual({"admin", "operator", "reader", "prefix", "reason", "url", "path"},
                             self.leaks(b"".join(it.read_bytes() for it in saved)))
        shards = cli("--certs", str(cluster.root), "--format", "json", "shard", "list", address=cluster.addresses).stdout
        self.assertIn("bound", self.leaks(shards.encode()))

        bundle = Bundle(cluster.addresses, *certs, *saved, **operator)
        self.assertEqual(bundle.missing, {})  # the recovery has decommissioned the lost nodes
        self.assertEqual(sum(node_files(bundle, number) == NODE_FILES for number in range(1, 6)), 3)
        self.assertEqual(self.leaks(gzip.decompress(bundle.compressed)), set())
        self.assertEqual(redacted_fields(bundle), {"tls.loaded name", "keyspace.deleted by", "daemon.reload_failed reason",
                                                   "shard.unsafe_recovery by", "shard.unsafe_recovery reason"})
        self.assertRegex(bundle.files["saved/0001.log"], r"event=rpc.slow method=Commit keyspace=shop ms=\d+ status=OK")
        denied = Bundle(cluster.addresses, *certs, *saved, **reader)
        self.assertEqual((denied.missing, self.leaks(gzip.decompress(denied.compressed))), ({"cluster": "permission denied"}, set()))
