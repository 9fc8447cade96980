# SPDX-License-Identifier: Apache-2.0
"""A keyspace whose shards have one replica each, so that freezing a node takes out exactly one key range."""
import itertools
import unittest

from cluster import Cluster, cli, put
from stubs import pb

KEYS = [bytes([key]) for key in b"abchijpqr"]
NUMBERS = itertools.count()


class OutageCase(unittest.TestCase):
    """The shards are split at h and p. `victim` holds the middle one, and `gateway` the others. Each value equals its key."""
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster()).found()
        cli("cluster", "settings", "balance=off", address=cls.cluster.addresses)

    def setUp(self) -> None:
        self.name = f"outage{next(NUMBERS)}"
        nodes = self.cluster.node_ids()
        self.gateway, self.victim = nodes[1], nodes[3]
        self.cluster.create(self.name, 3, 1, splits=[b"h", b"p"], policy=pb.Policy(regions=f"region{self.gateway.number}"))
        self.shards = [shard.id for shard in self.cluster.shards(self.name, self.gateway)]
        cli("keyspace", "alter", self.name, "--regions", "any", address=self.gateway.rpc)
        cli("shard", "place", str(self.shards[1]), "--voters", "3", "--wait", address=self.gateway.rpc)
        for key in KEYS:
            put(self.gateway, self.name, key, key)
        self.addCleanup(self.thaw)

    def thaw(self) -> None:
        self.victim.resume()
        put(self.gateway, self.name, b"i", b"i", timeout=60)
