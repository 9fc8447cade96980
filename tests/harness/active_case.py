# SPDX-License-Identifier: Apache-2.0
"""A cluster in several regions for each test class, and an active-active keyspace of two shards for each test."""
import contextlib
import itertools
import json
import unittest
from collections.abc import Iterator
from typing import Any

import lightcone
from cluster import Cluster, Node, cli, wait
from stubs import pb

_numbers = itertools.count()


def place(cluster: Cluster, regions: tuple[str, ...]) -> dict[str, Node]:
    """Assigns a region to each node before it starts. Returns the last node of each region."""
    for node, region in zip(cluster.nodes, regions):
        node.config.write_text(node.config.read_text().replace(f"region{node.number}", region))
    return dict(zip(regions, cluster.nodes))


class ActiveCase(unittest.TestCase):
    """`eu` and `us` are clients that use the bare name in those regions. Other regions have no home."""

    REGIONS: tuple[str, ...] = ("eu", "us", "ap")
    cluster: Cluster
    nodes: dict[str, Node]

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(len(cls.REGIONS))
        cls.nodes = place(cls.cluster, cls.REGIONS)
        cls.enterClassContext(cls.cluster).found(deadline=90)

    def setUp(self) -> None:
        self.name = f"carts{next(_numbers)}"
        self.in_eu, self.in_us = f"{self.name}@eu", f"{self.name}@us"
        self.nodes["eu"].admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name=self.name, splits=[b"m"], everywhere=True, homes="eu,us"), timeout=60)
        wait(lambda: all(self.cluster.shards(self.in_us, node) for node in self.cluster.nodes), 60, "the keyspace on every node")
        self.eu, self.us = self.connect("eu"), self.connect("us")
        self.converge()

    def url(self, region: str, name: str = "") -> str:
        return f"lightcone://{self.nodes[region].rpc}/{name or self.name}"

    def connect(self, region: str, name: str = "") -> lightcone.Database:
        return self.enterContext(lightcone.connect(self.url(region, name), timeout=60))

    def cli(self, *words: object, region: str = "eu", code: int = 0, stdin: str | None = None) -> str:
        """Returns the standard output, followed by the standard error."""
        done = cli(*map(str, words), address=self.nodes[region].rpc, check=False, stdin=stdin, timeout=180)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return str(done.stdout + done.stderr)

    def json(self, *words: object, **options: Any) -> Any:
        """Returns the result or, if there is none, the error. Warnings may follow a result."""
        return json.JSONDecoder().raw_decode(self.cli("--format", "json", *words, **options))[0]

    @contextlib.contextmanager
    def partitioned(self) -> Iterator[None]:
        """Separates all regions. Afterward, waits until the homes have converged."""
        ids = self.cluster.node_ids()
        regions = dict(zip(self.cluster.nodes, self.REGIONS))
        try:
            for node, region in regions.items():
                node.admin.DevBlock(pb.DevBlockRequest(nodes=[number for number, other in ids.items() if regions[other] != region]), timeout=30)
            yield
        finally:
            for node in regions:
                node.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
        self.converge()

    def converge(self) -> None:
        """Commits arrive in order, so a marker proves that all earlier ones have. It leaves no row."""
        self.eu.put("~", "")
        wait(lambda: self.us.get("~") is not None, 60, "the commits of eu in us")
        self.us.delete("~")
        wait(lambda: self.eu.get("~") is None, 60, "the commits of us in eu")

    def conflict(self) -> int:
        """Gives `k` the value "new" from us, and the concurrent value "old" from eu, whose timestamp it returns."""
        with self.partitioned():
            timestamp = self.eu.put("k", "old")
            wait(lambda: self.us.put("k", "new") > timestamp)
        return timestamp
