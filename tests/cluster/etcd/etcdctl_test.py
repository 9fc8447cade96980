# SPDX-License-Identifier: Apache-2.0
"""An unchanged etcdctl on `lightcone dev up --etcd`."""
import contextlib
import http.client
import json
import os
import subprocess
import tempfile
import unittest

from cluster import LIGHTCONE, LIGHTCONED, cli
from etcd_client import DEADLINE
from etcd_servers import ENVIRONMENT, etcdctl, etcdctl_command
from ports import dev_port


def dev(folder, *words):
    return subprocess.run([LIGHTCONE, "dev", *words, "--dir", folder], env={**os.environ, "LIGHTCONED": LIGHTCONED}, capture_output=True,
                          text=True, timeout=DEADLINE, check=False)


class EtcdctlTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder, cls.port = cls.enterClassContext(tempfile.TemporaryDirectory()), dev_port(etcd=True)
        cls.addClassCleanup(dev, cls.folder, "down")
        cls.up = dev(cls.folder, "up", "--etcd", "--port", str(cls.port))
        assert cls.up.returncode == 0, cls.up.stderr
        cls.endpoints = [f"http://127.0.0.1:{cls.port + 400 + i}" for i in range(3)]

    def ctl(self, *words, **more):
        return etcdctl(self.endpoints, *words, **more).stdout.split()

    def put(self, *words):
        return str(json.loads(etcdctl(self.endpoints, "put", *words, "-w", "json").stdout)["header"]["revision"])

    def lightcone(self, *words, check=True):
        return cli(*words, address=f"127.0.0.1:{self.port}", check=check)

    def test_dev_up_shows_the_ports_and_keeps_them(self):
        self.assertIn(",".join(self.endpoints), self.up.stdout)
        node = json.loads(dev(self.folder, "up", "--etcd", "--format", "json").stdout)["nodes"][0]
        self.assertEqual((node["etcd_address"], node["etcd_http_address"]), (f"127.0.0.1:{self.port + 400}", f"127.0.0.1:{self.port + 500}"))
        with contextlib.closing(http.client.HTTPConnection(node["etcd_http_address"], timeout=DEADLINE)) as connection:
            connection.request("GET", "/version")
            self.assertIn("etcdserver", json.load(connection.getresponse()))

    def test_dev_up_explains_when_it_cannot_add_the_ports(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.addCleanup(dev, folder, "down")
        self.assertIn("must be at most 65027 with --etcd", dev(folder, "up", "--etcd", "--port", "65100").stderr)
        self.assertEqual(dev(folder, "up", "--nodes", "1", "--port", str(dev_port())).returncode, 0)
        self.assertIn("was created without --etcd", dev(folder, "up", "--etcd").stderr)

    def test_dev_up_with_tls(self):
        folder, port = self.enterContext(tempfile.TemporaryDirectory()), dev_port(etcd=True)
        self.addCleanup(dev, folder, "down")
        url, root = f"https://127.0.0.1:{port + 400}", f"{folder}/certs/root"
        self.assertIn(url, dev(folder, "up", "--etcd", "--secure", "--nodes", "1", "--port", str(port)).stdout)
        etcdctl([url], f"--cacert={root}/ca.crt", f"--cert={root}/client.crt", f"--key={root}/client.key", "put", "a", "1")
        shown = cli("--certs", root, "keyspace", "show", "etcd", address=f"127.0.0.1:{port}").stdout
        self.assertIn("3 voters", shown)  # so it gains replicas when the cluster grows

    def test_keys_transactions_and_history(self):
        first = self.put("k/a", "1")
        self.assertEqual(self.ctl("txn", stdin='value("k/a") = "1"\n\nput k/a 2\nput k/b 3\n\n\n')[0], "SUCCESS")
        self.assertEqual(self.ctl("get", "--prefix", "k/"), ["k/a", "2", "k/b", "3"])
        self.assertEqual(self.ctl("get", "--prefix", "k/", "--rev", first), ["k/a", "1"])
        self.assertEqual(self.lightcone("kv", "get", "etcd", "k/b").stdout.strip(), "3")
        self.assertEqual(self.ctl("del", "--prefix", "k/"), ["2"])
        command = ["timeout", str(DEADLINE), *etcdctl_command(self.endpoints, "watch", "k/a", "--rev", first)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=ENVIRONMENT) as watch:
            lines = [watch.stdout.readline().strip() for _ in range(8)]
            watch.terminate()
        self.assertEqual(lines, "PUT k/a 1 PUT k/a 2 DELETE k/a".split())
        self.ctl("compact", self.put("k/c", "4"))
        self.assertIn("required revision has been compacted", etcdctl(self.endpoints, "get", "k/a", "--rev", first, check=False).stderr)

    def test_leases_and_locks(self):
        lease = self.ctl("lease", "grant", "600")[1]
        self.put("leased", "1", "--lease", lease)
        self.assertIn("TTL(600)", self.ctl("lease", "keep-alive", "--once", lease))
        self.assertIn("keys([leased])", self.ctl("lease", "timetolive", "--keys", lease))
        self.ctl("lease", "revoke", lease)
        self.assertEqual(self.ctl("get", "leased"), [])
        self.assertEqual(self.ctl("lock", "--ttl", "600", "mutex", "echo", "held"), ["held"])

    def test_members_and_maintenance(self):
        members = json.loads(etcdctl(self.endpoints, "member", "list", "-w", "json").stdout)["members"]
        self.assertCountEqual([url for member in members for url in member["clientURLs"]], self.endpoints)
        self.ctl("endpoint", "health")
        self.ctl("endpoint", "status")
        self.assertIn("lightcone backup", etcdctl(self.endpoints[:1], "snapshot", "save", f"{self.folder}/saved", check=False).stderr)
        self.assertFalse(os.path.exists(f"{self.folder}/saved"))

    def test_import_reads_any_server_of_the_api(self):
        self.put("imported", "1")
        self.lightcone("keyspace", "create", "copy", "--etcd")
        self.lightcone("etcd", "import", "copy", "--from", ",".join(self.endpoints))
        self.assertEqual(self.lightcone("kv", "get", "copy", "imported").stdout.strip(), "1")
