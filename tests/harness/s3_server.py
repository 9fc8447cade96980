# SPDX-License-Identifier: Apache-2.0
"""An S3 server on loopback (rclone), behind a proxy that injects faults."""
import contextlib
import http.client
import http.server
import os
import pathlib
import subprocess
import threading
from collections.abc import Callable, Iterator
from typing import Any

from cluster import wait
from ports import free_ports

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "lightcone/rclone"


class Proxy(http.server.ThreadingHTTPServer):
    request_queue_size = 128
    upstream = 0
    # Gets "METHOD PATH". Returns an HTTP status, "drop" or "cut" for the response, or None.
    fault: Callable[[str], Any] = staticmethod(lambda request: None)


class Handler(http.server.BaseHTTPRequestHandler):
    server: Proxy

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        fault = self.server.fault(f"{self.command} {self.path}")
        if isinstance(fault, int):
            return self.send_error(fault)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.upstream, timeout=60)) as connection:
            connection.request(self.command, self.path, body, dict(self.headers))
            response = connection.getresponse()
            body = response.read()
        if fault != "drop":
            self.send_response(response.status)
            self.send_header("content-length", str(len(body)))
            if "content-range" in response.headers:
                self.send_header("content-range", response.headers["content-range"])
            self.end_headers()
            self.wfile.write(body[:len(body) // 2] if fault == "cut" else body)

    do_GET = do_POST = do_PUT = do_DELETE = forward

    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextlib.contextmanager
def serve(root: pathlib.Path, key: str, secret: str) -> Iterator[Proxy]:
    """Serves the folders of `root` as buckets. Debian 12's rclone is too old for that, so the first call installs conda-forge's."""
    if not (CACHE / "bin/rclone").exists():
        subprocess.run(["micromamba", "create", "-qy", "-p", CACHE, "--override-channels", "-c", "conda-forge", "rclone=1.73.3"], check=True)
    front, back = free_ports(2)
    log = root.with_suffix(".log")
    words = f"serve s3 --config /dev/null --dir-cache-time 1h --addr 127.0.0.1:{back} --auth-key {key},{secret}".split()
    with Proxy(("127.0.0.1", front), Handler) as proxy, subprocess.Popen([CACHE / "bin/rclone", *words, "--log-file", log, root]) as server:
        proxy.upstream = back
        threading.Thread(target=proxy.serve_forever, args=(0.05,)).start()
        try:
            wait(lambda: log.exists() and f"127.0.0.1:{back}" in log.read_text(), what="rclone listening")
            yield proxy
        finally:
            server.kill()
            proxy.shutdown()
