# SPDX-License-Identifier: Apache-2.0
"""Adds conda-forge's libraries, their licenses and a bill of materials to the server's Debian package.

Unlike the tarball, the package depends on the libraries that come from Debian, so that apt updates them.

usage: bundle_deb.py VERSION ARCH USR BUILD_ROOT

BUILD_ROOT is the conda prefix that the two programs were built against, or / for a Debian build, which gets no libraries.
"""
import sys
from pathlib import Path

from bundle import copy_libraries, describe
from conda_root import CondaRoot
from debian_root import DebianRoot


def bundle(version: str, usr: Path, root: DebianRoot) -> None:
    own, private = [usr / "bin/lightcone", usr / "bin/lightconed"], usr / "lib/lightcone"
    targets = {}
    if isinstance(root, CondaRoot):
        targets = {file: private / file.name for file in root.needed(own) if file in root.files}
        copy_libraries(root, targets, own, private)
        own.append(root.detach([*own, *targets.values()], private))
    describe(version, usr, own, [(root.owner(source), target) for source, target in targets.items()], root.packages[root.ROCKSDB])


if __name__ == "__main__":
    version, arch = sys.argv[1:3]
    usr, built_against = map(Path, sys.argv[3:])
    bundle(version, usr, DebianRoot(built_against, arch) if built_against == Path("/") else CondaRoot(Path("/"), arch, built_against))
