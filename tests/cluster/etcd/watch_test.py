# SPDX-License-Identifier: Apache-2.0
"""etcd's Watch on real processes. tests/sim/etcd_watch_test.c covers timing and memory."""
import concurrent.futures
import itertools
import threading
import unittest
from typing import Any

import grpc

from cluster import wait
from etcd_client import DEADLINE, EVERYTHING, Client, Stream, epb, prefix
from etcd_servers import KEYSPACE, EtcdCluster, RealEtcd, etcd_cluster

SPREAD = (b"a", b"n", b"z")  # in three shards


def put_all(client: Client, keys: Any, value: bytes) -> int:
    puts = [epb.RequestOp(request_put=epb.PutRequest(key=key, value=value)) for key in keys]
    return client.Txn(success=puts).header.revision


def create(stream: Stream, **fields: Any) -> Any:
    response = stream.send(create_request=epb.WatchCreateRequest(**fields)).receive()
    assert response.created, response
    return response


class Follower:
    """Watches everything, and resumes at the next node after a failure, as the Go client does."""

    def __init__(self, clients: list[Client], revision: int) -> None:
        self.clients = clients
        self.revision = revision
        self.batches: list[list[Any]] = []

    def run(self) -> None:
        for client in itertools.cycle(self.clients):
            with client.watch(**EVERYTHING, start_revision=self.revision + 1, progress_notify=True) as stream:
                try:
                    while self.take(stream.receive()):
                        if len(self.batches) % 8 == 1:
                            self.batches.append([])
                            stream.send(progress_request=epb.Empty())
                    return
                except grpc.RpcError as error:
                    assert error.code() == grpc.StatusCode.UNAVAILABLE, error

    def take(self, response: Any) -> bool:
        assert not response.canceled, response
        if not response.created:
            assert response.header.revision >= self.revision
            assert all(self.revision < event.kv.mod_revision <= response.header.revision for event in response.events)
            self.revision = response.header.revision
            self.batches.append(response.events)
        return all(event.kv.value != b"last" for event in response.events)


class WatchTest(unittest.TestCase):
    def check_ids(self, client: Client) -> None:
        with client.stream("Watch") as stream:
            stream.send().send(progress_request=epb.Empty())
            self.assertEqual([create(stream, key=b"k", watch_id=wanted).watch_id for wanted in (0, 1, 0, 70, 0)], [0, 1, 2, 70, 3])
            for fields, reason in (({"watch_id": 70}, "mvcc: duplicate watch ID provided on the WatchStream"),
                                   ({"range_end": b"k"}, "mvcc: watcher range is empty")):
                refusal = create(stream, key=b"k", **fields)
                self.assertEqual((refusal.watch_id, refusal.canceled, refusal.cancel_reason), (-1, True, reason))
            for watch_id in (99, 1):
                stream.send(cancel_request=epb.WatchCancelRequest(watch_id=watch_id))
            response = stream.receive()
            self.assertEqual((response.watch_id, response.canceled, response.compact_revision), (1, True, 0))
            stream.finish()
            client.Put(key=b"k\0")
            revision = client.Put(key=b"k").header.revision
            responses = [stream.receive() for _ in range(4)]
            self.assertEqual({it.watch_id for it in responses}, {0, 2, 3, 70})
            self.assertEqual({(it.header.revision, len(it.events)) for it in responses}, {(revision, 1)})

    def check_events(self, client: Client) -> None:
        first = client.Put(key=b"e", value=b"1").header.revision
        old = client.Range(key=b"e").kvs[0]
        client.Put(key=b"e", value=b"2", lease=client.LeaseGrant(TTL=600).ID)
        new = client.Range(key=b"e").kvs[0]
        client.DeleteRange(key=b"absent")
        gone = epb.KeyValue(key=b"e", mod_revision=client.DeleteRange(key=b"e").header.revision)
        for fields, expected in (
                ({"prev_kv": True}, [epb.Event(kv=old), epb.Event(kv=new, prev_kv=old), epb.Event(type="DELETE", kv=gone, prev_kv=new)]),
                ({"filters": ["NOPUT"]}, [epb.Event(type="DELETE", kv=gone)]),
                ({"filters": ["NODELETE"]}, [epb.Event(kv=old), epb.Event(kv=new)])):
            with client.watch(**EVERYTHING, start_revision=first, **fields) as stream:
                self.assertEqual(stream.events(len(expected)), expected)
        client.Compact(revision=new.mod_revision)
        with client.stream("Watch") as stream:
            self.assertFalse(create(stream, key=b"e", start_revision=first).canceled)
            response = stream.receive()
            self.assertEqual((response.canceled, response.compact_revision, response.header.revision), (True, new.mod_revision, 0))
            create(stream, key=b"e", start_revision=new.mod_revision)
            self.assertEqual(stream.events(2)[0].kv, new)

    def check_progress(self, client: Client) -> None:
        with client.stream("Watch") as stream:
            create(stream, key=b"quiet")
            revision = client.Put(key=b"a").header.revision
            response = stream.send(progress_request=epb.Empty()).receive()
            self.assertEqual(response.watch_id, -1)
            self.assertGreaterEqual(response.header.revision, revision)
            create(stream, key=b"a", start_revision=2**63 - 1)
            client.Put(key=b"a")
            watch_id = create(stream, key=b"\xff\xffc", progress_notify=True).watch_id
            for response in (stream.receive(), stream.receive()):
                self.assertEqual((response.watch_id, len(response.events)), (watch_id, 0))
                self.assertGreater(response.header.revision, revision)

    def check_fragments(self, client: Client) -> None:
        keys = [b"big%d" % i for i in range(4)]
        for key in keys:
            client.Put(key=key, value=bytes(1_400_000))
        revision = client.DeleteRange(**prefix(b"big")).header.revision
        for fragment in (False, True):
            with client.stream("Watch") as stream:
                create(stream, **prefix(b"big"), start_revision=revision, prev_kv=True, fragment=fragment)
                responses = [stream.receive()]
                while responses[-1].fragment:
                    responses.append(stream.receive())
                self.assertEqual(len(responses), len(keys) if fragment else 1)
                self.assertEqual([event.prev_kv.key for it in responses for event in it.events], keys)

    def check_fields(self, client: Client) -> None:
        for check in (self.check_ids, self.check_events, self.check_progress, self.check_fragments):
            with self.subTest(check.__name__):
                check(client)

    def test_every_field(self) -> None:
        with etcd_cluster(1, extra="etcd: {progress_ms: 200}") as cluster:
            self.check_fields(cluster.clients[0])

    def test_etcd_meets_the_same_expectations(self) -> None:
        with RealEtcd("--experimental-watch-progress-notify-interval=200ms") as etcd:
            self.check_fields(etcd.client)

    def test_a_watch_ends_as_compacted_when_its_data_is_replaced(self) -> None:
        with etcd_cluster(1) as cluster:
            client = cluster.clients[0]
            client.Put(key=b"a", value=b"kept")
            backups = str(cluster.nodes[0].config.parent / "backups")
            cluster.lightcone("backup", "create", KEYSPACE, "--to", backups)
            client.Put(key=b"a", value=b"undone")
            with client.stream("Watch") as stream:
                create(stream, key=b"a")
                cluster.lightcone("backup", "restore", backups, "--into", KEYSPACE, "--replace")
                self.assertGreater(stream.receive().compact_revision, 0)
                create(stream, key=b"a", start_revision=client.Range(key=b"a").header.revision + 1, prev_kv=True)
                revision = client.Put(key=b"a").header.revision
                self.assertEqual(stream.events(1)[0].prev_kv.value, b"kept")
                cluster.lightcone("backup", "restore", backups, "--into", KEYSPACE, "--replace", "--swap")
                self.assertRaises(grpc.RpcError, stream.receive)
            cluster.wait_until_served()
            with client.stream("Watch") as stream:
                create(stream, key=b"a", start_revision=revision + 1)
                self.assertGreater(stream.receive().compact_revision, revision)

    def disturb(self, cluster: EtcdCluster, written: list[int]) -> None:
        def write_more() -> None:
            goal = len(written) + 20
            wait(lambda: len(written) >= goal, DEADLINE, "writes")

        for node, key in zip(cluster.nodes, ("b", "aa", "0")):
            first = str(cluster.shards(KEYSPACE, node)[0].id)
            cluster.lightcone("shard", "split", first, key)
            write_more()
            node.kill()
            write_more()
            node.start()
            cluster.wait_until_served()
        cluster.lightcone("shard", "merge", first)
        write_more()

    def test_no_event_is_lost_through_kills_splits_and_merges(self) -> None:
        written: list[int] = []
        stop = threading.Event()

        def write(client: Client) -> None:
            while not stop.wait(0.02):
                try:
                    written.append(put_all(client, SPREAD, b""))
                except grpc.RpcError as error:
                    self.assertEqual(error.code(), grpc.StatusCode.UNAVAILABLE)

        pool = concurrent.futures.ThreadPoolExecutor(6)
        self.addCleanup(pool.shutdown)
        with etcd_cluster(3, extra="etcd: {progress_ms: 200}") as cluster:
            clients = [self.enterContext(client) for client in cluster.clients]  # closing them ends the threads
            followers = [Follower(clients[i:] + clients[:i], clients[0].Range(key=b"a").header.revision) for i in range(3)]
            following = [pool.submit(follower.run) for follower in followers]
            writing = [pool.submit(write, client) for client in clients]
            self.disturb(cluster, written)
            stop.set()
            for job in writing:
                job.result()
            written.append(put_all(clients[0], SPREAD, b"last"))
            for follower, job in zip(followers, following):
                job.result(DEADLINE)
                rows = [event.kv for batch in follower.batches for event in batch]
                # Versions also count the writes whose outcome was unknown.
                self.assertEqual([(row.version, row.key) for row in rows], list(itertools.product(range(1, rows[-1].version + 1), SPREAD)))
                self.assertLessEqual(set(written), {row.mod_revision for row in rows})


if __name__ == "__main__":
    unittest.main()
