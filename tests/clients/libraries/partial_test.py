# SPDX-License-Identifier: Apache-2.0
"""Partial reads in Python and JavaScript, and partial scans that lose their stream."""
import asyncio
import itertools
import json
from collections.abc import Callable, Iterable
from typing import Any

import lightcone
from cluster import cli
from grpc_relay import Forward, Relay
from library_case import NODE, node_project, run
from outage_case import OutageCase


def show(items: Iterable[lightcone.Row | lightcone.Missing | None]) -> str:
    return b"".join(b"[%s,%s)" % (it.start, it.end) if isinstance(it, lightcone.Missing) else it.value if it else b"-" for it in items).decode()


class PartialTest(OutageCase):
    def url(self, address: str = "") -> str:
        return f"lightcone://{address or self.gateway.rpc}/{self.name}"

    def javascript(self, address: str, job: str) -> Any:
        return json.loads(run(NODE, "partial.mjs", self.url(address), job, cwd=node_project()))

    def check_resuming(self, scan: Callable[[str], Any], expected: Any) -> None:
        """The stream breaks before and after the missing range. The shard is back by then, but the snapshot does not cover it."""
        relay = Relay(self.gateway.rpc)
        self.addCleanup(relay.close)

        def breaks(forward: Forward, context: Any) -> bytes:
            self.thaw()
            return relay.fails(forward, context)

        relay.rules["MapGet"] = itertools.repeat(relay.hides_nodes)
        relay.rules["Scan"] = iter([relay.passes, breaks, relay.passes, relay.passes, breaks])
        self.victim.pause()
        self.assertEqual((scan(relay.address), relay.harms), (expected, 2))

    def test_python(self) -> None:
        self.victim.pause()
        with lightcone.connect(self.url()) as db:
            self.assertEqual(show(db.get_partial(["i", "a", "d"], shard_timeout=1)), "[i,i\0)a-")
            self.assertEqual(show(db.scan_partial("i", shard_timeout=1)), "[i,j)")
            self.assertEqual(show(db.scan_partial(reverse=True, after="q", limit=2, timeout=3)), "p[h,p)c")
            self.assertEqual(db.get_partial([]), [])
            self.assertRaisesRegex(TypeError, "isinstance", bool, db.get_partial(["i"], shard_timeout=0.1)[0])
            self.assertRaises(lightcone.InvalidArgument, db.get_partial, ["a"], shard_timeout=0)
            self.assertFalse(db.transact(lambda txn: hasattr(txn, "get_partial") or hasattr(txn, "scan_partial")))

        async def concurrently() -> str:
            async with lightcone.aio.connect(self.url()) as db:
                return show([*await db.get_partial(["a"]), *[it async for it in db.scan_partial(start="j", shard_timeout=1)]])

        def scan(address: str) -> str:
            with lightcone.connect(self.url(address)) as db:
                return show(db.scan_partial(shard_timeout=1))

        self.assertEqual(asyncio.run(concurrently()), "a[j,p)pqr")
        self.check_resuming(scan, "abc[h,p)pqr")

    def test_javascript(self) -> None:
        node_project()
        self.victim.pause()
        self.assertEqual(self.javascript("", "get"), ["[i,i\0)a-", "DEADLINE_EXCEEDED", "[i,j)"])
        self.check_resuming(lambda address: self.javascript(address, "scan"), "abc[h,p)pqr")

    def test_liblightcone(self) -> None:
        def scan(address: str) -> tuple[list[str], int]:
            done = cli("kv", "scan", self.name, "--partial", "--keys-only", address=address, check=False)
            return done.stdout.split(), done.stderr.count("missing:")

        self.check_resuming(scan, (list("abcpqr"), 1))
