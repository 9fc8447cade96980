# SPDX-License-Identifier: Apache-2.0
"""What a node makes of its configuration and environment, and what it reports about them."""
import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess
import unittest

from cluster import LIGHTCONED, Cluster, get, put, wait
from log_lines import line, lines, parse
from scrape import series
from secure import reload
from stubs import pb


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


class ConfigTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1, http=True)
        self.node = self.cluster.nodes[0]
        self.home = self.node.data.parent

    def edit(self, old, new):
        self.node.config.write_text(self.node.config.read_text().replace(old, new))

    def settings(self, event):
        return [item["setting"] for item in lines(self.node, event)]

    def test_pollers_follow_the_cpu_affinity_or_the_setting(self):
        def pollers():
            with contextlib.suppress(OSError):  # A thread has just exited.
                return sum(it.read_text() == "rpc-poller\n" for it in pathlib.Path(f"/proc/{self.node.process.pid}/task").glob("*/comm"))
        self.node.command = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
        self.enterContext(self.cluster).found()
        wait(lambda: pollers() == 1)
        self.node.kill()
        self.edit("limits:", "limits:\n  pollers: 3")
        self.node.start()
        wait(lambda: pollers() == 3)

    # Regression: the node failed an assertion.
    def test_too_many_pollers_are_refused(self):
        done = subprocess.run([LIGHTCONED, "--config", self.node.config, "--pollers", "9"], capture_output=True, text=True, timeout=60)
        self.assertIn("--pollers must be at most 8", done.stderr)
        self.assertGreater(done.returncode, 0)

    def test_read_offload_follows_the_cpu_affinity_or_the_setting(self):
        cores = [str(core) for core in os.sched_getaffinity(0)]
        self.enterContext(self.cluster).found().create("t", shards=1, replicas=1)
        put(self.node, "t", b"k", b"v")
        text = self.node.config.read_text()
        for value, allowed, offloaded in (("auto", cores[:2], False), ("true", cores[:1], True), ("false", cores, False)):
            self.node.close()
            self.node.config.write_text(f"{text}read: {{offload: {value}, offload_min: 1}}\n")
            self.node.command = ["taskset", "-c", ",".join(allowed)]
            self.node.start()
            self.cluster.wait_until_whole()
            self.assertEqual(get(self.node, "t", b"k"), b"v")
            self.assertEqual(series(self.node)['read_jobs_total{rank="cached"}'] > 0, offloaded, value)

    # Regression: a reload reported success and ignored most changes.
    def test_a_reload_names_what_needs_a_restart(self):
        self.edit("dev: true", "log.level: error\nlimits.memory_mb: 1GiB")
        self.enterContext(self.cluster).found()
        original = self.node.config.read_text()
        self.edit("zone: zone1", "zone: $ZONE\nlog.slow_ms: 5\nread.threads: 2")
        reload(self.node, "daemon.reloaded")
        reload(self.node, "daemon.reloaded")
        self.node.config.write_text(original)
        reload(self.node, "daemon.reloaded")
        self.assertEqual(self.settings("config.restart_required"), ["zone", "read.threads"] * 2)
        self.assertEqual(self.settings("config.suspicious"), ["zone"] * 2)
        self.edit("zone:", "zoo:")
        reload(self.node, "daemon.reload_failed")

    def test_data_from_when_null_was_text_still_opens(self):
        self.node.command = ["env", "-C", self.home]
        self.edit(str(self.node.data), "'null'")  # With the quotes, these mean what they meant to release 0.2 without them.
        self.edit("region1", "'~'\naudit: {file: 'Null'}")
        self.enterContext(self.cluster).found().create("t", replicas=1)
        put(self.node, "t", b"k", b"v")
        self.node.stop()
        (self.home / "Null").unlink()
        self.edit("'", "")
        self.node.start()
        self.cluster.wait_until_whole()
        self.assertEqual(get(self.node, "t", b"k"), b"v")
        wait(lambda: self.node.admin.NodeList(pb.NodeListRequest(), timeout=20).nodes[0].region == "")
        self.assertEqual(self.settings("config.suspicious"), ["data_dir"])
        self.assertFalse((self.home / "Null").exists())

    # Regression: the node only warned, and kept its data in the working directory or shared one zone with all others.
    def test_only_a_new_node_refuses_unexpanded_variables(self) -> None:
        mistakes = {"data_dir": "$DATA", "region": "<region>", "zone": "${ZONE}", "host": "$(HOST)"}
        cases = [(f"--set={name}={value}", f"{name}: .* unexpanded variable") for name, value in mistakes.items()]
        cases += [("--set=data_dir=~/data", "unexpanded home directory"), ("--data=data", "set data_dir instead")]
        before = sorted(self.home.rglob("*"))
        for option, message in cases:
            done = subprocess.run([LIGHTCONED, "--config", self.node.config, option], cwd=self.home, capture_output=True, text=True, timeout=20)
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stderr, message)
        self.assertEqual(sorted(self.home.rglob("*")), before)
        self.enterContext(self.cluster).found()
        self.node.stop()
        self.edit("zone: zone1", "zone: $ZONE")
        self.node.start()
        self.cluster.wait_until_whole()

    def test_the_memory_limit_reaches_the_stores(self):
        self.edit("limits:", "limits:\n  memory_mb: 256")
        self.enterContext(self.cluster)
        line(self.node, "daemon.memory", limit_mb=256, cache_mb=16, write_buffer_mb=8)
        line(self.node, "daemon.memory_low", minimum_mb=512)
        self.assertIn(f" write_buffer_size={8 << 20}\n", max((self.node.data / "data").glob("OPTIONS-*[0-9]")).read_text())

    def test_options_of_dev_are_not_ignored_silently(self):
        self.node.command = ["sh", "-c", 'exec "$@" --rpc 127.0.0.1:0', "sh"]
        self.enterContext(self.cluster)
        line(self.node, "config.ignored", option="--rpc", set="listen.rpc")

    # Regression: `journalctl -p err` found nothing.
    def test_lines_have_priorities_only_in_the_journal(self):
        self.node.log.touch()
        stream = self.node.log.stat()
        self.node.environment["JOURNAL_STREAM"] = f"{stream.st_dev}:{stream.st_ino + 1}"
        self.enterContext(self.cluster)
        line(self.node, "daemon.memory")
        self.node.kill()
        self.node.log.write_text("")
        self.node.environment["JOURNAL_STREAM"] = f"{stream.st_dev}:{stream.st_ino}"
        self.node.start()
        wait(lambda: "daemon.memory" in self.node.log_text())
        self.edit("zone:", "zoo:")
        self.node.process.send_signal(signal.SIGHUP)
        wait(lambda: "daemon.reload_failed" in self.node.log_text())
        self.node.stop()
        self.assertEqual(set(re.findall(r"(?m)^(.*?)ts=.*? level=(\w+)", self.node.log_text())), {("<6>", "info"), ("<4>", "warn")})
        self.node.start()
        self.assertEqual(self.node.process.wait(60), 1)
        self.assertIn("\n<3>lightconed: ", self.node.log_text())


class AddressTest(unittest.TestCase):
    def check(self, host, bound):
        options = [f"--{name}={host}:0" for name in ("rpc", "peer", "http")]
        with subprocess.Popen([LIGHTCONED, "dev", *options], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            try:
                address, port = re.search(r"clients dial (\S+):(\d+);", process.stdout.readline()).groups()
                socket.create_connection((address.strip("[]"), int(port)), 20).close()
            finally:
                process.terminate()
            logged = [(item["event"], item["address"]) for item in parse(process.stderr.read()) if item["event"].endswith(".listening")]
        self.assertIn(("daemon.rpc.listening", f"{address}:{port}"), logged)
        self.assertEqual({event.split(".")[1] for event, _ in logged}, {"rpc", "peer", "http"})
        self.assertEqual(len({text for _, text in logged}), len(logged))
        for _, text in logged:
            self.assertRegex(text, rf"^({bound}):[1-9]\d*$")

    # Regression: the banner always said 127.0.0.1.
    def test_ipv4(self):
        self.check("127.0.0.2", r"127\.0\.0\.2")

    def test_a_name(self):
        self.check("localhost", r"127\.0\.0\.1|\[::1\]")

    @unittest.skipUnless(has_ipv6(), "no IPv6 loopback")
    def test_ipv6(self):
        self.check("[0::1]", r"\[::1\]")
