# SPDX-License-Identifier: Apache-2.0
"""A Prometheus with the shipped configuration and rules, but for its times and targets."""
import contextlib
import json
import pathlib
import re
import subprocess
import tempfile
import urllib.parse
import urllib.request
from collections.abc import Iterator
from typing import Any

from cluster import ROOT, Node, free_ports, wait

MONITORING = ROOT / "deploy/monitoring"
PROGRAMS = pathlib.Path(subprocess.check_output([ROOT / "tests/cluster/alerts/unpack"], text=True).strip())


class Prometheus:
    def __init__(self, address: str) -> None:
        self.address = address

    def query(self, expression: str) -> list[Any]:
        url = f"http://{self.address}/api/v1/query?{urllib.parse.urlencode({'query': expression})}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30) as answer:
            return list(json.load(answer)["data"]["result"])

    def firing(self) -> dict[str, set[str]]:
        """Returns the instances for which each alert fires; "" stands for the whole cluster."""
        found: dict[str, set[str]] = {}
        for row in self.query('ALERTS{alertstate="firing"}'):
            found.setdefault(row["metric"]["alertname"], set()).add(row["metric"].get("instance", ""))
        return found

    def has_scraped(self, count: int) -> bool:
        """Returns whether so many nodes have the samples that rate() needs."""
        try:
            return len(self.query("sum_over_time(up[1m]) >= 3")) == count
        except OSError:
            return False


@contextlib.contextmanager
def scraping(nodes: list[Node]) -> Iterator[Prometheus]:
    with tempfile.TemporaryDirectory(prefix="lightcone-prometheus-") as name:
        folder = pathlib.Path(name)
        (folder / "alerts.yml").write_text(re.sub(r"for: \w+\n", "for: 0s\n", (MONITORING / "alerts.yml").read_text()))
        config = (MONITORING / "prometheus.yml").read_text().replace("15s", "1s")
        (folder / "prometheus.yml").write_text(re.sub(r"targets: .*", f"targets: {json.dumps([node.http for node in nodes])}", config))
        server = Prometheus(f"127.0.0.1:{free_ports(1)[0]}")
        command = [str(PROGRAMS / "prometheus"), "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--log.level=error",
                   f"--web.listen-address={server.address}"]
        with subprocess.Popen(command, cwd=folder) as process:
            try:
                wait(lambda: server.has_scraped(len(nodes)), 120, "scrapes of all nodes")
                yield server
            finally:
                process.kill()
