# SPDX-License-Identifier: Apache-2.0
"""docs/how-to/kubernetes.md, followed without an engine. The tests are the steps of one story, in the order of their names."""
import json
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

import yaml

import packages
from encryption import key_id, new_key
from file_search import files_with
from image import Image
from kubelet import Kubernetes
from packages import OBSTACLE, VERSION
from programs import CHECKOUT, PATIENCE_S, documented, run, until

ROWS = {f"{i:04}": f"value {i}" for i in range(1000)}


def encrypted_stateful_set():
    """Returns the copy that the guide describes."""
    *_, manifest = yaml.safe_load_all((CHECKOUT / "deploy/kubernetes/cluster.yaml").read_text())
    manifest["metadata"]["name"] = "lightcone-encrypted"
    pod = manifest["spec"]["template"]
    for labels in (manifest["spec"]["selector"]["matchLabels"], pod["metadata"]["labels"]):
        labels["encrypted"] = "true"
    lists = pod["spec"] | pod["spec"]["containers"][0]
    for name, entry in re.findall(r"(?m)^\| `(\w+)` \| `(.*)` \|$", (CHECKOUT / "docs/how-to/kubernetes.md").read_text()):
        lists[name].append(yaml.safe_load(entry))
    return yaml.safe_dump(manifest)


class Pods(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if OBSTACLE:
            raise unittest.SkipTest(OBSTACLE)
        work = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="lightcone-pods-")))
        cls.image = Image(packages.made("*-image-amd64.tar"), VERSION, work / "image")
        cls.cluster = Kubernetes({f"lightcone:{VERSION}": cls.image}, work)
        cls.addClassCleanup(cls.cluster.close)

    def follow(self, name):
        return self.cluster.follow(documented(name, "kubernetes"))

    def lightcone(self, *words, **options):
        return run(*self.cluster.pods["lightcone-admin"].enter(), "lightcone", "--timeout", PATIENCE_S * 1000, *words, **options)

    def check_rows(self, pod):
        text = self.lightcone("--address", f"{pod}.lightcone-peers:7401", "--quiet", "kv", "scan", "shop", "--limit", 2 * len(ROWS))
        self.assertEqual(text.splitlines(), [f"{key}\t{value}" for key, value in ROWS.items()])

    def expiry(self, pod):
        _, text = self.cluster.network.get(pod.address, pod.port("metrics"), "/metrics")
        return float(re.search(r'certificate_expiry_timestamp_seconds\{certificate="node"\} (\S+)', text)[1])

    def test_1_the_image_runs_the_node_as_its_own_user(self):
        self.assertIn("--set", self.image.run())
        self.assertEqual(self.image.run("--version"), f"lightconed {VERSION}\n")
        self.assertEqual(list(self.image.config["ExposedPorts"]), ["7399/tcp", "7400/tcp", "7401/tcp"])
        (volume,) = ((self.image.path / it.lstrip("/")).stat() for it in self.image.config["Volumes"])
        self.assertEqual((self.image.config["User"], volume.st_uid, volume.st_gid), ("7400:7400", 7400, 7400))

    def test_2_three_confined_pods_found_a_cluster(self):
        self.follow("create the certificates")
        self.follow("start the pods")
        nodes = [self.cluster.pods[name] for name in self.cluster.members()]
        self.assertEqual([pod.probe("readinessProbe") for pod in nodes], [False] * 3)
        # The administrator's pod needs no volume, so its command may come before the nodes have names.
        self.cluster.network.publish([])
        line, rest = documented("bootstrap the cluster", "kubernetes").split("kubectl exec")[1].split("\n", 1)
        with subprocess.Popen([*self.cluster.pods[line.split()[0]].enter(), *line.split(" -- ")[1].split()], stdout=subprocess.DEVNULL) as early:
            self.assertRaises(subprocess.TimeoutExpired, early.wait, 1.5)
            self.cluster.publish()
            self.assertEqual(early.wait(), 0)
        self.cluster.follow(rest)
        self.assertIn("3 of 3", self.lightcone("cluster", "status", "--wait-healthy"))
        self.assertRegex(run(*nodes[0].enter(), "cat", "/proc/1/status"), r"(?s)Name:\tlightconed.*Uid:\t7400\t.*CapBnd:\t0+\n.*NoNewPrivs:\t1")
        self.assertIn("Read-only", run(*nodes[0].enter(), "mkdir", "/tmp/folder", code=1))

    def test_3_an_application_writes_through_the_service_with_its_secret(self):
        self.follow("a user for an application")
        self.cluster.command("kubectl create secret generic app --from-file=certs/app")
        admin = self.cluster.pods["lightcone-admin"]
        volumes = [{"name": "certs", "secret": {"secretName": "app", "defaultMode": 0o440}}]
        volumes += [{"name": it["name"], "emptyDir": {}} for it in admin.spec["volumes"] if it["name"] != "certs"]
        self.cluster.plane.call("POST", "pods", {"metadata": {"name": "app", "labels": {"app": "shop"}}, "spec": {**admin.spec, "volumes": volumes}})
        self.cluster.reconcile()
        app = (*self.cluster.pods["app"].enter(), "lightcone", "--address", "lightcone.db.svc:7401", "--timeout", PATIENCE_S * 1000)
        run(*app, "kv", "import", "shop", "-", input="key,value\n" + "".join(f"{key},{value}\n" for key, value in ROWS.items()))
        self.assertIn("PERMISSION_DENIED", run(*app, "--format", "json", "keyspace", "create", "more", code=1))
        self.check_rows("lightcone-2")

    def test_3b_a_runner_starts_with_its_own_user(self):
        (self.cluster.work / "job-files").mkdir()
        (self.cluster.work / "job-files/s3.conf").write_text("LIGHTCONE_S3_CREDENTIAL_SOURCE=container\n")
        self.follow("start the runners")
        # No controller of this control plane creates a deployment's pods.
        template = self.cluster.plane.objects("deployments")["lightcone-jobs"]["spec"]["template"]
        self.cluster.plane.call("POST", "pods", {"metadata": {"name": "runner", **template["metadata"]}, "spec": template["spec"]})
        self.cluster.reconcile()
        self.lightcone("outbox", "topics", "create", "shop", "mail")
        self.lightcone("job", "create", "outbox", "mail", "--keyspace", "shop", "--topic", "mail", "--to", "/dev/null")
        log = self.cluster.pods["runner"].log
        until("the job", lambda: "job mail: " in log())
        self.assertIn("job mail: starting", log())
        runner = self.cluster.pods["runner"].enter()
        self.assertIn("may not read", run(*runner, "lightcone", "kv", "get", "shop", "0001", code=1))
        self.cluster.delete("runner")

    def test_4_the_nodes_take_a_swapped_secret_without_a_restart(self):
        nodes = [self.cluster.pods[name] for name in self.cluster.members()]
        before = self.expiry(nodes[0])
        self.cluster.follow(documented("renew the nodes' certificate", "kubernetes").replace("node '*'", "node '*' --days 400"))
        for pod in nodes:
            self.cluster.command(f"kubectl exec {pod.name} -- sh -c 'kill -HUP 1'")
            until("the new certificate", lambda: self.expiry(pod) > before + 30 * 86400)
        self.check_rows("lightcone-0")

    def test_5_all_pods_come_back_at_new_addresses_one_by_one_and_at_once(self):
        # A client that has dialled all nodes must find them again sooner than gRPC's 30 s between two look-ups.
        words = [*self.cluster.pods["lightcone-admin"].enter(), "lightcone", "--timeout", "15000", "shell", "shop"]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as client:
            print("get 0001", file=client.stdin, flush=True)
            self.assertIn("value 1", client.stdout.readline())
            before = [self.cluster.pods[name] for name in self.cluster.members()]
            self.follow("restart all nodes")
            self.assertTrue(all(self.cluster.pods[pod.name] is not pod and self.cluster.pods[pod.name].probe("readinessProbe") for pod in before))
            self.assertIn("value 2", client.communicate("get 0002\n", PATIENCE_S)[0])
        self.check_rows("lightcone-1")
        for name in self.cluster.members():
            self.cluster.delete(name, signal.SIGKILL)
        self.cluster.reconcile()
        self.cluster.wait_ready(*self.cluster.members())
        self.assertIn("3 of 3", self.lightcone("cluster", "status", "--wait-healthy"))
        self.check_rows("lightcone-0")

    def test_6_a_node_is_added_and_removed(self):
        self.assertRegex(self.follow("add a node"), r"(?m)^\s*4\s.*lightcone-3\.")
        self.follow("remove a node")
        self.assertIn("3 of 3", self.lightcone("cluster", "status", "--wait-healthy"))

    def test_7_a_pod_without_its_volume_founds_no_second_cluster_and_joins_as_a_new_node(self):
        self.cluster.delete("lightcone-0", signal.SIGKILL)
        self.cluster.plane.shell("kubectl delete pvc data-lightcone-0; kubectl delete pod lightcone-0")
        self.cluster.reconcile()
        refusal = self.lightcone("--address", "lightcone-0.lightcone-peers:7401", "cluster", "init", "--replicas", 3, code=1)
        self.assertRegex(refusal, "belongs to a cluster already|already belongs to a cluster")  # before or after the pod has joined
        self.cluster.wait_ready("lightcone-0")
        self.lightcone("cluster", "settings", "catalog.grow_after_ms=0")
        self.lightcone("node", "decommission", 1, "--wait")
        self.assertIn("3 of 3", self.lightcone("cluster", "status", "--wait-healthy"))
        self.check_rows("lightcone-0")

    def test_8_the_cluster_moves_to_an_encrypted_stateful_set(self):
        def plaintext():
            return files_with(self.cluster.work / "volumes", ROWS["0999"])

        self.assertTrue(plaintext())
        old_ids = [it["id"] for it in json.loads(self.lightcone("--format", "json", "node", "list"))["nodes"]]
        (self.cluster.work / "master.key").write_text(key := new_key())
        self.follow("store the master key")
        self.cluster.plane.apply(encrypted_stateful_set())
        self.cluster.command("kubectl wait --for=jsonpath='{.status.readyReplicas}'=3 --timeout=3m statefulset/lightcone-encrypted")
        for node in old_ids:
            self.lightcone("node", "decommission", node, "--wait")
            self.lightcone("cluster", "status", "--wait-healthy")
        self.cluster.command("kubectl scale statefulset/lightcone --replicas=0")  # No garbage collector would delete its pods.
        self.cluster.command("kubectl delete statefulset lightcone")
        self.cluster.command("kubectl delete pvc data-lightcone-0 data-lightcone-1 data-lightcone-2")
        self.cluster.reclaim_volumes()
        self.assertRegex(self.lightcone("cluster", "status", "--wait-healthy"), rf"encrypted +3 of 3: .*{key_id(key)}")
        self.check_rows("lightcone-encrypted-0")
        self.assertEqual(plaintext(), [])

        (self.cluster.work / "master.key").write_text(f"{(newer := new_key())}\n{key}\n")
        self.cluster.command("kubectl create secret generic lightcone-key --from-file=master.key --dry-run=client -o yaml | kubectl replace -f -")
        until("the rotation", lambda: re.search(rf"encrypted +3 of 3: node [\d, ]+ \(key {key_id(newer)}\)", self.lightcone("cluster", "status")))
