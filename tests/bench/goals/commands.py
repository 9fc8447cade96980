# SPDX-License-Identifier: Apache-2.0
"""Runs programs and checks results. Any failure ends the run."""
import os
import pathlib
import subprocess

from peers import Ours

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
    return output_of(os.environ["LIGHTCONE"], "--address", peer.address, "--quiet", *words, stdin=stdin)


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise SystemExit(f"compare: {what}: found {found!r}, expected {expected!r}")
