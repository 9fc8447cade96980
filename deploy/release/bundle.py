# SPDX-License-Identifier: Apache-2.0
"""Makes the tarball's tree relocatable: adds the libraries of ROOT that it loads, their licenses and a bill of materials.

usage: bundle.py VERSION ARCH TREE ROOT BUILD_ROOT

BUILD_ROOT is the Debian root or the conda prefix that the two programs were built against. The C library is always a Debian build.
"""
import os
import shutil
import sys
from pathlib import Path

import sbom
from conda_root import CondaRoot
from debian_root import DebianRoot, Package, run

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


def copy_libraries(root: DebianRoot, targets: dict[Path, Path], users: list[Path], folder: Path) -> None:
    """Copies each source to its target, and makes the copies and `users` look in `folder` first."""
    for source, target in targets.items():
        copy_library(root, source, target)
    for file in (*users, *targets.values()):
        run("patchelf", "--force-rpath", "--set-rpath", Path("$ORIGIN", os.path.relpath(folder, file.parent)), file)


def add_libraries(root: DebianRoot, users: list[Path], folder: Path, modules: tuple[str, ...] = ()) -> dict[Path, Path]:
    """Copies what `users` load into a directory of its own, where ldconfig does not offer it to other programs. Returns the copies by source."""
    targets = {root.library(name): folder / "modules" / name for name in modules}
    targets |= {file: folder / file.name for file in root.needed([*users, *targets]) if root.owner(file).name not in SYSTEM}
    copy_libraries(root, targets, users, folder)
    return targets


def add_client_libraries(root: DebianRoot, client: Path, folder: Path) -> dict[Path, Path]:
    """Like add_libraries, but prefers the system's OpenSSL, since the application's other libraries may need a newer one than ours."""
    targets = add_libraries(root, [client], folder)
    (folder / "openssl").mkdir()
    targets |= {source: target.rename(folder / "openssl" / target.name) for source, target in targets.items() if root.owner(source).name == "libssl3"}
    ours = Path("$ORIGIN", folder.relative_to(client.parent))
    # DT_RUNPATH, because the system's directories must not take precedence over LD_LIBRARY_PATH.
    run("patchelf", "--set-rpath", f"{ours}:/usr/lib/{root.triplet}:/usr/lib64:{ours}/openssl", client)
    return targets


def describe(version: str, tree: Path, own: list[Path], copies: list[tuple[Package, Path]], rocksdb: Package) -> None:
    """Writes the licenses and the bill of materials."""
    files: dict[Package, list[Path]] = {rocksdb: []}
    for package, file in copies:
        files.setdefault(package, []).append(file)
    (tree / sbom.LICENSES).mkdir()
    shutil.copyfile(Path(__file__).with_name("NOTICE"), tree / sbom.LICENSES / "NOTICE")
    sbom.write(tree / sbom.FILE, version, [sbom.describe_file(file, str(file.relative_to(tree))) for file in own]
               + [sbom.record(tree, package, files[package]) for package in sorted(files)])


def bundle(version: str, tree: Path, root: DebianRoot, build_root: DebianRoot) -> None:
    programs, client, private = [tree / "bin/lightcone", tree / "bin/lightconed"], tree / "lib/liblightcone.so.0", tree / "lib/lightcone"
    own = [*programs, client]
    if isinstance(root, CondaRoot):
        copies = list(add_libraries(root, programs, private, root.MODULES).items())
        own.append(root.detach(programs + [target for source, target in copies if source in root.files], private))
        # The client shares its process with whatever else the application loads, such as the system's gRPC or OpenSSL. Newer ones would clash.
        copies += add_client_libraries(DebianRoot(root.path, root.arch), client, private / "client").items()
    else:
        copies = list(add_libraries(root, own, private, root.MODULES).items())
    describe(version, tree, own, [(root.owner(source), target) for source, target in copies], build_root.packages[build_root.ROCKSDB])
    shutil.copytree(root.path / "usr/share/common-licenses", tree / sbom.LICENSES / "common-licenses")
    (tree / "share/lightcone/debian-packages.txt").write_text("\n".join(("ca-certificates", *SYSTEM, "")))


if __name__ == "__main__":
    version, arch = sys.argv[1:3]
    tree, path, build_path = map(Path, sys.argv[3:])
    if (build_path / "conda-meta").exists():
        conda = CondaRoot(path, arch, build_path)
        bundle(version, tree, conda, conda)
    else:
        bundle(version, tree, DebianRoot(path, arch), DebianRoot(build_path, arch))
