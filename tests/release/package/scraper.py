# SPDX-License-Identifier: Apache-2.0
"""Debian's Prometheus in a root, with the installed configuration and rules but for their times and targets."""
import json
import re
import shutil
from collections.abc import Sequence

from programs import CHECKOUT, run, until
from root import Root

ADDRESS = "127.0.0.1:9090"


class Scraper:
    def __init__(self, root: Root, targets: Sequence[str]):
        self.root = root
        shipped, folder = root.path / "usr/share/lightcone", root.path / "srv/prometheus"
        shutil.copytree(run(CHECKOUT / "tests/cluster/alerts/unpack").splitlines()[-1], folder)
        (folder / "alerts.yml").write_text(re.sub(r"for: \w+\n", "for: 2s\n", (shipped / "alerts.yml").read_text()))
        config = re.sub(r"_interval: .*", "_interval: 1s", (shipped / "prometheus.yml").read_text())
        (folder / "prometheus.yml").write_text(re.sub(r"targets: .*", f"targets: {json.dumps(targets)}", config))
        root.run("systemd-run", "--unit=prometheus", "--working-directory=/srv/prometheus", "/srv/prometheus/prometheus",
                 "--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={ADDRESS}")
        until("Prometheus", lambda: root.succeeds("prometheus/promtool", "query", "instant", f"http://{ADDRESS}", "up"))

    def query(self, expression: str) -> list[dict[str, str]]:
        """Returns the labels of each series."""
        answer = self.root.run("prometheus/promtool", "query", "instant", "--format=json", f"http://{ADDRESS}", expression)
        return [row["metric"] for row in json.loads(answer)]
