# SPDX-License-Identifier: Apache-2.0
"""An S3 bucket in memory, on loopback. It checks signatures, and a test can delay or refuse any request."""
import base64
import contextlib
import dataclasses
import hashlib
import hmac
import http.server
import pathlib
import re
import ssl
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import parse_qsl, quote, unquote
from xml.etree import ElementTree
from xml.sax.saxutils import escape

NAME = "bucket"


@dataclasses.dataclass
class Request:
    method: str
    key: str  # empty for a listing, and for a batch of deletions
    access_key: str
    host: str
    conditional: bool
    encryption: tuple[str | None, str | None]  # its kind and key
    session_token: str | None


class Refusal(Exception):
    def __init__(self, status: int, code: str, region: str = "") -> None:
        self.status, self.body = status, f"<Error><Code>{code}</Code><Region>{region}</Region></Error>".encode()


class Bucket(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, bytes] = {}
        self.modified: dict[str, float] = {}
        self.protected: set[str] = set()  # from deletion
        self.ignored: set[str] = set()  # conditional headers, in lowercase
        self.rejects_conditions = False  # as Backblaze B2 does
        self.matches_unquoted = False  # If-Match, as Ceph does
        self.sends_version_ids = False
        self.versioning: str | None = ""  # its status; None refuses the request for it
        self.versioning_refusal = 403, "AccessDenied"
        self.region = "us-east-1"
        self.mutex = threading.Lock()
        # Runs on the request's own thread, after its signature was checked. It may block, or raise a Refusal.
        self.before: Callable[[Request], Any] = lambda request: None
        self.after: Callable[[Request, bytes], Any] = lambda request, body: None  # may raise a Refusal, although the request took effect

    def settings(self, access_key: str = "user") -> dict[str, str]:
        return dict(AWS_ENDPOINT_URL=f"http://127.0.0.1:{self.server_port}", AWS_ACCESS_KEY_ID=access_key,
                    AWS_SECRET_ACCESS_KEY=f"{access_key}/+secret")

    def keys(self, suffix: str) -> list[str]:
        with self.mutex:
            return sorted(key for key in self.objects if key.endswith(suffix))

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Clients hang up on the transfers that they cancel."""


Response = tuple[int, bytes, dict[str, str]]


def etag(data: bytes) -> str:
    return f'"{hashlib.md5(data).hexdigest()}"'


class Handler(http.server.BaseHTTPRequestHandler):
    server: Bucket
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def authenticate(self, path: str, query: dict[str, str], body: bytes) -> str:
        header = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=(\w+)/(\S+), ?SignedHeaders=(\S+), ?Signature=(\w+)", self.headers["authorization"])
        if not header:
            raise Refusal(400, "InvalidArgument")
        access_key, scope, names, signature = header.groups()
        if scope.split("/")[1] != self.server.region:
            raise Refusal(400, "AuthorizationHeaderMalformed", self.server.region)
        required = {"host", *(name.lower() for name in self.headers if name.lower().startswith("x-amz-"))}
        lines = [self.command, quote(path), "&".join(f"{name}={quote(query[name], safe='')}" for name in sorted(query))]
        lines += [f"{name}:{self.headers[name]}" for name in sorted({*names.split(";"), *required})] + ["", names, hashlib.sha256(body).hexdigest()]
        text = "\n".join(("AWS4-HMAC-SHA256", self.headers["x-amz-date"], scope, hashlib.sha256("\n".join(lines).encode()).hexdigest()))
        key = f"AWS4{access_key}/+secret".encode()
        for part in *scope.split("/"), text:
            key = hmac.digest(key, part.encode(), "sha256")
        if key.hex() != signature:
            raise Refusal(403, "SignatureDoesNotMatch")
        return access_key

    def list_page(self, query: dict[str, str]) -> Response:
        prefix, size = query["prefix"], int(query["max-keys"])
        after = base64.b64decode(query.get("continuation-token", ""))[3:].decode()
        entries = {prefix + re.sub("/.*", "/", key[len(prefix):]) for key in self.server.objects if key.startswith(prefix)}
        rest = sorted(entry for entry in entries if entry > after)
        xml = "".join(("<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>" if entry.endswith("/") else "<Contents><Key>%s</Key></Contents>")
                      % escape(entry) for entry in rest[:size])
        if len(rest) > size:  # the token starts with "+/+/", since those of AWS have both characters
            xml += "<NextContinuationToken>%s</NextContinuationToken>" % base64.b64encode(b"\xfb\xff\xbf" + rest[size - 1].encode()).decode()
        return 200, f"<ListBucketResult><IsTruncated>{str(len(rest) > size).lower()}</IsTruncated>{xml}</ListBucketResult>".encode(), {}

    def delete_batch(self, body: bytes) -> Response:
        keys = {element.text or "" for element in ElementTree.fromstring(body).findall("Object/Key")}
        if len(keys) > 1000 or self.headers["content-md5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            raise Refusal(400, "InvalidRequest")
        for key in keys - self.server.protected:
            self.server.objects.pop(key, None)
        errors = "".join(f"<Error><Key>{escape(key)}</Key><Code>AccessDenied</Code></Error>" for key in keys & self.server.protected)
        return 200, f'<DeleteResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{errors}</DeleteResult>'.encode(), {}

    def access(self, request: Request, body: bytes) -> Response:
        objects, key = self.server.objects, request.key
        if request.method == "DELETE":
            if key in self.server.protected:
                raise Refusal(403, "AccessDenied")
            objects.pop(key, None)
            return 204, b"", {}
        if request.method == "PUT":
            version = self.headers["if-match"] if "if-match" not in self.server.ignored else None
            if self.server.rejects_conditions and (version or request.conditional):
                raise Refusal(501, "NotImplemented")
            if version and self.server.matches_unquoted:
                version = f'"{version}"'
            if version and key not in objects:
                raise Refusal(404, "NoSuchKey")
            is_taken = request.conditional and key in objects and "if-none-match" not in self.server.ignored
            if is_taken or version and version != etag(objects[key]):
                raise Refusal(412, "PreconditionFailed")
            objects[key], self.server.modified[key] = body, time.time()
            self.server.after(request, body)
            return 200, b"", {"etag": etag(body), **({"x-amz-version-id": "1"} if self.server.sends_version_ids else {})}
        if key not in objects:
            raise Refusal(404, "NoSuchKey")
        headers = {"etag": etag(objects[key]), "last-modified": self.date_time_string(int(self.server.modified.get(key, time.time())))}
        if "range" not in self.headers:
            return 200, objects[key], headers
        first, last = map(int, self.headers["range"].removeprefix("bytes=").split("-"))
        if first >= len(objects[key]):
            raise Refusal(416, "InvalidRange")
        part = objects[key][first:last + 1]
        return 206, part, {**headers, "content-range": f"bytes {first}-{first + len(part) - 1}/{len(objects[key])}"}

    def respond(self) -> Response:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        path, _, fields = self.path.partition("?")
        path, query, host = unquote(path), dict(parse_qsl(fields, keep_blank_values=True)), self.headers["host"]
        access_key = self.authenticate(path, query, body)
        bucket, _, key = (NAME + path if host.startswith(f"{NAME}.") else path[1:]).partition("/")
        if bucket != NAME:
            raise Refusal(404, "NoSuchBucket")
        request = Request(self.command, key, access_key, host, self.headers["if-none-match"] == "*",
                          (self.headers["x-amz-server-side-encryption"], self.headers["x-amz-server-side-encryption-aws-kms-key-id"]),
                          self.headers["x-amz-security-token"])
        self.server.before(request)
        with self.server.mutex:
            if self.command == "POST" and query == {"delete": ""}:
                return self.delete_batch(body)
            if query == {"versioning": ""}:
                if self.server.versioning is None:
                    raise Refusal(*self.server.versioning_refusal)
                status = self.server.versioning and f"<Status>{self.server.versioning}</Status>"
                return 200, f"<VersioningConfiguration>{status}</VersioningConfiguration>".encode(), {}
            return self.access(request, body) if key else self.list_page(query)

    def serve(self) -> None:
        try:
            status, body, headers = self.respond()
        except Refusal as refusal:
            status, body, headers = refusal.status, refusal.body, {}
        self.send_response(status)
        for name, value in {**headers, "content-length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_DELETE = serve

    def log_message(self, format: str, *args: Any) -> None:
        pass


def make_certificate(folder: pathlib.Path) -> tuple[pathlib.Path, pathlib.Path]:
    """Returns a self-signed certificate for both styles of addressing, and its key. libcurl resolves *.localhost to loopback without DNS."""
    certificate, key = folder / "public.crt", folder / "private.key"
    subprocess.run([*"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=s3 -addext".split(),
                    f"subjectAltName=IP:127.0.0.1,DNS:localhost,DNS:{NAME}.localhost", "-keyout", key, "-out", certificate],
                   check=True, capture_output=True)
    return certificate, key


@contextlib.contextmanager
def serve(tls: tuple[pathlib.Path, pathlib.Path] | None = None) -> Iterator[Bucket]:
    with Bucket() as bucket:
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            bucket.socket = context.wrap_socket(bucket.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=bucket.serve_forever, args=(0.05,)).start()
        try:
            yield bucket
        finally:
            bucket.shutdown()
