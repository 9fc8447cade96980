# SPDX-License-Identifier: Apache-2.0
"""Makes the tarball's tree relocatable: adds the libraries of ROOT that it loads, their licenses and a bill of materials.

usage: bundle.py VERSION ARCH TREE ROOT BUILD_ROOT

BUILD_ROOT is the Debian root or the conda prefix that the programs were built against.
"""
import shutil
import sys
from collections import defaultdict
from pathlib import Path

import sbom
from conda_root import BACKPORT, CondaRoot
from debian_root import DebianRoot, run

# Every distribution has these. Debian's builds would need glibc 2.36, and a C++ program that uses liblightcone may need newer ones.
SYSTEM = ("libc6", "libgcc-s1", "libstdc++6")


def copy_library(root: DebianRoot, source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if root.owner(source).name == "libexpat1" and root.packages["libc6"].version.startswith("2.36"):
        # Only its arc4random_buf needs glibc 2.36. Linking the same code again takes that function from libbsd.
        run(f"{root.triplet}-gcc", "-shared", "-s", "-o", target, f"-Wl,-soname,{source.name},-Bsymbolic,-z,relro,-z,now,--whole-archive",
            root.library("libexpat.a"), "-Wl,--no-whole-archive", root.library("libbsd.so.0"))
    else:
        shutil.copyfile(source, target)


def bundle(version: str, tree: Path, root: DebianRoot, build_root: DebianRoot) -> None:
    own = [tree / "bin/lightcone", tree / "bin/lightconed", tree / "lib/liblightcone.so.0"]
    # A directory of their own keeps ldconfig from offering them to other programs.
    private = tree / "lib/lightcone"
    targets = {root.library(name): private / "modules" / name for name in root.MODULES}
    targets |= {file: private / file.name for file in root.needed([*own, *targets]) if root.owner(file).name not in SYSTEM}
    files = defaultdict(list)
    for source, target in targets.items():
        copy_library(root, source, target)
        run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN" if target.parent == private else "$ORIGIN/../..", target)
        files[root.owner(source)].append(target)
    for file in own:
        run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/../lib/lightcone", file)
    if isinstance(root, CondaRoot):
        built = own + [target for source, target in targets.items() if source in root.files]
        for file in built:
            root.relocate(file)
        root.backport(built, private)
        # A program may have loaded the system's libcrypto, which is too old for our libssl.
        run("patchelf", "--force-rpath", "--set-rpath", f"/usr/lib/{root.triplet}:/usr/lib64:$ORIGIN/../lib/lightcone", own[-1])
        own.append(private / BACKPORT)
    files[build_root.packages[build_root.ROCKSDB]] = []

    shutil.copytree(root.path / "usr/share/common-licenses", tree / sbom.LICENSES / "common-licenses")
    shutil.copyfile(Path(__file__).with_name("NOTICE"), tree / sbom.LICENSES / "NOTICE")
    (tree / "share/lightcone/debian-packages.txt").write_text("\n".join(("ca-certificates", *SYSTEM, "")))
    sbom.write(tree / sbom.FILE, version, [sbom.describe_file(file, str(file.relative_to(tree))) for file in own]
               + [sbom.record(tree, package, files[package]) for package in sorted(files)])


if __name__ == "__main__":
    version, arch = sys.argv[1:3]
    tree, path, build_path = map(Path, sys.argv[3:])
    if (build_path / "conda-meta").exists():
        conda = CondaRoot(path, arch, build_path)
        bundle(version, tree, conda, conda)
    else:
        bundle(version, tree, DebianRoot(path, arch), DebianRoot(build_path, arch))
