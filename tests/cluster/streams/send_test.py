#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""`lightcone outbox send` to a web server, a file and a mock of Kafka, all of this test's own."""
import base64
import collections
import hmac
import http.server
import json
import os
import ssl
import subprocess
import threading
import time
import unittest

from cluster import LIGHTCONE, wait
from kafka_mock import Kafka
from ports import free_ports
from topic_case import TopicCase, emit, put

SECRET = os.urandom(32)
TEXT = base64.b64encode(SECRET).decode()
TOO_LARGE = 10  # Kafka's error code
KEYS = [b"%c%d" % (first, number) for first in b"aiz" for number in range(10)]


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        self.server.posts.append((self.headers, body))
        self.server.paths.append(self.path)
        self.send_response(self.server.respond(body))
        self.send_header("location", "/elsewhere")
        if body == b"429":
            self.send_header("retry-after", "600")
        self.end_headers()

    def log_message(self, *_):
        pass


def signature(secret, headers, body):
    content = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
    return "v1," + base64.b64encode(hmac.digest(secret, content, "sha256")).decode()


def accepted(received):
    """What a receiver that compares positions takes of each key."""
    last, taken = {}, collections.defaultdict(list)
    for key, position, payload in received:
        if key not in last or last[key] < position:
            last[key] = position
            taken[key].append(int(payload))
    return list(taken.values())


class SendTest(TopicCase):
    def serve(self, respond=lambda body: 204, tls=None):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        server.socket.listen(128)
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.posts, server.paths, server.respond = [], [], respond
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}/hook?token=hidden"
        return server

    def send(self, *words):
        return self.command("outbox", "send", self.name, "mail", *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def saved(self, content):
        path = self.folder / os.urandom(4).hex()
        path.write_bytes(content)
        return path

    def hook(self, *words, secret=TEXT.encode()):
        return self.send("--webhook", self.url, "--secret-file", self.saved(secret), *words)

    def stop(self, sender):
        sender.terminate()
        out, err = sender.communicate(timeout=60)
        self.assertEqual(sender.returncode, 0, err)
        self.assertFalse(TEXT in err or "hidden" in err)
        return out, err

    def listed(self):
        return self.cli("outbox", "topics", "list", self.name).stdout

    def drained(self):
        wait(lambda: not self.show(), 120, "an empty topic")

    def test_requests_are_signed_however_the_secret_was_saved(self):
        server, other = self.serve(), os.urandom(24)
        for payload, kind, secret in (
                (b"", "octet-stream", f"whsec_{TEXT}".encode()), (b'{"a":1}', "json", f" {TEXT} \r\n\r\n".encode("utf-8-sig")),
                (os.urandom(256 << 10), "octet-stream", f"# old\r\n{TEXT}\r\nwhsec_{base64.b64encode(other).decode()}".encode("utf-16"))):
            self.commit(emit(b"a/\xff\r\n", payload, headers={"host": "x\r\ny: ü", "traceparent": "00-a=b", "none": ""}))
            waiting, = self.show()
            sender = self.hook(secret=secret)
            self.drained()
            self.assertEqual(self.stop(sender)[0], "1 delivered, 0 deferred, 0 refused\n")
            headers, body = server.posts.pop()
            self.assertEqual(headers["webhook-signature"].split()[0], signature(SECRET, headers, payload))
            self.assertLessEqual({
                "webhook-id": waiting.id, "lightcone-position": waiting.position, "lightcone-key": "a%2F%FF%0D%0A", "traceparent": "00-a=b",
                "lightcone-header-host": "x%0D%0Ay%3A%20%C3%BC", "lightcone-header-none": "", "content-type": "application/" + kind}.items(),
                dict(headers).items())
            self.assertTrue(body == payload)
        self.assertEqual(headers["webhook-signature"].split()[1], signature(other, headers, body))

    def test_statuses_decide(self):
        """A refusal counts once other messages succeed between its attempts."""
        self.alter(refusals_max=1)
        server = self.serve(int)
        sender = self.hook()
        # As the last of several failures, its Retry-After would suspend the sender.
        self.commit(emit(b"429", b"429"))
        next(line for line in sender.stderr if "HTTP 429" in line)
        self.commit(*(emit(code, code) for code in b"307 400 408 425 500".split()))

        def count(code):
            return [body for _, body in server.posts].count(code)
        wait(lambda: self.commit(emit(b"200", b"200")) and len(self.show(dead=True)) >= 2 and
             min(map(count, (b"408", b"425", b"500"))) >= 4, 120, "the dead letters")
        wait(lambda: self.payloads() == b"408425429500", 60, "the other messages")
        self.stop(sender)
        self.assertEqual([it.reason for it in self.show(dead=True)], ["HTTP 307: redirects are not followed", "HTTP 400"])
        self.assertEqual((count(b"429"), set(server.paths)), (1, {"/hook?token=hidden"}))

    def test_a_slow_request_keeps_its_effect(self):
        self.alter(visibility_ms=2000)
        server = self.serve(lambda body: time.sleep(4) or 200)
        self.commit(emit(b"a"))
        self.hook()
        self.drained()
        self.assertEqual(len(server.posts), 1)

    def test_a_receiver_that_is_down_is_probed_not_flooded(self):
        server = self.serve(lambda body: 503)
        self.commit(*(emit(b"%d" % number) for number in range(500)))
        sender = self.hook("--concurrency", 8)
        next(line for line in sender.stderr if "probing every 2 s" in line)
        self.assertLess(len(server.posts), 20)
        server.respond = lambda body: 200
        self.drained()
        self.assertIn("the receiver has recovered", self.stop(sender)[1])

    def test_a_runner_learns_the_position_and_the_problem(self):
        server = self.serve(lambda body: 503)
        self.commit(emit(b"later", not_before=(int(time.time()) + 3600) * 10**6 << 12))
        waiting = self.commit(*map(emit, KEYS)).timestamp
        sender = self.spawn("env", "LIGHTCONE_JOB_FD=1", LIGHTCONE, "--address", self.cluster.addresses, "outbox", "send", self.name, "mail",
                            "--webhook", self.url, "--secret-file", self.saved(TEXT.encode()), stdout=subprocess.PIPE)
        reports = []
        while len([it for it in reports if it[0] == "position"]) < 2 or not any("the receiver is down" in it[1] for it in reports):
            reports.append(sender.stdout.readline().split(" ", 1))
        self.assertLessEqual(max(int(text) for kind, text in reports if kind == "position"), waiting)
        server.respond = lambda body: 200
        self.assertIn("problem \n", sender.stdout)
        recovered = self.commit(put(b"a")).timestamp
        self.assertTrue(any(int(line.split()[1]) > recovered for line in sender.stdout if line.startswith("position")))

    def check_outage(self, status):
        server, delivered = self.serve(lambda body: status), []
        self.commit(*(emit(key, b"%s %d" % (key, number)) for number in range(2) for key in KEYS[::3]))
        sender = self.hook()
        wait(lambda: len(server.posts) > len(KEYS[::3]) + 1, 60, "retries")
        self.assertIn(f"HTTP {status}", self.stop(sender)[1])
        self.assertEqual(self.show(dead=True), [])
        server.respond = lambda body: delivered.append(body.split()) or 200
        sender = self.hook()
        self.drained()
        self.stop(sender)
        self.assertEqual(accepted((key, number, number) for key, number in delivered), [[0, 1]] * len(KEYS[::3]))

    # Regression: a receiver that refused everything got its messages dead-lettered, and later ones passed them.
    def test_an_outage_dead_letters_nothing(self):
        self.alter(refusals_max=1)
        for status in (404, 400):
            self.check_outage(status)

    # Regression: the last success before an outage got the only pending key's message dead-lettered.
    def test_an_outage_with_one_key_pending_dead_letters_nothing(self):
        self.alter(refusals_max=1, deliveries_max=1)
        for status in (400, 422, 308, 401, 403, 404, 410):
            server = self.serve(lambda body: 200 if body == b"0" else status)
            self.commit(emit(b"a", b"0"), emit(b"b", b"1"), emit(b"b", b"2"))
            sender = self.hook()
            wait(lambda: len(server.posts) >= 4, 60, "retries")
            self.assertEqual(self.show(dead=True), [], status)
            server.respond = lambda body: 200
            self.drained()
            self.stop(sender)
            self.assertEqual([body for _, body in server.posts[-2:]], [b"1", b"2"])

    def test_a_lone_rejection_counts_only_if_it_is_trusted(self):
        self.alter(refusals_max=1)
        server = self.serve(int)
        self.commit(emit(b"a", b"400"), emit(b"a", b"200"))
        sender = self.hook()
        wait(lambda: len(server.posts) >= 3, 60, "retries")
        self.assertEqual(self.payloads(), b"400200")
        self.assertIn("see --trust-rejections", self.stop(sender)[1])
        sender = self.hook("--trust-rejections")
        self.drained()
        self.assertIn("refused: HTTP 400 (counted", self.stop(sender)[1])
        self.assertEqual([it.reason for it in self.show(dead=True)], ["HTTP 400"])

    def test_only_a_bad_message_reaches_the_delivery_limit(self):
        self.alter(deliveries_max=1)
        self.check_outage(500)
        self.serve(int)
        self.hook()
        self.commit(emit(b"a", b"500"))
        wait(lambda: self.commit(emit(b"b", b"200")) and self.show(dead=True), 60, "a dead letter")
        self.assertRegex(self.show(dead=True)[0].reason, "delivery limit.*HTTP 500")

    # Regression: a few messages that drew 502 stalled all other keys for minutes.
    def test_bad_messages_do_not_stall_other_keys(self):
        self.serve(int)
        self.commit(*(emit(key, b"502") for key in KEYS))
        sender = self.hook()
        next(line for line in sender.stderr if "probing every 2 s" in line)
        self.commit(*(emit(key + b"+", b"200") for key in KEYS))
        wait(lambda: self.payloads() == b"502" * len(KEYS), 60, "the good messages")

    def test_a_sender_that_cannot_connect_says_why_and_leaves_the_topic_to_others(self):
        self.alter(deliveries_max=1)
        self.url = f"http://127.0.0.1:{free_ports(1)[0]}/hidden"
        self.commit(*map(emit, KEYS))
        sender = self.hook()
        self.assertIn("Connection refused", next(line for line in sender.stderr if "probing every 2 s" in line))
        self.send("--file", self.folder / "sent")
        self.drained()
        self.stop(sender)
        self.assertEqual(self.show(dead=True), [])
        self.assertEqual((self.folder / "sent").stat().st_mode & 0o777, 0o600)

    # Regression: a sender with all slots busy did not notice that its node had died, and lost its acknowledgments.
    def test_a_request_that_spans_a_failover_is_not_repeated(self):
        release = threading.Event()
        server = self.serve(lambda body: release.wait() and 200)
        self.addCleanup(release.set)
        self.commit(emit(b"a", b"1"), emit(b"a", b"2"))
        self.hook("--concurrency", 1, "--timeout", 300000)
        wait(lambda: server.posts)
        for node in self.cluster.nodes:
            node.kill()
            node.start()
            self.cluster.wait_until_whole()
        release.set()
        self.drained()
        self.assertEqual([body for _, body in server.posts], [b"1", b"2"])

    def certify(self, name):
        key, certificate = self.folder / f"{name}.key", self.folder / f"{name}.crt"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1",
                        "-keyout", key, "-out", certificate], check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        return tls, certificate

    # Regression: --ca-file added to the system's CAs instead of replacing them.
    def test_a_ca_file_replaces_the_system_trust_store(self):
        tls, certificate = self.certify("ca-certificates")
        subprocess.run(["openssl", "rehash", self.folder], check=True)
        isolated = ["unshare", "-rm", "sh", "-c", 'mount --bind "$0" /etc/ssl/certs && exec "$@"', certificate.parent]
        if subprocess.run([*isolated, "true"], check=False).returncode != 0:
            self.skipTest("needs a mount namespace")
        server = self.serve(tls=tls)
        self.commit(emit(b"a"))
        words = [*isolated, LIGHTCONE, "--address", self.cluster.addresses, "outbox", "send", self.name, "mail",
                 "--webhook", self.url, "--secret-file", self.saved(TEXT.encode())]
        sender = self.spawn(*words, "--ca-file", self.certify("private")[1], stderr=subprocess.PIPE)
        wait(lambda: server.posts or "parked: SSL" in self.listed())
        self.assertEqual(server.posts, [])
        self.assertIn("self-signed", self.stop(sender)[1])
        self.spawn(*words)
        self.drained()

    def test_certificates_are_checked(self):
        tls, certificate = self.certify("test")
        server = self.serve(tls=tls)
        self.commit(emit(b"a"))
        sender = self.hook()
        wait(lambda: "parked: SSL peer certificate" in self.listed())
        self.stop(sender)
        self.assertEqual(server.posts, [])
        self.hook("--ca-file", certificate)
        self.drained()

    def test_wrong_options_are_named_and_no_secret_is(self):
        self.serve()
        kafka = Kafka()
        self.addCleanup(kafka.close)
        hook, settings = ["--webhook", self.url, "--secret-file"], ["--kafka", kafka.target, "--kafka-config"]
        for text, *words in (
                ("one of",), ("used together", *hook[:2]), ("No such file", *hook, "hidden"), ("contains no secret", *hook, self.saved(b"\n")),
                ("line 2: a secret must be at least 16", *hook, self.saved(b"\r\nhidden")),
                ("on one line", *hook, self.saved(base64.encodebytes(bytes(90)))),
                ("absent: No such file", *hook, "x", "--ca-file", "absent"), ("PEM certificates", *hook, "x", "--ca-file", self.saved(b"hidden")),
                ("line 1: expected NAME: VALUE", *hook, "x", "--header-file", self.saved(b"Bearer hidden")),
                ("line 2: this header is reserved", *hook, "x", "--header-file", self.saved(b"a: b\nWebhook-Id: hidden")),
                ("requires --webhook", "--file", self.folder / "f", "--header-file", "x"),
                ("https://", "--webhook", "hidden", "--secret-file", "x"), ("not a regular file", "--file", self.folder),
                ("No such file", "--file", self.folder / "a/b"), ("/TOPIC", "--kafka", "orders"),
                ("line 1: librdkafka rejects", *settings, self.saved(b"acks=hidden")), ("acks", *settings, self.saved(b"acks = 1\r\n"))):
            sender = self.send(*words)
            error = sender.communicate(timeout=30)[1]
            self.assertTrue(text in error and "hidden" not in error and sender.returncode in (1, 2), error)
        self.assertIn("no such topic", self.cli("outbox", "send", self.name, "post", "--file", self.folder / "f", check=False).stderr)

    def send_while_killing(self, words, received, strike=lambda turn: None):
        senders = [self.send(*words) for _ in range(2)]
        for turn in range(6):
            before = len(received())
            self.commit(*(emit(key, b"%d" % (100 * turn + number)) for number in range(100) for key in KEYS))
            wait(lambda: len(received()) > before, 60)
            senders.pop(0).kill()
            senders.append(self.send(*words))
            strike(turn)
            if turn == 2:
                self.cluster.nodes[0].kill()
                self.cluster.nodes[0].start()
                self.cluster.wait_until_whole()
        self.drained()
        wait(lambda: accepted(received()) == [list(range(600))] * len(KEYS), 60, "all effects, in order")
        return senders

    def test_senders_share_a_file_while_they_die(self):
        path = self.saved(b'{"topic":"mail","key":"tor')

        def received():
            return [(it["key"], it["position"], it["payload"]) for it in map(json.loads, path.read_text().split("\n")[:-1])]
        senders = self.send_while_killing(["--file", path], received)
        path.write_text("a note")
        wait(lambda: self.listed().endswith(" 2  -\n"))
        self.commit(*(emit(b"%d" % number, b"\xff", headers={"to": "zoë"}) for number in range(2000)))
        self.drained()
        self.assertTrue(all(int(self.stop(sender)[0].split()[0]) > 0 for sender in senders))
        self.assertRegex(path.read_text()[:500], r'^a note\n{"topic":"mail",.*"headers":{"to":"zoë"},"payload_base64":"/w=="}\n')

    def test_a_sender_that_begins_in_an_outage_waits_for_the_cluster(self):
        path = self.saved(b"")
        self.commit(emit(b"a"))
        self.addCleanup(self.cluster.wait_until_whole)
        for node in self.cluster.nodes:
            node.pause()
        sender = self.command("outbox", "send", self.name, "mail", "--file", path, "--timeout", "500ms", stderr=subprocess.PIPE)
        said = sender.stderr.readline()
        for node in self.cluster.nodes:
            node.resume()
        self.assertIn(", retrying: ", said)
        wait(path.read_text)

    # Regression: each message of a batch that was too large counted as refused.
    def test_kafka_refuses_only_a_message_that_went_alone(self):
        kafka = Kafka()
        self.addCleanup(kafka.close)
        self.alter(refusals_max=1)
        self.commit(*map(emit, KEYS))
        kafka.fail_next(TOO_LARGE)
        self.send("--kafka", kafka.target, "--kafka-config", self.saved(b"max.in.flight=1"))
        self.drained()
        self.assertEqual(self.show(dead=True), [])
        wait(lambda: {key for key, _, _ in kafka.read()} == set(KEYS))
        for _ in range(2):
            kafka.fail_next(TOO_LARGE)
        self.commit(emit(b"a"))
        self.drained()
        self.assertIn("too large", self.show(dead=True)[0].reason)

    # Regression: messages for a partition without a leader filled all slots until they timed out.
    def test_a_kafka_partition_without_a_leader_stalls_no_other(self):
        kafka = Kafka()
        self.addCleanup(kafka.close)
        kafka.set_leader(0, -1)
        self.commit(*(emit(b"%d" % number) for number in range(200)))
        sender = self.send("--kafka", kafka.target, "--concurrency", 4, "--timeout", 600000)
        wait(lambda: len(self.show()) < 70, 60, "the messages of the other partitions")
        kafka.set_leader(0, 1)
        self.drained()
        self.assertIn("has no leader", self.stop(sender)[1])

    # Regression: the library's explanation of a failed login was dropped.
    def test_kafka_errors_show_their_cause(self):
        kafka = Kafka()
        self.addCleanup(kafka.close)
        settings = b"security.protocol=sasl_plaintext\nsasl.mechanism=SCRAM-SHA-256\nsasl.username=app\nsasl.password=hidden"
        sender = self.send("--kafka", kafka.target, "--kafka-config", self.saved(settings))
        said = next(line for line in sender.stderr if "Kafka: " in line)
        self.assertIn("SASL", said)
        self.assertNotIn("hidden", said)
        self.stop(sender)

    def test_kafka_has_every_effect_after_kills(self):
        kafka = Kafka()
        self.addCleanup(kafka.close)

        def strike(turn):
            kafka.bounce(turn % 3 + 1)
            kafka.fail_next((19, 7, 45)[turn % 3])  # too few replicas, a time-out, and a sequence number that ends the producer
        # The mock checks no sequence numbers outside transactions: it would take the batch behind one that it has
        # refused, and the producer would count both as written. One request at a time leaves no such batch.
        settings = self.saved(b"message.max.bytes=9000\nmax.in.flight=1")
        self.send_while_killing(["--kafka", kafka.target, "--kafka-config", settings], kafka.read, strike)
        self.alter(refusals_max=1)
        self.commit(emit(b"a", bytes(10000)))
        self.drained()
        self.assertIn("too large", self.show(dead=True)[0].reason)


if __name__ == "__main__":
    unittest.main()
