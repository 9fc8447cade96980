# SPDX-License-Identifier: Apache-2.0
"""Packs a directory as an OCI image.

Like `docker save`, it adds the manifest.json that Docker's classic image store needs. That file allows only one architecture.

usage: image_archive.py VERSION ARCH DIRECTORY OUTPUT
"""
import gzip
import hashlib
import io
import json
import os
import sys
import tarfile
import time
from pathlib import Path

from debian_root import run
from sbom import Json

EPOCH = int(os.environ["SOURCE_DATE_EPOCH"])
TYPE = "application/vnd.oci.image."


def settings(version: str) -> Json:
    labels = {"title": "Lightcone", "version": version, "licenses": "Apache-2.0"}
    return {"User": "7400:7400", "Entrypoint": ["lightconed"], "Cmd": ["--help"], "Env": ["PATH=/usr/local/bin:/usr/bin"],
            "Volumes": {"/var/lib/lightcone": {}}, "ExposedPorts": {f"{port}/tcp": {} for port in (7399, 7400, 7401)},
            "Labels": {f"org.opencontainers.image.{name}": value for name, value in labels.items()}}


def make_layer(top: Path, user: int) -> bytes:
    def normalize(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = user if member.name in ("./var/lib/lightcone", "./var/log/lightcone") else 0
        member.uname, member.gname, member.mtime = "", "", EPOCH
        return member
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        archive.add(top, ".", filter=normalize)
    return layer.getvalue()


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def append(output: Path, name: str, data: bytes) -> None:
    member = tarfile.TarInfo(name)
    member.size, member.mtime = len(data), EPOCH
    with tarfile.open(output, "a") as archive:
        archive.addfile(member, io.BytesIO(data))


def path_of(descriptor: Json) -> str:
    return "blobs/" + descriptor["digest"].replace(":", "/")


def add_blob(output: Path, kind: str, data: bytes) -> Json:
    descriptor = {"mediaType": TYPE + kind, "digest": digest(data), "size": len(data)}
    append(output, path_of(descriptor), data)
    return descriptor


def encode(value: object) -> bytes:
    return json.dumps(value).encode()


def pack(version: str, arch: str, top: Path, output: Path) -> None:
    platform, defaults = {"architecture": arch, "os": "linux"}, settings(version)
    created = {"created": time.strftime("%FT%TZ", time.gmtime(EPOCH))}
    files = make_layer(top, int(defaults["User"].split(":")[0]))
    layer = add_blob(output, "layer.v1.tar+gzip", gzip.compress(files, 6, mtime=0))
    config = add_blob(output, "config.v1+json", encode(
        {**platform, **created, "config": defaults, "history": [created], "rootfs": {"type": "layers", "diff_ids": [digest(files)]}}))
    manifest = add_blob(output, "manifest.v1+json", encode(
        {"schemaVersion": 2, "mediaType": TYPE + "manifest.v1+json", "config": config, "layers": [layer]}))
    append(output, "manifest.json", encode([{"Config": path_of(config), "RepoTags": [f"lightcone:{version}"], "Layers": [path_of(layer)]}]))
    # containerd finds an image only under its fully qualified name.
    (name,) = json.loads(run("skopeo", "list-tags", f"docker-archive:{output}"))["Tags"]
    manifest |= {"platform": platform, "annotations": {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": version}}
    append(output, "index.json", encode({"schemaVersion": 2, "mediaType": TYPE + "index.v1+json", "manifests": [manifest]}))
    append(output, "oci-layout", encode({"imageLayoutVersion": "1.0.0"}))


if __name__ == "__main__":
    pack(sys.argv[1], sys.argv[2], Path(sys.argv[3]), Path(sys.argv[4]))
