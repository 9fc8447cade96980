# SPDX-License-Identifier: Apache-2.0
"""A cluster of several regions that can be partitioned from each other. With three regions, each has one catalog voter."""
import contextlib
from collections.abc import Iterator

import lightcone

from apart import start_relay
from cluster import Cluster, Node, cli, free_ports
from stubs import pb

DEADLINE = 120


class Regions:
    def __init__(self, cluster: Cluster, nodes: dict[str, list[Node]]) -> None:
        self.cluster, self.nodes = cluster, nodes
        self.ids = {node: number for number, node in cluster.node_ids().items()}
        self._blocked: dict[Node, list[int]] = {}

    def addresses(self, region: str) -> str:
        return ",".join(node.rpc for node in self.nodes[region])

    def connect(self, region: str, keyspace: str, timeout: float = DEADLINE) -> lightcone.Database:
        return lightcone.connect(f"lightcone://{self.addresses(region)}/{keyspace}", timeout=timeout)

    def _block(self, node: Node) -> None:
        node.admin.DevBlock(pb.DevBlockRequest(nodes=self._blocked.get(node, [])), timeout=DEADLINE, wait_for_ready=True)

    def partition(self, *groups: set[str]) -> None:
        """Two regions reach each other only if a group has both."""
        for region, nodes in self.nodes.items():
            reached = {region}.union(*(group for group in groups if region in group))
            for node in nodes:
                self._blocked[node] = [self.ids[peer] for other in self.nodes.keys() - reached for peer in self.nodes[other]]
                self._block(node)

    def heal(self) -> None:
        self.partition(set(self.nodes))

    def restart(self, nodes: list[Node]) -> None:
        """Kills and starts nodes of one region. Meanwhile, the other regions keep up the partition."""
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start()
        for node in nodes:
            self._block(node)


@contextlib.contextmanager
def regions(sizes: dict[str, int], distance: bool, extra: str = "") -> Iterator[Regions]:
    """`distance` adds the delays of `dev up --distance`."""
    names = [*sizes, *(region for region, size in sizes.items() for _ in range(size - 1))]
    ports = free_ports(len(names)) if distance else []
    cluster = Cluster(len(names), extra, advertise=[(f"127.0.0.1:{port}", None) for port in ports], http=True)
    placed = list(zip(cluster.nodes, names))
    for node, region in placed:
        node.config.write_text(node.config.read_text().replace(f"region: region{node.number}", f"region: {region}"))
    with contextlib.ExitStack() as stack:
        if distance:
            wires = (f"{port}={node.peer.split(':')[1]}@{region}" for port, (node, region) in zip(ports, placed))
            stack.callback(stack.enter_context(start_relay(*wires)).kill)
        del cluster.nodes[len(sizes):]
        stack.enter_context(cluster).found(3 if len(sizes) >= 3 else 1, DEADLINE)
        cli("cluster", "settings", f"catalog.voters_max={len(sizes)}", address=cluster.addresses)
        for node, _ in placed[len(sizes):]:
            cluster.nodes.append(node)
            node.start()
        cluster.wait_until_whole(DEADLINE)
        yield Regions(cluster, {region: [node for node, name in placed if name == region] for region in sizes})
