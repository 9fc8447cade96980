#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shows from the ticket shop's ledger that no seat was sold twice, and who sold each. Needs no cluster. See README.md.

usage: ticket_audit.py LEDGER PUBLIC_KEY [EARLIER_CHECKPOINT]

Audit your own copy of the ledger, so that nobody can change it after it is verified.
"""
import base64
import itertools
import json
import pathlib
import subprocess
import sys
from collections.abc import Iterable, Iterator
from typing import Any


def verified_records(ledger: pathlib.Path, public_key: str, earlier: str | None = None) -> Iterator[Any]:
    """Yields only the records that the checkpoint covers: anyone could have appended more."""
    since = ["--since", earlier] if earlier else []
    if subprocess.run(["lightcone", "ledger", "verify", ledger, "--public-key", public_key, *since], stdout=subprocess.DEVNULL).returncode != 0:
        sys.exit("FAILED: the ledger does not verify")
    index, end = 0, int((ledger / "checkpoint").read_bytes().split(b"\n")[1])
    while index < end:
        with open(ledger / f"records/{index:020}.jsonl", "rb") as file:
            for line in itertools.islice(file, end - index):
                index += 1
                yield json.loads(line)


def field(record: Any, name: str) -> bytes:
    return record[name].encode() if name in record else base64.b64decode(record.get(f"{name}_base64", ""))


def quote(text: bytes) -> str:
    """Escapes control characters, so that no name can forge a line of the report."""
    return repr(text.decode(errors="backslashreplace"))


def audit(records: Iterable[Any]) -> Iterator[str]:
    """Prints each sale, and yields the problems. The shop has no refunds, so a sold seat must never change."""
    sold: dict[bytes, bytes] = {}
    sealed = None
    for record in (it for it in records if it):  # An erased record is null.
        kind, time, key, value = record["kind"], record["timestamp_text"], field(record, "key"), field(record, "value")
        if kind == "seal":
            sealed = time
        elif kind == "start" and sealed:
            yield f"the ledger has a gap from {sealed} to {time}"
        elif kind == "erase":
            yield f"erased records may hide a sale; the stated reason is {record['reason']!r}"
        elif kind == "row" and not sealed and key.startswith((b"seat/", b"order/")):
            yield f"{quote(key)} is older than the ledger"
        if not key.startswith(b"seat/") or (kind == "row" and sold.get(key) == value):
            continue
        writers = ", ".join(f"user {it['user']!r} (note {it['note']!r})" for it in record.get("writers", ()))
        if value.startswith(b"sold "):
            print(f"{time} {quote(key)} {quote(value)} by {writers or 'an unknown writer'}")
            if key in sold:
                yield f"{quote(key)} was sold twice: {quote(sold[key])}, then {quote(value)}"
            if not writers:
                yield f"the seller of {quote(key)} was not recorded"
            sold[key] = value
        elif key in sold:
            yield f"the sale of {quote(key)} was undone by {writers or 'an unknown writer'}"
    print(f"Seats sold up to {sealed}: {len(sold)}")


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    if problems := list(audit(verified_records(pathlib.Path(sys.argv[1]), *sys.argv[2:]))):
        sys.exit("\n".join(f"FAILED: {problem}" for problem in problems))
    print("No seat was sold twice.")
