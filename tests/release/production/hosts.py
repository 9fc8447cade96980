# SPDX-License-Identifier: Apache-2.0
"""The machines of the cluster. Each has its own files, systemd and address, and runs two nodes."""
from programs import run
from root import Root

NODES_PER_HOST = 2


class Node:
    """Has the unit, ports and directory that the manual gives."""

    def __init__(self, host: "Host", number: int) -> None:
        self.host, self.region, self.name = host, host.region, f"{host.name}-{number}"
        self.rpc, self.http, self.etcd = (f"{host.address}:{port + 10 * (number - 1)}" for port in (7401, 7399, 7402))
        self.unit = f"{host.name}:" + ("lightcone" if number == 1 else f"lightcone@{number}")
        self.data = host.path / ("var/lib/lightcone" if number == 1 else f"var/lib/lightcone-nodes/{number}")
        self.id = 0  # assigned by the cluster


class Host(Root):
    """A copy of the operator's machine. It has an address on that machine's loopback interface, because MinIO may have no other interface."""

    def __init__(self, operator: Root, number: int, region: str) -> None:
        self.name, self.address, self.region = f"n{number}", f"10.75.0.{number}", region
        super().__init__(original=operator, network_pid=operator.pid)
        self.run("systemctl", "stop", "lightcone")  # The next copy needs the default ports.
        self.configure_network("ip", "address", "add", self.address, "dev", "lo")
        self.nodes = [Node(self, it + 1) for it in range(NODES_PER_HOST)]

    def configure_network(self, *words: str) -> None:
        run("nsenter", f"--target={self.network_pid}", "--net", *words)

    def cut_power(self) -> None:
        """Drops the host's packets first, so that nobody sees its connections close."""
        rules = f"type filter hook input priority 0; ip saddr {self.address} drop; ip daddr {self.address} drop;"
        self.configure_network("nft", f"table ip {self.name} {{ chain off {{ {rules} }}; }}")
        self.halt()

    def restore_power(self) -> None:
        self.configure_network("nft", f"delete table ip {self.name}")
        self.boot()
