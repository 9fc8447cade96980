# SPDX-License-Identifier: Apache-2.0
"""Makes the tarball's tree relocatable: adds the libraries of ROOT that it loads, their licenses and a bill of materials.

usage: bundle.py VERSION ARCH TREE ROOT BUILD_ROOT
"""
import shutil
import sys
from collections import defaultdict
from pathlib import Path

import sbom
from debian_root import DebianRoot, run

# Every distribution has these. Debian's builds would need glibc 2.36, and a C++ program that uses liblightcone may need newer ones.
SYSTEM = ("libc6", "libgcc-s1", "libstdc++6")
COMPILED_IN = ("librocksdb-dev", "uthash-dev")
# Loaded on demand; see api/cli/sink/sink_kafka.c.
MODULES = ("ossl-modules/legacy.so", "sasl2/libgssapiv2.so")


def copy_library(root: DebianRoot, source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.name == "libexpat.so.1" and root.packages["libc6"].version.startswith("2.36"):
        # Only its arc4random_buf needs glibc 2.36. Linking the same code again takes that function from libbsd.
        run(f"{root.triplet}-gcc", "-shared", "-s", "-o", target, f"-Wl,-soname,{source.name},-Bsymbolic,-z,relro,-z,now,--whole-archive",
            root.library("libexpat.a"), "-Wl,--no-whole-archive", root.library("libbsd.so.0"))
    else:
        shutil.copyfile(source, target)


def bundle(version: str, tree: Path, root: DebianRoot, build_root: DebianRoot) -> None:
    own = [tree / "bin/lightcone", tree / "bin/lightconed", tree / "lib/liblightcone.so.0"]
    # A directory of their own keeps ldconfig from offering them to other programs.
    private = tree / "lib/lightcone"
    targets = {root.library(name): private / "modules" / name for name in MODULES}
    targets |= {file: private / file.name for file in root.needed([*own, *targets]) if root.owner(file).name not in SYSTEM}
    files = defaultdict(list)
    for source, target in targets.items():
        copy_library(root, source, target)
        run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN" if target.parent == private else "$ORIGIN/../..", target)
        files[root.owner(source)].append(target)
    for file in own:
        run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/../lib/lightcone", file)
    files.update({build_root.packages[name]: [] for name in COMPILED_IN})

    shutil.copytree(root.path / "usr/share/common-licenses", tree / sbom.LICENSES / "common-licenses")
    shutil.copyfile(Path(__file__).with_name("NOTICE"), tree / sbom.LICENSES / "NOTICE")
    (tree / "share/lightcone/debian-packages.txt").write_text("\n".join(("ca-certificates", *SYSTEM, "")))
    sbom.write(tree / sbom.FILE, version, [sbom.describe_file(file, str(file.relative_to(tree))) for file in own]
               + [sbom.record(tree, package, files[package]) for package in sorted(files)])


if __name__ == "__main__":
    version, arch, tree, *roots = sys.argv[1:]
    bundle(version, Path(tree), *(DebianRoot(Path(path), arch) for path in roots))
