# SPDX-License-Identifier: Apache-2.0
"""Causes each incident of docs/how-to/troubleshooting.md, follows its runbook, and sees that the remedy works."""
import contextlib
import datetime
import json
import pathlib
import queue
import re
import tempfile
import threading
import time
import unittest

import grpc

from cluster import Cluster, cli, get, put, wait
from page import PATIENCE_S, Reader, section
from stage import command, cut_off_node_3, hold_syncs, network, open_shop, with_slow_disks
from stubs import generated_id, pb, rpc

FOLLOWED = []


def follows(title):
    """Gives a test the reader of a runbook, and fails it if a command is left over."""
    FOLLOWED.append(title)

    def decorate(test):
        def run(self):
            with tempfile.TemporaryDirectory() as folder:
                book = Reader(section("how-to/troubleshooting.md", f"### {title}"), pathlib.Path(folder))
                test(self, book)
                book.finish()
        return run
    return decorate


def attach(book, cluster):
    """Gives the reader the addresses and the logs of a cluster."""
    book.variables.update(LIGHTCONE_ADDRESS=cluster.nodes[0].rpc, NODES=" ".join(node.rpc for node in cluster.nodes))
    for node in cluster.nodes:
        (book.folder / f"n{node.number}.log").symlink_to(node.log)


def shift_clocks(nodes, hours):
    for node in nodes:
        node.admin.DevClock(pb.DevClockRequest(offset_ms=hours * 3600000), timeout=PATIENCE_S)


def put_when_served(node, key, value):
    """Returns by how many minutes the commit's timestamp is ahead. A node turns calls away while it doubts its clock."""
    done = []

    def attempt():
        with contextlib.suppress(grpc.RpcError):
            done.append(put(node, "shop", key, value))
        return done
    wait(attempt, PATIENCE_S, "a commit")
    return ((done[0].timestamp >> 12) / 1e6 - time.time()) / 60


@contextlib.contextmanager
def writers(node, key_sets):
    """Commits each set of keys again and again, with a deadline of a second. Yields the list of keys and status of each call."""
    results, over = [], threading.Event()

    def write(keys):
        while not over.wait(0.05):
            request = pb.CommitRequest(keyspace="shop", txn_id=generated_id(), mutations=[pb.Mutation(put=pb.Put(key=key)) for key in keys])
            results.append((keys, node.data_service.Commit.future(request, timeout=1).code().name))
    threads = [threading.Thread(target=write, args=(keys,)) for keys in key_sets]
    for thread in threads:
        thread.start()
    try:
        yield results
    finally:
        over.set()
        for thread in threads:
            thread.join()


class RunbooksTest(unittest.TestCase):
    def test_each_runbook_is_followed(self):
        incidents = section("how-to/troubleshooting.md", "## Incidents")
        self.assertEqual(re.findall(r"(?m)^### (.*)", incidents), FOLLOWED)
        self.assertEqual(Reader(incidents.split("###")[0], pathlib.Path()).steps, [])

    @follows("Timestamps look impossible")
    def test_timestamps(self, book):
        with Cluster() as cluster:
            attach(book, open_shop(cluster))
            one, _, three = cluster.nodes
            wait(lambda: "idle shard" in command(cluster, "shard show 17"), PATIENCE_S, "an idle shard")
            shift_clocks([three], 1)
            book.look("node skew")
            self.assertLess(put_when_served(one, b"alice", b"old"), 1)
            shift_clocks([three], 0)
            book.look("node skew 3")
            self.assertLess(put_when_served(three, b"zoe", b"back"), 1)

            shift_clocks(cluster.nodes, 1)
            wait(lambda: put_when_served(one, b"zoe", b"ahead") > 50, PATIENCE_S, "a commit in the future")
            shift_clocks(cluster.nodes, 0)
            self.assertGreater(put_when_served(one, b"alice", b"new"), 50)
            wall, ahead = map(datetime.datetime.fromisoformat, re.findall(r"\d{4}-\S+Z", book.look("cluster status")))
            self.assertGreater(ahead - wall, datetime.timedelta(minutes=50))
            book.look("history")
            book.look("--at now")
            book.look("kv get")

            def stands_still():
                first, second = (one.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=PATIENCE_S).hlc for _ in range(2))
                return first >> 12 == second >> 12
            wait(stands_still, PATIENCE_S, "a time that stands still")

    @follows("Two leaders")
    def test_two_leaders(self, book):
        with network() as (cluster, net):
            attach(book, open_shop(cluster))
            one, _, three = cluster.nodes
            command(cluster, "shard transfer 16 --to 3")
            put(three, "shop", b"alice", b"old", PATIENCE_S)
            cut_off_node_3(net)
            put_when_served(one, b"alice", b"new")
            self.assertRaises(grpc.RpcError, get, three, "shop", b"alice", 1)
            book.look("cluster status")
            terms = re.findall(r"won shard=16 term=(\d+)", book.look("logs merge"))
            self.assertEqual(len(terms), len(set(terms)))
            book.look("shard show")
            book.look("node show")
            net.heal()
            book.act("--wait-healthy")
            self.assertEqual(get(three, "shop", b"alice", PATIENCE_S), b"new")

        with Cluster(1) as right, Cluster(1) as wrong:
            for cluster in (right, wrong):
                cluster.found(deadline=PATIENCE_S).create("shop", shards=1, replicas=1)
            stray = wrong.nodes[0]
            put(stray, "shop", b"alice", b"astray", PATIENCE_S)
            book.variables.update(NODES=f"{right.addresses} {stray.rpc}", STRAY=stray.rpc)
            self.assertEqual(book.again("cluster status"), "2\n")
            book.act("kv export")
            self.assertEqual(json.loads((book.folder / "stray.jsonl").read_text()), {"key": "alice", "value": "astray"})
            stray.stop()
            stray.data.rename(stray.data.with_name("away"))
            stray.config.write_text(stray.config.read_text() + f"join:\n  - {right.nodes[0].peer}\n")
            stray.start()
            wait(lambda: "node.ready" in stray.log_text().rpartition("daemon.stopping")[2], PATIENCE_S, "the stray node in the right cluster")
            self.assertEqual(book.again("cluster status"), "1\n")

    @follows("Duplicates")
    def test_duplicates(self, book):
        with with_slow_disks() as cluster:
            attach(book, open_shop(cluster))
            one = cluster.nodes[0]
            command(cluster, "kv incr shop balance 10")
            hold_syncs(cluster.nodes, 300000)
            book.variables["TXN"] = txn = generated_id().hex()

            def times_out_in_the_log():
                done = cli("kv", "incr", "shop", "balance", "10", "--txn-id", txn, "--timeout", "500", address=one.rpc, check=False)
                self.assertNotEqual(done.returncode, 0)
                return any(replica.pending for replica in one.admin.ShardShow(pb.ShardShowRequest(shard=16), timeout=PATIENCE_S).replicas)
            wait(times_out_in_the_log, PATIENCE_S, "a commit of unknown outcome")
            hold_syncs(cluster.nodes, 0)
            command(cluster, "kv incr shop balance 10")
            history = book.look("history")
            self.assertIn(book.look("txn status").split()[-1], history)
            book.act("-10")
            book.act("--txn-id")
            self.assertEqual(get(one, "shop", b"balance", PATIENCE_S), b"20")
            self.deliver_twice(book, cluster)

    def deliver_twice(self, book, cluster):
        one = cluster.nodes[0]
        command(cluster, "outbox topics create shop mail")
        command(cluster, "outbox topics alter shop mail --visibility 100ms")
        requests = queue.Queue()
        self.addCleanup(requests.put, None)
        requests.put(pb.SubscribeRequest(keyspace="shop", topic="mail"))
        stream = rpc.OutboxStub(one.channel).Subscribe(iter(requests.get, None), timeout=3 * PATIENCE_S)

        def emit(key):
            request = pb.CommitRequest(keyspace="shop", mutations=[pb.Mutation(emit={"topic": "mail", "key": key})])
            one.data_service.Commit(request, timeout=PATIENCE_S)
        emit(b"order/1")
        deliveries = (effect for response in stream for effect in response.effects)
        first, second = next(deliveries), next(deliveries)
        self.assertEqual(first.id, second.id)
        book.look("topics list")
        book.act("--visibility")

        # Three messages of the stream take longer than the first repeat took.
        emit(b"order/2")
        next(effect for effect in deliveries if effect.effect.key == b"order/2")
        later = [effect for _ in range(3) for effect in next(stream).effects]
        self.assertEqual([effect for effect in later if effect.effect.key == b"order/2"], [])
        stream.cancel()

    @follows("Cascading timeouts")
    def test_time_outs(self, book):
        with with_slow_disks("log: {slow_ms: 300}") as cluster:
            attach(book, open_shop(cluster))
            command(cluster, "shard transfer 16 --to 1")
            command(cluster, "shard transfer 17 --to 3")
            hold_syncs(cluster.nodes[2:], 450)
            with writers(cluster.nodes[0], [[b"hits"], [b"zoe"], *([b"hits", b"order/%d" % number] for number in range(6))]) as results:
                wait(lambda: ([b"hits"], "DEADLINE_EXCEEDED") in results, PATIENCE_S, "a time-out on the healthy shard")
                book.look("--worst")
                book.look("rpc.slow")
                book.look("shard hot")
                longest, unit = re.search(r"longest ([\d.]+) (m?s)", book.look("node show")).groups()
                self.assertGreater(float(longest) * (1000 if unit == "s" else 1), 450)
                book.look("node drain")
                results.clear()

                def all_succeed():
                    latest = results[-60:]
                    return [status for _, status in latest] == ["OK"] * 60 and len({tuple(keys) for keys, _ in latest}) == 8
                wait(all_succeed, PATIENCE_S, "commits that succeed although the disk is slow")
            hold_syncs(cluster.nodes, 0)
            book.act("node undrain")
            command(cluster, "shard transfer 17 --to 3")

    @follows("Quorum loss")
    def test_majority(self, book):
        with Cluster(5) as cluster:
            attach(book, open_shop(cluster, catalogue=5))
            node = cluster.node_ids()
            for shard, voters in ((16, {1, 4, 5}), (17, {1, 2, 3})):
                if self.voters(cluster)[shard] != voters:
                    command(cluster, f"shard place {shard} --voters {','.join(map(str, voters))} --wait")
            command(cluster, "kv put shop alice paid")
            command(cluster, f"backup create shop --to {book.folder}/backups")
            self.lose(cluster, b"alice", b"paid", node[4], node[5])
            book.look("cluster status")
            self.assertRaises(grpc.RpcError, get, node[1], "shop", b"alice", 0.5)
            book.look("--consistency any")
            node[4].start()
            book.look("kv get")

            node[4].kill()
            command(cluster, "cluster settings repair=on")
            book.variables["PLAN"] = re.search(r"--confirm (\w+)", book.look("unsafe-recover"))[1]
            book.act("--confirm")
            book.act("--wait-healthy")
            self.assertEqual(get(node[2], "shop", b"alice", PATIENCE_S), b"paid")
            wait(lambda: self.voters(cluster)[16] == {1, 2, 3}, PATIENCE_S, "three voters again")

            put(node[1], "shop", b"bob", b"late", PATIENCE_S)
            self.lose(cluster, b"bob", b"late", node[2], node[3])
            book.look("cluster status")
            book.act("kv export")
            rescued = {row["key"]: row["value"] for row in map(json.loads, (book.folder / "rescued.jsonl").read_text().splitlines())}
            self.assertEqual(rescued, {"alice": "paid", "bob": "late"})
            book.variables["PLAN"] = re.search(r"--confirm (\w+)", book.look("cluster unsafe-recover"))[1]
            book.act("--force")
            self.assertEqual(get(node[1], "shop", b"bob", PATIENCE_S), b"late")
            put(node[1], "shop", b"carol", b"new", PATIENCE_S)
        with Cluster() as new:
            book.variables["NEW"] = new.found(deadline=PATIENCE_S).nodes[0].rpc
            book.act("backup restore")
            self.assertEqual(get(new.nodes[0], "shop", b"alice", PATIENCE_S), b"paid")

    def voters(self, cluster):
        return {shard.id: {replica.node for replica in shard.replicas if replica.role == pb.REPLICA_ROLE_VOTER}
                for shard in cluster.shards("shop", cluster.nodes[0])}

    def lose(self, cluster, key, value, *nodes):
        """Kills nodes once node 1 can serve the value by itself."""
        request = pb.ReadRequest(keyspace="shop", keys=[key], consistency=pb.CONSISTENCY_ANY)
        wait(lambda: cluster.nodes[0].data_service.Read(request, timeout=PATIENCE_S).rows[0].value == value, PATIENCE_S, "the value at node 1")
        for node in nodes:
            node.kill()
