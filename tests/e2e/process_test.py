# SPDX-License-Identifier: Apache-2.0
"""What a node and the command get from their parent: few descriptors, closed standard files, a log that nobody reads."""
import fcntl
import os
import pathlib
import re
import resource
import signal
import socket
import struct
import subprocess
import tempfile
import termios
import time
import unittest

import grpc

from cluster import LIGHTCONE, LIGHTCONED, Cluster, channel, free_ports, get, put, wait
from stubs import pb, rpc


def limited(soft, hard):
    """Returns a wrapper that limits descriptors. A preexec_fn would run gRPC's fork handler, which can hang."""
    return "prlimit", f"--nofile={soft}:{hard}"


class ProcessTest(unittest.TestCase):
    def setUp(self):
        self.directory = tempfile.TemporaryDirectory(prefix="lightcone-process-")
        self.addCleanup(self.directory.cleanup)
        self.path = pathlib.Path(self.directory.name)
        self.peer, self.port = free_ports(2)
        self.address = f"127.0.0.1:{self.port}"
        self.config = self.path / "node.yaml"
        self.configure()
        link = channel(self.address)
        self.addCleanup(link.close)
        self.admin, self.data_service = rpc.AdminStub(link), rpc.DataStub(link)

    def configure(self, *more):
        self.config.write_text("\n".join([f"data_dir: {self.path / 'data'}", "listen:", f"  peer: 127.0.0.1:{self.peer}",
                                          f"  rpc: {self.address}", "limits: {cache_mb: 16}", *more]) + "\n")

    def start(self, *wrapper, **options):
        with options.pop("stderr", None) or open(self.path / "log", "ab") as log:
            process = subprocess.Popen([*wrapper, LIGHTCONED, "--config", str(self.config)], stderr=log,
                                       **{"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, **options})
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def found(self):
        self.admin.ClusterInit(pb.ClusterInitRequest(replicas=1), timeout=20, wait_for_ready=True)
        wait(self.creates, what="a keyspace")

    def creates(self):
        try:
            self.admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="t", replicas=1), timeout=5)
            return True
        except grpc.RpcError:  # the node is not in the catalogue yet
            return False

    def put(self, key, value):
        put(self, "t", key, value)

    def holds(self, key, value):
        try:
            return get(self, "t", key) == value
        except grpc.RpcError:  # not up yet
            return False

    def end(self, process):
        process.terminate()
        self.assertEqual(process.wait(timeout=20), 0)

    def log(self):
        return (self.path / "log").read_text(errors="replace")

    # --- descriptors

    def test_the_soft_limit_of_descriptors_is_raised(self):
        hard = min(4096, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
        process = self.start(*limited(256, hard))
        self.found()
        limits = pathlib.Path(f"/proc/{process.pid}/limits").read_text()
        self.assertRegex(limits, rf"Max open files +{hard} +{hard}\b")
        self.end(process)

    def test_too_few_descriptors_are_named(self):
        done = subprocess.run([*limited(64, 100), LIGHTCONED, "--config", str(self.config)], capture_output=True,
                              text=True, timeout=20, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("at most 100 files may be open", done.stderr)
        self.assertFalse((self.path / "data").exists())

    # Regression: gRPC closed its port when accept ran out of file descriptors.
    def test_more_clients_than_descriptors_cost_connections_not_the_node(self):
        process = self.start(*limited(256, 256))
        self.found()
        held = []
        for _ in range(400):
            try:
                held.append(socket.create_connection(("127.0.0.1", self.port), timeout=2))
                self.addCleanup(held[-1].close)
            except OSError:
                break
        self.put(b"k", b"v" * 100000)  # the stores have descriptors of their own
        wait(lambda: "event=daemon.connections_refused" in self.log(), what="a line that says so")
        self.assertIn("event=daemon.files_low", self.log())
        for link in held:
            link.close()
        with channel(self.address) as link:
            later = rpc.DataStub(link)
            read = later.Read(pb.ReadRequest(keyspace="t", keys=[b"k"]), timeout=20, wait_for_ready=True)
            self.assertTrue(read.rows[0].found)
        self.end(process)

    # --- standard files

    # Regression: data files reused the descriptors of closed standard streams.
    def test_closed_standard_files_never_become_data(self):
        closed = subprocess.Popen(["/bin/sh", "-c", 'exec "$0" --config "$1" 0<&- 1>&- 2>&-', LIGHTCONED, str(self.config)])
        self.addCleanup(closed.wait)
        self.addCleanup(closed.kill)
        self.found()
        self.put(b"k", b"v")
        for number in range(3):
            self.assertEqual(os.readlink(f"/proc/{closed.pid}/fd/{number}"), "/dev/null")
        self.end(closed)
        for file in (self.path / "data").rglob("*"):
            if file.is_file() and file.parent.name != "events":  # the retained log
                self.assertNotRegex(file.read_bytes(), rb"ts=\S+ hlc=\d+ level=[a-z]+ event=", str(file))
        process = self.start()
        wait(lambda: self.holds(b"k", b"v"), what="the value after a restart")
        self.end(process)

    def test_a_log_that_is_not_read_stops_nothing(self):
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 4096)
        self.configure("log: {level: debug}")
        process = self.start(stderr=os.fdopen(writer, "wb"))
        self.found()  # says more than a page

        def full():
            process.send_signal(signal.SIGHUP)  # a line each
            return struct.unpack("i", fcntl.ioctl(reader, termios.FIONREAD, b"    "))[0] > 4000
        wait(full, what="a full pipe")
        for i in range(20):
            process.send_signal(signal.SIGHUP)
            self.put(b"%d" % i, b"v")
        os.set_blocking(reader, False)
        text = b""

        def told():
            nonlocal text
            process.send_signal(signal.SIGHUP)
            try:
                text += os.read(reader, 65536)
            except BlockingIOError:
                pass
            return re.search(rb"event=log.lines_lost count=[1-9]", text)
        wait(told, what="the count of lost lines")
        self.end(process)

    def test_a_log_whose_reader_is_gone_stops_nothing(self):
        reader, writer = os.pipe()
        process = self.start(stderr=os.fdopen(writer, "wb"))
        os.close(reader)
        self.found()
        self.put(b"k", b"v")
        self.end(process)

    def test_a_closed_terminal_stops_nothing(self):
        terminal, inner = os.openpty()
        process = self.start("setsid", "--ctty", stdin=inner, stdout=inner, stderr=os.fdopen(inner, "wb"))
        self.found()
        os.close(terminal)  # the kernel sends SIGHUP, and writes fail from now on
        time.sleep(0.2)
        self.put(b"k", b"v")
        self.assertEqual(get(self, "t", b"k"), b"v")
        self.end(process)

    # --- signals

    def test_sighup_reads_the_level_of_the_log_again(self):
        process = self.start()
        self.found()
        self.configure("log: {level: error}")
        process.send_signal(signal.SIGHUP)
        wait(lambda: "event=daemon.reloaded log_level=error" in self.log(), what="the new level")
        self.configure("log: {level: info}")
        process.send_signal(signal.SIGHUP)
        wait(lambda: "event=daemon.reloaded log_level=info" in self.log(), what="the level from before")
        self.configure("log: {level: loud}")
        process.send_signal(signal.SIGHUP)
        wait(lambda: "event=daemon.reload_failed" in self.log(), what="a complaint")
        self.put(b"k", b"v")
        self.end(process)


class CommandTest(unittest.TestCase):
    """The command says when its result got nowhere, exit code 1."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.cluster.__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.node = cls.cluster.nodes[0]
        cls.cluster.found().create("t", replicas=1)
        put(cls.node, "t", b"k", b"v")

    def run_shell(self, redirection, *arguments):
        return subprocess.run(["/bin/sh", "-c", f'"$@" {redirection}', "sh", LIGHTCONE, "--address", self.node.rpc, *arguments],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30, check=False)

    def test_a_result_that_cannot_be_written_is_an_error(self):
        for redirection, reason in ((">/dev/full", "No space left"), (">&-", "Bad file descriptor")):
            for arguments in (["kv", "get", "t", "k"], ["kv", "scan", "t"], ["kv", "export", "t"], ["cluster", "status"],
                              ["--format", "json", "kv", "get", "t", "k"], ["help"]):
                with self.subTest(redirection=redirection, arguments=arguments):
                    done = self.run_shell(redirection, *arguments)
                    self.assertEqual(done.returncode, 1, done.stderr)
                    self.assertIn(reason, done.stderr)

    def test_closed_standard_files_never_become_another(self):
        with tempfile.TemporaryDirectory(prefix="lightcone-command-") as base:
            file = pathlib.Path(base) / "rows"
            done = self.run_shell("0<&- 1>&- 2>&-", "kv", "export", "t", str(file))
            self.assertEqual(done.returncode, 0)
            rows = file.read_text()
            self.assertEqual(rows.count("\n"), 1, rows)


if __name__ == "__main__":
    unittest.main(verbosity=2)
