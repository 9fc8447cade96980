# SPDX-License-Identifier: Apache-2.0
"""Looks up libraries and their packages in a Debian root: this machine, or one that `sysroot` has unpacked."""
import re
import subprocess
from collections.abc import Container, Iterable
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote


def run(*words: object) -> str:
    return subprocess.check_output([str(word) for word in words], text=True)


class Package(NamedTuple):
    name: str
    version: str
    supplier: str
    purl: str
    source: str  # Debian's NAME=VERSION, or conda-forge's package file
    notices: tuple[Path, ...]
    license: str = ""  # Debian names none for a package as a whole


class DebianRoot:
    ROCKSDB = "librocksdb-dev"
    # Loaded on demand; see api/tools/send/sink/sink_kafka.c.
    MODULES: tuple[str, ...] = ("ossl-modules/legacy.so", "sasl2/libgssapiv2.so")

    def __init__(self, path: Path, arch: str) -> None:
        self.path, self.arch = path.resolve(), arch
        self.triplet = {"amd64": "x86_64-linux-gnu", "arm64": "aarch64-linux-gnu"}[arch]
        query = ("dpkg-query", f"--admindir={path}/var/lib/dpkg", "--show", "--showformat")
        self.packages: dict[str, Package] = {}
        self.owners: dict[str, str] = {}  # by path without /usr, since /lib may be a link to /usr/lib
        for entry in run(*query, "\f${Package} ${Version} ${Architecture} ${source:Package}=${source:Version}\n${db-fsys:Files}").split("\f")[1:]:
            head, *files = entry.splitlines()
            name, version, built_for, source = head.split(" ")
            if built_for in (arch, "all"):
                purl = f"pkg:deb/debian/{name}@{quote(version)}?arch={built_for}&upstream={quote(source.replace('=', '@'))}"
                self.packages[name] = Package(name, version, "Debian", purl, source, (path / "usr/share/doc" / name / "copyright",))
                self.owners.update((file.strip().removeprefix("/usr"), name) for file in files)

    def owner(self, file: Path) -> Package:
        return self.packages[self.owners[f"/{file.resolve().relative_to(self.path)}".removeprefix("/usr")]]

    def library(self, name: str) -> Path:
        for folder in ("usr/lib", "lib"):
            if (file := self.path / folder / self.triplet / name).exists():
                return file
        raise SystemExit(f"{name} is missing from {self.path}: run deploy/install-deps --package")

    def needed(self, files: Iterable[Path], skipped: Container[str] = ()) -> list[Path]:
        """Returns the libraries that these files load, directly or not. Unlike ldd, it works for any architecture."""
        found: set[Path] = set()
        while files:
            names = re.findall(r"\(NEEDED\).*\[(.*)\]", run("readelf", "--dynamic", *files))
            files = {self.library(name) for name in names if name not in skipped} - found
            found |= files
        return sorted(found)
