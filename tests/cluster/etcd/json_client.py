# SPDX-License-Identifier: Apache-2.0
"""A client of etcd's JSON API on one HTTP connection."""
import base64
import http.client
import json
import pathlib
import ssl
from typing import Any, Optional

from etcd_client import DEADLINE


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


class JsonClient:
    def __init__(self, address: str, certs: Optional[pathlib.Path] = None) -> None:
        """`certs` is a folder of secure.Pki."""
        self.headers: dict[str, str] = {}
        self.connection = http.client.HTTPConnection(address, timeout=DEADLINE)
        if certs is not None:
            context = ssl.create_default_context(cafile=certs / "ca.crt")
            context.check_hostname = False
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            for key in certs.glob("*.key"):
                context.load_cert_chain(key.with_suffix(".crt"), key)
            self.connection = http.client.HTTPSConnection(address, timeout=DEADLINE, context=context)

    def __enter__(self) -> "JsonClient":
        return self

    def __exit__(self, *exception: object) -> None:
        self.connection.close()

    def send(self, path: str, body: Any = "", verb: str = "POST") -> None:
        """A relative path is under /v3/. A dict is sent as JSON."""
        self.connection.request(verb, path if path[0] == "/" else f"/v3/{path}", json.dumps(body) if isinstance(body, dict) else body, self.headers)

    def open(self, path: str, body: Any) -> http.client.HTTPResponse:
        self.send(path, body)
        return self.connection.getresponse()

    def receive(self) -> tuple[int, Any]:
        """Returns the status, and JSON or text. A stream gives a list."""
        response = self.connection.getresponse()
        text = response.read().decode()
        if response.chunked and text[-1:] in ("", "\n"):
            return response.status, [json.loads(line) for line in text.splitlines()]
        return response.status, json.loads(text) if text.startswith("{") else text

    def ask(self, path: str, body: Any = "", verb: str = "POST") -> tuple[int, Any]:
        self.send(path, body, verb)
        return self.receive()

    def call(self, path: str, **fields: Any) -> Any:
        status, answer = self.ask(path, fields)
        assert status == 200, answer
        return answer


def next_chunk(response: http.client.HTTPResponse) -> Any:
    """Parses the next chunk that is not blank on its own, as some clients do."""
    while size := int(response.fp.readline(), 16):
        if (chunk := response.fp.read(size + 2)).strip():
            return json.loads(chunk)
    raise EOFError
