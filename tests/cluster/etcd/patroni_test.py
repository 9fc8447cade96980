# SPDX-License-Identifier: Apache-2.0
"""An unchanged Patroni with two PostgreSQL servers, on the JSON gateway."""
import contextlib
import glob
import json
import os
import shutil
import signal
import time
import unittest

import grpc
import psycopg2

from cluster import wait
from etcd_client import DEADLINE
from etcd_faults import all_faults, leader_at
from etcd_servers import Program, etcd_cluster, loopback

LEADER = b"/service/test/leader"


class Patroni(Program):
    def __init__(self, name, hosts):
        super().__init__()
        self.name = name
        rest, self.address = loopback(2)
        timing = {"ttl": 45, "loop_wait": 1, "retry_timeout": 21}
        (self.folder / "patroni.yml").write_text(json.dumps({
            "scope": "test", "name": name, "etcd3": {"hosts": hosts}, "watchdog": {"mode": "off"},
            "restapi": {"listen": rest, "connect_address": rest},
            "bootstrap": {"dcs": timing, "initdb": ["no-sync", {"auth": "trust"}]},
            "postgresql": {"listen": self.address, "connect_address": self.address, "data_dir": f"{self.folder}/data",
                           "bin_dir": max(glob.glob("/usr/lib/postgresql/*/bin")), "pgpass": f"{self.folder}/pgpass",
                           "basebackup": ["no-sync", {"checkpoint": "fast"}],
                           "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "copier"}},
                           "parameters": {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "8MB",
                                          "dynamic_shared_memory_type": "mmap"}}}))
        shutil.chown(self.folder, "postgres")
        self.command = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "patroni", "patroni.yml"]

    def sql(self, statement):
        host, port = self.address.split(":")
        with contextlib.closing(psycopg2.connect(host=host, port=port, user="postgres", dbname="postgres")) as connection, connection:
            cursor = connection.cursor()
            cursor.execute(statement)
            return cursor.fetchone()[0] if cursor.description else None

    def poll(self, statement):
        time.sleep(0.3)
        with contextlib.suppress(psycopg2.Error):
            return self.sql(statement)

    def is_ready(self):
        return f"no action. I am ({self.name})" in self.log.read_text()

    def kill(self):
        """PostgreSQL is not Patroni's child."""
        was_running = self.process is not None
        super().kill()
        pid_file = self.folder / "data/postmaster.pid"
        if was_running and pid_file.exists():
            os.kill(int(pid_file.read_text().split()[0]), signal.SIGQUIT)
            wait(lambda: not pid_file.exists(), DEADLINE, "the end of PostgreSQL")


class PatroniTest(unittest.TestCase):
    def read(self, key):
        client = next(client for client, node in zip(self.cluster.clients, self.cluster.nodes) if node.alive)
        found = []

        def is_read():
            with contextlib.suppress(grpc.RpcError):
                found.append(client.Range(key=key))
            return found
        wait(is_read, DEADLINE, "a read")
        return found[0].kvs[0]

    def progress(self):
        """Both members publish their new WAL position, and the primary has never been restarted or replaced."""
        position = self.first.sql("insert into t default values returning pg_current_wal_insert_lsn() - '0/0'")
        self.rows += 1
        for name in (b"first", b"second"):
            wait(lambda: json.loads(self.read(b"/service/test/members/" + name).value).get("xlog_location", 0) >= position, DEADLINE, name)
        self.assertEqual(self.read(LEADER).create_revision, self.lock.create_revision)
        self.assertEqual(self.first.sql("select pg_postmaster_start_time()"), self.started)
        self.assertTrue(self.second.sql("select pg_is_in_recovery()"))

    def test_the_primary_survives_faults_and_is_replaced_when_it_dies(self):
        with etcd_cluster(splits=(b"/service/test/i", b"/service/test/members/s")) as self.cluster, \
                Patroni("first", self.cluster.http_endpoints) as self.first, Patroni("second", self.cluster.http_endpoints) as self.second:
            self.first.sql("create table t (n serial)")
            self.rows, self.lock, self.started = 0, self.read(LEADER), self.first.sql("select pg_postmaster_start_time()")
            self.assertEqual(self.lock.value, b"first")
            all_faults(self.cluster, LEADER, self.progress)
            wait(lambda: self.second.poll("select count(*) from t") == self.rows, DEADLINE, "replication")
            self.first.kill()
            leader_at(self.cluster, b"").kill()  # the lease must expire under a new keeper
            wait(lambda: self.second.poll("select not pg_is_in_recovery()"), 2 * DEADLINE, "the failover")
            self.assertEqual(self.read(LEADER).value, b"second")
            self.assertEqual(self.second.sql("insert into t default values; select count(*) from t"), self.rows + 1)
