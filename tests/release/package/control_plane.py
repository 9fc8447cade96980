# SPDX-License-Identifier: Apache-2.0
"""A real etcd, kube-apiserver, controller manager and kubectl, in a network that has only loopback. The caller plays the kubelet."""
import contextlib
import itertools
import pathlib
import subprocess
import sys
from collections.abc import Callable
from typing import Any

from network import Namespace
from pod import Manifest
from programs import CHECKOUT, PATIENCE_S, run, until

sys.path.append(str(CHECKOUT / "tests/cluster/etcd"))

from etcd_servers import RealEtcd  # noqa: E402
from kube_programs import ApiServer, ControllerManager, programs  # noqa: E402

GROUPS = {"statefulsets": "apis/apps", "deployments": "apis/apps", "poddisruptionbudgets": "apis/policy"}
RESTRICTED = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
# Hands `sleep` and `kubectl exec` to the test, which answers with an exit code.
HOOKS = """exec 3>&1
hook() { local code; echo "hook $*" >&3; read -r code || exit 1; return "$code"; }
sleep() { hook sleep; }
kubectl() { if [[ $1 == exec ]]; then hook kubectl "$@"; else command kubectl "$@"; fi; }
"""


def is_terminating(pod: Manifest) -> bool:
    return "deletionTimestamp" in pod["metadata"]


def is_ready(pod: Manifest) -> bool:
    return not is_terminating(pod) and any(it["type"] == "Ready" and it["status"] == "True" for it in pod["status"].get("conditions", ()))


class ControlPlane:
    def __init__(self) -> None:
        etcd = RealEtcd("--unsafe-no-fsync")
        self.server = ApiServer(etcd.url)
        self.controllers = ControllerManager(self.server, "statefulset,disruption,pvc-protection")
        self.namespace = "default"
        self._numbers = itertools.count()
        self._environment = {"PATH": f"{programs()}:/usr/bin:/bin", "HOME": str(self.server.folder), "KUBECONFIG": str(self.server.kubeconfig)}
        with contextlib.ExitStack() as stack:
            self.network = stack.enter_context(contextlib.closing(Namespace()))
            self.network.ip("link set lo up")
            with self.network.entered():
                for program in etcd, self.server, self.controllers:
                    stack.enter_context(program)
            self.close = stack.pop_all().close

    def use_new_namespace(self, name: str = "") -> None:
        """It admits only pods that meet the `restricted` standard."""
        self.namespace = name or f"db{next(self._numbers)}"
        with self.network.entered():
            self.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": RESTRICTED}})
        self.shell(f"kubectl config set-context --current --namespace={self.namespace}")
        until("the service account", lambda: self.objects("serviceaccounts"))

    def call(self, method: str, path: str, body: Any = None) -> Any:
        with self.network.entered():
            return self.server.call(method, f"/{GROUPS.get(path.split('/')[0], 'api')}/v1/namespaces/{self.namespace}/{path}", body)

    def objects(self, kind: str) -> dict[str, Manifest]:
        return {it["metadata"]["name"]: it for it in self.call("GET", kind)["items"]}

    def shell(self, lines: str, cwd: pathlib.Path = CHECKOUT, **options: Any) -> str:
        return run(*self.network.enter, "bash", "-e", "-o", "pipefail", "-c", lines, env=self._environment, cwd=cwd, **options)

    def apply(self, manifests: str, code: int = 0) -> str:
        return self.shell("kubectl apply --validate=strict --warnings-as-errors -f -", input=manifests, code=code)

    def report(self, name: str, ready: bool, running: bool = True) -> None:
        """Sets a pod's status. A pod whose container keeps crashing is in the phase Running too."""
        spec = self.call("GET", f"pods/{name}")["spec"]
        if "nodeName" not in spec:  # Only a scheduled pod terminates gracefully.
            self.call("POST", f"pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": "host"}})
        state = {"running": {"startedAt": "2000-01-01T00:00:00Z"}} if running else {"waiting": {"reason": "CrashLoopBackOff"}}
        self.call("PATCH", f"pods/{name}/status", {"status": {
            "phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}],
            "containerStatuses": [{"name": it["name"], "ready": ready, "state": state} for it in spec["containers"]]}})

    def remove(self, name: str) -> None:
        """Reports that a pod's container has ended."""
        self.call("DELETE", f"pods/{name}?gracePeriodSeconds=0")

    def settle(self) -> None:
        """Waits until the controllers have reacted to every change."""
        def is_settled() -> bool:
            pods = [pod for pod in self.objects("pods").values() if "ownerReferences" in pod["metadata"]]
            sets, budgets = self.objects("statefulsets").values(), self.objects("poddisruptionbudgets").values()
            return (all(it["status"].get("observedGeneration") == it["metadata"]["generation"] for it in (*sets, *budgets))
                    and sum(not is_terminating(pod) for pod in pods) <= sum(it["spec"]["replicas"] for it in sets) <= len(pods)
                    and all(it["status"]["currentHealthy"] == sum(map(is_ready, pods)) and "disruptedPods" not in it["status"] for it in budgets))
        until("the controllers", is_settled)

    def roll_out(self, sleep: Callable[[], bool], execute: Callable[[str], bool], code: int = 0) -> str:
        """Runs deploy/kubernetes/rollout, and returns its output. The callbacks return whether their command has succeeded."""
        hooks, output = self.server.folder / "hooks", ""
        hooks.write_text(HOOKS)
        with subprocess.Popen([*self.network.enter, "timeout", str(3 * PATIENCE_S), CHECKOUT / "deploy/kubernetes/rollout"],
                              env={**self._environment, "BASH_ENV": str(hooks)}, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True) as script:
            for line in script.stdout or ():
                if line.startswith("hook "):
                    command = line.removeprefix("hook ").strip()
                    print(int(not (sleep() if command == "sleep" else execute(command))), file=script.stdin, flush=True)
                else:
                    output += line
        assert script.returncode == code, f"exit code {script.returncode}\n{output}"
        return output
