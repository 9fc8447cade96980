# SPDX-License-Identifier: Apache-2.0
"""One network and one workload for all three protocols. Time is simulated, and the seed determines the run."""
import random
from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass

from gossip_node import GossipReplica
from kv_clients import Client, PbftClient
from kv_machine import Request
from liars import FalseWitness, Forger, TwoFaced
from pbft_messages import Group
from pbft_replica import PbftReplica
from raft_node import RaftReplica
from run_checker import Call, check
from sans_io import TICK_MS, Node, Replica
from wire_format import Identity, KeyPair, Record

PROTOCOLS = ("gossip", "Raft", "PBFT")
CLIENTS = 3
CALL_INTERVAL_MS = 100
FAULT_START_MS, FAULT_END_MS = 400, 2400
DEADLINE_MS = 20_000


@dataclass(frozen=True)
class Scenario:
    """Replica 0 is the first leader. Crashes and lies are permanent, but partitions and message loss end."""
    crashed: Collection[int] = ()
    isolated: Collection[int] = ()  # partitioned from the rest, together with the first client
    false_witnesses: Collection[int] = ()
    two_faced: Collection[int] = ()
    forgers: Collection[int] = ()
    loss: float = 0
    delay_ms: tuple[int, int] = (5, 15)  # one way; varying delays reorder messages


class Workload:
    """One client's random gets, sets and compare-and-sets on two keys. Every written value is unique."""

    def __init__(self, client: Client, name: str, count: int) -> None:
        self.client = client
        self.name = name
        self.count = count
        self.random = random.Random(name)
        self.offset_ms = self.random.randrange(CALL_INTERVAL_MS)
        self.calls: list[Call] = []
        self.seen = {"x": "", "y": ""}

    @property
    def done(self) -> bool:
        return len(self.calls) == self.count and self.calls[-1].result is not None

    def advance(self, now: int) -> None:
        number = len(self.calls) + 1
        if self.calls and self.calls[-1].result is None:
            if self.client.result is not None:
                call = self.calls[-1]
                call.end, call.result = now, self.client.result
                self.seen[call.request.key] = call.result if call.request.action == "get" else call.request.value
        elif number <= self.count and now >= number * CALL_INTERVAL_MS + self.offset_ms:
            action, key = self.random.choice(["get", "set", "cas"]), self.random.choice(list(self.seen))
            request = Request(number, action, key, f"{self.name}.{number}", self.seen[key])
            self.calls.append(Call(request, now))
            self.client.submit(request)


class Run:
    def __init__(self, protocol: str, f: int, scenario: Scenario, seed: int, calls_per_client: int = 20) -> None:
        self.protocol = protocol
        self.scenario = scenario
        self.random = random.Random(seed)
        self.size = 3 * f + 1 if protocol == "PBFT" else 2 * f + 1
        self.keys = [KeyPair(node, self.random.randbytes(32)) for node in range(self.size + CLIENTS)]
        self.group = Group(f, [key.public for key in self.keys])
        self.now = 0
        self.in_flight: dict[int, list[tuple[int, Record]]] = defaultdict(list)  # by arrival time
        self.messages = 0
        self.executed: set[tuple[int, str]] = set()
        self.workloads = [Workload(self._client(i), f"{seed}.{i}", calls_per_client) for i in range(CLIENTS)]
        self.nodes = {node: self._member(node) for node in range(self.size)}
        self.nodes.update((each.client.id, each.client) for each in self.workloads)

    @property
    def calls(self) -> list[Call]:
        return [call for workload in self.workloads for call in workload.calls]

    @property
    def honest(self) -> list[Replica]:
        return [node for node in self.nodes.values() if isinstance(node, Replica)]

    def finish(self) -> set[str]:
        """Runs until all calls have returned and the copies match, or until the deadline. Returns the violations."""
        while self.now < DEADLINE_MS and not self._is_settled():
            self.step()
        return check(self.calls, self.executed, [replica.machine.values for replica in self.honest])

    def step(self) -> None:
        """Simulates one millisecond."""
        self.now += 1
        if self.now == FAULT_START_MS:
            for crashed in self.scenario.crashed:
                del self.nodes[crashed]
        for to, record in self.in_flight.pop(self.now, []):
            if to in self.nodes:
                self.nodes[to].receive(record)
        for workload in self.workloads:
            workload.advance(self.now)
        for node in self.nodes.values():
            if self.now % TICK_MS == 0:
                node.tick()
            for to, record in node.drain():
                self.messages += 1
                if not self._is_lost(node.id, to):
                    self.in_flight[self.now + self.random.randint(*self.scenario.delay_ms)].append((to, record))

    def _is_lost(self, source: int, to: int) -> bool:
        if not FAULT_START_MS <= self.now < FAULT_END_MS:
            return False
        island = {*self.scenario.isolated, self.workloads[0].client.id} if self.scenario.isolated else set()
        return (source in island) != (to in island) or self.random.random() < self.scenario.loss

    def _is_settled(self) -> bool:
        return (all(workload.done for workload in self.workloads)
                and all(replica.machine.values == self.honest[0].machine.values for replica in self.honest))

    def _client(self, index: int) -> Client:
        if self.protocol == "PBFT":
            return PbftClient(self.keys[self.size + index], self.group)
        return Client(Identity(self.size + index), self.size, target=index if self.protocol == "gossip" else 0)

    def _replica(self, node: int) -> Replica:
        if self.protocol == "PBFT":
            return PbftReplica(self.keys[node], self.group)
        if self.protocol == "Raft":
            return RaftReplica(Identity(node), self.size, self.random.getrandbits(64))
        return GossipReplica(Identity(node), self.size, self.random.getrandbits(64))

    def _member(self, node: int) -> Node:
        replica = self._replica(node)
        if node in self.scenario.false_witnesses:
            return FalseWitness(replica)
        if node in self.scenario.forgers:
            return Forger(replica, self.random.getrandbits(64))
        if node in self.scenario.two_faced:
            return TwoFaced(replica, self._replica(node), self.scenario.two_faced)
        replica.on_execute = lambda position, entry: self.executed.add((position, entry))
        return replica
