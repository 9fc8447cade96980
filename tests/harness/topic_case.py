# SPDX-License-Identifier: Apache-2.0
"""What the tests of effects and changes share: a cluster, and for each test a keyspace of three shards with the topic `mail`."""
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import unittest
from typing import Any

from cluster import LIGHTCONE, ROOT, Cluster, Node, cli
from stubs import pb, rpc

EXAMPLES = ROOT / "docs/examples"
PACKAGE = ROOT / "api/clients/python"
sys.path += [str(EXAMPLES), str(PACKAGE)]

from lightcone import Database, connect  # noqa: E402


def emit(key: bytes, payload: bytes = b"", topic: str = "mail", **more: Any) -> Any:
    return pb.Mutation(emit=pb.Effect(topic=topic, key=key, payload=payload, **more))


def consume(waiting: Any) -> Any:
    return pb.Mutation(consume=pb.EffectRef(topic="mail", key=waiting.effect.key, position=waiting.position))


def put(key: bytes, value: bytes = b"v") -> Any:
    return pb.Mutation(put=pb.Put(key=key, value=value))


class TopicCase(unittest.TestCase):
    cluster: Cluster
    splits = [b"h", b"p"]

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster()).found()

    def setUp(self) -> None:
        self.name = self._testMethodName[:63]
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cluster.create(self.name, shards=3, splits=self.splits)
        self.cli("outbox", "topics", "create", self.name, "mail")

    def node(self) -> Node:
        return random.choice([node for node in self.cluster.nodes if node.alive])

    def client(self) -> Database:
        return self.enterContext(connect(f"lightcone://{self.shuffled_addresses()}/{self.name}", timeout=120))

    def shuffled_addresses(self) -> str:
        """Spreads clients over the nodes: each begins at its first address."""
        return ",".join(node.rpc for node in random.sample(self.cluster.nodes, len(self.cluster.nodes)))

    def cli(self, *words: Any, **more: Any) -> Any:
        return cli(*map(str, words), address=self.node().rpc, **more)

    def spawn(self, *words: Any, **more: Any) -> Any:
        """Starts a process that ends with the test."""
        environment = {**os.environ, "PYTHONPATH": str(PACKAGE), "no_proxy": "*"}
        more.setdefault("stderr", subprocess.DEVNULL)
        process = self.enterContext(subprocess.Popen(list(map(str, words)), env=environment, text=True, **more))
        self.addCleanup(process.kill)
        return process

    def command(self, *words: Any, **more: Any) -> Any:
        """Starts the command, which begins at the first node."""
        return self.spawn(LIGHTCONE, "--address", self.cluster.addresses, *words, **more)

    def example(self, name: str, *words: Any, **more: Any) -> Any:
        more.setdefault("stderr", None)  # keeps the traceback of an example that fails
        return self.spawn(sys.executable, EXAMPLES / name, self.shuffled_addresses(), self.name, *words, **more)

    def commit(self, *mutations: Any, timeout: int = 30, **more: Any) -> Any:
        request = pb.CommitRequest(keyspace=self.name, mutations=mutations, **more)
        return self.node().data_service.Commit(request, timeout=timeout)

    def alter(self, topic: str = "mail", **settings: int) -> None:
        self.node().admin.TopicAlter(pb.TopicAlterRequest(keyspace=self.name, name=topic, **settings), timeout=30)

    def show(self, topic: str = "mail", **more: Any) -> list[Any]:
        request, effects = pb.OutboxShowRequest(keyspace=self.name, topic=topic, **more), []
        while True:
            page = rpc.OutboxStub(self.node().channel).Show(request, timeout=30, wait_for_ready=True)
            effects += page.effects
            request.resume = page.resume
            if not page.resume:
                return effects

    def payloads(self, **more: Any) -> bytes:
        return b"".join(waiting.effect.payload for waiting in self.show(**more))

    def cut_off(self, node: Node) -> None:
        """Cuts a node off from the others until the test ends."""
        others = [number for number, other in self.cluster.node_ids().items() if other is not node]
        self.addCleanup(self.cluster.wait_until_whole)
        self.addCleanup(node.admin.DevBlock, pb.DevBlockRequest(), timeout=30)
        node.admin.DevBlock(pb.DevBlockRequest(nodes=others), timeout=30)
