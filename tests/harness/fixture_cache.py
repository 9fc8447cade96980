# SPDX-License-Identifier: Apache-2.0
"""Shares generated stubs and installed clients between test programs. deploy/test creates the cache, and empties it before each run."""
import fcntl
import hashlib
import os
import pathlib
import subprocess
from collections.abc import Callable


def digest(inputs: list[pathlib.Path]) -> str:
    total = hashlib.sha256()
    for top in sorted(inputs):
        for file in sorted(filter(pathlib.Path.is_file, top.rglob("*"))) if top.is_dir() else [top]:
            total.update(bytes(file.relative_to(top.parent)) + b"\0" + hashlib.sha256(file.read_bytes()).digest())
    return total.hexdigest()


def fill(folder: pathlib.Path, build: Callable[[pathlib.Path], None], inputs: list[pathlib.Path]) -> None:
    """Calls `build(folder)`, or copies its earlier result if the inputs and its own source file are unchanged. The result must be relocatable."""
    checkout = os.environ.get("LIGHTCONE_CHECKOUT")
    if not checkout or not os.access(cache := pathlib.Path(checkout, ".cache/fixtures"), os.W_OK):
        build(folder)
        return
    archive = cache / f"{build.__name__}-{digest([*inputs, pathlib.Path(build.__code__.co_filename)])}.tar"
    with archive.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not archive.exists():
            build(folder)
            subprocess.run(["tar", "-cf", partial := archive.with_suffix(".partial"), "-C", folder, "."], check=True)
            partial.rename(archive)
            return
    subprocess.run(["tar", "-xf", archive, "--no-same-owner", "-C", folder], check=True)
