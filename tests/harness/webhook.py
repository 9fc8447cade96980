# SPDX-License-Identifier: Apache-2.0
"""A webhook receiver on loopback that keeps the body of each request that it accepts."""
import base64
import http.server
import json
import os
import threading
from typing import Any

SECRET = base64.b64encode(os.urandom(32)).decode()


class Receiver(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.status = 204
        self.authorization: str | None = None  # if set, other requests get 401
        self.refused: bytes | None = None  # a body that contains this gets 400
        self.posts: list[tuple[str, bytes]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *exception: object) -> None:
        self.shutdown()
        self.server_close()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Senders are killed in the middle of requests."""

    def bodies(self, path: str) -> list[bytes]:
        return [body for to, body in self.posts.copy() if to == path]

    def events(self, path: str) -> list[dict[str, Any]]:
        """Returns what a change feed has sent."""
        return [event for body in self.bodies(path) for event in json.loads(body)]


class Handler(http.server.BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        size, status = int(self.headers["content-length"]), self.server.status
        body = self.rfile.read(size)
        if self.server.authorization not in (None, self.headers["authorization"]):
            status = 401
        elif self.server.refused is not None and self.server.refused in body:
            status = 400
        if status == 204 and len(body) == size:
            self.server.posts.append((self.path, body))
        self.send_response(status)
        self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:
        pass
