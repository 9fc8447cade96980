# SPDX-License-Identifier: Apache-2.0
"""Which node a library or a command talks to, and how long it waits."""
import itertools
import pathlib
import subprocess
import tempfile
import threading
import time

from case import BATCHED, COMMANDS, LIBRARIES, SHORT, Case, Keyspace, add, for_clients, shared_cluster, start_cluster
from cluster import LIGHTCONE, cli, free_ports, serves, wait
from relay import Message
from stubs import pb


class Identity:
    def stranger(self):
        """Returns a keyspace of the same name in another cluster."""
        return Keyspace(shared_cluster(1, self.program, "another cluster"), self.stored.name)

    def test_an_advertised_address_of_another_cluster_is_not_used(self):
        self.cluster = shared_cluster(1, self.program, "another cluster")
        peer, = free_ports(1)
        behind_tunnel = start_cluster(self.enterContext, 1, self.program, advertise=[(f"127.0.0.1:{peer}", self.cluster.nodes[0].rpc)])
        self.stored = Keyspace(behind_tunnel)
        stranger, db = self.stranger(), self.connect(behind_tunnel.addresses)
        db("burst", prefix=b"k", count=200, value=b"v")
        db.increment(b"a") if self.client in COMMANDS else db.commit(add(b"a"))
        self.assertEqual((db.get(b"a"), len(db.scan()), len(self.stored.rows())), (b"1", 201, 201))
        for keyspace in stranger.node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=120).keyspaces:
            stranger.name = keyspace.name  # Requests may name a keyspace by its number.
            self.assertNotIn(b"k0", stranger.rows())

    def test_a_stream_does_not_follow_its_address_to_another_cluster(self):
        stranger, tunnel = self.stranger(), self.tunnel()
        db = self.connect(tunnel, standby := self.standby())
        db("watch", name="watch", prefix=b"")
        standby.open()
        tunnel.lead_to(stranger.node.rpc)
        stranger.write({b"a": b"theirs"})
        self.stored.write({b"a": b"mine"})
        self.assertEqual(db.next("watch")["value"], b"mine")


class Connections(Identity):
    def isolate(self):
        """Moves the case to three nodes. Returns a function that cuts the first one off from its peers."""
        def block(nodes):
            first.admin.DevBlock(pb.DevBlockRequest(nodes=nodes), timeout=120)
            wait(lambda: serves(first, "lightcone.v1.Data") != bool(nodes), 120, "the node's own verdict")
        self.cluster = shared_cluster(3)
        self.stored, first = Keyspace(self.cluster), self.cluster.nodes[0]
        self.addCleanup(self.cluster.wait_until_whole, 120)
        self.addCleanup(block, [])
        return lambda: block([number for number, node in self.cluster.node_ids().items() if node is not first])

    def check_calls(self, db):
        value = db.increment(b"a")
        self.assertEqual([db.get(b"a"), db.scan(b"a"), db("count", prefix=b"a")["count"]], [b"%d" % value, [(b"a", b"%d" % value)], 1])

    def test_an_isolated_node_is_left(self):
        cut = self.isolate()
        before = self.connect(timeout_ms=20000)
        self.check_calls(before)
        before("watch", name="watch", prefix=b"x")
        cut()
        self.check_calls(before)
        self.check_calls(self.connect(timeout_ms=20000))
        self.stored.write({b"x": b"after"})
        self.assertEqual((before.next("watch")["value"], self.stored.get(b"a")), (b"after", b"3"))

    def test_a_name_stands_for_all_its_addresses(self):
        if subprocess.run(["unshare", "-rm", "true"], check=False).returncode != 0:
            self.skipTest("no mount namespaces")
        cut, (port,) = self.isolate(), free_ports(1)
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        hosts = [f"127.0.0.{number}" for number in (4, 5, 6)]
        (folder / "hosts").write_text("".join(f"{host} db.test\n" for host in hosts))
        (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        for host, node in zip(hosts, self.cluster.nodes):
            self.tunnel(node.rpc, address=f"{host}:{port}")
        mounts = "".join(f"mount --bind {folder}/{name} /etc/{name} && " for name in ("hosts", "resolv.conf"))
        cut()
        self.check_calls(self.connect(f"db.test:{port}", timeout_ms=20000, wrapper=["unshare", "-rm", "sh", "-c", mounts + 'exec "$@"', "sh"]))

    def test_a_frozen_node_is_left(self):
        def freeze(message):
            if not message.commits():
                return message.forward()
            relay.freeze(message)
            return standby.open()
        db = self.connect(relay := self.relay(freeze), standby := self.standby())
        self.check_calls(db)
        self.assertFalse(relay.thawed.is_set())
        db.finish()
        relay.deliver_late()
        self.assertEqual(self.stored.get(b"a"), b"1")

    def test_a_burst_queues_on_a_narrow_link(self):
        count, size = 800, 10000
        # The node advertises the tunnel, so that no client bypasses it. A relay could be slower than the link.
        tunnel, (peer,) = self.tunnel(bytes_per_second=count * size / 8), free_ports(1)
        self.stored = Keyspace(start_cluster(self.enterContext, 1, self.program, advertise=[(f"127.0.0.1:{peer}", tunnel.address)]))
        tunnel.lead_to(self.stored.node.rpc)
        db = self.connect(tunnel)
        db("burst", prefix=b"k", count=count, value=b"v" * size)
        self.assertEqual(len(self.stored.rows()), count)
        self.assertGreater(tunnel.sent, count * size)
        self.assertLess(tunnel.sent, 1.25 * count * size)


class Sessions(Identity):
    """Not for commands, each of which makes its own first connection."""

    def test_calls_do_not_follow_their_address_to_another_cluster(self):
        stranger, tunnel = self.stranger(), self.tunnel(self.relay().address)
        db = self.connect(tunnel, standby := self.standby(stranger.node.rpc), timeout_ms=SHORT)
        db.commit(add(b"a"))
        standby.open()
        tunnel.lead_to(stranger.node.rpc)
        self.assertIn("cluster", self.fails("UNAVAILABLE", db.get, b"a").message)
        for call in (db.scan, lambda: db.commit(add(b"a")), lambda: db.transact(lambda ask: ask("write", mutations=[add(b"a")]))):
            self.fails("UNAVAILABLE", call)
        tunnel.lead_to(self.stored.node.rpc)
        db.commit(add(b"a"))
        self.assertEqual((db.get(b"a"), stranger.rows()), (b"2", {}))

    def test_a_retry_that_starts_too_late_reports_the_earlier_failure(self):
        def late(ask):
            time.sleep(next(delays))
            ask("get", key=b"a")
        relay, delays = self.relay(), itertools.chain([0], itertools.repeat(SHORT / 1000))
        relay.rule = lambda message: message.refuse("UNAVAILABLE", "SAME_NODE") if message.steps() else message.forward()
        self.fails("UNAVAILABLE", self.connect(relay, timeout_ms=SHORT).transact, late)

    def test_the_first_node_is_used_again_once_it_is_back(self):
        def is_served_by(relay):
            before = len(relay.messages)
            db.commit(add(b"a"))
            return any(message.commits() for message in relay.messages[before:])
        near, far = self.relay(), self.relay()
        db = self.connect(tunnel := self.tunnel(near.address), standby := self.standby(far.address))
        self.assertTrue(is_served_by(near))
        standby.open()
        tunnel.lead_to(None)
        self.assertTrue(is_served_by(far))
        tunnel.lead_to(near.address)
        wait(lambda: time.sleep(0.2) or is_served_by(near), 120, "the return")


class Library(Connections, Sessions):
    pass


class Recall:
    # Regression: liblightcone went on to the next address whenever a node ended an old stream.
    def test_a_stream_that_is_recalled_stays_with_the_first_node(self):
        near, far = self.relay(), self.relay()
        db = self.connect(near, standby := self.standby(far.address))
        db("watch", name="watch", prefix=b"")
        time.sleep(4)  # A stream that ends at once moves on.
        standby.open()
        next(message for message in near.messages if message.method == "Watch").refuse("UNAVAILABLE", "NEXT_NODE")
        self.stored.write({b"a": b"1"})
        self.assertEqual(db.next("watch")["value"], b"1")
        self.assertEqual([len(relay.requests("Watch")) for relay in (near, far)], [2, 0])


def not_serving(message):
    if message.method == "Check" and not message.is_request:
        return message.call.to_client.put(b"\x08\x02")  # NOT_SERVING
    if message.method == "Hello" and not message.is_request:
        message.body.serving = False
    return message.forward()


class Minority:
    def connect_to_two(self):
        """Returns a client, and two relays that it knows to serve."""
        def refuse(message):
            if message.method != "Count":
                return message.forward()
            standby.open()
            return message.refuse("UNAVAILABLE", "NEXT_NODE")
        far = self.relay()
        db = self.connect(near := self.relay(refuse), standby := self.standby(far.address), timeout_ms=30000)
        self.assertEqual(db("count", prefix=b"a")["count"], 0)
        return db, near, far

    # Regression: liblightcone gave up a read on its own side of a partition, for a node that it could no longer reach.
    def test_a_read_returns_to_a_node_that_is_not_serving_if_no_other_responds(self):
        def serve_late(message):
            if message.method == "Count" and len(near.requests("Count")) == 2:
                has_ended.wait()
            else:
                not_serving(message)
        has_ended, (db, near, far) = threading.Event(), self.connect_to_two()
        self.addCleanup(has_ended.set)
        near.rule, far.rule = serve_late, lambda message: (far.freeze if message.method == "Count" else Message.forward)(message)
        self.assertEqual(db("count", prefix=b"a")["count"], 0)
        self.assertFalse(far.thawed.is_set())

    # Regression: liblightcone left the node on its own side of a partition for each one that had served before it.
    def test_reads_do_not_move_to_a_node_that_has_been_silent_since(self):
        def serve_after_checks(message):
            if message.method == "Batch":
                wait(lambda: len(near.requests("Check")) >= checks + 4, 120, "health checks")
            not_serving(message)
        has_ended, (db, near, far) = threading.Event(), self.connect_to_two()
        self.addCleanup(has_ended.set)
        far.rule, near.rule, checks = lambda message: has_ended.wait(), serve_after_checks, len(near.requests("Check"))
        self.assertIsNone(db.get(b"a"))
        self.assertEqual(far.requests("Batch"), [])


class CommandsTest(Case):
    # Regression: these went to a later address if that node served, and waited 2 s per page for lost ones.
    def test_a_rescue_and_a_recovery_use_the_first_node_although_it_does_not_serve(self):
        def greet_later(message):
            if message.method == "Hello" and message.is_request:
                wait(lambda: sum(it.method == "Hello" for it in near.messages) >= 2 * len(far.requests("Hello")), 120, "the first greeting")
                time.sleep(1)
            message.forward()
        near, far = self.relay(not_serving), self.relay(greet_later)
        cli("kv", "export", self.stored.name, "--rescue", address=f"{near.address},{far.address}")
        cli("cluster", "unsafe-recover", "--gone", "2", address=f"{near.address},{far.address}", check=False)
        self.assertEqual([bool(relay.requests(method)) for relay in (near, far) for method in ("NodeRescue", "ClusterUnsafeRecover")],
                         [True, True, False, False])

    # Regression: the greeting was consulted only if an earlier call had connected.
    def test_a_call_for_one_node_does_not_reach_another_at_its_address(self):
        def advertise(message):
            if message.method == "MapGet" and not message.is_request:
                message.body.nodes.add(id=1, rpc_address=other.address)
            message.forward()

        def rename(message):
            if message.method == "Hello" and not message.is_request:
                message.body.node = 7
            message.forward()
        other = self.relay(rename)
        done = cli("node", "show", "1", address=self.relay(advertise).address, check=False)
        self.assertEqual(other.requests("NodeShow"), [])
        self.assertIn("leads to node 7", done.stderr)

    # Regression: a line for another address made the shell forget its own cluster.
    def test_later_lines_do_not_follow_the_address_to_another_cluster(self):
        stranger, tunnel = Identity.stranger(self), self.tunnel()
        shell = self.enterContext(subprocess.Popen([LIGHTCONE, "--address", tunnel.address, "shell"], text=True,
                                                   stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE))
        print(f"kv put {self.stored.name} a mine\nkv put {stranger.name} b theirs --address {stranger.node.rpc}", file=shell.stdin, flush=True)
        wait(stranger.rows, 120, "the second line")
        tunnel.lead_to(stranger.node.rpc)
        errors = shell.communicate(f"kv put {self.stored.name} c mine\n", 120)[1]
        self.assertEqual((self.stored.rows(), stranger.rows()), ({b"a": b"mine"}, {b"b": b"theirs"}))
        self.assertIn("another cluster", errors)


for_clients(globals(), Library, LIBRARIES + BATCHED)
for_clients(globals(), Connections, COMMANDS)
for_clients(globals(), Recall, ("C",), "Recall")
for_clients(globals(), Minority, ("C",), "Minority")
