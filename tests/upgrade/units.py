# SPDX-License-Identifier: Apache-2.0
"""The harness's Cluster, made of systemd units in a Debian root: the package's own unit, and copies of it."""
import pathlib

from cluster import Cluster, Node, free_ports
from root import Root


class Unit(Node):
    def __init__(self, root: Root, folder: pathlib.Path, number: int, ports: list[list[int]]) -> None:
        super().__init__(folder, number, ports[number - 1], [f"127.0.0.1:{peer}" for peer, _ in ports], "  write_buffer_mb: 4")
        self.root, self.name = root, f"lightcone{number}" if number > 1 else "lightcone"
        settings = self.config.read_text().replace(str(self.data), f"/var/lib/{self.name}").replace("dev: true\n", "")
        self.config, self.log = root.path / f"etc/{self.name}/node.yaml", root.path / f"srv/{self.log.name}"
        # A restart would hide a crash.
        override = f"[Service]\nRestart=no\nStandardError=append:/srv/{self.log.name}\n"
        for path, text in (self.config, settings), (root.path / f"etc/systemd/system/{self.name}.service.d/test.conf", override):
            path.parent.mkdir(exist_ok=True)
            path.write_text(text)

    @property
    def pid(self) -> int:
        return int(self.root.run("systemctl", "show", "--value", "--property=MainPID", self.name))

    @property
    def alive(self) -> bool:
        return self.pid != 0

    def close(self) -> None:
        self.root.run("systemctl", "stop", self.name)
        super().close()


class Units(Cluster):
    """The caller must be in the root's network."""

    def __init__(self, root: Root, count: int) -> None:
        super().__init__(0)
        self.root = root
        ports = [free_ports(2) for _ in range(count)]
        self.nodes = self.units = [Unit(root, pathlib.Path(self.directory.name), number + 1, ports) for number in range(count)]
        self.copy_unit()
        root.run("systemctl", "restart", *(unit.name for unit in self.units))

    def copy_unit(self) -> None:
        text = (self.root.path / "usr/lib/systemd/system/lightcone.service").read_text()
        for name in (unit.name for unit in self.units[1:]):
            copy = text.replace("/etc/lightcone/", f"/etc/{name}/").replace("Directory=lightcone", f"Directory={name}")
            (self.root.path / f"etc/systemd/system/{name}.service").write_text(copy)
        self.root.run("systemctl", "daemon-reload")
