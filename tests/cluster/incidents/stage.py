# SPDX-License-Identifier: Apache-2.0
"""What the incidents share: a cluster with the keyspace `shop`, a network that can be cut, and disks that can be slowed."""
import contextlib
import os
import pathlib
import unittest
from collections.abc import Iterator

import netns
from cluster import TOLERATE_SLOW_DISK, Cluster, Node, cli
from slow_sync import slow_sync_library

os.environ["no_proxy"] = "*"  # the namespaces are no loopback, and a proxy does not reach them


def open_shop(cluster: Cluster, catalogue: int = 3) -> Cluster:
    """Founds the cluster, with `shop` in shard 16 below the key `m` and shard 17 from there on. Nothing moves unasked."""
    cluster.found(catalogue, deadline=120)
    command(cluster, "cluster settings repair=off balance=off leaders=off disks.low_percent=0 disks.full_percent=0")
    return cluster.create("shop", shards=2, splits=[b"m"])


def command(cluster: Cluster, line: str) -> str:
    """Runs a command that belongs to the cause of an incident, not to its runbook."""
    return str(cli("--timeout", "60000", *line.split(), address=",".join(node.rpc for node in cluster.nodes if node.alive), timeout=240).stdout)


@contextlib.contextmanager
def network() -> Iterator[tuple[Cluster, netns.Net]]:
    """Starts three nodes, each in a network namespace of its own. Clients reach all of them, whatever is cut."""
    if why := netns.missing():
        raise unittest.SkipTest(why)
    with contextlib.closing(netns.Net(3)) as net:
        cluster = Cluster(3, "insecure: true", hosts=net.hosts)
        for number, node in enumerate(cluster.nodes):
            node.command = net.command(number)
        with cluster:
            yield cluster, net


def cut_off_node_3(net: netns.Net) -> None:
    net.drop([(0, 2), (1, 2), (2, 0), (2, 1)])


def with_slow_disks(extra: str = "") -> Cluster:
    """Returns three nodes for hold_syncs(). No delay of a test reaches the thresholds at which they would act by themselves."""
    cluster = Cluster(3, f"{TOLERATE_SLOW_DISK}\n{extra}")
    library = slow_sync_library(cluster.directory.name)
    for node in cluster.nodes:
        node.environment = {"LD_PRELOAD": library}
    return cluster


def hold_syncs(nodes: list[Node], milliseconds: int) -> None:
    for node in nodes:
        pathlib.Path(f"{node.data}.sync_ms").write_text(str(milliseconds))
