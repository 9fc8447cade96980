# SPDX-License-Identifier: Apache-2.0
"""Runs the pods of a real control plane, in place of the kubelet, the storage driver and the cluster's DNS."""
import base64
import concurrent.futures
import pathlib
import re
import shlex
import shutil
import signal
import time

from control_plane import ControlPlane, is_ready, is_terminating
from image import Image
from network import DOMAIN, Network
from pod import Manifest, Pod, format_volume
from programs import CHECKOUT, LIGHTCONE, run, until

NAMESPACE = "db"


def selects(selector: dict[str, str], labels: dict[str, str]) -> bool:
    return bool(selector) and selector.items() <= labels.items()


class Kubernetes:
    def __init__(self, images: dict[str, Image], work: pathlib.Path):
        self.images, self.work = images, work
        self.network = Network(work)
        self.secrets: dict[str, dict[str, bytes]] = {}
        self.pods: dict[str, Pod] = {}
        self.plane = ControlPlane()
        self.plane.use_new_namespace(NAMESPACE)
        (work / "deploy").symlink_to(CHECKOUT / "deploy")
        (work / "volumes").mkdir()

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
        if line == "deploy/kubernetes/rollout":
            return self.plane.roll_out(self.pause, lambda line: bool(self.command(line)))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            output = pool.submit(self.plane.shell, line, self.work)
            while line.startswith("kubectl wait ") and not output.done():
                self.pause()
        self.reconcile()
        return output.result()

    def pause(self) -> bool:
        time.sleep(1)
        self.reconcile()
        return True

    def members(self) -> list[str]:
        return [f"{name}-{i}" for name, it in self.plane.objects("statefulsets").items() for i in range(it["spec"]["replicas"])]

    def reconcile(self) -> None:
        """Makes the processes and volumes match the API's objects, and reports which pods are ready."""
        self.plane.settle()
        for name, manifest in self.plane.objects("pods").items():
            if is_terminating(manifest):
                self.delete(name)
        secrets = {name: {file: base64.b64decode(text) for file, text in it["data"].items()} for name, it in self.plane.objects("secrets").items()}
        if secrets != self.secrets:
            self.secrets = secrets
            for pod in self.pods.values():
                pod.project(secrets)
        for name, manifest in self.plane.objects("pods").items():
            if name not in self.pods:
                self.create(manifest)
            if (ready := self.pods[name].probe("readinessProbe")) != is_ready(manifest) or manifest["status"]["phase"] == "Pending":
                self.plane.report(name, ready)
        self.publish()

    def volume(self, claim: str, group: int) -> pathlib.Path:
        """A claim that was deleted and created again gets an empty volume."""
        path = self.work / "volumes" / str(until(claim, lambda: self.plane.objects("persistentvolumeclaims").get(claim, {}))["metadata"]["uid"])
        if not path.exists():
            format_volume(path, group)
        return path

    def reclaim_volumes(self) -> None:
        """Deletes the volumes that have lost their claims."""
        claimed = {it["metadata"]["uid"] for it in self.plane.objects("persistentvolumeclaims").values()}
        for path in (self.work / "volumes").iterdir():
            if path.name not in claimed:
                shutil.rmtree(path)

    def create(self, manifest: Manifest) -> None:
        """Starts a pod. As in Kubernetes, its name is published only after it has begun to run."""
        pod = self.pods[manifest["metadata"]["name"]] = Pod(manifest, self.network, self.work)
        claims = {it["name"]: self.volume(it["persistentVolumeClaim"]["claimName"], pod.spec["securityContext"]["fsGroup"])
                  for it in pod.spec["volumes"] if "persistentVolumeClaim" in it}
        pod.project(self.secrets)
        pod.start(self.images[pod.container["image"]], claims)
        until(f"the liveness of {pod.name}", lambda: pod.probe("livenessProbe"))
        self.publish()

    def delete(self, name: str, how: signal.Signals = signal.SIGTERM) -> None:
        pod = self.pods.pop(name)
        code = pod.stop(how)
        assert code == 0 or how == signal.SIGKILL, f"{name}: exit code {code}\n{pod.log()[-3000:]}"
        self.plane.remove(name)
        self.plane.settle()
        self.publish()

    def wait_ready(self, *names: str) -> None:
        for name in names:
            until(f"the readiness of {name}", lambda: self.pods[name].probe("readinessProbe"))
        self.publish()

    def publish(self) -> None:
        """Tells the name server. A service has no address of its own here: its name stands for its pods."""
        names = []
        for service in self.plane.objects("services").values():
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
        self.plane.close()
