#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The JSON port: its answers beside those of a real etcd, its streams, and its limits."""
import json
import socket
import unittest
from typing import Any

from cluster import wait
from etcd_client import DEADLINE, prefix
from etcd_servers import EtcdCluster, RealEtcd, etcd_cluster
from json_client import JsonClient, b64, next_chunk
from scrape import series

A, B, Z = b64(b"a"), b64(b"b"), b64(b"z")
LEADER = {"name": Z, "key": b64(b"z/5"), "rev": 1, "lease": 5}
POSTS: list[tuple[str, Any]] = [
    ("kv/put", {"key": A, "value": b64(bytes(range(256)))}),
    ("/v3beta/kv/put", {"key": A, "value": "-_8", "prevKv": True, "lease": None, "unknown": [{}]}),
    ("lease/grant", {"ID": 5, "TTL": "3600"}), ("lease/grant", {"ID": "5", "TTL": 3600}),
    ("kv/put", {"key": B, "lease": 5}), ("kv/put", {"key": B, "lease": "-9223372036854775808"}),
    ("kv/range", {"key": A, "rangeEnd": Z, "sort_order": "DESCEND", "limit": 1.0}),
    ("kv/range", {"key": A, "range_end": Z, "sort_order": 1, "sortTarget": 1, "keys_only": True}),
    ("kv/range", {"key": Z}), ("kv/range", {"key": A, "revision": 2**62}), ("kv/range", '{"key": "YQ"} ignored'),
    *[("kv/range", body) for body in ("", "null", "[]", "{", {"key": "?"}, {"key": [97]}, {"Key": A}, {"key": A, "limit": ""},
                                      {"key": A, "limit": 1.5}, {"key": A, "limit": str(2**63)}, {"key": A, "keys_only": "true"})],
    ("kv/txn", {"compare": [{"key": Z, "target": "CREATE", "create_revision": 0}],
                "success": [{"requestPut": {"key": Z}}, {"request_range": {"key": Z}}]}),
    ("kv/txn", {"compare": [{"key": Z, "target": 3, "value": A}], "failure": [{"request_delete_range": {"key": Z, "prev_kv": True}}]}),
    ("kv/txn", {"compare": {}}), ("kv/txn", {"compare": [{"key": A, "version": 1, "lease": 1}]}),
    ("kv/put", {"key": A, "value": b64(bytes(1700_000))}), ("kv/put", {"key": A, "value": b64(bytes(2200_000))}),
    ("lease/keepalive", '{"ID": 5}\n{"ID": 9}'), ("lease/keepalive", ""),
    ("lease/timetolive", {"ID": 9}), ("kv/lease/timetolive", {"ID": 9}), ("lease/leases", ""), ("kv/lease/leases", {}),
    ("lock/lock", {"name": A, "lease": 5}), ("lock/unlock", {"key": b64(b"a/5")}),
    ("election/leader", {"name": Z}), ("election/campaign", {"name": Z, "lease": 5, "value": A}), ("election/leader", {"name": Z}),
    ("election/proclaim", {"leader": LEADER}), ("election/resign", {"leader": LEADER}),
    ("kv/lease/revoke", {"ID": 5}), ("lease/revoke", {"ID": 5}), ("kv/deleterange", {"key": A, "range_end": Z}),
    ("kv/compaction", {"revision": 2**62}), ("maintenance/alarm", {}), ("auth/status", {}), ("auth/authenticate", {"name": "u"}),
    ("nothing", {}), ("/version", ""), ("/health", ""),
]
GETS = ["/health", "/health?serializable=true", "/livez", "/readyz", "/v3/kv/range"]


def comparable(value: Any, name: str = "") -> Any:
    """Hides IDs, revisions and the wording of parsers. Debian's etcd omits `error`, which repeats `message`."""
    if isinstance(value, dict):
        return {key: comparable(item, key) for key, item in value.items() if key != "error"}
    if isinstance(value, (list, tuple)):
        return [comparable(item) for item in value]
    if name.endswith(("revision", "rev", "cluster_id", "member_id", "raft_term")):
        return value.isdigit()
    return "" if name == "message" and not value.startswith(("etcdserver:", "election:")) else value


def connect(address: str) -> socket.socket:
    return socket.create_connection(("127.0.0.1", int(address.split(":")[1])), timeout=DEADLINE)


class RealEtcdTest(unittest.TestCase):
    maxDiff = None

    def test_same_answers(self) -> None:
        addresses = [server.http_endpoints[0] for server in (self.enterContext(etcd_cluster(1)), self.enterContext(RealEtcd()))]
        clients = [self.enterContext(JsonClient(address)) for address in addresses]
        watch = {"create_request": {"key": A, "prev_kv": True, "watch_id": 7}}
        watches = [self.enterContext(JsonClient(address)).open("watch", watch) for address in addresses]
        for path, body, verb in [*((path, body, "POST") for path, body in POSTS), *((path, "", "GET") for path in GETS)]:
            with self.subTest(path=path, body=str(body)[:100]):
                self.assertEqual(*(comparable(client.ask(path, body, verb)) for client in clients))
        self.assertEqual(*(comparable(next_chunk(response)) for response in watches))
        events: list[list[Any]] = [[], []]
        for seen, response in zip(events, watches):
            while len(seen) < 3:
                seen += next_chunk(response)["result"]["events"]
        self.assertEqual(*comparable(events))
        for path, verb in (("maintenance/status", "POST"), ("cluster/member/list", "POST"), ("/version", "GET")):
            self.assertEqual(*(set(client.ask(path, verb=verb)[1]) for client in clients))


class JsonTest(unittest.TestCase):
    cluster: EtcdCluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(etcd_cluster(1, http=True, extra="etcd: {version: 3.6.1}\nlimits.max_inflight_calls: 60"))

    def client(self) -> JsonClient:
        return self.enterContext(JsonClient(self.cluster.http_endpoints[0]))

    def test_calls_share_a_connection(self) -> None:
        client = self.client()
        self.assertEqual(client.ask("/version", "{}", "GET"), (200, {"etcdserver": "3.6.1", "etcdcluster": "3.6.0"}))
        first = client.connection.sock
        revision = client.call("kv/put", key=A, value=B)["header"]["revision"]
        text = "etcdserver: key is not provided"
        self.assertEqual(client.ask("kv/range"), (400, {"error": text, "message": text, "code": 3}))
        self.assertEqual([list(message["result"]) for message in client.call("lease/keepalive", ID=9)], [["header", "ID"]])
        self.assertEqual(client.call("kv/range", key=A)["kvs"],
                         [{"key": A, "create_revision": revision, "mod_revision": revision, "version": "1", "value": B}])
        self.assertIs(client.connection.sock, first)
        self.assertGreater(series(self.cluster.nodes[0])['json_responses_total{status="400"}'], 0)

    def test_a_slow_watcher_gets_each_message_as_one_chunk(self) -> None:
        response = self.client().open("watch", {"create_request": {"key": B}})
        self.assertTrue(next_chunk(response)["result"]["created"])
        values = [bytes([index]) * size for index, size in enumerate([1, 9000, 20_000, *[1 << 20] * 8, 2])]
        for value in values:
            self.cluster.clients[0].Put(key=b"b", value=value)
        seen: list[str] = []
        while len(seen) < len(values):
            seen += [event["kv"]["value"] for event in next_chunk(response)["result"]["events"]]
        self.assertTrue(seen == [b64(value) for value in values])

    def test_a_waiter_that_hangs_up_leaves_the_queue(self) -> None:
        holder, waiter = self.client(), self.client()
        holder.call("lock/lock", name=Z, lease=holder.call("lease/grant", TTL=3600)["ID"])
        waiter.send("lock/lock", {"name": Z, "lease": waiter.call("lease/grant", TTL=3600)["ID"]})
        wait(lambda: self.cluster.clients[0].Range(**prefix(b"z/")).count == 2, DEADLINE)
        waiter.connection.close()
        wait(lambda: self.cluster.clients[0].Range(**prefix(b"z/")).count == 1, DEADLINE)

    def test_ended_streams_are_freed_while_an_older_connection_stays(self) -> None:
        prober, watcher = self.client(), self.client()
        prober.ask("/livez", verb="GET")
        with watcher, watcher.open("watch", {"create_request": {"key": A}}) as response:
            next_chunk(response)
        with connect(self.cluster.http_endpoints[0]) as unchunked, unchunked.makefile("rb") as answer:
            unchunked.sendall(b"POST /v3/lease/keepalive HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}")
            self.assertIn(b"result", answer.read())
        wait(lambda: prober.ask("/livez", verb="GET") and series(self.cluster.nodes[0])["json_connections"] == 1, DEADLINE)

    def test_bad_requests(self) -> None:
        client = self.client()
        for path, body, status, text in (("kv/txn", "[" * 100_000, 400, "nested too deeply"),
                                         ("kv/txn", {"success": [{}] * 100_000}, 400, "too many fields"),
                                         ("kv/put", b'{"key": \xff}', 400, "invalid JSON"),
                                         ("kv/put", {"key": "plain text"}, 400, "key must be a base64 string"),
                                         ("watch", "{} {", 400, '"grpc_code": 3'),
                                         ("kv/put", " " * (5 << 20), 429, "too large"),
                                         ("kv/put", iter([b" " * (1 << 20)] * 5), 429, "too large"),
                                         ("maintenance/snapshot", "", 501, "lightcone backup create"),
                                         ("/metrics", "", 404, "listen.http")):
            answer = client.ask(path, body)
            self.assertEqual(answer[0], status, answer)
            self.assertIn(text, json.dumps(answer[1]))
        client.headers = {"Origin": "null"}
        self.assertEqual(client.ask("kv/put", {"key": Z})[0], 403)
        client.headers = {"Content-Length": str(1 << 40)}
        self.assertEqual(client.ask("kv/put")[0], 429)

    def test_idle_connections_and_streams_lock_nobody_out(self) -> None:
        watchers = [self.client() for _ in range(25)]
        responses = [watcher.open("watch", {"create_request": {"key": b64(b"w")}}) for watcher in watchers]
        self.assertEqual((responses[0].status, responses[-1].status), (200, 503))
        for index in range(200):
            self.enterContext(connect(self.cluster.http_endpoints[0])).sendall(
                b"POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{"[:index % 3 * 40])
        self.client().call("kv/put", key=b64(b"w"))
        self.assertEqual(["events" in next_chunk(responses[0])["result"] for _ in range(2)], [False, True])
        self.doCleanups()
        wait(lambda: series(self.cluster.nodes[0])["json_connections"] == 0, DEADLINE)

    def test_a_silent_connection_is_closed_but_a_quiet_watch_is_not(self) -> None:
        response = self.client().open("watch", {"create_request": {"key": b64(b"q")}})
        with connect(self.cluster.http_endpoints[0]) as silent:
            silent.sendall(b"POST /v3")
            self.assertEqual(silent.recv(1), b"")
        self.cluster.clients[0].Put(key=b"q")
        self.assertEqual(["events" in next_chunk(response)["result"] for _ in range(2)], [False, True])


if __name__ == "__main__":
    unittest.main()
