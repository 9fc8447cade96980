# SPDX-License-Identifier: Apache-2.0
"""Each row of the tables in docs/reference/partitions.md holds on both sides of a network that drops packets."""
import concurrent.futures
import dataclasses
import re
import unittest

import calls
from cluster import get, put, wait
from page import PATIENCE_S, section
from stage import command, cut_off_node_3, network, open_shop
from stubs import pb

DEADLINE_S = 3  # of the calls that the page says to run into it


def rows():
    """Yields service, method, mode, and the words that each side may show."""
    tables = section("reference/partitions.md", "## Both sides of a partition")
    for service, body in re.findall(r"(?m)^\| `(\w+)` \|.*\n\|-.*\n((?:\|.*\n)+)", tables):
        for line in body.splitlines():
            methods, mode, *sides = (cell.strip() for cell in line.strip("|").split("|"))
            for method in re.findall(r"`(\w+)`", methods):
                yield service, method, mode, [set(side.split(":")[0].split(" or ")) for side in sides]


def write(node, value, keys, *more):
    puts = [pb.Mutation(put=pb.Put(key=key, value=value)) for key in keys]
    return node.data_service.Commit(pb.CommitRequest(keyspace="shop", mutations=[*puts, *more]), timeout=PATIENCE_S).timestamp


def faults_of(side, column, workers):
    def check(row):
        service, method, mode, said = row
        patient = not said[column] & {"times out", "unknown"}
        seen = calls.outcome(side if patient else dataclasses.replace(side, timeout=DEADLINE_S), service, method, mode)
        return None if seen & said[column] else f"node {side.node.number}, {method}, {mode}: the page says {said[column]}, it was {seen}"
    with concurrent.futures.ThreadPoolExecutor(workers) as pool:
        return [fault for fault in pool.map(check, rows()) if fault]


class PartitionTest(unittest.TestCase):
    maxDiff = None

    def test_the_tables_have_every_method_and_read_mode(self):
        methods = {(service.name, method.name) for service in pb.DESCRIPTOR.services_by_name.values() for method in service.methods}
        self.assertEqual({row[:2] for row in rows()}, methods)
        for reading in ("Read", "Scan", "Count", "Batch"):
            modes = {"CONSISTENCY_" + mode.split("`")[1] for _, method, mode, _ in rows() if method == reading and mode.startswith("`")}
            self.assertEqual(set(pb.Consistency.keys()) - modes, {"CONSISTENCY_STRICT"} if reading in ("Scan", "Count") else set())

    def test_each_row_on_both_sides(self):
        with network() as (cluster, net):
            one, _, three = cluster.nodes
            open_shop(cluster).create("notes", shards=2, splits=[b"m"]).create("lonely", shards=1)
            for name in ("to-delete", "to-restore", "to-erase"):
                cluster.create(name, shards=1)
            cluster.create("to-merge", shards=2)
            for line in ("keyspace delete to-restore", "keyspace delete to-erase", "outbox topics create shop mail", "grant add ann operator",
                         "outbox topics create notes old",
                         "shard place 20 --voters 3 --wait", "shard transfer 1 --to 3", "shard transfer 16 --to 3", "shard transfer 17 --to 1"):
                command(cluster, line)
            token = one.admin.TokenCreate(pb.TokenCreateRequest(user="carl"), timeout=PATIENCE_S).token.id
            [shop] = [it.id for it in one.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=PATIENCE_S).keyspaces if it.name == "shop"]
            before = write(one, b"old", calls.KEYS)
            calls.put_document(one, "people", "old", PATIENCE_S)
            early = calls.Side(three, before, before, shop, token, PATIENCE_S)
            wait(lambda: calls.collection_call(early, "DocGet", "ANY") == "old", PATIENCE_S, "the old document at node 3")

            def has_closed(shard):
                get(one, "shop", calls.KEYS[shard - 16], PATIENCE_S)  # wakes an idle shard
                replicas = three.admin.ShardShow(pb.ShardShowRequest(shard=shard), timeout=PATIENCE_S).replicas
                return any(replica.node == 3 and replica.closed >= before for replica in replicas)
            wait(lambda: has_closed(16) and has_closed(17), PATIENCE_S, "the old values at node 3")

            def status(node):
                return node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=PATIENCE_S)
            cut_off_node_3(net)
            wait(lambda: status(three).away == [1, 2] and status(one).away == [3] and status(one).leaderless == [20], PATIENCE_S, "two sides")
            after = write(one, b"newest", [*calls.KEYS, calls.ADDED], pb.Mutation(emit=pb.Effect(topic="mail", key=b"alice", payload=b"newest")))
            calls.put_document(one, "people", "newest", PATIENCE_S)

            # The calls of the small side wait together. Those of the large side change what the next ones find, so they take turns.
            self.assertEqual(faults_of(calls.Side(three, before, after, shop, token, PATIENCE_S), 1, 200), [])
            command(cluster, "shard transfer 16 --to 1")
            self.assertEqual(faults_of(calls.Side(one, before, after, shop, token, PATIENCE_S), 0, 1), [])

            net.heal()
            self.assertEqual(get(three, "shop", calls.KEYS[0], PATIENCE_S), b"newest")
            put(three, "shop", b"healed", b"yes", PATIENCE_S)
            wait(lambda: any(it.name == "fresh" for it in three.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=PATIENCE_S).keyspaces),
                 PATIENCE_S, "the new keyspace at node 3")
