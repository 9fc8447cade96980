# SPDX-License-Identifier: Apache-2.0
"""Lays out the image's files: the tarball as /usr, plus the C and C++ runtimes, CA certificates and a shell.

usage: image_root.py VERSION ARCH TREE ROOT OUTPUT
"""
import json
import shutil
import sys
from collections import defaultdict
from pathlib import Path

import sbom
from debian_root import DebianRoot, run

# `kubectl cp` needs tar and test. The other commands are available as `busybox NAME`.
COMMANDS = "cat chmod chown cp date df du env grep gzip head hostname id kill ls mkdir mv ps rm sed sh sleep tail tar test true".split()
# Without a UTF-8 locale, `lightcone shell` drops non-ASCII input. `kv import` needs gconv for other encodings.
ON_DEMAND = ("lib/terminfo/*/*", "usr/lib/locale/C.utf8/LC_CTYPE", "usr/lib/*/gconv/**/*")
CERTIFICATES = "/usr/share/ca-certificates.crt"
LINKS = {"bin": "usr/bin", "lib": "usr/lib", "lib64": "usr/lib", "etc/os-release": "../usr/lib/os-release",
         "etc/ssl/certs/ca-certificates.crt": CERTIFICATES} | {f"usr/bin/{name}": "busybox" for name in COMMANDS}
SETTINGS = {
    "passwd": "root:x:0:0::/:/bin/sh\nlightcone:x:7400:7400::/nonexistent:/bin/false\n",
    "group": "root:x:0:\nlightcone:x:7400:\n",
    "nsswitch.conf": "hosts: files dns\n",
}


def add_system(version: str, root: DebianRoot, top: Path) -> None:
    usr, busybox = top / "usr", root.path / "bin/busybox"
    private = list(usr.glob("lib/lightcone/**/*.so*"))
    targets = {file: f"lib/{file.name}" for file in root.needed([busybox, *usr.glob("bin/*"), *private], {file.name for file in private})}
    targets |= {busybox: "bin/busybox", root.path / "usr/lib/os-release": "lib/os-release"}
    targets |= {file: str(file.relative_to(root.path)).removeprefix("usr/")
                for pattern in ON_DEMAND for file in sorted(root.path.glob(pattern)) if file.is_file()}
    files = defaultdict(list)
    for source, name in targets.items():
        (usr / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, usr / name)
        files[root.owner(source)].append(usr / name)
    certificates = top / CERTIFICATES[1:]
    certificates.write_bytes(b"".join(file.read_bytes() for file in sorted(root.path.glob("usr/share/ca-certificates/mozilla/*.crt"))))
    files[root.packages["ca-certificates"]].append(certificates)
    bundled = json.loads((usr / sbom.FILE).read_text())["components"]
    sbom.write(usr / sbom.FILE, version, bundled + [sbom.record(usr, package, files[package]) for package in sorted(files)])


def lay_out(version: str, tree: Path, root: DebianRoot, top: Path) -> None:
    for folder in ("dev", "etc/lightcone/tls", "etc/ssl/certs", "proc", "sys", "tmp", "var/lib/lightcone", "var/log/lightcone", "var/tmp"):
        (top / folder).mkdir(parents=True)
    run("chmod", "1777", top / "tmp", top / "var/tmp")
    shutil.copytree(tree, top / "usr", symlinks=True)
    add_system(version, root, top)
    for name, target in LINKS.items():
        (top / name).symlink_to(target)
    for name, text in SETTINGS.items():
        (top / "etc" / name).write_text(text)


if __name__ == "__main__":
    version, arch, tree, root, output = sys.argv[1:]
    lay_out(version, Path(tree), DebianRoot(Path(root), arch), Path(output))
