# SPDX-License-Identifier: Apache-2.0
"""Looks up the libraries of a conda-forge build: those of PACKAGES in its prefix, and the rest in a Debian root.

usage: conda_root.py PREFIX    fails if a license is missing
"""
import json
import re
import sys
import tempfile
from pathlib import Path

from debian_root import DebianRoot, Package, run

# No copyleft package belongs here, because `sources` can archive only Debian's. Nor does one that looks for configuration,
# certificates or plugins in its prefix, as curl, Kerberos, SASL and ncurses do. OpenSSL is the exception: see `relocate`.
PACKAGES = ("bzip2 c-ares isa-l jansson libabseil libedit libexpat libgrpc libjemalloc libprotobuf libre2-11 libuv libzlib lz4-c "
            "openssl protobuf-c rocksdb snappy xxhash yaml zstd").split()
CHECKOUT = Path(__file__).resolve().parents[2]
# Where conda-forge's metadata is wrong or omits embedded code: the license, and where to find the missing notices.
LICENSES = {
    "c-ares": ("MIT AND BSD-3-Clause", "{doc}/libgrpc-dev/copyright"),  # its address sorting has the same origin as gRPC's
    "jansson": ("MIT AND dtoa",),
    "libedit": ("BSD-3-Clause",),
    "libgrpc": ("Apache-2.0 AND BSD-3-Clause AND BSD-2-Clause", "{doc}/libgrpc-dev/copyright", "{doc}/libxxhash-dev/copyright"),  # upb too
    "libprotobuf": ("BSD-3-Clause AND MIT", "{prefix}/include/google/protobuf/compiler/notices.h"),  # utf8_range
    "libre2-11": ("BSD-3-Clause AND dtoa", "{doc}/libre2-dev/copyright"),  # Lucent's UTF-8 routines
    "libuv": ("MIT AND BSD-2-Clause AND ISC", "{doc}/libuv1-dev/copyright"),  # tree.h, inet.c
    "protobuf-c": ("BSD-2-Clause",),
    "rocksdb": ("Apache-2.0 AND BSD-3-Clause AND BSD-2-Clause", "{checkout}/deploy/debian/copyright"),  # LevelDB, xxHash
    "zstd": ("BSD-3-Clause AND MIT", "{doc}/libzstd-dev/copyright"),  # divsufsort
}
BACKPORT = "liblightcone-cxx.so"
TOO_NEW = r"\w+@(?:GLIBCXX_3\.4\.[3-9]\d|CXXABI_1\.3\.(?:1[4-9]|[2-9]\d))"


class CondaRoot(DebianRoot):
    ROCKSDB = "rocksdb"
    MODULES = ("sasl2/libgssapiv2.so",)  # this OpenSSL has its legacy provider built in

    def __init__(self, path: Path, arch: str, prefix: Path) -> None:
        super().__init__(path, arch)
        self.prefix = prefix
        self.files: dict[Path, Package] = {}
        for record in prefix.glob("conda-meta/*.json"):
            meta = json.loads(record.read_text())
            name, version = meta["name"], meta["version"]
            if name not in PACKAGES:
                continue
            notices = tuple(file for file in sorted(Path(meta["extracted_package_dir"]).glob("info/licenses/**/*")) if file.is_file())
            if not notices:
                raise SystemExit(f"the license of {name} is no longer in the package cache: delete {prefix.parent} to install it again")
            expression, *more = LICENSES.get(name, (meta["license"],))
            notices += tuple(Path(file.format(doc=path / "usr/share/doc", prefix=prefix, checkout=CHECKOUT)).resolve(strict=True) for file in more)
            purl = f"pkg:conda/{name}@{version}?build={meta['build']}&channel=conda-forge&subdir={meta['subdir']}"
            self.packages[name] = Package(name, version, "conda-forge", purl, meta["fn"], notices, expression)
            self.files.update((prefix / file, self.packages[name]) for file in meta["files"])

    def owner(self, file: Path) -> Package:
        return self.files.get(file) or super().owner(file)

    def library(self, name: str) -> Path:
        return file if (file := self.prefix / "lib" / name) in self.files else super().library(name)

    def detach(self, files: list[Path], folder: Path) -> Path:
        """Lets copies of conda-forge's binaries run without the prefix. Returns the library that this adds to `folder`."""
        for file in files:
            self.relocate(file)
        self.backport(files, folder)
        return folder / BACKPORT

    def relocate(self, file: Path) -> None:
        """Replaces the prefix in a binary's strings, as conda does. OpenSSL then finds its configuration and plugins where Debian's does."""
        prefix, plugins = bytes(self.prefix), f"/usr/lib/{self.triplet}/".encode()

        def moved(text: re.Match[bytes]) -> bytes:
            return text[0].replace(prefix + b"/lib/", plugins).replace(prefix, b"/usr/lib").ljust(len(text[0]), b"\0")
        file.write_bytes(re.sub(re.escape(prefix) + rb"[^\0]*", moved, file.read_bytes()))

    def backport(self, files: list[Path], folder: Path) -> None:
        """Lets the files run on the system's libstdc++, through a library in `folder`; see cxx_backport.c."""
        source = CHECKOUT / "api/daemon/cxx_backport.c"
        versions = set(re.findall(r"(?:GLIBCXX|CXXABI)_[\w.]+", run("readelf", "--version-info", *files) + source.read_text()))
        with tempfile.NamedTemporaryFile("w", buffering=1) as script:
            script.writelines(f"{version} {{}};\n" for version in sorted(versions))
            run("gcc", "-O2", "-shared", "-fPIC", "-s", "-o", folder / BACKPORT, source,
                f"-Wl,-soname,{BACKPORT},--version-script={script.name},-z,defs,-z,relro,-z,now", "-l:libstdc++.so.6")
        (folder / BACKPORT).chmod(0o644)
        wanted, defined = (set(re.findall(TOO_NEW, run("nm", "--dynamic", *group))) for group in (files, [folder / BACKPORT]))
        if wanted - defined:
            raise SystemExit(f"GCC 11's libstdc++ lacks these, so add them to {source}: {sorted(wanted - defined)}")
        for file in files:
            run("patchelf", "--replace-needed", "libstdc++.so.6", BACKPORT, file)


if __name__ == "__main__":
    CondaRoot(Path("/"), "amd64", Path(sys.argv[1]))
