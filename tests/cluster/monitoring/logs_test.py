# SPDX-License-Identifier: Apache-2.0
"""The logs of real nodes: leaders and their reasons, one order for all nodes, floods, and readers that are frozen."""
import collections
import os
import pathlib
import signal
import socket
import subprocess
import tty
import unittest

from cluster import Cluster, Node, cli, free_ports, get, move, put, transfer, wait
from log_lines import line, lines, parse
from stubs import pb


def told(node, event):
    """Counts the lines of an event, the suppressed ones too."""
    return sum(int(item.get("suppressed", 1)) for item in lines(node, event))


class LeadersTest(unittest.TestCase):
    def founded(self):
        cluster = self.enterContext(Cluster()).found().create("t", shards=1)
        return cluster, cluster.shards("t", cluster.nodes[0])[0].id, cluster.node_ids()

    def test_each_change_of_leader_has_its_reason(self):
        cluster, shard, nodes = self.founded()
        transfer(cluster, shard, 1)
        transfer(cluster, shard, 2)
        lost = line(nodes[1], "raft.leader.lost", shard=shard, reason="transfer", node=1, successor=2)
        line(nodes[2], "raft.election.started", shard=shard, reason="transfer", term=int(lost["term"]) + 1)
        line(nodes[2], "raft.leader.won", shard=shard, reason="transfer", node=2, previous=1)
        transfer(cluster, shard, 3)
        nodes[3].admin.DevBlock(pb.DevBlockRequest(nodes=[1, 2]), timeout=10)
        line(nodes[3], "raft.leader.lost", shard=shard, reason="lease")
        wait(lambda: any(lines(nodes[i], "raft.leader.won", shard=shard, reason="leader_silent", previous=3) for i in (1, 2)), 60)
        nodes[3].admin.DevBlock(pb.DevBlockRequest(), timeout=10)
        transfer(cluster, shard, 1)
        nodes[1].admin.DevClock(pb.DevClockRequest(offset_ms=3600_000), timeout=10)
        line(nodes[1], "raft.leader.lost", shard=shard, reason="clock")
        transfer(cluster, shard, 2)
        self.assertEqual(nodes[2].stop(), 0)
        line(nodes[2], "raft.leader.lost", shard=shard, reason="stop")

    def test_nodes_that_join_and_move_and_the_members_they_become(self):
        cluster, shard, nodes = self.founded()
        first = nodes[1]
        line(first, "node.joined", node=1, reason="founded", peer=first.peer, rpc=first.rpc)
        late = Node(pathlib.Path(cluster.directory.name), 4, free_ports(2), [first.peer])
        cluster.nodes.append(late)
        late.start()
        line(late, "node.joined", node=4, reason="admitted")
        line(first, "node.joined", node=4, reason="registered", peer=late.peer)
        cluster.wait_until_whole()
        wait(lambda: cli("shard", "move", str(shard), "--from", "3", "--to", "4", address=first.rpc, check=False).returncode == 0, 60)

        def changes():
            return {(item["reason"], frozenset(item["voters"].split(",")), item["learners"], item["leaving"])
                    for node in cluster.nodes for item in lines(node, "members.changed", shard=shard)}
        wanted = {("learners", frozenset("123"), "4", ""), ("joint", frozenset("124"), "", "3"), ("voters", frozenset("124"), "", "")}
        wait(lambda: changes() == wanted, 60, "three changes of members")
        late.stop()
        move(late, f"127.0.0.1:{free_ports(1)[0]}")
        late.start()
        line(late, "node.address", node=4, reason="start", peer=late.peer)
        line(first, "node.address", node=4, reason="moved", peer=late.peer)
        self.assertEqual(len(lines(late, "node.joined", node=4)), 1)

    def test_causes_sort_before_effects_although_a_clock_is_behind(self):
        cluster, shard, nodes = self.founded()
        nodes[2].admin.DevClock(pb.DevClockRequest(offset_ms=-200), timeout=10)  # too little for a quarantine

        def reloaded(node):
            """Has the main thread write a line."""
            before = len(lines(node, "daemon.reloaded"))
            node.process.send_signal(signal.SIGHUP)
            wait(lambda: len(lines(node, "daemon.reloaded")) > before)
            return int(lines(node, "daemon.reloaded")[-1]["hlc"])
        for source, target in ((1, 2), (2, 3), (3, 1), (1, 3), (3, 2)):
            transfer(cluster, shard, source)
            cause = reloaded(nodes[source])
            committed = put(nodes[source], "t", b"k", b"%d" % target).timestamp
            self.assertEqual(get(nodes[target], "t", b"k"), b"%d" % target)
            self.assertLessEqual(cause, committed)
            self.assertLess(committed, reloaded(nodes[target]))
        nodes[2].stop()
        nodes[2].start()
        cluster.wait_until_whole()
        for node in cluster.nodes:
            stamps = [int(item["hlc"]) for item in parse(node.log_text())]
            self.assertEqual(stamps, sorted(set(stamps)), f"node {node.number}")
        won = sorted((int(item["hlc"]), int(item["term"])) for node in cluster.nodes for item in lines(node, "raft.leader.won", shard=shard))
        self.assertGreater(len(won), 3)
        self.assertEqual([term for _, term in won], sorted({term for _, term in won}))

    def test_the_death_of_a_leader_of_1000_shards_is_a_page(self):
        cluster = self.enterContext(Cluster()).found().create("t", shards=3000)
        nodes = cluster.node_ids()

        def led():
            return collections.Counter({number: node.admin.NodeShow(pb.NodeShowRequest(), timeout=10).leader_count for number, node in nodes.items()})
        wait(lambda: led().total() == 3001, 120, "a leader of each shard")
        (dead, count), *others = led().most_common()
        survivors = [node for number, node in nodes.items() if number != dead]
        for number, number_led in others:  # the counts of the first elections come although no line follows
            wait(lambda: told(nodes[number], "raft.leader.won") >= number_led, 60, "the count of suppressed lines")
        before = {node: len(parse(node.log_text())) for node in survivors}
        won = sum(told(node, "raft.leader.won") for node in survivors)
        nodes[dead].kill()
        wait(lambda: sum(told(node, "raft.leader.won") for node in survivors) >= won + count, 120, "a line or a count for each shard")
        for node in survivors:
            since = parse(node.log_text())[before[node]:]
            for event, number in collections.Counter(item["event"] for item in since).items():
                self.assertLess(number, 50, event)
        self.assertTrue(any(lines(node, "raft.leader.won", reason="leader_silent", previous=dead) for node in survivors))


def stream_socket():
    ours, theirs = socket.socketpair()
    return ours.detach(), theirs.detach()


def terminal():
    ends = os.openpty()
    tty.setraw(ends[1])
    return ends


class ReaderTest(unittest.TestCase):
    def check(self, ends):
        """The reader is frozen and the descriptor is full: calls, elections and a reload go on, and their lines are counted."""
        cluster = Cluster(1)
        self.addCleanup(cluster.__exit__, None, None, None)
        node = cluster.nodes[0]
        with open(node.log, "wb") as log:
            reader = self.enterContext(subprocess.Popen(["cat"], stdin=ends[0], stdout=log, stderr=subprocess.DEVNULL))
        self.addCleanup(reader.kill)
        node.process = subprocess.Popen([node.program, "--config", str(node.config)], stdin=subprocess.DEVNULL, stdout=ends[1], stderr=ends[1])
        for end in ends:
            self.addCleanup(os.close, end)
        cluster.found()
        line(node, "raft.leader.won", shard=1)
        reader.send_signal(signal.SIGSTOP)
        os.waitpid(reader.pid, os.WUNTRACED)
        os.set_blocking(ends[1], False)
        for number in range(3):  # a terminal finds some more room a moment later
            try:
                while os.write(ends[1], b"\n"):
                    pass
            except BlockingIOError:
                pass
            os.set_blocking(ends[1], True)  # for the node too, where it shares the flag
            cluster.create(f"t{number}", shards=4, replicas=1)
            node.process.send_signal(signal.SIGHUP)
            for i in range(20):
                put(node, f"t{number}", b"%d" % i, b"v")
            os.set_blocking(ends[1], False)
        reader.send_signal(signal.SIGCONT)
        self.assertGreater(int(line(node, "log.lines_lost")["count"]), 0)
        self.assertEqual(node.stop(), 0)

    def test_a_pipe(self):
        self.check(os.pipe())

    def test_a_socket_as_journald_gives(self):
        self.check(stream_socket())

    def test_a_terminal(self):
        self.check(terminal())


if __name__ == "__main__":
    unittest.main()
