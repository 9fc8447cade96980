# SPDX-License-Identifier: Apache-2.0
"""A running `lightcone console`, and plain requests to it."""
import http.client
import subprocess
import urllib.parse

from cluster import LIGHTCONE


class Console:
    def __init__(self, address: str, *words: str, environment: dict[str, str] | None = None) -> None:
        self.process = subprocess.Popen([LIGHTCONE, "console", "--address", address, *words], env=environment or {},
                                        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout
        with self.process.stdout as out:
            self.url = out.readline().strip()
        parts = urllib.parse.urlsplit(self.url)
        assert parts.port, f"the console has printed {self.url!r}"
        self.port, self.root = parts.port, parts.path

    def __enter__(self) -> "Console":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> int:
        self.process.terminate()
        try:
            return self.process.wait(60)
        finally:
            self.process.kill()

    def ask(self, path: str, method: str = "GET", host: str | None = "127.0.0.1") -> tuple[int, http.client.HTTPMessage, str]:
        """A path that does not begin with a slash lies behind the secret. Returns status, headers and body."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        try:
            connection.putrequest(method, path if path.startswith("/") else self.root + path, skip_host=True)
            if host is not None:
                connection.putheader("Host", host)
            connection.endheaders()
            response = connection.getresponse()
            return response.status, response.headers, response.read().decode()
        finally:
            connection.close()
