# SPDX-License-Identifier: Apache-2.0
"""A stand-in for Kubernetes and kubectl that knows the commands of docs/how-to/kubernetes.md, and no others."""
import pathlib
import re
import shlex
import signal

import yaml  # type: ignore[import]

from image import Image
from network import DOMAIN, Network
from pod import Manifest, Pod, format_volume
from programs import CHECKOUT, LIGHTCONE, run, until
from rollout_api import PodStatus, RolloutApi

NAMESPACE = "db"


def selects(selector: dict[str, str], labels: dict[str, str]) -> bool:
    return bool(selector) and selector.items() <= labels.items()


class Kubernetes(RolloutApi):
    def __init__(self, images: dict[str, Image], work: pathlib.Path):
        self.images, self.work = images, work
        self.network = Network(work)
        self.secrets: dict[str, dict[str, bytes]] = {}
        self.services: list[Manifest] = []
        self.set: Manifest = {}
        self.pods: dict[str, Pod] = {}

    def follow(self, block: str) -> str:
        """Runs the lines of a page in the folder `work`, and returns what they print."""
        return "".join(self.command(line) for line in block.splitlines() if not line.startswith("#"))

    def command(self, line: str) -> str:
        line = re.sub(r"\s+# .*", "", line)
        if line.startswith("lightcone cert "):
            return run(LIGHTCONE, *shlex.split(line)[1:], cwd=self.work)
        if found := re.fullmatch(r"kubectl exec (\S+) -- (.*)", line):
            self.publish()
            return run(*self.pods[found[1]].enter(), *shlex.split(found[2]))
        if found := re.fullmatch(r"kubectl create secret generic (\S+) --from-file=(\S+)( --dry-run=client -o yaml \| kubectl replace -f -)?", line):
            assert (found[1] in self.secrets) == bool(found[3]), line
            self.secrets[found[1]] = {file.name: file.read_bytes() for file in (self.work / found[2]).iterdir()}
            for pod in self.pods.values():
                pod.project(self.secrets)
        elif found := re.fullmatch(r"kubectl apply -f (\S+)", line):
            for manifest in yaml.safe_load_all((CHECKOUT / found[1]).read_text()):
                self.apply(manifest)
        elif found := re.fullmatch(r"kubectl wait --for=condition=Ready --timeout=\w+ pod/(\S+)", line):
            self.wait_ready(found[1])
        elif line == (f"kubectl wait --for=jsonpath='{{.status.readyReplicas}}'={len(self.members())} --timeout=10m "
                      f"statefulset/{self.set['metadata']['name']}"):
            self.wait_ready(*self.members())
        elif line == f"kubectl rollout restart statefulset/{self.set['metadata']['name']}":
            self.revision += 1
        elif line == "deploy/kubernetes/rollout":
            self.strategy = self.set["spec"]["updateStrategy"]["type"]
            self.roll_out()
            assert all(pod.ready and pod.revision == self.revision for pod in self.statuses().values())
        elif found := re.fullmatch(rf"kubectl scale statefulset/{self.set['metadata']['name']} --replicas=(\d+)", line):
            former = self.members()
            self.set["spec"]["replicas"] = int(found[1])
            for name in former[int(found[1]):]:
                self.delete(name)
            self.reconcile()
        elif found := re.fullmatch(r"kubectl delete pvc (\S+)", line):
            assert not any(found[1].endswith(f"-{name}") for name in self.pods), "a claim in use is not deleted"
            run("rm", "-r", self.work / found[1])
        else:
            raise AssertionError(f"unknown command: {line}")
        return ""

    def apply(self, manifest: Manifest) -> None:
        if manifest["kind"] == "Service":
            self.services.append(manifest)
        elif manifest["kind"] == "StatefulSet":
            self.set = manifest
            self.reconcile()
        elif manifest["kind"] == "Pod":
            self.create(manifest["metadata"], manifest["spec"], {})
        else:
            assert manifest["kind"] == "PodDisruptionBudget", manifest["kind"]

    def members(self) -> list[str]:
        return [f"{self.set['metadata']['name']}-{i}" for i in range(self.set["spec"]["replicas"])]

    def statuses(self) -> dict[str, PodStatus]:
        pods = [self.pods[name] for name in self.members()]
        return {pod.name: PodStatus(pod.folder.name, pod.metadata["revision"], pod.probe("readinessProbe")) for pod in pods}

    def replace(self, name: str) -> None:
        self.delete(name)
        self.reconcile()

    def execute(self, line: str) -> bool:
        self.command(line)
        return True

    def reconcile(self) -> None:
        """Starts the pods that the StatefulSet lacks, each on its former volume if there is one."""
        spec = self.set["spec"]
        template = spec["template"]
        for name in self.members():
            if name not in self.pods:
                claims = {each["metadata"]["name"]: self.work / f"{each['metadata']['name']}-{name}" for each in spec["volumeClaimTemplates"]}
                for path in claims.values():
                    if not path.exists():
                        format_volume(path, template["spec"]["securityContext"]["fsGroup"])
                self.create({**template["metadata"], "name": name, "revision": self.revision},
                            {**template["spec"], "subdomain": spec["serviceName"]}, claims)
            if spec.get("podManagementPolicy") != "Parallel":
                self.wait_ready(name)

    def create(self, metadata: Manifest, spec: Manifest, claims: dict[str, pathlib.Path]) -> None:
        """Starts a pod. As in Kubernetes, its name is published only after it has begun to run."""
        pod = self.pods[metadata["name"]] = Pod({"metadata": {**metadata, "namespace": NAMESPACE}, "spec": spec}, self.network, self.work)
        pod.project(self.secrets)
        pod.start(self.images[pod.container["image"]], claims)
        until(f"the liveness of {pod.name}", lambda: pod.probe("livenessProbe"))
        self.publish()

    def delete(self, name: str, how: signal.Signals = signal.SIGTERM) -> None:
        pod = self.pods.pop(name)
        code = pod.stop(how)
        assert code == 0 or how == signal.SIGKILL, f"{name}: exit code {code}\n{pod.log()[-3000:]}"
        self.publish()

    def wait_ready(self, *names: str) -> None:
        for name in names:
            until(f"the readiness of {name}", lambda: self.pods[name].probe("readinessProbe"))
        self.publish()

    def publish(self) -> None:
        """Tells the name server. A service has no address of its own here: its name stands for its pods."""
        names = []
        for service in self.services:
            spec, name = service["spec"], service["metadata"]["name"]
            for pod in self.pods.values():
                if selects(spec["selector"], pod.metadata["labels"]) and (spec.get("publishNotReadyAddresses") or pod.probe("readinessProbe")):
                    names.append((pod.address, f"{name}.{NAMESPACE}.svc.{DOMAIN}"))
                    if spec.get("clusterIP") == "None" and pod.spec.get("subdomain") == name:
                        names.append((pod.address, f"{pod.name}.{name}.{NAMESPACE}.svc.{DOMAIN}"))
        self.network.publish(names)

    def close(self) -> None:
        for pod in self.pods.values():
            pod.stop(signal.SIGKILL)
        self.network.close()
