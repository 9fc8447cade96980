# SPDX-License-Identifier: Apache-2.0
"""kube-apiserver and kube-controller-manager on loopback. There are no nodes, so pods stay pending."""
import functools
import http.client
import json
import secrets
import ssl
import subprocess
import time
from typing import Any

from cluster import ROOT
from etcd_client import DEADLINE
from etcd_servers import Program, loopback
from secure import NEW_KEY

BROKEN = (OSError, http.client.HTTPException)


@functools.cache
def programs() -> str:
    return subprocess.check_output([ROOT / "tests/cluster/etcd/fetch_kubernetes"], text=True).strip()


class ApiServer(Program):
    def __init__(self, servers: str, *options: str) -> None:
        super().__init__()
        self.address, = loopback(1)
        self.token = secrets.token_hex()
        subprocess.run(["openssl", "req", "-x509", *NEW_KEY, "-keyout", "key", "-out", "crt", "-subj", "/CN=test",
                        "-addext", "subjectAltName=IP:127.0.0.1"], cwd=self.folder, check=True, capture_output=True)
        (self.folder / "tokens").write_text(f"{self.token},u,u,system:masters\n")
        self.context = ssl.create_default_context(cafile=self.folder / "crt")
        self.kubeconfig = self.folder / "kubeconfig"
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{self.address}", "certificate-authority": "crt"}}],
            "users": [{"name": "u", "user": {"token": self.token}}], "contexts": [{"name": "test", "context": {"cluster": "test", "user": "u"}}]}))
        self.command = [
            f"{programs()}/kube-apiserver", f"--etcd-servers={servers}", f"--secure-port={self.address.split(':')[1]}", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", "--external-hostname=127.0.0.1", "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=127.77.0.0/24", "--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook",
            "--tls-cert-file=crt", "--tls-private-key-file=key", "--token-auth-file=tokens", "--authorization-mode=RBAC",
            "--service-account-issuer=https://127.0.0.1", "--service-account-key-file=crt", "--service-account-signing-key-file=key", *options]

    def start_on(self, servers: str) -> None:
        self.command[1] = f"--etcd-servers={servers}"
        self.start()

    def is_ready(self) -> bool:
        time.sleep(0.5)
        return self.attempt("GET", "/readyz")[0] == 200

    def open(self, method: str, path: str, body: Any = None) -> http.client.HTTPResponse:
        connection = http.client.HTTPSConnection(self.address, context=self.context, timeout=DEADLINE)
        headers = {"Authorization": f"Bearer {self.token}", "Connection": "close",
                   "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        connection.request(method, path, body and json.dumps(body), headers)
        return connection.getresponse()

    def attempt(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        """Returns the status and the body. A broken connection counts as 503."""
        try:
            with self.open(method, path, body) as response:
                text = response.read()
                return response.status, json.loads(text) if text.startswith(b"{") else text
        except BROKEN as error:
            return 503, error

    def call(self, method: str, path: str, body: Any = None) -> Any:
        """Retries during an outage. A retry may find that an earlier attempt was applied."""
        end = time.monotonic() + DEADLINE
        applied = None
        while True:
            status, result = self.attempt(method, path, body)
            if status < 300 or status == applied:
                return result
            assert (status >= 500 or status == 429) and time.monotonic() < end, (method, path, status, result)
            applied = {"POST": 409, "DELETE": 404}.get(method)
            time.sleep(0.2)

    def items(self, path: str, limit: int = 50) -> list[Any]:
        page = self.call("GET", f"{path}?limit={limit}")
        items = list(page["items"])
        while page["metadata"].get("continue"):
            page = self.call("GET", f"{path}?limit={limit}&continue={page['metadata']['continue']}")
            items += page["items"]
        return items

    def first_event(self, path: str, version: str) -> Any:
        """Returns the first event after a resource version, or None if there is none for now."""
        with self.open("GET", f"{path}?watch=1&timeoutSeconds=2&resourceVersion={version}") as response:
            return json.loads(response.readline() or "null") if response.status == 200 else None


class ControllerManager(Program):
    """It exits if it loses its leader election, which only a long outage may cause."""

    def __init__(self, server: ApiServer, controllers: str = "deployment,replicaset,garbagecollector") -> None:
        super().__init__()
        self.command = [f"{programs()}/kube-controller-manager", f"--kubeconfig={server.kubeconfig}", "--secure-port=0", "--bind-address=127.0.0.1",
                        f"--controllers={controllers},serviceaccount", f"--flex-volume-plugin-dir={self.folder}",
                        "--leader-elect-lease-duration=300s", "--leader-elect-renew-deadline=240s"]
