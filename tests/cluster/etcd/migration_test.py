# SPDX-License-Identifier: Apache-2.0
"""Executes docs/how-to/migrate-from-etcd.md, and kills every node while Kubernetes is on Lightcone."""
import os
import re
import shutil
import signal
import subprocess
import unittest

import yaml

from cluster import LIGHTCONE, ROOT, wait
from etcd_client import DEADLINE
from etcd_faults import kill_each_node
from etcd_servers import ENVIRONMENT, Program, SecureEtcdCluster
from importer import EtcdPki, Follower
from kube_load import CONFIG_MAPS, Counters, deploy, scale, wait_until_gone
from kube_programs import ApiServer, ControllerManager, programs

PAGE = (ROOT / "docs/how-to/migrate-from-etcd.md").read_text()


def all_objects(server):
    """Returns every stored object by kind and UID, without the fields that change by themselves."""
    found = {}
    for group in ["/api/v1", *(f"/apis/{it['preferredVersion']['groupVersion']}" for it in server.call("GET", "/apis")["groups"])]:
        for resource in server.call("GET", group)["resources"]:
            for item in server.items(f"{group}/{resource['name']}") if "watch" in resource["verbs"] else ():
                ignored = item if resource["kind"] in ("Lease", "Event") else ("metadata", "status")
                found[resource["kind"], item["metadata"]["name"], item["metadata"]["uid"]] = {k: v for k, v in item.items() if k not in ignored}
    return found


class MigrationTest(unittest.TestCase):
    def setUp(self):
        self.cluster = cluster = SecureEtcdCluster()
        pki = EtcdPki(cluster.path / "etcd-pki")
        settings, = re.findall(r"```yaml\n(.*?)```", PAGE.replace("/etc/lightcone/etcd-tls", str(pki.server)), re.S)
        for node, address in zip(cluster.nodes, cluster.endpoints):
            config = yaml.safe_load(node.config.read_text())
            for section, values in yaml.safe_load(re.sub(r"\S+:2379", address, settings)).items():
                config.setdefault(section, {}).update(values)
            node.config.write_text(yaml.safe_dump(config))
        cluster.clients = [pki.client(address) for address in cluster.endpoints]
        self.enterContext(cluster).found(deadline=DEADLINE)
        self.nodes = ",".join(f"https://{address}" for address in cluster.endpoints)
        self.etcd = self.enterContext(pki.etcd())
        self.server = self.enterContext(ApiServer(self.etcd.url, f"--etcd-cafile={pki.ca}", f"--etcd-certfile={pki.cert}",
                                                  f"--etcd-keyfile={pki.key}"))
        self.enterContext(ControllerManager(self.server))
        page = PAGE
        for example, actual in {
                "https://etcd1:2379": self.etcd.url, "https://etcd1:2380": self.etcd.peer_url,
                "https://db1:2379,https://db2:2379,https://db3:2379": self.nodes, "kube-apiserver-etcd-client": "leaf",
                "/etc/kubernetes/pki/etcd/ca.crt": pki.ca, "/etc/kubernetes/pki/apiserver-etcd-client": f"{pki.user}/client",
                "/var/lib/etcd-restored": f"{self.etcd.folder}/restored"}.items():
            page = page.replace(example, actual)
        self.variables, *self.blocks = re.findall(r"```sh\n(.*?)```", page, re.S)
        self.assertNotRegex("".join([self.variables, *self.blocks]), r"://(?!127\.0\.0\.1:)|/etc/|/var/lib/")

    def next_block(self, prefix=""):
        return ["env", f"PATH={os.path.dirname(LIGHTCONE)}:{programs()}:{os.environ['PATH']}", f"KUBECONFIG={self.server.kubeconfig}",
                f"LIGHTCONE_ADDRESS={self.cluster.addresses}", f"LIGHTCONE_CERTS={self.cluster.root}", f"HOME={self.cluster.path}",
                f"ETCDCTL_COMMAND_TIMEOUT={DEADLINE}s", f"ETCDCTL_DIAL_TIMEOUT={DEADLINE}s",
                "bash", "-euo", "pipefail", "-c", self.variables + prefix + self.blocks.pop(0)]

    def execute(self, command):
        done = subprocess.run(command, cwd=self.cluster.path, env=ENVIRONMENT, capture_output=True, text=True, timeout=2 * DEADLINE, check=False)
        self.assertEqual(done.returncode, 0, command[-1] + done.stderr)
        return done.stdout

    def stop_server(self):
        self.objects = all_objects(self.server)
        self.assertGreater(len(self.objects), 150)
        self.version = self.server.call("GET", CONFIG_MAPS)["metadata"]["resourceVersion"]
        self.server.kill()

    def start_server(self, servers, dropped_kind=None):
        self.server.start_on(servers)
        found = all_objects(self.server)
        self.assertEqual([key for key, content in self.objects.items() if key[0] != dropped_kind and found.get(key) != content], [])
        self.assertEqual([key for key in found.keys() - self.objects.keys() if key[0] != "Event"], [])
        wait_until_gone(self.server, self.version)

    def move_to_lightcone(self):
        self.execute(self.next_block())
        with Counters(self.server, "on-etcd") as counters:
            follower = self.enterContext(Follower(self.next_block("exec ")))
            scale(self.server, 2)
            counters.progress()
        self.stop_server()
        self.assertIn("imported and verified", follower.finish())
        self.etcd.kill()
        self.start_server(self.nodes)
        self.assertIn("kube-system", self.execute(self.next_block()))

    def move_back(self):
        shutil.rmtree(self.etcd.folder / "data")
        self.etcd.start()
        self.stop_server()
        mirror = Program()
        mirror.command, marker = self.next_block("exec "), self.next_block()
        with mirror:
            wait(lambda: "~copied" in self.execute(marker), DEADLINE, "the marker")
            checksums = [*marker[:-1], self.variables + 'for at in $NODES $ETCD; do etcdctl --endpoints $at get "" --from-key | sha256sum; done']
            wait(lambda: len(set(self.execute(checksums).splitlines())) == 1, DEADLINE, "equal checksums")
            mirror.process.send_signal(signal.SIGINT)
        self.execute(self.next_block())
        self.etcd.kill()
        self.etcd.command += ["--data-dir=restored", "--name=etcd1"]
        self.etcd.start()
        self.start_server(self.etcd.url, dropped_kind="Event")

    def test_kubernetes_moves_to_lightcone_and_back(self):
        deploy(self.server, 4)
        self.server.call("POST", CONFIG_MAPS, {"metadata": {"name": "largest"}, "data": {"a": "x" * (2**20 - 1)}})
        self.move_to_lightcone()
        with Counters(self.server, "on-lightcone") as counters:
            counters.progress()
            kill_each_node(self.cluster, counters.progress)
        scale(self.server, 5)
        self.move_back()
        scale(self.server, 1)
        self.assertEqual(self.blocks, [])
