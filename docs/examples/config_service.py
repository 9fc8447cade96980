#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Serves the keys under config/ as JSON, from a local file that outlasts outages and restarts. See README.md.

usage: config_service.py ADDRESS[,ADDRESS...] KEYSPACE PORT FILE
"""
import http.server
import json
import os
import pathlib
import sys
import threading
import time

from lightcone import Database, LightconeError, time_of

from client import open_keyspace

PREFIX = b"config/"


def save(path: pathlib.Path, text: str) -> None:
    """Replaces the file atomically, so that a crash leaves a complete copy."""
    with open(f"{path}.new", "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file)
    os.replace(file.name, path)


def follow(db: Database, path: pathlib.Path) -> None:
    """Keeps the file current until an error occurs."""
    with db.mirror(PREFIX, timeout=10) as mirror:
        while True:
            timestamp = mirror.timestamp  # Read first: the snapshot is at least this recent.
            settings = {key.removeprefix(PREFIX).decode(errors="backslashreplace"): value.decode(errors="backslashreplace")
                        for key, value in mirror.snapshot().items()}
            as_of = time_of(timestamp)
            save(path, json.dumps({"as_of": as_of and as_of.isoformat(), "settings": settings}) + "\n")
            mirror.wait_for(timestamp + 1)


def serve(db: Database, port: int, path: pathlib.Path) -> None:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if not path.exists():
                return self.send_error(503, "The configuration has not been loaded yet")
            body = path.read_bytes()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever, daemon=True).start()
    while True:
        try:
            follow(db, path)
        except (LightconeError, OSError) as error:
            print(f"cannot refresh {path}: {error}", file=sys.stderr)
            time.sleep(1)


if __name__ == "__main__":
    match sys.argv[1:]:
        case [addresses, keyspace, port, file] if port.isdecimal():
            serve(open_keyspace(addresses, keyspace), int(port), pathlib.Path(file))
        case _:
            sys.exit(__doc__)
