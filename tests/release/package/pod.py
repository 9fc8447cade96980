# SPDX-License-Identifier: Apache-2.0
"""A pod of one container, run from its specification as a kubelet would, and the volumes that it mounts."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
from typing import Any

from image import CONTAIN, PATH, Image
from network import DOMAIN, SUBNET, Namespace, Network
from programs import PATIENCE_S, run, until

Manifest = dict[str, Any]


def format_volume(path: pathlib.Path, group: int) -> None:
    """Makes what a new ext4 volume looks like after fsGroup was applied."""
    for folder, mode in ((path, 0o2775), (path / "lost+found", 0o2770)):
        folder.mkdir()
        os.chown(folder, 0, group)
        folder.chmod(mode)


def project_secret(path: pathlib.Path, files: dict[str, bytes], mode: int, group: int) -> None:
    """Writes the files into a new folder, turns the link ..data to it, and removes the former folder."""
    path.mkdir(exist_ok=True)
    path.chmod(0o3777)
    former = list(path.glob("..2*"))
    folder = pathlib.Path(tempfile.mkdtemp(prefix="..2", dir=path))
    folder.chmod(0o2755)
    for name, content in files.items():
        (folder / name).write_bytes(content)
        os.chown(folder / name, 0, group)
        (folder / name).chmod(mode | 0o440)
    (path / "..data_tmp").symlink_to(folder.name)
    (path / "..data_tmp").rename(path / "..data")
    for name in files:
        if not (path / name).is_symlink():
            (path / name).symlink_to(f"..data/{name}")
    for old in former:
        shutil.rmtree(old)


class Pod:
    def __init__(self, manifest: Manifest, network: Network, work: pathlib.Path):
        """Gives the pod a new address. `start` runs its container."""
        self.metadata, self.spec = manifest["metadata"], manifest["spec"]
        (self.container,) = self.spec["containers"]
        self.name = self.metadata["name"]
        self.network = network
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix=self.name, dir=work))
        self.namespace = Namespace()
        self.address = network.attach(self.namespace)
        self.keeper: subprocess.Popen[bytes] | None = None  # the parent of the container's process 1
        self.pid = 0
        run(*self.namespace.enter, "hostname", self.name)
        zone = f"{self.metadata['namespace']}.svc.{DOMAIN}"
        full_name = f"{self.name}.{self.spec['subdomain']}.{zone} " if "subdomain" in self.spec else ""
        (self.folder / "hosts").write_text(f"127.0.0.1 localhost\n{self.address} {full_name}{self.name}\n")
        (self.folder / "resolv.conf").write_text(f"search {zone} svc.{DOMAIN} {DOMAIN}\nnameserver {SUBNET}.1\noptions ndots:5\n")
        for name in ("hosts", "resolv.conf"):
            (self.folder / name).chmod(0o644)

    def environment(self) -> dict[str, str]:
        fields = {f"metadata.{name}": self.metadata[name] for name in ("name", "namespace")}
        fields["spec.nodeName"] = f"worker-of-{self.name}"
        return {each["name"]: fields[each["valueFrom"]["fieldRef"]["fieldPath"]] if "valueFrom" in each else each.get("value", "")
                for each in self.container["env"]}

    def confine(self) -> list[str]:
        """Returns the words that run a command with the container's user, privileges and environment."""
        pod, own = self.spec["securityContext"], self.container["securityContext"]
        assert own == {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True, "capabilities": {"drop": ["ALL"]}}, own
        return ["setpriv", f"--reuid={pod['runAsUser']}", f"--regid={pod['runAsGroup']}", f"--groups={pod['fsGroup']}", "--no-new-privs",
                "--bounding-set=-all", "--pdeathsig=keep", "env", "-i", PATH, *(f"{name}={value}" for name, value in self.environment().items())]

    def project(self, secrets: dict[str, dict[str, bytes]]) -> None:
        for volume in self.spec["volumes"]:
            if "emptyDir" in volume:
                (self.folder / volume["name"]).mkdir(exist_ok=True)
                (self.folder / volume["name"]).chmod(0o777)
            elif source := volume.get("secret"):
                files = secrets.get(source["secretName"], {}) if source.get("optional") else secrets[source["secretName"]]
                project_secret(self.folder / volume["name"], files, source["defaultMode"], self.spec["securityContext"]["fsGroup"])

    def start(self, image: Image, claims: dict[str, pathlib.Path]) -> None:
        mounts = [f"{self.folder / name}:/etc/{name}:ro" for name in ("hosts", "resolv.conf")]
        writable = {*claims, *(volume["name"] for volume in self.spec["volumes"] if "emptyDir" in volume)}
        for mount in self.container["volumeMounts"]:
            source = claims.get(mount["name"], self.folder / mount["name"])
            mounts.append(f"{source}:{mount['mountPath']}:{'ro' if mount.get('readOnly') or mount['name'] not in writable else 'rw'}")
        words: list[str] = self.container.get("command", image.entrypoint)
        words = words + self.container.get("args", [] if "command" in self.container else image.command)
        words = [re.sub(r"\$\((\w+)\)", lambda found: self.environment()[str(found[1])], word) for word in words]
        with open(self.folder / "log", "wb") as log:
            self.keeper = subprocess.Popen([*self.namespace.enter, CONTAIN, image.path, "ro", *mounts, "--", *self.confine(), *words],
                                           stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.pid = until(f"the start of {self.name}", lambda: self.first_process(words[0]))

    def first_process(self, program: str) -> int:
        assert self.keeper is not None and self.keeper.poll() is None, self.log()
        return int(subprocess.run(["pgrep", "--parent", str(self.keeper.pid), "--exact", program], stdout=subprocess.PIPE, check=False).stdout or 0)

    def log(self) -> str:
        return (self.folder / "log").read_text()

    def enter(self) -> list[str]:
        """Returns the words that run a command inside the container."""
        assert self.keeper is not None and self.keeper.poll() is None, self.log()
        return ["nsenter", f"--target={self.pid}", "--mount", "--pid", "--net", "--uts", *self.confine()]

    def port(self, name: str) -> int:
        (number,) = (each["containerPort"] for each in self.container["ports"] if each["name"] == name)
        return int(number)

    def probe(self, kind: str) -> bool:
        """Tells whether livenessProbe or readinessProbe passes. A container that has ended fails the test."""
        assert self.keeper is not None and self.keeper.poll() is None, self.log()
        if kind not in self.container:
            return True
        request = self.container[kind]["httpGet"]
        return 200 <= self.network.get(self.address, self.port(request["port"]), request["path"])[0] < 400

    def stop(self, how: signal.Signals) -> int:
        """Returns the container's exit code."""
        code = 0
        if self.keeper is not None:
            if self.keeper.poll() is None:
                os.kill(self.pid or self.keeper.pid, how)
            code = self.keeper.wait(PATIENCE_S)
        self.namespace.close()
        return code
