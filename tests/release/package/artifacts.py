# SPDX-License-Identifier: Apache-2.0
"""Unpacks what `deploy/package --all` has built in $LIGHTCONE_PACKAGES. Everything is removed when the module's tests end."""
import ctypes
import functools
import json
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from packages import VERSION
from programs import run

FOLDER = Path(os.environ["LIGHTCONE_PACKAGES"])
SOURCE = Path(os.environ.get("LIGHTCONE_CHECKOUT", Path(__file__).parents[3]))
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "lightcone"
ARCHES = ("amd64", "arm64")
CURRENT = ("libgrpc", "openssl", "rocksdb")
CLONE_NEWNET = 0x40000000


def artifact(suffix: str) -> Path:
    return FOLDER / f"lightcone-{VERSION}{suffix}"


def scratch() -> Path:
    return Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))


@functools.cache
def tarball(arch: str) -> Path:
    top = scratch()
    run("tar", "-xzf", artifact(f"-linux-{arch}.tar.gz"), "-C", top, "--strip-components=1")
    return top


@functools.cache
def image(arch: str) -> Path:
    """Returns the image's root. umoci verifies all digests."""
    top = scratch()
    run("tar", "-xf", artifact(f"-image-{arch}.tar"), "-C", top)
    run("umoci", "raw", "unpack", "--image", f"{top}:{VERSION}", top / "root")
    return top / "root"


def oldest_root(arch: str) -> Path:
    """Returns a new root with only glibc 2.34 and GCC's runtime, on amd64 also in the version of RHEL 9."""
    cache, platform = CACHE / f"glibc-2.34-{arch}", {"amd64": "linux-64", "arm64": "linux-aarch64"}[arch]
    if not (cache / "complete").exists():
        run("rm", "-rf", cache)
        run("micromamba", "create", "-qy", "-p", cache, "--override-channels", "-c", "conda-forge", "--platform", platform, "--no-deps",
            f"sysroot_{platform}=2.34", *(("libstdcxx-ng=11", "libgcc-ng=11") if arch == "amd64" else ("libstdcxx", "libgcc")))
        (cache / "complete").touch()
    root = scratch()
    for name in ("dev", "etc", "lib64", "proc", "tmp"):
        (root / name).mkdir()
    (root / "lib").symlink_to("lib64")
    (glibc,) = cache.glob("*-conda-linux-gnu/sysroot/lib64")
    run("cp", next(glibc.parent.glob("lib*/ld-linux*")), *(next(glibc.glob(f"lib{name}.so.?")) for name in "c dl m pthread resolv rt".split()),
        cache / "lib/libstdc++.so.6", cache / "lib/libgcc_s.so.1", root / "lib64")
    run("cp", "-a", "/dev/null", "/dev/urandom", root / "dev")
    return root


def pinned(*packages: str) -> dict[str, str]:
    """Returns their versions among the libraries of the conda-forge environment."""
    return {name: re.findall(rf"(?m)^{name}=([\d.]+)", (SOURCE / "deploy/conda/environment.txt").read_text())[0] for name in packages}


def running_versions(prefix: Path, maps: str, options: str) -> dict[str, str]:
    """Returns the packages in a node's /proc/PID/maps, and the RocksDB that wrote its OPTIONS files."""
    mapped = set(re.findall(r"(?m)/(lib/lightcone/.*)$", maps))
    found = {package["name"]: package["version"] for package in json.loads((prefix / "share/lightcone/sbom.cdx.json").read_text())["components"]
             if any(file["name"] in mapped for file in package.get("components", ()))}
    (found["rocksdb"],) = set(re.findall(r"rocksdb_version=(.*)", options))
    return {name: found.get(name, "") for name in CURRENT}


def isolate() -> None:
    """Gives this thread, and all that it starts, a network with only loopback."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")
    run("ip", "link", "set", "lo", "up")


def start(*words: object) -> Path:
    """Starts a program in the background, and returns its log."""
    log = scratch() / "log"
    with log.open("w") as stream:
        process = unittest.enterModuleContext(subprocess.Popen([str(word) for word in words], stdout=stream, stderr=stream))
    unittest.addModuleCleanup(process.kill)
    return log
