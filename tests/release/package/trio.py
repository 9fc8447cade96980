# SPDX-License-Identifier: Apache-2.0
"""Three nodes in one root: the package's unit, and two copies of it with other ports and folders."""
import json

from programs import PATIENCE_S, until
from root import Root

UNITS = ("lightcone", "lightcone2", "lightcone3")
CONFIGS = ("/etc/lightcone/node.yaml", "/etc/lightcone2.yaml", "/etc/lightcone3.yaml")
ADDRESSES = ("127.0.0.1:7401", "127.0.0.1:7411", "127.0.0.1:7421")
HTTP_ADDRESSES = ("127.0.0.1:7399", "127.0.0.1:7419", "127.0.0.1:7429")
JOIN = "join:\n  - 127.0.0.1:7400\n  - 127.0.0.1:7410\n  - 127.0.0.1:7420\n"
ROWS = {f"{i * 7919 % 20000:05}/row": f"value {i} of Zoë " * (1 + i % 9) for i in range(20000)}


class Trio:
    def __init__(self, root: Root, http: bool):
        """Founds the cluster. `http`: the installed release knows the key listen.http."""
        self.root = root
        self.certs = ""  # of the command, once the nodes have TLS
        # A node that is still stopping would admit the other two to the cluster that it had before.
        root.run("systemctl", "stop", UNITS[0])
        with open(root.path / "etc/lightcone/node.yaml", "a", encoding="utf-8") as file:
            file.write(JOIN)
        for i in (1, 2):
            listen = f"  peer: 127.0.0.1:74{i}0\n  rpc: {ADDRESSES[i]}\n" + (f"  http: {HTTP_ADDRESSES[i]}\n" if http else "")
            (root.path / f"etc/{UNITS[i]}.yaml").write_text(f"data_dir: /var/lib/{UNITS[i]}\nlisten:\n{listen}{JOIN}")
        self.copy_unit()
        root.run("systemctl", "start", *UNITS)
        # The first release neither says READY nor waits for its seeds.
        until("cluster init", lambda: root.succeeds("lightcone", "--timeout", PATIENCE_S * 1000, "cluster", "init", "--replicas", 3))
        until("three nodes", lambda: root.succeeds("sh", "-c", "lightcone cluster status | grep '3 of 3'"))

    def copy_unit(self) -> None:
        """Makes the units of nodes 2 and 3 from the installed one. They stay dead when they are killed."""
        text = (self.root.path / "usr/lib/systemd/system/lightcone.service").read_text().replace("Restart=on-failure", "Restart=no")
        for unit in UNITS[1:]:
            copy = text.replace("/etc/lightcone/node.yaml", f"/etc/{unit}.yaml").replace("Directory=lightcone", f"Directory={unit}")
            (self.root.path / f"etc/systemd/system/{unit}.service").write_text(copy)
        self.root.run("systemctl", "daemon-reload")

    def lightcone(self, *words: object) -> str:
        return self.root.run("lightcone", *(("--certs", self.certs) if self.certs else ()), "--timeout", PATIENCE_S * 1000, *words)

    def wait_healthy(self) -> str:
        return self.lightcone("cluster", "status", "--wait-healthy")

    def pid(self, unit: str) -> int:
        return int(self.root.run("systemctl", "show", "--value", "--property=MainPID", unit))

    def import_rows(self) -> None:
        (self.root.path / "srv/rows.jsonl").write_text("".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in ROWS.items()))
        self.lightcone("keyspace", "create", "rows", "--replicas", 3, "--split-at", "05000", "--split-at", "15000")
        self.lightcone("kv", "import", "rows", "rows.jsonl")

    def check_rows(self, address: str) -> None:
        """Reads all rows back through one node."""
        text = self.lightcone("--address", address, "--quiet", "kv", "scan", "rows", "--limit", 2 * len(ROWS))
        assert text.splitlines() == [f"{key}\t{value}" for key, value in sorted(ROWS.items())], text[:500]
