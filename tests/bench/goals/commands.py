# SPDX-License-Identifier: Apache-2.0
"""Runs programs and checks results. Any failure ends the run."""
import os
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterable
from itertools import islice

from measure import Result
from peers import Ours, pb
from tombstones import BATCH, TIMEOUT, retry

TIMEOUT_S = 3600


def output_of(*words: object, stdin: str = "", cwd: pathlib.Path | None = None) -> str:
    command = list(map(str, words))
    try:
        done = subprocess.run(command, input=stdin, cwd=cwd, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    except FileNotFoundError:
        raise SystemExit(f"compare: {command[0]} is missing; run deploy/install-deps --bench, and leave out --no-build") from None
    if done.returncode != 0:
        raise SystemExit(f"compare: exit code {done.returncode}: {' '.join(command)}\n{done.stderr}")
    return done.stdout


def cli(peer: Ours, *words: object, stdin: str = "") -> str:
    """A cluster of another release gets the CLI beside its lightconed."""
    program = pathlib.Path(peer.program).with_name("lightcone") if peer.program else os.environ["LIGHTCONE"]
    return output_of(program, "--address", peer.address, "--quiet", *words, stdin=stdin)


def write(peer: Ours, keyspace: str, rows: Iterable[tuple[bytes, bytes]]) -> int:
    """Puts the rows, even those that are already there. Returns the last commit's timestamp."""
    puts, timestamp = (pb.Mutation(put=pb.Put(key=key, value=value)) for key, value in rows), 0
    while batch := list(islice(puts, BATCH)):
        request = pb.CommitRequest(keyspace=keyspace, mutations=batch)
        timestamp = retry(lambda: peer.cluster.nodes[0].data_service.Commit(request, timeout=TIMEOUT)).timestamp
    return timestamp


def timed(job: Callable[[], object], folder: pathlib.Path, count: int = 1) -> Result:
    """Times a job of `count` operations, which lasts until all that it wrote is on the folder's disk."""
    output_of("sync", "--file-system", folder)
    began = time.monotonic()
    job()
    output_of("sync", "--file-system", folder)
    seconds = time.monotonic() - began
    return {"time_us": 1e6 * seconds, "ops": count, "ops_s": count / seconds}


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise SystemExit(f"compare: {what}: found {found!r}, expected {expected!r}")
