# SPDX-License-Identifier: Apache-2.0
"""The console's server: whom it answers, what it lets through, and how it starts and ends."""
import json
import pathlib
import socket
import subprocess
import tempfile
import unittest

import procfs
from cluster import LIGHTCONE, ROOT, Cluster, cli, free_ports, wait
from console import Console
from identity_provider import IdentityProvider, replace_file
from secure import SecureCluster


class SignOnTest(unittest.TestCase):
    def test_the_console_has_the_rights_of_the_latest_token(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        idp, file = IdentityProvider(folder), folder / "token"
        cluster = self.enterContext(SecureCluster(1, extra=f"sso.file: {folder}/providers.yaml")).found()
        cli("--certs", str(cluster.root), "grant", "add", "group:idp:oncall", "operator", address=cluster.addresses)
        replace_file(file, idp.token("ann", -1, groups=["oncall"]))
        environment = {"LIGHTCONE_TOKEN_FILE": str(file)}
        console = self.enterContext(Console(cluster.addresses, "--certs", str(cluster.pki.anonymous()), environment=environment))
        self.assertIn("the token has expired", console.ask("data/nodes")[2])
        replace_file(file, idp.token("ann"))
        wait(lambda: "PERMISSION_DENIED" in console.ask("data/nodes")[2], 60, "a denial")
        replace_file(file, idp.token("ann", groups=["oncall"]))
        wait(lambda: "nodes" in json.loads(console.ask("data/nodes")[2]), 60, "the nodes")


class ServerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1)).found().create("shop", 2, 1)
        cls.console = cls.enterClassContext(Console(cls.cluster.addresses, "--timeout", "30000"))

    def code(self, *arguments, **more):
        return self.console.ask(*arguments, **more)[0]

    def test_it_listens_on_loopback_only_with_a_new_secret_each_time(self):
        self.assertRegex(self.console.url, r"\Ahttp://127\.0\.0\.1:\d+/[0-9a-f]{32}/\Z")
        sockets = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()]
        listening = [it[1] for it in sockets if it[3] == "0A" and it[1].endswith(f":{self.console.port:04X}")]
        self.assertEqual(listening, [f"0100007F:{self.console.port:04X}"])
        with Console(self.cluster.addresses) as other:
            self.assertEqual(other.ask(other.root)[0], 200)
            self.assertEqual(other.ask(self.console.root)[0], 403)

    def test_nothing_is_served_without_the_whole_secret(self):
        secret = self.console.root.strip("/")
        wrong = [secret[:i] + "10"[secret[i] == "1"] + secret[i + 1:] for i in (0, 16, 31)] + [secret[:-1], secret + "0", "x/" + secret]
        for root in ["/", "//", f"/{secret}", f"/?{secret}/", *(f"/{it}/" for it in wrong)]:
            for name in ("", "main.js", "data/status"):
                code, _, body = self.console.ask(root + name)
                self.assertEqual(code, 403, root + name)
                self.assertNotIn(secret, body)

    def test_host_must_be_a_name_of_loopback(self):
        for host in ("127.0.0.1", f"127.0.0.1:{self.console.port}", "localhost:8000", "LOCALHOST", "[::1]:8000"):
            self.assertEqual(self.code("data/about", host=host), 200, host)
        self.assertIn(self.code("data/about", host=None), (400, 403))  # libmicrohttpd 1.0 rejects it first
        for host in ("", "other.test", f"other.test:{self.console.port}", "localhost.other.test", "127.0.0.1.other.test:80", "127.0.0.10",
                     "localhost:80@other.test", "localhost:"):
            self.assertEqual(self.code("data/about", host=host), 403, host)

    def test_only_get(self):
        for method in ("POST", "PUT", "DELETE", "PATCH", "OPTIONS", "HEAD"):
            code, headers, _ = self.console.ask("data/status", method)
            self.assertEqual((code, headers["Allow"]), (405, "GET"), method)

    def test_every_answer_has_the_policy_and_no_other_origin_may_read_it(self):
        for path in ("", "main.js", "data/status", "missing", "/"):
            headers = self.console.ask(path)[1]
            policy = dict(part.split(None, 1) for part in headers["Content-Security-Policy"].split(";"))
            self.assertLessEqual(set(policy.values()), {"'none'", "'self'", "'script'"})
            self.assertEqual([policy[name] for name in ("default-src", "frame-ancestors", "base-uri", "form-action")], ["'none'"] * 4)
            self.assertEqual([headers[name] for name in ("Referrer-Policy", "Cache-Control", "X-Content-Type-Options")],
                             ["no-referrer", "no-store", "nosniff"])
            self.assertNotIn("Access-Control-Allow-Origin", headers)

    def test_the_files_of_the_page_are_served_and_no_others(self):
        for file in (ROOT / "api/tools/diagnose/console/page").iterdir():
            self.assertEqual(self.console.ask(file.name)[2], file.read_text())
        for path in ("../BUILD", "page/main.js", "%2e%2e/console.c", "data", "data/", "data/dev", "data/status/1", "data/shards/shop",
                     "data/status%20--check", "data/kv%20put%20shop%20a%20b"):
            self.assertEqual(self.code(path), 404, path)

    def test_only_a_number_reaches_a_command(self):
        for text in ("", "0", "-1", "+1", "1k", "0x1", "%201", "1%20--help", "--help", "1/1", "1;1", "4294967296", "9" * 30):
            self.assertEqual(self.code(f"data/node/{text}"), 400, text)
        self.assertEqual(self.code("data/node"), 400)
        self.assertEqual(json.loads(self.console.ask("data/node/1?--format=table")[2])["node"]["id"], 1)

    def test_a_parameter_is_never_an_option(self):
        def shards(query):
            return json.loads(self.console.ask(f"data/locate?{query}")[2])
        self.assertEqual([it["start"] for it in shards("keyspace=shop&key=--help")["shards"]], [""])
        for name in "--help", "-h", "--worst":
            self.assertEqual(shards(f"keyspace={name}&key=a")["error"]["status"], "NOT_FOUND")
        for query in "", "keyspace=shop", "key=a", "keyspace=shop&key", "keyspace=shop&key=a%00b":
            self.assertEqual(self.code(f"data/locate?{query}"), 400, query)

    def test_data_and_errors_are_those_of_the_commands(self):
        def command(*words):
            return cli("--format", "json", *words, address=self.cluster.addresses, check=False)
        self.assertEqual(self.console.ask("data/shards")[2], command("shard", "list", "--tuples").stdout)
        code, _, body = self.console.ask("data/shard/999")
        self.assertEqual((code, json.loads(body)), (502, json.loads(command("shard", "show", "999").stderr)))

    def test_a_port_is_taken_as_given_or_named_as_busy(self):
        port = str(free_ports(1)[0])
        with Console(self.cluster.addresses, "--port", port) as console:
            self.assertEqual(console.port, int(port))
            done = cli("console", "--port", port, address=self.cluster.addresses, check=False)
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn(f"127.0.0.1:{port}: Address already in use", done.stderr)
        for words in (["--port", "65536"], ["--address", "nowhere"]):
            self.assertEqual(cli("console", *words, address=self.cluster.addresses, check=False).returncode, 2)

    def test_the_address_comes_as_json_too(self):
        with subprocess.Popen([LIGHTCONE, "--address", self.cluster.addresses, "--format", "json", "console"], stdout=subprocess.PIPE) as process:
            first = process.stdout.readline()
            process.terminate()
            self.assertRegex(json.loads(first + process.stdout.read())["url"], r"^http://127\.0\.0\.1:")

    def test_a_silent_node_holds_up_neither_the_page_nor_the_end(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        silent.settimeout(60)
        console = self.enterContext(Console(f"127.0.0.1:{silent.getsockname()[1]}", "--timeout", "3600000"))
        waiting = self.enterContext(socket.create_connection(("127.0.0.1", console.port)))
        waiting.sendall(f"GET {console.root}data/status HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        self.enterContext(silent.accept()[0])
        commands = procfs.children(console.process.pid)
        self.assertEqual(len(commands), 1)
        self.assertEqual(console.ask("")[0], 200)
        self.assertEqual(console.stop(), 0)
        self.assertFalse(pathlib.Path("/proc", commands[0]).exists())
