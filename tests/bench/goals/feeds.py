# SPDX-License-Identifier: Apache-2.0
"""Feeds of a collection to each kind of sink: the scan of its documents, and a backlog of as many changes."""
import argparse
import contextlib
import functools
import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence

from goals import baseline, documents, growth
from goals.commands import TIMEOUT_S, expect, write
from goals.growth import Site
from goals.ratio import Ratio
from measure import Result

from kafka_mock import Kafka  # in the harness, which `peers` has put on the path
from webhook import SECRET, Receiver

# The options of `feed send`, and a function that returns the JSON of the events that have arrived since its last call.
Sink = tuple[list[object], Callable[[], list[bytes]]]


@contextlib.contextmanager
def to_file(site: Site) -> Iterator[Sink]:
    path = site.folder / f"{growth.new_name()}.jsonl"
    path.touch()
    with path.open("rb") as file:
        def read() -> list[bytes]:
            lines = file.readlines()
            if lines and not lines[-1].endswith(b"\n"):
                file.seek(-len(lines.pop()), os.SEEK_CUR)
            return lines
        yield ["--file", path], read


@contextlib.contextmanager
def to_webhook(site: Site) -> Iterator[Sink]:
    (site.folder / "secret").write_text(SECRET)
    with Receiver() as receiver:
        yield ["--webhook", receiver.url, "--secret-file", site.folder / "secret"], lambda: [receiver.posts.pop(0)[1] for _ in receiver.posts.copy()]


@contextlib.contextmanager
def to_kafka(_: Site) -> Iterator[Sink]:
    with contextlib.closing(Kafka()) as kafka:
        def read() -> list[bytes]:
            values = [value for _, _, value in kafka.read()]
            kafka.received.clear()
            return values
        yield ["--kafka", kafka.target], read


SINKS = {"file": to_file, "webhook": to_webhook, "kafka": to_kafka}


def send(site: Site, words: list[object], read: Callable[[], list[bytes]], texts: list[bytes]) -> None:
    """Runs a feed until it has delivered as many documents as the site has."""
    command = list(map(str, [os.environ["LIGHTCONE"], "--address", site.peer.address, "--quiet", "feed", "send", "shop", growth.new_name(),
                             "--collection=users", *words]))
    count, end = 0, time.monotonic() + TIMEOUT_S
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, env={**os.environ, "no_proxy": "*"}) as sender:
        try:
            while count < site.size:
                expect("the sender is running", sender.poll() is None and time.monotonic() < end, True)
                time.sleep(0.01)
                texts += (arrived := read())
                count += sum(text.count(b'"document"') for text in arrived)
        finally:
            sender.terminate()


def run_feed(site: Site, sink: str, start: list[object]) -> Result:
    texts: list[bytes] = []
    with SINKS[sink](site) as (options, read):
        cost = site.cost(site.size, lambda: send(site, [*options, *start], read, texts))
    events = [event for parsed in map(json.loads, texts) for event in (parsed if isinstance(parsed, list) else [parsed])]
    sent = {event["key"]: event["document"] for event in events if event["kind"] != "resolved"}
    expect(f"the feed to {sink} has sent every document", sent == {documents.key_of(n): documents.document(n) for n in range(site.size)}, True)
    return cost


def to_each_sink(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    starts: dict[int, int] = {}

    def prepare(site: Site) -> None:
        baseline.create(site.peer, "shop")
        starts[site.size] = write(site.peer, "shop", [(b"start", b"")])
        documents.put(site.peer, "shop", range(site.size))

    def run_both(site: Site, sink: str) -> dict[str, Result]:
        return {f"Feed to {sink}: scan, per document": run_feed(site, sink, ["--after=now", "--scan"]),
                f"Feed to {sink}: backlog, per change": run_feed(site, sink, ["--after", starts[site.size]])}

    with growth.two_sites(arguments, prepare) as sites:
        for row in rows:
            yield from growth.compare_steps(functools.partial(run_both, sink=row), sites, arguments)
