# SPDX-License-Identifier: Apache-2.0
"""The nemeses that take turns on one cluster. It has four nodes, so that three replicas can move."""
import contextlib
import shutil
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import nemeses
import netns
import txn_nemeses
from all_workload import KEYSPACE
from apart import start_relay
from cluster import OFFLOAD_READS, ROOT, Cluster, Node, cli, free_ports, wait
from stubs import pb

REGIONS = ("us-east", "us-west", "eu-west", "ap-south")
RESERVE_MB = 512


def make_net(names: list[str], distance: bool) -> contextlib.AbstractContextManager[netns.Net | None]:
    """Gives each node a network namespace if the run can use them. The relay between regions works only on loopback."""
    if distance or txn_nemeses.Cut.name not in names or netns.missing():
        return contextlib.nullcontext()
    return contextlib.closing(netns.Net(len(REGIONS)))


def preload_shims(cluster: Cluster) -> None:
    directory = cluster.directory.name
    shims = [nemeses.build_shim(directory), nemeses.build_shim(directory, ROOT / "tests/upgrade/clock_shim.c")]
    for node in cluster.nodes:
        node.environment = {"LD_PRELOAD": ":".join(shims)}


@contextlib.contextmanager
def make_cluster(distance: bool, net: netns.Net | None) -> Iterator[Cluster]:
    """Yields nodes that have both shims, and are not started yet."""
    ports = free_ports(len(REGIONS)) if distance else []
    cluster = Cluster(len(REGIONS), f"  write_buffer_mb: 4\ndisk: {{reserve_mb: {RESERVE_MB}}}\ninsecure: true\n{OFFLOAD_READS}",
                      hosts=net.hosts if net else None, advertise=[(f"127.0.0.1:{port}", None) for port in ports])
    with contextlib.ExitStack() as stack:
        stack.enter_context(cluster.directory)
        preload_shims(cluster)
        for node in cluster.nodes:
            if net:
                node.command = net.command(node.number - 1)
            stack.callback(node.close)
        if distance:
            wires = []
            for node, port, region in zip(cluster.nodes, ports, REGIONS):
                node.config.write_text(node.config.read_text().replace(f"region: region{node.number}", f"region: {region}"))
                wires.append(f"{port}={node.peer.split(':')[1]}@{region}")
            stack.callback(stack.enter_context(start_relay(*wires)).kill)
        yield cluster


class Halves(txn_nemeses.Cut):
    """Two and two: each shard has a majority on one side, and no side has a majority of clocks."""
    name = "partition-halves"

    def round(self, cluster: Cluster, loads: list[Any]) -> None:
        nodes = cluster.node_ids()
        order = self.chance.sample(sorted(nodes), len(nodes))
        for number in order[:2]:
            self._block(nodes[number], order[2:])
        time.sleep(self.chance.uniform(3, 5))
        self.heal(cluster)
        cluster.wait_until_whole()
        nemeses.progress(loads)


class BootAhead(nemeses.Nemesis):
    """One node boots two days off: alone after a power cut, and in the next round beside the others."""
    name, days = "boot-ahead", 2
    is_alone = False

    @staticmethod
    def wait_for_state(node: Node, state: int) -> None:
        wait(lambda: node.admin.NodeSkew(pb.NodeSkewRequest(), timeout=60, wait_for_ready=True).state == state, 60, pb.SkewState.Name(state))

    def round(self, cluster: Cluster, loads: list[Any]) -> None:
        self.is_alone = not self.is_alone and not self.spared
        victims = self.chance.sample(self.targets(cluster), len(cluster.nodes) if self.is_alone else 1)
        for node in victims:
            node.kill()
        wrong = victims[0]
        wrong.environment["CLOCK_SHIM_OFFSET_S"] = str(self.days * 86400)
        wrong.start()
        del wrong.environment["CLOCK_SHIM_OFFSET_S"]
        if self.is_alone:
            self.wait_for_state(wrong, pb.SKEW_STATE_DEGRADED)  # It has stopped waiting for its peers.
        time.sleep(self.chance.uniform(1, 3))
        for node in victims[1:]:
            node.start()
        self.wait_for_state(wrong, pb.SKEW_STATE_QUARANTINED)
        nemeses.progress(loads)
        wrong.kill()
        wrong.start()
        cluster.wait_until_whole()
        nemeses.progress(loads)


class BootBehind(BootAhead):
    name, days = "boot-behind", -2


class FullDisks(nemeses.Nemesis):
    """Two nodes have a tmpfs each. One or both shrink until the free space is below the reserve, or no byte is left."""
    name = "full-disk"
    SIZE_MB = 4096
    reserve_mb = RESERVE_MB

    def mount(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        self.disks = self.chance.sample(self.targets(cluster), 2)
        for node in self.disks:
            node.data.mkdir()
            done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={self.SIZE_MB}m,mode=700", "tmpfs", node.data], capture_output=True)
            if done.returncode != 0:
                raise nemeses.NotHere(f"cannot mount a tmpfs: {done.stderr.decode().strip()}")
            stack.callback(subprocess.run, ["umount", "-l", node.data], text=True)

    @staticmethod
    def resize(node: Node, megabytes: int) -> None:
        subprocess.run(["mount", "-o", f"remount,size={megabytes}m", node.data], check=True)

    def round(self, cluster: Cluster, loads: list[Any]) -> None:
        victims = self.chance.sample(self.disks, self.chance.choice((1, 2)))
        for node in victims:
            self.resize(node, (shutil.disk_usage(node.data).used >> 20) + self.reserve_mb // self.chance.choice((2, 5)))
            if self.chance.random() < 0.7:
                nemeses.fill_disk(node.data / "filler", 0)
        time.sleep(self.chance.uniform(3, 5))
        if len(victims) == 1:
            nemeses.progress(loads)
        # Strong reads and changes of the catalog work even if a quorum is full.
        for line in (f"kv scan {KEYSPACE}", f"cluster settings disks.low_percent={self.chance.randint(14, 16)}"):
            wait(lambda: cli(*line.split(), address=cluster.addresses, check=False).returncode == 0, 60, f"`{line}` on full disks")
        self.heal(cluster)
        nemeses.progress(loads)

    def heal(self, cluster: Cluster) -> None:
        for node in self.disks:
            (node.data / "filler").unlink(missing_ok=True)
            self.resize(node, self.SIZE_MB)


ALL = {kind.name: kind for kind in (txn_nemeses.Nothing, nemeses.KillOne, txn_nemeses.KillMost, nemeses.KillAll, nemeses.Pause, txn_nemeses.Cut,
                                    Halves, txn_nemeses.Clocks, BootAhead, BootBehind, FullDisks, nemeses.SyncError, nemeses.SyncHang)}
