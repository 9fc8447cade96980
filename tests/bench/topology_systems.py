# SPDX-License-Identifier: Apache-2.0
"""Lightcone and etcd in a given layout, for topology.py."""
import collections
import contextlib
from collections.abc import Iterator

import grpc

from peers import Etcd  # first, because it chooses the binaries

from apart import wires
from cluster import Node, cli, free_ports, put_request, wait
from regions import DEADLINE, Regions, regions
from stubs import pb
from topology_model import COMMIT, FOLLOWER_READ, RELAY_KM_PER_MS, Layout, round_trip_km

KEYSPACE = "bench"
VALUE = b"v" * 100
ETCD_FLAGS = "--pre-vote", "--election-timeout=4000"  # so that a stall of the machine causes no election


class LightconeLayout:
    def __init__(self, world: Regions, layout: Layout) -> None:
        self.world, self.layout = world, layout
        self.region_of = {world.ids[node]: region for region, nodes in world.nodes.items() for node in nodes}
        self.stubs = {node: node.data_service for node in world.cluster.nodes}
        self.clients = set(world.nodes)
        wait(self.is_placed, DEADLINE, str(layout))
        (self.shard,) = world.cluster.shards(KEYSPACE, world.cluster.nodes[0])
        self.leader = world.cluster.node_ids()[self.shard.leader]

    def layout_at(self, node: Node) -> Layout | None:
        shards = self.world.cluster.shards(KEYSPACE, node)
        if len(shards) != 1 or shards[0].targets or not shards[0].leader:
            return None
        voters, learners = (sorted(self.region_of[replica.node] for replica in shards[0].replicas if replica.role == role)
                            for role in (pb.REPLICA_ROLE_VOTER, pb.REPLICA_ROLE_LEARNER))
        return Layout(self.region_of[shards[0].leader], voters, learners)

    def is_placed(self) -> bool:
        return all(self.layout_at(node) == self.layout for node in self.world.cluster.nodes)

    def verify(self) -> None:
        (shard,) = self.world.cluster.shards(KEYSPACE, self.leader)
        assert (shard.leader, shard.term) == (self.shard.leader, self.shard.term), "the leader changed during the measurement"
        assert self.is_placed() and shard.config_epoch == self.shard.config_epoch, "replicas moved during the measurement"

    def call(self, operation: str, client: str, key: bytes) -> float | None:
        """Returns the staleness of a follower read in milliseconds. Those avoid the leader's node, and the other calls prefer it."""
        stub = self.stubs[min(self.world.nodes[client], key=lambda node: (node is self.leader) == (operation == FOLLOWER_READ))]
        if operation == COMMIT:
            assert stub.Commit(put_request(KEYSPACE, key, VALUE), timeout=DEADLINE).result == pb.COMMIT_RESULT_COMMITTED
            return None
        consistency = pb.CONSISTENCY_ANY if operation == FOLLOWER_READ else pb.CONSISTENCY_STRONG
        response = stub.Read(pb.ReadRequest(keyspace=KEYSPACE, keys=[key], consistency=consistency), timeout=DEADLINE)
        if response.rows[0].value != VALUE:
            raise KeyError(key)
        return response.header.certificate.age_us / 1000 if operation == FOLLOWER_READ else None


@contextlib.contextmanager
def start_lightcone(layout: Layout, clients: list[str]) -> Iterator[LightconeLayout]:
    """Starts a node per replica, and a gateway in each client region that has no replica."""
    sizes = {**dict.fromkeys(clients, 1), **collections.Counter(layout.voters + layout.learners)}
    with regions(sizes, distance=True) as world:
        cli("keyspace", "create", KEYSPACE, "--voters", str(len(layout.voters)), "--regions", ",".join(sorted(set(layout.voters))),
            "--survive", "region" if layout.regions_survived() else "zone", "--leaders", layout.leader,
            "--read-regions", ",".join(layout.learners) or "none", "--wait", address=world.cluster.addresses, timeout=DEADLINE)
        yield LightconeLayout(world, layout)


def protobuf_bytes(number: int, value: bytes) -> bytes:
    assert len(value) < 128
    return bytes([number << 3 | 2, len(value)]) + value


class EtcdLayout:
    SERIALIZABLE = bytes([7 << 3, 1])  # RangeRequest.serializable = true

    def __init__(self, addresses: list[str], channels: dict[str, grpc.Channel]) -> None:
        """Makes the first member the leader."""
        self.channels, self.clients, self.leader = channels, set(channels), addresses[0]
        members = {Etcd.call(address, "maintenance/status", {})["header"]["member_id"]: address for address in addresses}
        first = next(iter(members))
        Etcd.call(members[self.leadership()[0]], "maintenance/transfer-leadership", {"targetID": first})
        wait(lambda: self.leadership()[0] == first, DEADLINE, "the transfer of etcd's leadership")
        Etcd.read(self.leader, b"any", b"")  # the status has the term of the last applied entry
        self.elected = self.leadership()

    def leadership(self) -> tuple[str, str]:
        status = Etcd.call(self.leader, "maintenance/status", {})
        return status.get("leader", ""), status["raftTerm"]

    def verify(self) -> None:
        assert self.leadership() == self.elected, "etcd's leader changed during the measurement"

    def call(self, operation: str, client: str, key: bytes) -> float | None:
        """etcd does not report staleness."""
        method = self.channels[client].unary_unary("/etcdserverpb.KV/" + ("Put" if operation == COMMIT else "Range"))
        options = {COMMIT: protobuf_bytes(2, VALUE), FOLLOWER_READ: self.SERIALIZABLE}.get(operation, b"")
        response = method(protobuf_bytes(1, key) + options, timeout=DEADLINE)
        if operation != COMMIT and VALUE not in response:
            raise KeyError(key)
        return None


@contextlib.contextmanager
def start_etcd(layout: Layout, clients: list[str]) -> Iterator[EtcdLayout]:
    """Starts the voters only, so client regions without one are not measured.

    The relay cannot tell which member dials it. But a member sends on connections that its peers have dialed, so delaying its port delays
    all that it sends. Each follower therefore gets its whole round trip in that direction, which is equivalent under a fixed leader.
    """
    members = sorted(layout.voters, key=lambda region: region != layout.leader)
    ports = list(zip(free_ports(len(members)), free_ports(len(members))))
    with contextlib.ExitStack() as stack:
        for region in set(members):
            ends = {str(dialed): str(port) for (port, dialed), member in zip(ports, members) if member == region}
            stack.enter_context(wires(round_trip_km(layout.leader, region) / RELAY_KM_PER_MS, ends))
        addresses = stack.enter_context(Etcd(ports, ETCD_FLAGS)).address.split(",")
        yield EtcdLayout(addresses, {client: stack.enter_context(grpc.insecure_channel(addresses[members.index(client)]))
                                     for client in clients if client in members})
