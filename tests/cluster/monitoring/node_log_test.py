# SPDX-License-Identifier: Apache-2.0
"""The retained log of a real node, Admin.NodeLog and Admin.NodeInspect."""
import fcntl
import os
import signal
import unittest

import grpc

from cluster import Cluster, Node, get, put, run_daemon, wait
from log_lines import Line, parse
from slow_sync import slow_sync_library
from stubs import pb


def on_disk(node: Node) -> str:
    return "".join(path.read_text() for path in sorted(node.data.glob("events/*.log")))


def fetch(node: Node) -> str:
    text, cursor = "", 0
    while True:
        page = node.admin.NodeLog(pb.NodeLogRequest(cursor=cursor), timeout=30, wait_for_ready=True)
        text, cursor = text + page.lines.decode(), page.next_cursor
        if cursor == 0:
            return text


def events(text: str, name: str) -> list[Line]:
    return [line for line in parse(text) if line["event"] == name]


class Case(unittest.TestCase):
    def start(self, extra: str = "") -> Node:
        self.cluster: Cluster = self.enterContext(Cluster(1, extra, http=True)).found()
        node: Node = self.cluster.nodes[0]
        return node

    def restart(self, node: Node) -> None:
        node.start()
        self.cluster.wait_until_whole()

    def reload(self, node: Node) -> None:
        before = len(events(node.log_text(), "daemon.reloaded"))
        assert node.process is not None
        node.process.send_signal(signal.SIGHUP)
        wait(lambda: len(events(node.log_text(), "daemon.reloaded")) > before)


class NodeLogTest(Case):
    def test_lines_survive_a_kill_whatever_the_level(self) -> None:
        node = self.start("log: {level: error}")
        wait(lambda: events(on_disk(node), "node.ready"))
        node.kill()
        before = on_disk(node)
        path, = node.data.glob("events/*")
        self.assertEqual((path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777), (0o600, 0o700))
        path.write_text(before + "ts=2026-01-01T00:00:00.000000Z hlc=1 level=info event=torn")
        node.config.write_text(node.config.read_text().replace("zone1", "$ZONE"))
        self.restart(node)
        text = fetch(node)
        self.assertTrue(text.startswith(before))
        self.assertEqual(parse(text[len(before):])[0]["event"], "config.suspicious")  # logged before the directory is open
        self.assertNotRegex(text, r"event=(torn|audit\.)")
        self.assertEqual(node.stop(), 0)
        self.assertTrue(on_disk(node).startswith(text))
        self.assertTrue(events(on_disk(node), "daemon.stopping"))

    def test_a_refused_process_writes_nothing(self) -> None:
        node = self.start()
        node.pause()
        before = on_disk(node)
        suspicious = node.data.with_name("$AUDIT")  # so that the process logs a line before it opens the directory
        arguments = ["--config", str(node.config), "--set", f"audit.file={suspicious}", "--set", "listen.http=127.0.0.1:0"]
        self.assertRegex(run_daemon(*arguments).stderr, "(?s)config.suspicious.*in use by another process")
        self.assertFalse(os.path.exists("$AUDIT"))
        self.assertEqual(on_disk(node), before)
        foreign = node.data.with_name("foreign")
        foreign.mkdir()
        (foreign / "file").touch()
        self.assertIn("not empty", run_daemon(*arguments, "--set", f"data_dir={foreign}").stderr)
        self.assertEqual(os.listdir(foreign), ["file"])

    def test_the_log_can_be_disabled(self) -> None:
        node = self.start("log: {retain_mb: 0}")
        with self.assertRaisesRegex(grpc.RpcError, "log.retain_mb is 0"):
            fetch(node)
        self.assertEqual(node.stop(), 0)
        self.assertFalse((node.data / "events").exists())

    def test_inspect_shows_the_values_in_effect(self) -> None:
        node = self.start("  memory_mb: 1GiB\nlatitude: -1.5")
        node.config.write_text(node.config.read_text().replace("zone1", "pending") + "log: {slow_ms: 2s, level: warn}\n")
        self.reload(node)
        response = node.admin.NodeInspect(pb.NodeInspectRequest(), timeout=30)
        expected = {"zone": "zone1", "log.slow_ms": "2000", "log.level": "warn", "limits.write_buffer_mb": "32", "latitude": "-1.500000",
                    "read.offload": "auto", "dev": "true", "tls.dir": "", "listen.rpc": node.rpc}
        self.assertEqual({it.name: it.value for it in response.settings if it.name in expected}, expected)
        self.assertEqual(response.node, 1)
        self.assertIn(f'build_info{{version="{response.version}"', response.metrics)
        self.assertRegex(response.metrics, r"process_resident_memory_bytes [1-9]")


class FaultTest(Case):
    def test_a_hung_file_blocks_neither_requests_nor_shutdown(self) -> None:
        node = self.start()
        wait(lambda: on_disk(node))
        directory = os.open(node.data / "events", os.O_RDONLY)
        self.addCleanup(os.close, directory)
        fcntl.flock(directory, fcntl.LOCK_EX)  # blocks the log's thread in the kernel
        self.reload(node)
        self.cluster.create("t", shards=1, replicas=1)
        put(node, "t", b"k", b"v")
        page = node.admin.NodeLog(pb.NodeLogRequest(), timeout=30)
        self.assertEqual((page.skipped, page.disk_error, page.next_cursor), (True, "the disk is not responding", 0))
        self.assertTrue(events(page.lines.decode(), "daemon.reloaded"))
        calls = [node.admin.NodeLog.future(pb.NodeLogRequest(), timeout=30) for _ in range(40)]
        wait(lambda: any(call.done() and "too many" in call.details() for call in calls))
        self.assertEqual(get(node, "t", b"k"), b"v")
        self.assertEqual(node.stop(), 0)

    def test_writing_resumes_after_an_error(self) -> None:
        node = self.start()
        self.assertEqual(node.stop(), 0)
        (node.data / "events").rename(node.data.with_name("moved"))
        (node.data / "events").touch()
        self.restart(node)
        wait(lambda: events(fetch(node), "log.retain_failed"))
        (node.data / "events").unlink()
        wait(lambda: events(on_disk(node), "node.core.started"))
        self.assertEqual(len(events(node.log_text(), "log.retain_failed")), 1)

    def test_the_cause_of_an_exit_is_retained(self) -> None:
        node = self.start()
        self.cluster.create("t", shards=1, replicas=1)
        self.assertEqual(node.stop(), 0)
        self.assertEqual(run_daemon("--config", str(node.config), "--set", f"listen.peer={node.http}").returncode, 1)
        self.assertIn("in use", events(on_disk(node), "node.fatal")[0]["why"])
        node.config.write_text(node.config.read_text() + "disk: {slow_ms: 1s, sick_ms: 2s, stop_ms: 3s}\n")
        node.environment = {"LD_PRELOAD": slow_sync_library(node.data.parent)}
        self.restart(node)
        node.data.with_suffix(".sync_ms").write_text("600000")
        with self.assertRaises(grpc.RpcError):
            put(node, "t", b"k", b"v")
        wait(lambda: not node.alive)
        self.assertRegex(events(on_disk(node), "node.fatal")[1]["why"], r"^FATAL at .*disk.stop_ms")

    def test_a_node_without_a_cluster_responds(self) -> None:
        node = self.enterContext(Cluster(1, http=True)).nodes[0]
        wait(lambda: events(fetch(node), "daemon.rpc.listening"))
        self.assertEqual(node.admin.NodeInspect(pb.NodeInspectRequest(), timeout=30).node, 0)
