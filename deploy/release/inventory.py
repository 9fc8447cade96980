# SPDX-License-Identifier: Apache-2.0
"""Writes the bill of materials of a release, from its finished artifacts.

usage: inventory.py VERSION FOLDER
"""
import io
import json
import subprocess
import sys
import tarfile
from pathlib import Path

import sbom
from debian_root import run


def embedded(archive: tarfile.TarFile) -> list[sbom.Json]:
    """Returns the third-party components of a tarball, of a Debian package's files, or of an image, whose first blob is its layer."""
    member = next(each for each in archive if each.name.endswith(sbom.FILE) or each.name.startswith("blobs/"))
    stream = archive.extractfile(member)
    assert stream is not None
    if member.name.startswith("blobs/"):
        return embedded(tarfile.open(fileobj=stream))
    return [each for each in json.load(stream)["components"] if each["type"] == "library"]


def inventory(version: str, folder: Path) -> list[sbom.Json]:
    artifacts = {file: sbom.describe_file(file, file.name) for file in sorted(folder.iterdir())}
    for file in (*folder.glob("*-linux-*.tar.gz"), *folder.glob("*-image-*.tar")):
        with tarfile.open(file) as archive:
            artifacts[file]["components"] = embedded(archive)
    # Of the Debian packages, only the server's contains third-party code. The clients contain none.
    for file in folder.glob("*.deb"):
        name = file.name.split("_")[0]
        if name.endswith("-dbgsym"):
            continue
        if name == "lightcone":
            with tarfile.open(fileobj=io.BytesIO(subprocess.check_output(["dpkg-deb", "--fsys-tarfile", file]))) as archive:
                artifacts[file]["components"] = embedded(archive)
        artifacts[file]["properties"] = [{"name": "lightcone:depends", "value": run("dpkg-deb", "--field", file, "Depends").strip()}]
    return list(artifacts.values())


if __name__ == "__main__":
    version, folder = sys.argv[1], Path(sys.argv[2])
    sbom.write(folder / f"lightcone-{version}.cdx.json", version, inventory(version, folder))
