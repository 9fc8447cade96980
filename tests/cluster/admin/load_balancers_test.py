# SPDX-License-Identifier: Apache-2.0
"""Runs the configurations of docs/how-to/deploy.md, changing only their addresses and paths."""
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

import grpc

import lightcone
from cluster import ROOT, Cluster, channel, cli, put_request, serves, wait
from ports import free_ports
from scrape import series
from stubs import pb, rpc

HAPROXY, NGINX_TCP, NGINX_GRPC = re.findall(r"```(?:haproxy|nginx)\n(.*?)```", (ROOT / "docs/how-to/deploy.md").read_text(), re.S)
LARGE = bytes(range(256)) * 4096
CONNECTIONS = 40


def succeeds(call):
    try:
        call()
        return True
    except grpc.RpcError:
        return False


class BalancerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, http=True)).found().create("t", 1)
        cls.nodes = cls.cluster.node_ids()

    def setUp(self):
        wait(lambda: all(serves(node) for node in self.cluster.nodes), 60, "three nodes that serve")
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        self.folder.chmod(0o755)  # for nginx's workers
        self.address = f"127.0.0.1:{free_ports(1)[0]}"

    def localize(self, text):
        for node in self.cluster.nodes:
            host = f"10.0.0.{node.number}"
            text = text.replace(f"{host}:7401 port 7399", f"{node.rpc} port {node.http.split(':')[1]}")
            text = text.replace(f"{host}:7401", node.rpc).replace(f"{host}:7399", node.http)
        text, listeners = re.subn(r"(bind|listen) :?7401\b", rf"\1 {self.address}", text)
        self.assertEqual((listeners, "10.0.0." in text), (1, False))
        return re.sub("/run/|/var/lib/nginx/", f"{self.folder}/", text)

    def start(self, config, *command):
        (self.folder / "config").write_text(config)
        process = self.enterContext(subprocess.Popen([*command, self.folder / "config"], stdin=subprocess.DEVNULL))
        self.addCleanup(process.terminate)
        self.stub = rpc.DataStub(self.enterContext(channel(self.address)))
        wait(lambda: succeeds(lambda: self.stub.Hello(pb.HelloRequest(), timeout=5)), 30, "the load balancer")

    def start_nginx(self, top="", http=""):
        paths = "".join(f"{name}_temp_path {self.folder}/{name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        self.start(f"""load_module /usr/lib/nginx/modules/ngx_stream_module.so; daemon off; pid {self.folder}/pid; events {{}}
                       {self.localize(top) if top else ""} http {{ access_log off; {paths} {self.localize(http) if http else ""} }}""",
                   "/usr/sbin/nginx", "-e", "stderr", "-c")

    def isolate(self, number):
        node = self.nodes[number]
        node.admin.DevBlock(pb.DevBlockRequest(nodes=[it for it in self.nodes if it != number]), timeout=10)
        self.addCleanup(node.admin.DevBlock, pb.DevBlockRequest(), timeout=10)
        wait(lambda: not serves(node), 30, "an isolated node")

    def check_large_messages_and_streams(self):
        watch = self.stub.Watch(pb.WatchRequest(keyspace="t", start=b"large", end=b"largf"), timeout=120)
        self.addCleanup(watch.cancel)
        next(watch)
        self.stub.Commit(put_request("t", b"large", LARGE), timeout=30)
        self.assertEqual(self.stub.Read(pb.ReadRequest(keyspace="t", keys=[b"large"]), timeout=30).rows[0].value, LARGE)
        items = [pb.BatchItem(tag=tag, commit=put_request("t", b"large%d" % tag, LARGE, txn_id=os.urandom(16))) for tag in range(1, 9)]
        responses = self.stub.Batch(iter(pb.BatchRequest(items=[item]) for item in items), timeout=120)
        self.assertEqual([reply.error.message for response in responses for reply in response.replies], [""] * len(items))
        changes = (change for response in watch for change in response.changes)
        self.assertEqual([next(changes).value == LARGE for _ in range(1 + len(items))], [True] * (1 + len(items)))

    def served_by(self):
        return self.stub.Commit(put_request("t", b"k", b"v"), timeout=5).header.served_by

    def check_that_a_plain_client_leaves(self):
        """The client never reconnects of its own accord."""
        wait(lambda: self.greet_often() == set(self.nodes), 60, "a balancer that uses all nodes")
        isolated = self.served_by()
        self.isolate(isolated)
        wait(lambda: succeeds(self.served_by), 60, "a commit on another node")
        # New connections avoid it too, once every cached answer has expired.
        wait(lambda: self.greet_often() == set(self.nodes) - {isolated}, 60, "a balancer that uses just the other nodes")

    def greet_often(self):
        """Returns the nodes that many simultaneous connections reach."""
        links = [grpc.insecure_channel(self.address, [("grpc.use_local_subchannel_pool", 1)]) for _ in range(CONNECTIONS)]
        try:
            calls = [rpc.DataStub(link).Hello.future(pb.HelloRequest(), timeout=30) for link in links * 3]
            return {call.result().node for call in calls}
        finally:
            for link in links:
                link.close()

    def commit_counts(self):
        return {number: series(node)['rpc_requests_total{method="Data.Commit",code="OK"}'] for number, node in self.nodes.items()}

    def test_haproxy(self):
        self.start(self.localize(HAPROXY), "/usr/sbin/haproxy", "-db", "-f")
        self.check_large_messages_and_streams()
        self.check_that_a_plain_client_leaves()

    def test_nginx_for_grpc(self):
        self.start_nginx(http=NGINX_GRPC)
        self.check_large_messages_and_streams()
        self.check_that_a_plain_client_leaves()

    # Regression: the CLI sent such a commit until its timeout, and then said that the node could not be reached.
    def test_the_cli_reports_the_size_limit_of_nginx(self):
        self.start_nginx(http="server { listen 7401 http2; location / { grpc_pass grpc://10.0.0.1:7401; } }")
        (self.folder / "value").write_bytes(LARGE)
        done = cli("kv", "put", "t", "refused", "--value-file", self.folder / "value", address=self.address, check=False)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn("HTTP status 413", done.stderr)

    # Regression: the CLI took the balancer for the node that had answered its greeting.
    def test_a_call_for_one_node_bypasses_a_balancer_of_calls(self):
        self.start_nginx(http="""server { listen 7401 http2; location / { grpc_pass grpc://10.0.0.1:7401; }
                                          location /lightcone.v1.Data/Hello { grpc_pass grpc://10.0.0.2:7401; } }""")
        for number in self.nodes:
            done = cli("node", "show", str(number), address=self.address, check=False)
            self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_nginx_for_tcp(self):
        self.start_nginx(top=NGINX_TCP)
        self.check_large_messages_and_streams()
        db = self.enterContext(lightcone.connect(f"lightcone://{self.address}/t", timeout=60))
        before = self.commit_counts()
        db.put(b"k", b"before")
        self.isolate(next(number for number, count in self.commit_counts().items() if count > before[number]))
        db.put(b"k", b"after")
        self.assertEqual(db.get(b"k"), b"after")
