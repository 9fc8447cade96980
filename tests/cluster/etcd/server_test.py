#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The etcd ports of a node: settings, startup and shutdown, members, limits and bad requests."""
import re
import socket
import unittest
from typing import Any

import grpc

from cluster import get, pb, run_daemon, wait
from etcd_client import DEADLINE, Client, epb, prefix
from etcd_servers import EtcdCluster, etcd_cluster
from json_client import JsonClient, b64, next_chunk
from log_lines import line
from scrape import series

UNSUPPORTED = {
    "Auth": "AuthEnable AuthDisable UserAdd UserGet UserList UserDelete UserChangePassword UserGrantRole UserRevokeRole "
            "RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission",
    "Cluster": "MemberAdd MemberRemove MemberUpdate MemberPromote",
    "Maintenance": "Hash HashKV Snapshot MoveLeader Downgrade",
}


def outcome(call: Any) -> str:
    return f"{call.code().name}: {call.details()}"


def send(client: Client, method: str, request: bytes = b"") -> str:
    return outcome(client.channel.unary_unary(f"/etcdserverpb.{method}").future(request, timeout=DEADLINE))


def nested(depth: int) -> bytes:
    """Returns a TxnRequest with that many transactions inside it."""
    request = b""
    for tag in (b"\x22", b"\x12") * depth:
        request = tag + (epb.PutRequest(key=request).SerializeToString()[1:] or b"\0")
    return request


class RequestTest(unittest.TestCase):
    cluster: EtcdCluster
    client: Client

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(etcd_cluster(1, http=True, extra="limits.max_inflight_calls: 32"))
        cls.client = cls.cluster.clients[0]

    def test_unsupported_calls_name_a_command_that_exists(self) -> None:
        commands = set()
        for service, methods in UNSUPPORTED.items():
            for method in methods.split():
                answer = send(self.client, f"{service}/{method}")
                self.assertRegex(answer, "^UNIMPLEMENTED: .*`lightcone ")
                commands.update(re.findall("`lightcone (.*?)`", answer))
        for command in commands:
            self.assertIn(" ".join(command.split()[:2]), self.cluster.lightcone(*command.split(), "--help").stdout)
        self.assertRegex(outcome(self.client.future("Alarm", action="ACTIVATE")), "^UNIMPLEMENTED")

    def test_maintenance_and_auth_without_tls(self) -> None:
        revision = self.client.Put(key=b"a").header.revision
        for method in ("Status", "Alarm", "Defragment"):
            self.assertGreaterEqual(self.client.call(method).header.revision, revision)
        self.assertFalse(self.client.AuthStatus().enabled)
        self.assertEqual(outcome(self.client.future("Authenticate")), "FAILED_PRECONDITION: etcdserver: authentication is not enabled")
        self.assertEqual(series(self.cluster.nodes[0])['rpc_requests_total{method="etcd.Maintenance.Defragment",code="OK"}'], 1)

    def test_bad_requests(self) -> None:
        for request, expected in ((nested(128), "^OK"), (nested(129), "^INVALID_ARGUMENT.*too deeply"), (nested(10_000), "too deeply"),
                                  (b"\x12\0" * 500_000, "^INVALID_ARGUMENT.*too many fields"), (b"\x12\x7f", "not a valid protobuf"),
                                  (b"\x10\1", "not a valid protobuf"), (bytes(3 << 20), "^RESOURCE_EXHAUSTED.*larger than max")):
            self.assertRegex(send(self.client, "KV/Txn", request), expected)
        self.assertRegex(send(self.client, "Watch/Watch", b"\xff"), "^INVALID_ARGUMENT")

    def test_a_large_delete_has_one_revision_or_is_refused(self) -> None:
        def count(stem: bytes, revision: int = 0) -> int:
            return int(self.client.Range(**prefix(stem), count_only=True, revision=revision).count)
        for stem, total in (b"many/", 25_000), (b"long/" + bytes(1600), 10_000):
            for first in range(0, total, 125):
                self.client.Txn(success=[epb.RequestOp(request_put=epb.PutRequest(key=stem + b"%05d" % n)) for n in range(first, first + 125)])
            self.client.Txn(success=[epb.RequestOp(request_put=epb.PutRequest(key=stem + b"x%d" % n + bytes(2000))) for n in range(128)])
            self.client.Txn(success=[epb.RequestOp(request_put=epb.PutRequest(key=stem + b"y%d" % n + bytes(2000))) for n in range(128)])
            self.assertRegex(outcome(self.client.future("DeleteRange", **prefix(stem))), "^RESOURCE_EXHAUSTED.*nothing was changed.*smaller ranges")
            self.assertEqual(count(stem), total + 256)
            done = self.client.DeleteRange(key=stem, range_end=stem + b"x")
            self.assertEqual((done.deleted, count(stem, done.header.revision - 1), count(stem, done.header.revision)), (total, total + 256, 256))

    def test_a_slow_reader_gets_separate_messages_in_order(self) -> None:
        create = epb.WatchRequest(create_request={"key": b"s"}).SerializeToString()
        watch = self.client.channel.stream_stream("/etcdserverpb.Watch/Watch", None, epb.WatchResponse.FromString)
        responses = watch(iter([create] * 200), timeout=DEADLINE)
        self.addCleanup(responses.cancel)
        seen: dict[int, list[int]] = {next(responses).watch_id: [] for _ in range(200)}
        revisions = [self.client.Put(key=b"s", value=bytes(size)).header.revision for size in (1, 100_000, 1, 500)]
        while sum(map(len, seen.values())) < 200 * len(revisions):
            response = next(responses)
            seen[response.watch_id] += [event.kv.mod_revision for event in response.events]
        self.assertEqual(list(seen.values()), [revisions] * 200)

    def test_streams_use_the_pool_of_the_native_port(self) -> None:
        with Client(self.cluster.endpoints[0]) as greedy:
            with self.assertRaisesRegex(grpc.RpcError, "(?s)UNAVAILABLE.*limits.max_inflight_calls"):
                for _ in range(33):
                    self.enterContext(greedy.watch(key=b"w")).receive()
            self.assertGreaterEqual(series(self.cluster.nodes[0])['rpc_pool_used_percent{pool="calls"}'], 90)
            self.assertIsNone(get(self.cluster.nodes[0], "etcd", b"w"))
        wait(lambda: series(self.cluster.nodes[0])['rpc_pool_used_percent{pool="calls"}'] == 0, DEADLINE)


class NodeTest(unittest.TestCase):
    def test_bad_settings(self) -> None:
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for setting, text in ((f"listen.etcd=127.0.0.1:{taken}", "listen.etcd: cannot listen"),
                              (f"listen.etcd_http=127.0.0.1:{taken}", "listen.etcd_http: listen on"),
                              ("etcd.tls_dir=certs", "requires tls.dir"), ("etcd.version=3.5", "three numbers"),
                              ("advertise.etcd=127.0.0.1:1", "requires listen.etcd")):
            done = run_daemon("dev", "--rpc=127.0.0.1:0", "--http=127.0.0.1:0", "--set", setting, timeout=DEADLINE)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn(text, done.stderr)

    def test_a_node_with_a_wrong_clock_is_unhealthy(self) -> None:
        with etcd_cluster(splits=()) as cluster, JsonClient(cluster.http_endpoints[0]) as http:
            cluster.nodes[0].admin.DevClock(pb.DevClockRequest(offset_ms=-3600_000), timeout=DEADLINE)
            wait(lambda: "cannot coordinate" in outcome(cluster.clients[0].future("Put", key=b"a")), DEADLINE)
            self.assertEqual([http.ask(path, verb="GET")[0] for path in ("/livez", "/readyz", "/health")], [200, 503, 503])
            cluster.nodes[0].admin.DevClock(pb.DevClockRequest(), timeout=DEADLINE)
            wait(lambda: http.ask("/health", verb="GET")[0] == 200, DEADLINE)

    def test_the_ports_follow_the_name_of_the_keyspace(self) -> None:
        with EtcdCluster(1) as cluster, JsonClient(cluster.http_endpoints[0]) as http:
            client = cluster.clients[0]

            def expect(text: str) -> None:
                wait(lambda: re.match(f"UNAVAILABLE.*{text}", outcome(client.future("Range", key=b"a"))), DEADLINE, text)
                self.assertEqual([http.ask(path, verb="GET")[0] for path in ("/livez", "/readyz", "/health")], [200, 503, 503])
                self.assertIn(text, http.ask("kv/range")[1]["message"])

            expect("has not joined")
            cluster.found()
            self.assertEqual(line(cluster.nodes[0], "daemon.etcd.listening")["address"], cluster.endpoints[0])
            self.assertEqual(line(cluster.nodes[0], "daemon.etcd_http.listening")["address"], cluster.http_endpoints[0])
            expect("keyspace create etcd --etcd")
            cluster.create("etcd", shards=1, replicas=1)
            expect("created without --etcd")
            cluster.lightcone("keyspace", "alter", "etcd", "--name", "plain")
            cluster.create("etcd", shards=1, replicas=1, etcd=True)
            cluster.wait_until_served()
            with client.watch(key=b"a") as stream:
                stream.receive()
                cluster.lightcone("keyspace", "alter", "etcd", "--name", "restoring-etcd-etcdcopy")
                self.assertRegex(outcome(stream.call), "^UNAVAILABLE.*renamed")
            expect("being imported")

    def test_an_unsafe_recovery_ends_watches_and_repairs_leases(self) -> None:
        cluster = self.enterContext(EtcdCluster(3))
        cluster.found(replicas=1, deadline=DEADLINE)
        cluster.create("etcd", shards=1, etcd=True)
        cluster.wait_until_served()
        client = cluster.clients[0]
        for lease, key in enumerate((b"lease/kept", b"lease/lost"), 1):
            client.LeaseGrant(ID=lease, TTL=3600)
            client.Put(key=key, lease=lease)
        # As if the shard with the lease's TTL had been rolled back.
        loss = pb.Mutation(delete=pb.Delete(key=b"\xff\xffm" + (2).to_bytes(8, "big")))
        cluster.nodes[0].data_service.Commit(pb.CommitRequest(keyspace="etcd", mutations=[loss], raw=True), timeout=DEADLINE)
        revision = client.Put(key=b"a").header.revision
        survivor = pb.ReadRequest(keyspace="etcd", keys=[b"a"], consistency=pb.CONSISTENCY_ANY)
        wait(lambda: cluster.nodes[0].data_service.Read(survivor, timeout=DEADLINE).rows[0].found, DEADLINE)
        stream = self.enterContext(client.watch(key=b"a"))
        stream.receive()
        for node in cluster.nodes[1:]:
            node.kill()

        def recovers() -> bool:
            command = ("shard", "unsafe-recover", "--gone=2,3", "--reason=test")
            plan = cluster.lightcone(*command, check=False)
            token = re.search(r"--confirm (\w+)", plan.stdout + plan.stderr)
            return token is not None and cluster.lightcone(*command, "--confirm", token[1], check=False).returncode == 0

        wait(recovers, DEADLINE)
        cluster.wait_until_served()
        self.assertRegex(outcome(client.future("Range", key=b"a", revision=revision)), "has been compacted")
        self.assertRaisesRegex(grpc.RpcError, "UNAVAILABLE", stream.receive)
        wait(lambda: [kv.key for kv in client.Range(**prefix(b"lease/")).kvs] == [b"lease/kept"], DEADLINE, "the repair")
        self.assertIn("etcd.lease.missing", cluster.nodes[0].log.read_text())

    def test_members_quorum_loss_and_shutdown(self) -> None:
        cluster = EtcdCluster(3)
        cluster.nodes[2].config.write_text(cluster.nodes[2].config.read_text() + "etcd: {keyspace: other}\n")
        self.enterContext(cluster).found(deadline=DEADLINE)
        cluster.create("etcd", shards=1, etcd=True)
        client = cluster.clients[0]
        http, watcher = (self.enterContext(JsonClient(cluster.http_endpoints[0])) for _ in range(2))
        wait(lambda: client.serves() and len(client.MemberList().members) >= 2, DEADLINE)
        members = {member.ID: member.clientURLs[0] for member in client.MemberList(linearizable=True).members}
        self.assertCountEqual(members.values(), [f"http://{address}" for address in cluster.endpoints[:2]])
        self.assertCountEqual([member["clientURLs"] for member in http.call("cluster/member/list")["members"]],
                              [[f"http://{address}"] for address in cluster.http_endpoints[:2]])
        wait(lambda: client.Status().leader in members, DEADLINE)

        client.Lock(name=b"l", lease=client.LeaseGrant(TTL=3600).ID)
        waiter = client.future("Lock", name=b"l", lease=client.LeaseGrant(TTL=3600).ID)
        wait(lambda: client.Range(**prefix(b"l")).count == 2, DEADLINE)
        stream = self.enterContext(client.watch(key=b"a"))
        response = watcher.open("watch", {"create_request": {"key": b64(b"a")}})
        self.assertTrue(stream.receive().created and next_chunk(response)["result"]["created"])
        for node in cluster.nodes[1:]:
            node.kill()
        wait(lambda: client.Status().errors == ["etcdserver: no leader"], DEADLINE)
        reader = client.future("Range", **prefix(b"a"))
        http.send("kv/range", {"key": b64(b"a"), "range_end": b64(b"b")})
        client.MemberList()
        self.assertRegex(outcome(client.future("MemberList", linearizable=True)), "^UNAVAILABLE")
        self.assertEqual(cluster.nodes[0].stop(), 0)
        for call in (waiter, stream.call, reader):
            self.assertRegex(outcome(call), "^UNAVAILABLE")
        self.assertEqual((http.receive()[0], next_chunk(response)["error"]["grpc_code"]), (503, 14))


if __name__ == "__main__":
    unittest.main()
