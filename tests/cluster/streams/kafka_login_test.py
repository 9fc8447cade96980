#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""OAuth logins of the Kafka sink. librdkafka's mock cluster has no SASL, so a proxy in front of it handles the login."""
import json
import socket
import socketserver
import struct
import subprocess
import threading
import unittest

from cluster import wait
from kafka_mock import BROKERS, Kafka
from topic_case import TopicCase, emit, put

OAUTH = "security.protocol=sasl_plaintext\nsasl.mechanism=OAUTHBEARER\n"
METADATA, HANDSHAKE, VERSIONS, AUTHENTICATE = 3, 17, 18, 36


def read_frame(stream):
    return stream.read(int.from_bytes(stream.read(4), "big"))


def frame(body):
    return struct.pack(">i", len(body)) + body


class Login(socketserver.StreamRequestHandler):
    def handle(self):
        with socket.create_connection(self.server.broker) as broker, broker.makefile("rb") as replies:
            while request := read_frame(self.rfile):
                api, version, _, name_size = struct.unpack_from(">hhih", request)
                if api == HANDSHAKE:
                    reply = request[4:8] + struct.pack(">hih", 0, 1, 11) + b"OAUTHBEARER"
                elif api == AUTHENTICATE:
                    self.server.logins.append(request[14 + name_size:].split(b"\x01")[1:-2])
                    reply = request[4:8] + struct.pack(">hhi", 0, -1, 0)
                else:
                    broker.sendall(frame(request))
                    reply = self.amend(api, version, read_frame(replies))
                self.wfile.write(frame(reply))

    def amend(self, api, version, reply):
        if api == VERSIONS and version == 0:
            count = int.from_bytes(reply[6:10], "big")
            return reply[:6] + struct.pack(">i6h", count + 2, HANDSHAKE, 0, 1, AUTHENTICATE, 0, 0) + reply[10:]
        if api == METADATA:
            for port, proxy in self.server.ports.items():
                reply = reply.replace(b"127.0.0.1" + struct.pack(">i", port), b"127.0.0.1" + struct.pack(">i", proxy))
        return reply


class Proxy(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def handle_error(self, *_):
        """Senders are killed in the middle of requests."""


class KafkaLoginTest(TopicCase):
    def setUp(self):
        super().setUp()
        self.kafka, self.logins, ports = Kafka(), [], {}
        self.addCleanup(self.kafka.close)
        for address in self.kafka.target.split("/")[0].split(","):
            proxy = self.enterContext(Proxy(("127.0.0.1", 0), Login))
            proxy.broker, proxy.logins, proxy.ports = ("127.0.0.1", int(address.split(":")[1])), self.logins, ports
            ports[proxy.broker[1]] = proxy.server_address[1]
            threading.Thread(target=proxy.serve_forever, args=(0.05,)).start()
            self.addCleanup(proxy.shutdown)
        self.target = f"127.0.0.1:{proxy.server_address[1]}/orders"
        self.token = self.folder / "the token"

    def send(self, settings, *words):
        (self.folder / "settings").write_text(settings)
        return self.command(*(words or ("outbox", "send", self.name, "mail")), "--kafka", self.target, "--kafka-config", self.folder / "settings",
                            stderr=subprocess.PIPE)

    def test_a_feed_logs_in_with_a_bare_token(self):
        self.token.write_text("a.b.c\n")
        self.commit(put(b"a"))
        self.send(f"{OAUTH}token_process=cat '{self.token}'", "feed", "send", self.name, "search", "--after", "now", "--scan")
        wait(lambda: self.kafka.read() and b"a" in self.kafka.compacted, 60, "the row")
        self.assertEqual(self.logins[0], [b"auth=Bearer a.b.c"])

    def test_a_slow_token_does_not_count_against_the_timeout(self):
        self.commit(put(b"a"))
        self.send(f"{OAUTH}message.timeout.ms=2000\ntoken_process=sh -c 'sleep 2.5; echo a.b.c'",
                  "feed", "send", self.name, "search", "--after", "now", "--scan")
        wait(lambda: self.kafka.read() and b"a" in self.kafka.compacted, 60, "the row")

    def test_a_token_is_renewed(self):
        def issue(token):
            self.token.with_name("next").write_text(json.dumps({"access_token": token, "expires_in": 1, "extensions": {"pool": "p1"}}))
            self.token.with_name("next").rename(self.token)

        def logs_in_again():
            for broker in range(1, BROKERS + 1):
                self.kafka.bounce(broker)
            self.commit(*(emit(b"%d" % number) for number in range(10)))
            wait(lambda: not self.show(), 60, "an empty topic")
            return [b"auth=Bearer second", b"pool=p1"] in self.logins
        issue("first")
        self.send(f"{OAUTH}token_process=cat '{self.token}'")
        self.commit(emit(b"a"))
        wait(self.kafka.read, 60, "the message")
        self.assertEqual(self.logins[0], [b"auth=Bearer first", b"pool=p1"])
        issue("second")
        wait(logs_in_again, 60, "the second token")

    def test_a_login_that_cannot_work_names_the_cause(self):
        for cause, settings in (("needs token_process", OAUTH), ("token_process needs", "token_process=true"),
                                ("OAUTHBEARER with token_process", OAUTH.replace("OAUTHBEARER", "AWS_MSK_IAM")),
                                ("token_process: it exited with 1", f"{OAUTH}token_process=false"),
                                ("cannot run the program", f"{OAUTH}token_process=SECRET=hidden/1 get-token"),
                                ("cannot run /absent", f"{OAUTH}token_process=/absent hidden"),
                                ("must print a token", f"{OAUTH}token_process=echo hidden words"),
                                ("must print a token", OAUTH + """token_process=echo '{"error":"hidden"}'"""),
                                ("extensions must", OAUTH + """token_process=echo '{"access_token":"hidden","extensions":{"a":1}}'"""),
                                ("(without OIDC|token.endpoint.url)", f"{OAUTH}sasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=a\n"
                                                                      "sasl.oauthbearer.client.secret=hidden")):
            with self.subTest(settings):
                sender = self.send(settings)
                said = next(line for line in sender.stderr if "Ctrl-C" not in line)
                sender.kill()
                self.assertRegex(said, cause)
                self.assertNotIn("hidden", said)


if __name__ == "__main__":
    unittest.main()
