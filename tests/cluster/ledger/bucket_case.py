# SPDX-License-Identifier: Apache-2.0
"""A ledger in S3, and the cases with two writers that every service must pass."""
import contextlib
import http.client
import http.server
import itertools
import json
import pathlib
import ssl
import subprocess
import threading
from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

from cluster import wait
from ledger_case import SECRET_KEY, SECRET_VALUE, LedgerCase


class Proxy(http.server.ThreadingHTTPServer):
    """Forwards one writer's requests, and can delay those that change the bucket."""
    request_queue_size = 128

    def __init__(self, settings: dict[str, str]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.settings, self.numbers = settings, itertools.count()
        self.before: Callable[[int, str], Any] = lambda number, path: None
        self.held: list[threading.Event] = []  # each is set once the service has responded
        self.is_open = threading.Event()

    def hold_from(self, matches: Callable[[int, str], bool]) -> None:
        self.before = lambda number, path: not self.is_open.is_set() and (bool(self.held) or matches(number, path))

    def deliver(self) -> None:
        self.is_open.set()
        assert all(done.wait(60) for done in self.held)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A killed writer reads no response."""


class Handler(http.server.BaseHTTPRequestHandler):
    server: Proxy
    disable_nagle_algorithm = True

    def forward(self) -> None:
        body, done, settings = self.rfile.read(int(self.headers.get("content-length", 0))), threading.Event(), self.server.settings
        if self.command != "GET" and self.server.before(next(self.server.numbers), self.path):
            self.server.held.append(done)
            self.server.is_open.wait()
        address = urlsplit(settings["AWS_ENDPOINT_URL"]).netloc
        connection = (http.client.HTTPSConnection(address, context=ssl.create_default_context(cafile=settings["AWS_CA_BUNDLE"]))
                      if "AWS_CA_BUNDLE" in settings else http.client.HTTPConnection(address))
        with contextlib.closing(connection):
            connection.request(self.command, self.path, body, {name: value for name, value in self.headers.items() if name.lower() != "expect"})
            response = connection.getresponse()
            body = response.read()
        done.set()
        self.send_response(response.status)
        for name, value in response.headers.items():
            if name.lower() in ("etag", "content-range"):
                self.send_header(name, value)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_DELETE = forward

    def log_message(self, format: str, *args: Any) -> None:
        pass


class BucketCase(LedgerCase):
    url = "s3://bucket/a+b/book"

    def contents(self) -> bytes:
        """Returns all data in the bucket."""
        raise NotImplementedError

    def checkpoint(self) -> bytes:
        raise NotImplementedError

    def use(self, settings: dict[str, str]) -> None:
        self.settings = settings
        self.config = self.configure("direct", settings)
        self.follow, self.verify, self.erase = ((*(self.url if word == self.book else word for word in words), *self.config)
                                                for words in (self.follow, self.verify, self.erase))

    def configure(self, name: str, settings: dict[str, str]) -> tuple[str, pathlib.Path]:
        (self.folder / name).write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        return "--s3-config", self.folder / name

    def start(self, *words: object) -> subprocess.Popen[str]:
        process = self.enterContext(subprocess.Popen(self.command(*words), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return process

    def proxied(self, words: tuple[object, ...]) -> tuple[Proxy, tuple[object, ...]]:
        proxy = self.enterContext(Proxy(self.settings))
        threading.Thread(target=proxy.serve_forever, args=(0.02,)).start()
        self.addCleanup(proxy.shutdown)
        self.addCleanup(proxy.is_open.set)
        settings = {**self.settings, "AWS_ENDPOINT_URL": f"http://127.0.0.1:{proxy.server_port}"}
        return proxy, (*words[:-2], *self.configure(str(proxy.server_port), settings))

    def freeze(self, words: tuple[object, ...], matches: Callable[[int, str], bool]) -> tuple[Proxy, subprocess.Popen[str]]:
        """Runs a command until it ends, or until the matching request is in flight."""
        proxy, words = self.proxied(words)
        proxy.hold_from(matches)
        process = self.start(*words)
        wait(lambda: proxy.held or process.poll() is not None, 60)
        self.assertTrue(proxy.held or process.returncode == 0)
        return proxy, process

    def audit(self) -> Any:
        """Checks the ledger against the keyspace, and against the checkpoint of the last audit."""
        seen = self.folder / "seen"
        report = json.loads(self.ledger(*self.verify, "--live", self.keyspace, "--format", "json", *(("--since", seen) if seen.exists() else ())))
        self.assertEqual((report["gaps"], report["unfinished"]), ([], 0))
        seen.write_bytes(self.checkpoint())
        return report

    def check_erased(self) -> None:
        contents = self.contents()
        self.assertIn(b'"kind":"seal"', contents)
        self.assertFalse(SECRET_KEY.encode() in contents or SECRET_VALUE.encode() in contents)

    def check_waking_at_every_request(self) -> None:
        """A successor seals the same tiles and erases a key. Only then do the frozen follower's requests arrive."""
        self.ledger(*self.follow)
        for step in itertools.count():
            self.write({SECRET_KEY: SECRET_VALUE})
            self.add_rows(260)
            proxy, frozen = self.freeze(self.follow, lambda number, path: number == step)
            self.write({SECRET_KEY: None})
            self.ledger(*self.follow)
            self.ledger(*self.erase)
            self.audit()
            proxy.deliver()
            errors = frozen.communicate(timeout=90)[1]
            self.assertTrue(frozen.returncode == 0 or "has taken over" in errors, errors)
            self.audit()
            self.check_erased()
            if not proxy.held:
                self.assertGreater(step, 10)
                return

    def check_a_late_record_file(self) -> None:
        """The late file would start in the middle of the successor's, and holds a row that was deleted since."""
        self.add_a_file_of_rows()
        self.write({SECRET_KEY: SECRET_VALUE})
        proxy, frozen = self.freeze(self.follow, lambda number, path: path.endswith("03.jsonl"))
        self.write({key: None for _, key, _ in self.changes})
        self.add_rows(10)
        self.ledger(*self.follow)
        proxy.deliver()
        self.assertIn("has taken over", frozen.communicate(timeout=90)[1])
        self.assertEqual(self.audit()["records"], 12)
        self.check_erased()

    def check_a_race(self) -> None:
        self.ledger(*self.follow)
        for _ in range(4):
            self.add_rows(300)
            racers = [self.start(*self.follow) for _ in range(3)]
            for racer in racers:
                errors = racer.communicate(timeout=90)[1]
                self.assertTrue(racer.returncode == 0 or "another `ledger follow`" in errors, errors)
            self.ledger(*self.follow)
            self.audit()
