# SPDX-License-Identifier: Apache-2.0
"""Clients survive a restart of all nodes, and are refused after a reset to older files. All clients of a case share one cluster."""
import concurrent.futures
import contextlib
import shutil
import time

import grpc

from case import BATCHED, LIBRARIES, SHORT, Case, Keyspace, add, start_cluster
from cluster import cli, detail, put, serves, transfer, wait
from stubs import pb

CATALOG = 1


def epoch_at(node, known=0):
    """Returns the node's newest epoch, or its refusal of the known one."""
    try:
        _, call = node.admin.MapGet.with_call(pb.MapGetRequest(), timeout=30, metadata=[("lightcone-epoch", f"{known:016x}")])
    except grpc.RpcError as error:
        return detail(error)
    return int(dict(call.initial_metadata()).get("lightcone-epoch", f"{known:x}"), 16)


class Resets(Case):
    clients, config = (), ""

    def setUp(self):
        self.cluster = start_cluster(self.enterContext, self.nodes, self.program, extra=self.config)
        self.stored = Keyspace(self.cluster)

    def copy_files(self):
        for node in self.cluster.nodes:
            shutil.copytree(node.data, f"{node.data}.copy")

    def restore_files(self):
        for node in self.cluster.nodes:
            shutil.rmtree(node.data)
            shutil.move(f"{node.data}.copy", node.data)

    def restart(self, while_stopped):
        for node in self.cluster.nodes:
            node.kill()
        while_stopped()
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_whole(120)
        wait(lambda: all(serves(node) for node in self.cluster.nodes), 120, "the restart")

    def for_each(self, drivers, check):
        with concurrent.futures.ThreadPoolExecutor(len(drivers)) as pool:
            results = {client: pool.submit(check, client, db) for client, db in drivers.items()}
        for client, result in results.items():
            with self.subTest(client):
                result.result()

    def connect_all(self, *routes):
        return {client: self.connect(*routes, client=client, timeout_ms=SHORT) for client in self.clients}

    def watch_all(self, *routes):
        watchers = self.connect_all(*routes)
        for db in watchers.values():
            db("watch", name="watch", prefix=b"price")
        return watchers

    def show(self, watchers, value):
        self.stored.write({b"price": value})
        self.for_each(watchers, lambda _, db: self.assertEqual(db.next("watch")["value"], value))

    def check_refused(self, call, *arguments):
        self.assertIn("all nodes were reset to older copies", self.fails("UNAVAILABLE", call, *arguments).message)


class Restarts:
    def test_a_restart_is_survived_and_a_reset_is_not(self):
        def call_after_reset(client, db):
            self.check_refused(db.get, b"price")
            self.check_refused(db.commit, add(b"late"))
        callers, watchers = self.connect_all(), self.watch_all()
        self.for_each(callers, lambda client, db: db.commit(add(client.encode())))
        self.show(watchers, b"10")
        self.restart(self.copy_files)
        self.for_each(callers, lambda client, db: self.assertEqual(db.increment(client.encode()), 2))
        self.show(watchers, b"99")
        self.restart(self.restore_files)
        self.stored.write({b"price later": b"1"})
        self.for_each(callers, call_after_reset)
        self.for_each(watchers, lambda _, db: self.check_refused(db.next, "watch"))
        self.assertIsNone(self.stored.get(b"late"))
        self.for_each(self.connect_all(), lambda _, db: self.assertEqual(db.get(b"price"), b"10"))


class CommonClientsTest(Restarts, Resets):
    clients = ("C", "Python", "JavaScript")


class OtherClientsTest(Restarts, Resets):
    clients = ("Asyncio", "Go", *BATCHED)


class ElectionTest(Resets):
    clients, nodes = LIBRARIES, 3

    def elect(self, node):
        """Makes the node the catalog's leader, and returns its epoch."""
        before = epoch_at(node)
        transfer(self.cluster, CATALOG, next(number for number, it in self.cluster.node_ids(node).items() if it is node))
        wait(lambda: epoch_at(node) > before, 120, "a new epoch")
        return epoch_at(node)

    def followers(self):
        leader = self.cluster.leader_of(CATALOG, self.cluster.nodes[0])
        return [node for node in self.cluster.nodes if node is not leader]

    def test_an_open_stream_learns_the_epoch_of_a_new_leader(self):
        watchers = self.watch_all(self.cluster.nodes[0].rpc)
        self.show(watchers, b"10")
        for node in self.cluster.nodes:
            node.pause()
        self.copy_files()
        for node in self.cluster.nodes:
            node.resume()
        self.elect(self.followers()[0])
        for second in range(12):  # Each client asks at least every 5 s.
            self.show(watchers, b"%d" % second)
            time.sleep(1)
        self.restart(self.restore_files)
        self.for_each(watchers, lambda _, db: self.check_refused(db.next, "watch"))

    def test_a_leader_whose_clock_is_ahead_adds_no_epoch_in_the_future(self):
        node = self.followers()[0]
        wait(lambda: cli("node", "skew", address=node.rpc).stdout.count(" synced ") == 3, 120, "confirmed clocks")
        before, leader = epoch_at(node), self.cluster.leader_of(CATALOG, node)
        number = next(number for number, it in self.cluster.node_ids(node).items() if it is node)
        node.admin.DevClock(pb.DevClockRequest(offset_ms=3_600_000), timeout=30)
        with contextlib.suppress(grpc.RpcError):  # The wrong clock may be noticed first.
            for _ in range(12):  # An accepted transfer can still fail.
                leader.admin.ShardTransferLeader(pb.ShardTransferLeaderRequest(shard=CATALOG, target_node=number), timeout=30)
                time.sleep(10)
                if epoch_at(node) > before:
                    break
            else:
                self.fail("no new epoch")
        self.assertLess((epoch_at(node) >> 20) / 1000, time.time() + 600)

    def test_a_node_that_is_behind_refuses_only_until_a_peer_tells_it(self):
        behind, leader = self.followers()
        behind.kill()
        epoch = self.elect(leader)
        put(leader, self.stored.name, b"k", b"v", timeout=120)
        for node in self.cluster.nodes:
            if node is not behind:
                node.pause()
        behind.start()
        wait(lambda: isinstance(told := epoch_at(behind), int) and told > 0, 120, "the node to give up waiting for a quorum")
        refusal = epoch_at(behind, epoch)
        self.assertEqual((refusal.status, refusal.reason, refusal.action), ("UNAVAILABLE", "", pb.ACTION_NEXT_NODE))
        leader.resume()
        wait(lambda: isinstance(epoch_at(behind, epoch), int), 120, "the node to catch up")
