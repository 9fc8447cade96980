#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The ticket shop's external systems: a webhook receiver, and a mock of the mail service that it calls. See README.md.

usage: ticket_mail.py receiver PORT DATABASE SECRET_FILE MAIL_URL
       ticket_mail.py service PORT DATABASE
"""
import base64
import contextlib
import functools
import hmac
import http.client
import http.server
import pathlib
import sqlite3
import sys
import time
import urllib.request
from email.message import Message
from typing import Callable


def is_signed(secret: bytes, headers: Message, body: bytes) -> bool:
    content = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
    wanted = b"v1," + base64.b64encode(hmac.digest(secret, content, "sha256"))
    signed = any(hmac.compare_digest(wanted, given) for given in headers.get("webhook-signature", "").encode().split())
    return signed and abs(time.time() - int(headers["webhook-timestamp"])) < 300


def receive(secret: bytes, mail_url: str, store: sqlite3.Connection, headers: Message, body: bytes) -> int:
    if not is_signed(secret, headers, body):
        return 401
    # Deduplicate at another service: pass the message ID as the idempotency key.
    try:
        urllib.request.urlopen(urllib.request.Request(mail_url, body, {"idempotency-key": headers["webhook-id"]}), timeout=2).close()
    except (OSError, http.client.HTTPException):
        return 503
    # Deduplicate locally: advance the position in the same transaction as the write.
    effect = {"key": headers["lightcone-key"], "position": headers["lightcone-position"]}
    with store:
        store.execute("INSERT INTO seen VALUES (:key, '') ON CONFLICT DO NOTHING", effect)
        if store.execute("UPDATE seen SET position = :position WHERE key = :key AND position < :position", effect).rowcount:
            store.execute("INSERT INTO sales VALUES (?)", [body])
    return 204


def accept_mail(store: sqlite3.Connection, headers: Message, body: bytes) -> int:
    with store:
        store.execute("INSERT INTO mails VALUES (?, ?, 1) ON CONFLICT DO UPDATE SET asked = asked + 1", [headers["idempotency-key"], body])
    return 204


def serve(port: str, database: str, tables: list[str], handle: Callable[[sqlite3.Connection, Message, bytes], int]) -> None:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            size = int(self.headers["content-length"])
            body = self.rfile.read(size)
            if len(body) < size:  # the sender has died
                return
            with contextlib.closing(sqlite3.connect(database)) as store:
                self.send_response(handle(store, self.headers, body))
            self.end_headers()

    with contextlib.closing(sqlite3.connect(database)) as store, http.server.ThreadingHTTPServer(("127.0.0.1", int(port)), Handler) as server:
        store.execute("PRAGMA journal_mode = WAL")
        for table in tables:
            store.execute("CREATE TABLE IF NOT EXISTS " + table)
        server.socket.listen(128)
        server.serve_forever()


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["receiver", port, database, secret_file, mail_url]:
            secret = base64.b64decode(pathlib.Path(secret_file).read_text("utf-8-sig").strip().removeprefix("whsec_"))
            serve(port, database, ["seen (key PRIMARY KEY, position)", "sales (body)"], functools.partial(receive, secret, mail_url))
        case ["service", port, database]:
            serve(port, database, ["mails (id PRIMARY KEY, body, asked)"], accept_mail)
        case _:
            sys.exit(__doc__)
