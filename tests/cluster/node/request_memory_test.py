# SPDX-License-Identifier: Apache-2.0
"""A careless client floods a node that has 512 MiB. The node stays within that, and serves everyone else."""
import collections
import queue
import socket
import ssl
import struct
import unittest

import grpc

import http2
from cluster import Cluster, detail, get, put, serves, wait
from log_lines import line
from peak_memory import check_peak
from scrape import series
from secure import SecureCluster
from stubs import pb, rpc

LIMIT_MB = 512
VALUE = b"v" * ((1 << 20) - 100)
KEYS = [b"k%02d" % i for i in range(16)]
TIMEOUT = 90


def puts(count):
    return [pb.Mutation(put=pb.Put(key=key, value=VALUE)) for key in KEYS[:count]]


class FloodCase(unittest.TestCase):
    NODES = 1

    def setUp(self):
        cluster = self.enterContext(Cluster(self.NODES, f"  memory_mb: {LIMIT_MB}", http=True))
        cluster.found().create("busy", shards=2, replicas=self.NODES, splits=[KEYS[8]])
        cluster.create("quiet", shards=1, replicas=self.NODES)
        self.nodes, self.node = cluster.nodes, cluster.nodes[0]
        self.commit_the_largest_transaction()
        # Without probing, the windows stay small, so unread responses remain on the server.
        options = [("grpc.http2.bdp_probe", 0), ("grpc.max_receive_message_length", -1)]
        self.channel = self.enterContext(grpc.insecure_channel(self.node.rpc, options))
        self.data = rpc.DataStub(self.channel)
        self.calls = []

    def commit_the_largest_transaction(self):
        def commits():
            return self.succeeds(self.node.data_service.Commit.future(pb.CommitRequest(keyspace="busy", mutations=puts(16)), timeout=TIMEOUT))
        wait(commits, TIMEOUT, "a commit of 16 MiB")

    def succeeds(self, future):
        error = future.exception()
        if error is not None:
            self.assertEqual(getattr(detail(error), "status", error), "OVERLOADED")
        return error is None

    def stream(self, method, *requests):
        pending = queue.Queue()
        for request in requests:
            pending.put(request)
        self.addCleanup(pending.put, None)
        self.calls.append(method(iter(pending.get, None), timeout=TIMEOUT))
        return self.calls[-1]

    def answered_reads(self):
        return sum(count for name, count in series(self.node).items() if name.startswith('rpc_requests_total{method="Data.Read"'))

    def check(self):
        self.assertTrue(serves(self.node))
        self.node.admin.NodeShow(pb.NodeShowRequest(), timeout=TIMEOUT)
        put(self.node, "quiet", b"a", b"1", TIMEOUT)
        self.assertEqual(get(self.node, "quiet", b"a", TIMEOUT), b"1")
        self.channel.close()
        for node in self.nodes:
            self.check_memory(node)
        self.commit_the_largest_transaction()

    def check_memory(self, node):
        check_peak(self, node, LIMIT_MB)
        owners = "requests", "replies", "waiting", "transactions", "collections", "locks", "watches"
        names = [f'memory_used_bytes{{owner="{owner}"}}' for owner in owners]
        wait(lambda: not any(map(series(node).get, names)), TIMEOUT, "empty pools")

    def large_puts(self):
        for count, size_mb in (400, 1), (80, 8):
            request = pb.CommitRequest(keyspace="busy", mutations=puts(size_mb)).SerializeToString()
            commit = self.channel.unary_unary("/lightcone.v1.Data/Commit")
            self.node.pause()  # so that they all arrive together
            futures = [commit.future(request, timeout=TIMEOUT) for _ in range(count)]
            self.node.resume()
            self.assertGreater(sum(map(self.succeeds, futures)), 0)

    def unread_gets(self):
        read = self.channel.unary_stream("/lightcone.v1.Data/Read", pb.ReadRequest.SerializeToString)
        self.calls += [read(pb.ReadRequest(keyspace="busy", keys=KEYS[4:12]), timeout=TIMEOUT) for _ in range(100)]
        items = [pb.BatchItem(tag=tag, read=pb.ReadRequest(keyspace="busy", keys=[key])) for tag, key in enumerate(KEYS)]
        for _ in range(40):
            self.stream(self.data.Batch, pb.BatchRequest(items=items))
        wait(lambda: self.answered_reads() == 100 + 40 * len(items), TIMEOUT, "answers to all reads")

    def unread_scans(self):
        scans = [self.data.Scan(pb.ScanRequest(keyspace="busy"), timeout=TIMEOUT) for _ in range(250)]
        self.calls += scans
        wait(lambda: sum(scan.done() for scan in scans) > 200, TIMEOUT, "refused scans")

    def open_transactions(self, count, size_mb):
        requests = pb.TransactRequest(begin=pb.TransactBegin(keyspace="busy")), pb.TransactRequest(write=pb.TransactWrite(mutations=puts(size_mb)))
        for call in [self.stream(self.data.Transact, *requests) for _ in range(count)]:
            try:
                next(call)
                self.assertIn(next(call).error.status, ("", "OVERLOADED"))
            except grpc.RpcError:
                if call.code() == grpc.StatusCode.UNAVAILABLE:
                    self.assertIn("too many large requests are arriving", call.details())
                else:
                    self.assertFalse(self.succeeds(call))

    def watches(self, count):
        watches = [self.data.Watch(pb.WatchRequest(keyspace="busy"), timeout=TIMEOUT) for _ in range(count)]
        for watch in watches:
            next(response for response in watch if response.resolved)
        self.calls += watches


class RequestMemoryTest(FloodCase):
    def test_large_puts(self):
        self.large_puts()
        self.check()

    def burst(self, connections: list[socket.socket], frame_count: int) -> None:
        """Sends frames of an unknown type, which gRPC reads and ignores. Bursts of requests would vary with its flow control."""
        frames = http2.frame(255, payload=bytes(16384)) * frame_count
        self.node.pause()
        sizes = [connection.send(frames) for connection in connections]
        self.node.resume()
        for connection, size in zip(connections, sizes):
            connection.sendall(frames[size:] + http2.frame(http2.PING, payload=b"all read"))
            received = b""
            while b"all read" not in received:
                received += connection.recv(4096) or self.fail("the node closed the connection")

    def test_bursts_on_many_connections(self) -> None:
        for _ in range(25):
            connections = [self.enterContext(socket.create_connection(tuple(self.node.rpc.rsplit(":", 1)), TIMEOUT)) for _ in range(16)]
            for connection in connections:
                connection.sendall(http2.begin())
            for frame_count in 200, 220, 100:  # grow the read buffer twice, then leave part of it unused
                self.burst(connections, frame_count)
        self.check()

    def test_unread_gets(self):
        self.unread_gets()
        line(self.node, "rpc.pool_full", pool="reply_bytes")
        self.check()

    def test_unread_scans(self):
        self.unread_scans()
        self.check()

    def test_interleaved_scans_finish(self):
        keys = [b"%04d" % i for i in range(800)]
        mutations = [pb.Mutation(put=pb.Put(key=key, value=VALUE[:10000])) for key in keys]
        self.node.data_service.Commit(pb.CommitRequest(keyspace="quiet", mutations=mutations), timeout=TIMEOUT)

        def scan(reverse):
            for page in self.data.Scan(pb.ScanRequest(keyspace="quiet", reverse=reverse), timeout=TIMEOUT):
                yield from (row.key for row in page.rows)
        rows = zip(*map(scan, [False, True] * 8), strict=True)
        self.assertEqual(list(rows), [pair * 8 for pair in zip(keys, reversed(keys), strict=True)])

    def test_transactions_of_tiny_writes(self):
        write = pb.TransactWrite(mutations=[pb.Mutation(put=pb.Put(key=i.to_bytes(2, "big"))) for i in range(10000)])
        status = ""
        while not status:
            call = self.stream(self.data.Transact, pb.TransactRequest(begin=pb.TransactBegin(keyspace="busy")), pb.TransactRequest(write=write))
            next(call)
            status = next(call).error.status
        self.assertEqual(status, "OVERLOADED")
        self.check()

    def test_open_transactions(self):
        self.open_transactions(400, 1)
        self.open_transactions(80, 8)
        self.check()

    def test_streams_that_send_without_reading(self):
        begin = pb.TransactRequest(begin=pb.TransactBegin(keyspace="busy")).SerializeToString()
        write = pb.TransactRequest(write=pb.TransactWrite(mutations=puts(1))).SerializeToString()
        # Even the first response exceeds this window, so the server reads nothing after `begin`.
        channel = self.enterContext(grpc.insecure_channel(self.node.rpc, [("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 5)]))
        sent = []

        def requests():
            yield from (begin, write, write, write)
            sent.append(True)
        for _ in range(250):
            sent.clear()
            self.calls.append(channel.stream_stream("/lightcone.v1.Data/Transact")(requests(), timeout=TIMEOUT))
            wait(lambda: sent or self.calls[-1].done(), TIMEOUT, "the end of the requests")
        self.check_memory(self.node)
        put(self.node, "quiet", b"a", VALUE, TIMEOUT)
        channel.close()
        self.check()

    def test_unread_watches(self):
        self.watches(400)
        other = self.node.data_service.Watch(pb.WatchRequest(keyspace="quiet"), timeout=TIMEOUT)
        next(response for response in other if response.resolved)
        self.commit_the_largest_transaction()
        wait(lambda: series(self.node)['rpc_pool_used_percent{pool="reply_bytes"}'] > 80, TIMEOUT, "unread changes")
        put(self.node, "quiet", b"a", b"0", TIMEOUT)
        next(response for response in other if response.changes)
        other.cancel()
        self.check()

    def test_small_transactions_leave_the_headroom_to_others(self):
        def write(data, size):
            mutation = pb.Mutation(put=pb.Put(key=b"k", value=VALUE[:size]))
            call = self.stream(data.Transact, pb.TransactRequest(begin=pb.TransactBegin(keyspace="busy")),
                               pb.TransactRequest(write=pb.TransactWrite(mutations=[mutation])))
            next(call)
            return next(call).error.status
        while not write(self.data, len(VALUE)):
            pass
        for _ in range(1300):
            self.assertEqual(write(self.data, 3700), "")
        self.assertEqual(write(self.node.data_service, len(VALUE)), "")

    def test_a_consumer_drains_its_backlog_beside_unread_responses(self):
        self.node.admin.TopicCreate(pb.TopicCreateRequest(keyspace="quiet", name="mail"), timeout=TIMEOUT)
        emits = [pb.Mutation(emit=pb.Effect(topic="mail", key=b"%d" % i, payload=VALUE[:30000])) for i in range(100)]
        self.node.data_service.Commit(pb.CommitRequest(keyspace="quiet", mutations=emits), timeout=TIMEOUT)
        read = self.channel.unary_stream("/lightcone.v1.Data/Read", pb.ReadRequest.SerializeToString)
        self.calls += [read(pb.ReadRequest(keyspace="busy", keys=KEYS[:1]), timeout=TIMEOUT) for _ in range(100)]
        wait(lambda: self.answered_reads() == 100, TIMEOUT, "answers to all reads")
        consumer = self.stream(rpc.OutboxStub(self.node.channel).Subscribe, pb.SubscribeRequest(keyspace="quiet", topic="mail"))
        keys = []
        while len(keys) < len(emits):
            keys += [delivery.effect.key for delivery in next(consumer).effects]
        self.assertCountEqual(keys, [it.emit.key for it in emits])

    def test_the_largest_read_fits(self):
        for consistency in pb.CONSISTENCY_STRONG_READ_INDEX, pb.CONSISTENCY_STRICT:
            request = pb.ReadRequest(keyspace="busy", keys=KEYS, consistency=consistency)
            wait(lambda request=request: self.succeeds(self.data.Read.future(request, timeout=TIMEOUT)), TIMEOUT, "a read of 16 MiB")
        self.check()

    def test_a_mix(self):
        self.watches(100)
        self.open_transactions(100, 1)
        self.unread_gets()
        self.unread_scans()
        self.large_puts()
        self.check()


class ReplicatedTest(FloodCase):
    NODES = 3
    test_a_mix = RequestMemoryTest.test_a_mix
    test_the_largest_read_fits = RequestMemoryTest.test_the_largest_read_fits

    def test_commits_that_time_out_without_a_quorum(self):
        for node in self.nodes[1:]:
            node.kill()
        request = pb.CommitRequest(keyspace="busy", mutations=puts(12)[4:]).SerializeToString()
        commit = self.channel.unary_unary("/lightcone.v1.Data/Commit")
        for _ in range(50):
            for future in [commit.future(request, timeout=0.25) for _ in range(2)]:
                self.assertIsNotNone(future.exception())
        for node in self.nodes[1:]:
            node.start()
        self.check_memory(self.node)


class UploadTest(unittest.TestCase):
    """Writes HTTP/2 frames, because a gRPC client cannot stop in the middle of a message."""
    INITIAL_WINDOW = 4
    CHUNK = bytes(16 << 10)
    check_memory = FloodCase.check_memory

    def setUp(self):
        cluster = self.enterContext(SecureCluster(1, extra=f"  memory_mb: {LIMIT_MB}", http=True))
        cluster.found().create("quiet", shards=1, replicas=1)
        self.node = cluster.nodes[0]
        self.node.admin.GrantAdd(pb.GrantAddRequest(user="careless", keyspace="quiet", role=pb.ROLE_WRITER), timeout=TIMEOUT)
        certs = cluster.pki.client("careless")
        context = ssl.create_default_context(cafile=certs / "ca.crt")
        context.load_cert_chain(certs / "client.crt", certs / "client.key")
        context.set_alpn_protocols(["h2"])
        plain = socket.create_connection(tuple(self.node.rpc.rsplit(":", 1)), TIMEOUT)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.connection = self.enterContext(context.wrap_socket(plain, server_hostname="node.lightcone"))
        self.frames = http2.frames(self.enterContext(self.connection.makefile("rb")))
        self.connection.sendall(http2.begin())
        self.window, self.credit, self.chunks_left = 65535, collections.Counter({0: 65535}), {}

    def send(self, kind, flags, stream, payload):
        self.connection.sendall(http2.frame(kind, flags, stream, payload))
        if kind == http2.DATA:
            self.credit.subtract({0: len(payload), stream: len(payload)})

    def receive(self):
        kind, flags, stream, payload = next(self.frames)
        if kind == http2.WINDOW:
            self.credit[stream] += int.from_bytes(payload, "big")
        elif kind == http2.RST:
            self.chunks_left.pop(stream, None)
        elif kind == http2.PING:
            self.send(kind, http2.ACK, 0, payload)
        elif kind == http2.SETTINGS and not flags:
            self.window = dict(struct.iter_unpack(">HI", payload)).get(self.INITIAL_WINDOW, self.window)
            self.send(kind, http2.ACK, 0, b"")

    def flood(self, path):
        """Sends half of a 16 MiB message on each of 100 streams."""
        fields = {":method": "POST", ":scheme": "https", ":path": path, ":authority": "test", "te": "trailers", "content-type": "application/grpc"}
        headers = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items()).encode()
        for stream in range(1, 200, 2):
            self.send(http2.HEADERS, http2.END_HEADERS, stream, headers)
            self.send(http2.DATA, 0, stream, struct.pack(">BI", 0, 16 << 20))
            self.chunks_left[stream] = (8 << 20) // len(self.CHUNK)
        while any(self.chunks_left.values()):
            credit = self.credit[0]
            for stream, left in self.chunks_left.items():
                if left and min(self.credit[0], self.window + self.credit[stream]) >= len(self.CHUNK):
                    self.send(http2.DATA, 0, stream, self.CHUNK)
                    self.chunks_left[stream] -= 1
            if credit == self.credit[0]:
                self.receive()
        self.check_memory(self.node)
        self.assertEqual(series(self.node)['rpc_pool_used_percent{pool="upload_bytes"}'], 100)
        self.assertTrue(serves(self.node))
        self.node.data_service.Commit(pb.CommitRequest(keyspace="quiet", mutations=puts(7)), timeout=TIMEOUT)  # as root

    def test_batch(self):
        self.flood("/lightcone.v1.Data/Batch")

    def test_transact(self):
        self.flood("/lightcone.v1.Data/Transact")

    def test_health_checks(self):
        self.flood("/grpc.health.v1.Health/Check")


if __name__ == "__main__":
    unittest.main()
