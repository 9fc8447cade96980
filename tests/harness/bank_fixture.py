# SPDX-License-Identifier: Apache-2.0
"""Bank accounts in the keyspace `t`, with a channel to each node. A subclass supplies the transactions."""
import abc
import threading
import time
from typing import Callable

from cluster import Cluster, channel, wait
from stubs import pb, rpc


class BankFixture(abc.ABC):
    def __init__(self, cluster: Cluster, names: list[bytes], balance: int) -> None:
        self.cluster, self.names, self.total = cluster, names, len(names) * balance
        self.channels = [channel(node.rpc) for node in cluster.nodes]
        self.data = [rpc.DataStub(item) for item in self.channels]
        self.stop = threading.Event()
        self.threads: list[threading.Thread] = []
        self.faults: list[str] = []
        self.transfers, self.sums = 0, 0
        puts = [pb.Mutation(put=pb.Put(key=name, value=b"%d" % balance)) for name in names]
        self.data[0].Commit(pb.CommitRequest(keyspace="t", mutations=puts), timeout=20)

    @abc.abstractmethod
    def run(self, what: Callable[[int], None], node: int) -> None:
        """Repeats what(node) on a new thread until `stop` is set."""

    @abc.abstractmethod
    def transfer(self, node: int) -> None:
        """Moves money between two accounts."""

    @abc.abstractmethod
    def add_up(self, node: int) -> None:
        """Checks the total."""

    def kill_each_gateway(self, pause_s: float, transfers_after: int) -> None:
        """Restarts each node under load, then waits for more transfers."""
        for index in range(len(self.data)):
            self.run(self.transfer, index)
            self.run(self.add_up, index)
        for node in self.cluster.nodes:
            time.sleep(pause_s)
            node.kill()
            time.sleep(1)
            node.start()
            self.cluster.wait_until_whole()
        goal = self.transfers + transfers_after
        wait(lambda: self.transfers > goal or self.faults, 30, "transfers after the faults")
