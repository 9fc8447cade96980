#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Leases, locks and elections on real processes. The cases of Behavior also run on a real etcd."""
import subprocess
import unittest
from typing import Any

import grpc

from cluster import wait
from etcd_client import DEADLINE, Client, epb, prefix
from etcd_servers import ENVIRONMENT, RealEtcd, etcd_cluster, etcdctl_command

HOUR = 3600
NOT_FOUND = ("NOT_FOUND", "etcdserver: requested lease not found")


def error_of(future: Any) -> tuple[str, str]:
    return future.code().name, future.details()


class BehaviorTest(unittest.TestCase):
    one: Client
    other: Client
    endpoints: list[str]

    @classmethod
    def server(cls) -> Any:
        return etcd_cluster(3)

    @classmethod
    def setUpClass(cls) -> None:
        server = cls.enterClassContext(cls.server())
        cls.one, cls.other, cls.endpoints = server.clients[0], server.clients[-1], server.endpoints

    def lease(self) -> int:
        return int(self.one.LeaseGrant(TTL=HOUR).ID)

    def await_count(self, name: bytes, count: int) -> None:
        wait(lambda: self.one.Range(**prefix(name)).count == count, DEADLINE, f"{count} keys under {name!r}")

    def test_grant_and_revoke(self) -> None:
        granted = self.one.LeaseGrant(ID=-7, TTL=HOUR)
        self.assertEqual((granted.ID, granted.TTL), (-7, HOUR))
        self.assertEqual(error_of(self.other.future("LeaseGrant", ID=-7, TTL=5)), ("FAILED_PRECONDITION", "etcdserver: lease already exists"))
        self.assertEqual(error_of(self.one.future("LeaseGrant", TTL=9_000_000_001)), ("OUT_OF_RANGE", "etcdserver: too large lease TTL"))
        self.assertGreater(self.one.LeaseGrant(TTL=-1).TTL, 0)
        for key in (b"a", b"detached", b"z"):
            self.one.Put(key=key, lease=-7)
        revision = self.one.Put(key=b"detached").header.revision
        state = self.other.LeaseTimeToLive(ID=-7, keys=True)
        self.assertEqual((state.grantedTTL, sorted(state.keys)), (HOUR, [b"a", b"z"]))
        self.assertIn(state.TTL, range(1, HOUR))
        self.assertIn(-7, [it.ID for it in self.other.LeaseLeases().leases])
        revoked = self.other.LeaseRevoke(ID=-7).header.revision
        with self.one.watch(**prefix(b""), start_revision=revision + 1) as stream:
            self.assertEqual([(it.kv.key, it.kv.mod_revision) for it in stream.events(2)], [(b"a", revoked), (b"z", revoked)])
        self.assertEqual(self.one.Range(key=b"detached").count, 1)
        self.assertEqual(self.one.LeaseTimeToLive(ID=-7).TTL, -1)
        self.assertEqual(error_of(self.one.future("LeaseRevoke", ID=-7)), NOT_FOUND)
        self.assertEqual(error_of(self.one.future("Put", key=b"a", lease=-7)), NOT_FOUND)

    def test_keep_alives_are_answered_in_order(self) -> None:
        expected = [(self.lease(), HOUR), (404, 0), (0, 0), (self.lease(), HOUR)] * 400
        with self.other.stream("LeaseKeepAlive") as stream:
            for lease, _ in expected:
                stream.send(ID=lease)
            stream.finish()
            self.assertEqual([(it.ID, it.TTL) for it in (stream.receive() for _ in expected)], expected)
            self.assertRaises(EOFError, stream.receive)

    def test_lock_queue(self) -> None:
        leases = [self.lease() for _ in range(4)]
        key = self.one.Lock(name=b"lock", lease=leases[0]).key
        self.assertEqual(key, b"lock/%x" % leases[0])
        self.assertEqual(self.other.Lock(name=b"lock", lease=leases[0]).key, key)
        waiters = []
        for lease in leases[1:]:
            waiters.append(self.other.future("Lock", name=b"lock", lease=lease))
            self.await_count(b"lock/", 1 + len(waiters))
        waiters[0].cancel()
        self.one.LeaseRevoke(ID=leases[2])
        self.await_count(b"lock/", 2)
        self.assertFalse(waiters[2].done())
        self.one.Unlock(key=key)
        self.assertEqual(error_of(waiters[1]), ("UNKNOWN", "mutex: session is expired"))
        self.assertEqual(waiters[2].result().key, b"lock/%x" % leases[3])
        self.assertEqual(error_of(self.one.future("Lock", name=b"lock", lease=404)), ("UNKNOWN", NOT_FOUND[1]))

    def test_lock_without_a_lease(self) -> None:
        lease = self.one.Range(key=self.one.Lock(name=b"bare").key).kvs[0].lease
        self.assertEqual(self.one.LeaseTimeToLive(ID=lease).grantedTTL, 60)
        self.one.LeaseRevoke(ID=lease)

    def test_lock_excludes_the_go_recipe(self) -> None:
        key = self.one.Lock(name=b"shared", lease=self.lease()).key
        command = etcdctl_command(self.endpoints, "lock", f"--ttl={HOUR}", "shared")
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, env=ENVIRONMENT))
        self.addCleanup(process.kill)
        self.await_count(b"shared/", 2)
        waiter = self.other.future("Lock", name=b"shared", lease=self.lease())
        self.await_count(b"shared/", 3)
        self.one.Unlock(key=key)
        assert process.stdout is not None
        self.assertRegex(process.stdout.readline(), b"^shared/")
        self.assertFalse(waiter.done())
        process.terminate()
        waiter.result()

    def test_election(self) -> None:
        self.assertEqual(error_of(self.one.future("Leader", name=b"vote")), ("UNKNOWN", "election: no leader"))
        for method in ("Proclaim", "Resign"):
            self.assertEqual(error_of(self.one.future(method)), ("UNKNOWN", '"leader" field must be provided'))
        with self.other.stream("Observe").send(name=b"vote") as observer:
            observer.finish()
            first = self.one.Campaign(name=b"vote", lease=self.lease(), value=b"1").leader
            seen = observer.receive().kv
            self.assertEqual(first, epb.LeaderKey(name=b"vote", key=seen.key, rev=seen.create_revision, lease=seen.lease))
            second = self.other.future("Campaign", name=b"vote", lease=self.lease(), value=b"4")
            self.await_count(b"vote/", 2)
            self.one.Proclaim(leader=first, value=b"2")
            self.assertEqual(self.one.Campaign(name=b"vote", lease=first.lease, value=b"3").leader, first)
            self.one.Resign(leader=epb.LeaderKey(name=b"vote", key=first.key, rev=first.rev + 1, lease=first.lease))
            self.assertEqual(self.other.Leader(name=b"vote").kv.value, b"3")
            self.one.Resign(leader=first)
            self.assertEqual(second.result().leader.key, self.one.Leader(name=b"vote").kv.key)
            self.assertEqual([observer.receive().kv.value for _ in range(3)], [b"2", b"3", b"4"])
        self.assertEqual(error_of(self.one.future("Proclaim", leader=first)), ("UNKNOWN", "election: not leader"))


class ReferenceTest(BehaviorTest):
    @classmethod
    def server(cls) -> Any:
        return RealEtcd()


class KeeperTest(unittest.TestCase):
    def test_leases_expire_after_a_restart_without_etcd_ports(self) -> None:
        with etcd_cluster(1) as cluster:
            client, node = cluster.clients[0], cluster.nodes[0]
            client.Put(key=b"kept", lease=client.LeaseGrant(TTL=HOUR).ID)
            wait(lambda: client.future("Put", key=b"dead", lease=client.LeaseGrant(TTL=3).ID).code() == grpc.StatusCode.OK, DEADLINE, "a put")
            node.kill()
            node.config.write_text("".join(it for it in node.config.read_text().splitlines(True) if not it.startswith("  etcd")))
            node.start()

            def has_expired() -> bool:
                keys = cluster.lightcone("kv", "scan", "etcd", check=False).stdout
                return "kept" in keys and "dead" not in keys

            wait(has_expired, DEADLINE, "the expiry")


if __name__ == "__main__":
    unittest.main()
