# SPDX-License-Identifier: Apache-2.0
"""Runs deploy/kubernetes/rollout with a mock kubectl, whose calls are answered in this process."""
import abc
import dataclasses
import json
import pathlib
import re
import socket
import subprocess
import tempfile
import time

from programs import CHECKOUT, PATIENCE_S

# Sends its command line and input as one line. The reply is the exit code and the output.
PROXY = """#!/bin/bash
[[ ${!#} != - ]] || read -r body
echo "${0##*/} $*${body:+ $body}" >&"$CHANNEL"
read -r code output <&"$CHANNEL" || exit 1
echo "$output"
exit "$code"
"""


@dataclasses.dataclass
class PodStatus:
    uid: str
    revision: int
    ready: bool = True
    running: bool = True
    terminating: bool = False


class RolloutApi(abc.ABC):
    revision = 1
    controller_lag = 0  # revisions that the StatefulSet's status does not show yet
    strategy = "OnDelete"
    max_unavailable = 1

    @abc.abstractmethod
    def statuses(self) -> dict[str, PodStatus]:
        """Returns the pods of the StatefulSet by name."""

    @abc.abstractmethod
    def replace(self, name: str) -> None:
        """Stops an evicted pod and creates its successor."""

    @abc.abstractmethod
    def execute(self, line: str) -> bool:
        """Runs `kubectl exec`, and returns whether it succeeded."""

    def sleep(self) -> None:
        time.sleep(0.2)

    def roll_out(self, code: int = 0) -> str:
        """Returns the script's output."""
        ours, theirs = socket.socketpair()
        deadline = time.monotonic() + PATIENCE_S * len(self.statuses())
        with tempfile.TemporaryDirectory() as folder:
            for program in (pathlib.Path(folder, name) for name in ("kubectl", "sleep")):
                program.write_text(PROXY)
                program.chmod(0o755)
            pathlib.Path(folder, "bash").symlink_to("/bin/bash")
            # The real kubectl is not on this PATH.
            script = subprocess.Popen([CHECKOUT / "deploy/kubernetes/rollout"], env={"PATH": folder, "CHANNEL": str(theirs.fileno())},
                                      pass_fds=[theirs.fileno()], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            theirs.close()
            with script, ours, ours.makefile() as lines:
                for line in lines:
                    assert time.monotonic() < deadline, f"the rollout hangs: {self.statuses()}"
                    ours.sendall(("%d %s\n" % self.answer(line.strip())).encode())
                output = script.communicate()[0]
        assert script.returncode == code, output
        return output

    def answer(self, line: str) -> tuple[int, str]:
        if line.startswith("sleep "):
            self.sleep()
            return 0, ""
        if line.startswith("kubectl exec "):
            return int(not self.execute(line)), ""
        if found := re.fullmatch(r"kubectl create --raw /api/v1/namespaces/db/pods/(\S+)/eviction -f - (.*)", line):
            return self.evict(found[1], json.loads(found[2])["deleteOptions"]["preconditions"]["uid"])
        found = re.fullmatch(r"kubectl get (\w+) (\S+)(?: --ignore-not-found)? -o jsonpath=(.*)", line)
        assert found, f"unknown command: {line}"
        fields = self.fields(found[1], found[2])
        return 0, re.sub(r"\{\.(.*?)\}", lambda path: str(fields[str(path[1])]), found[3])

    def fields(self, kind: str, name: str) -> dict[str, object]:
        if kind == "poddisruptionbudget":
            return {"spec.maxUnavailable": self.max_unavailable}
        if kind == "statefulset":
            observed = self.revision - self.controller_lag
            return {"metadata.namespace": "db", "spec.updateStrategy.type": self.strategy, "spec.replicas": len(self.statuses()),
                    "metadata.generation": self.revision, "status.observedGeneration": observed, "status.updateRevision": observed}
        pod, moment = self.statuses()[name], "2000-01-01T00:00:00Z"
        return {"metadata.uid": pod.uid, "metadata.labels.controller-revision-hash": pod.revision,
                "metadata.deletionTimestamp": moment if pod.terminating else "", 'status.conditions[?(@.type=="Ready")].status': pod.ready,
                'status.containerStatuses[?(@.name=="node")].state.running.startedAt': moment if pod.running else ""}

    def evict(self, name: str, uid: str) -> tuple[int, str]:
        pods = self.statuses()
        if pods[name].ready and sum(other == name or pod.terminating or not pod.ready for other, pod in pods.items()) > self.max_unavailable:
            return 1, "Error from server (TooManyRequests): the disruption budget is used up"
        if pods[name].uid != uid:
            return 1, "Error from server (Conflict): the UID differs"
        self.replace(name)
        return 0, ""
