# SPDX-License-Identifier: Apache-2.0
"""The Python client of release 0.5, which maintains indexes itself, keeps working through a rolling upgrade."""
import json
import os
import subprocess
import sys
import tempfile
import unittest

import grpc

from cluster import LIGHTCONED, Cluster, cli, detail, put, wait
from resharding import DEADLINE, split_at
from stubs import pb
from versions import FORMER

# Writes in the background. For each line of input, it changes indexes, checks everything, and prints the number of its users.
APPLICATION = """
import itertools, sys, threading
import lightcone

db = lightcone.connect(sys.argv[1], timeout=120)
users, turn, progress, count = db.collection("users"), threading.Lock(), threading.Semaphore(0), 0
users.create_index("email", {"email": "string"}, unique=True)

def write():
    global count
    for number in itertools.count():
        with turn:
            users.put(number, {"email": f"new{number}"})
            users.put(number, {"email": f"user{number}", "n": number})
            users.put("gone", {"email": f"new{number}"})
            users.delete("gone")
            count += 1
        progress.release()
        threading.Event().wait(0.05)

threading.Thread(target=write, daemon=True).start()
for name in map(str.strip, sys.stdin):
    users.create_index(name, {"n": "integer"})
    users.create_index("brief", {"email": "string"})
    users.drop_index("brief")
    wanted = count + 3
    while count < wanted:
        assert progress.acquire(timeout=120), "the writer has stopped"
    with turn:
        assert [it.key for it in users.find(name, start=0)] == list(range(count))
        assert [it.key for it in users.find("email", f"user{count - 1}")] == [count - 1]
        try:
            users.put("twin", {"email": "user0"})
            sys.exit("a duplicate was stored")
        except lightcone.Duplicate:
            pass
        assert users.verify() == []
        print(count, flush=True)
"""
ROOT_KEY = b"\x02users\0"


class CollectionsTest(unittest.TestCase):
    def start_application(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        packed = subprocess.check_output(["git", "-C", os.environ["LIGHTCONE_CHECKOUT"], "archive", f"{FORMER[13].commit}:api/clients/python"])
        subprocess.run(["tar", "-x", "-C", folder], input=packed, check=True)
        command = [sys.executable, "-c", APPLICATION, f"lightcone://{self.cluster.addresses}/t"]
        self.application = self.enterContext(subprocess.Popen(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(self.application.kill)

    def check_application(self, stage):
        print(stage, file=self.application.stdin, flush=True)
        count = self.application.stdout.readline()
        self.assertTrue(count, f"the application failed at {stage}")
        return int(count)

    def call(self, node, method, **request):
        return getattr(node.data_service, method)(getattr(pb, method + "Request")(keyspace="t", **request), timeout=DEADLINE, wait_for_ready=True)

    def error(self, function, *arguments, **more):
        with self.assertRaises(grpc.RpcError) as caught:
            function(*arguments, **more)
        return detail(caught.exception)

    def test_old_clients_work_at_every_stage(self):
        self.cluster = cluster = Cluster()
        for node in cluster.nodes:
            node.program = FORMER[13].daemon()
        self.enterContext(cluster).found().create("t", shards=1)
        split_at(cluster.nodes[0], "t", ROOT_KEY + b"\x02index\0", ROOT_KEY + b"\x02schema\0")
        self.start_application()
        self.check_application("old")
        insert = {"writes": [{"collection": "users", "key": {"text": "new"}, "insert": '{"email":"new"}'}]}
        for node in cluster.nodes:
            self.assertEqual(node.stop(), 0)
            node.program = LIGHTCONED
            node.start()
            cluster.wait_until_whole(DEADLINE)
            self.check_application(f"node{node.number}")
            for method, request in (("DocWrite", insert), ("DocFind", {"collection": "users"}), ("IndexList", {"collection": "users"})):
                error = self.error(self.call, node, method, **request)
                self.assertEqual((error.status, "lightcone cluster upgrade" in error.message), ("FAILED_PRECONDITION", True), error)

        wait(lambda: cli("cluster", "upgrade", address=cluster.addresses, check=False).returncode == 0, DEADLINE, "the upgrade")
        count = self.check_application("finalized")
        for node in cluster.nodes:
            found = self.call(node, "DocFind", collection="users", index="old", values=[str(count - 1)]).documents
            self.assertEqual([json.loads(it.json)["email"] for it in found], [f"user{count - 1}"])
            self.assertEqual(self.error(put, node, "t", ROOT_KEY + b"\x02doc\0\x02raw\0", b'{"email":"user0"}').reason, "DUPLICATE")
        self.assertEqual(self.call(node, "DocWrite", **insert).result, pb.COMMIT_RESULT_COMMITTED)
        progress = pb.IndexChangeResponse()
        while not progress.done:
            progress = self.call(node, "IndexChange", collection="users", index_id=progress.index_id,
                                 create={"name": "by-node", "fields": [{"path": "n", "type": "integer"}]})
        self.check_application("by-node")
        verified = self.call(node, "IndexVerify", collection="users")
        while verified.resume and not verified.problems:
            verified = self.call(node, "IndexVerify", collection="users", after=verified.resume)
        self.assertEqual(list(verified.problems), [])
