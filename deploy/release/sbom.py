# SPDX-License-Identifier: Apache-2.0
"""Records the license and the CycloneDX component of each third-party file as it is shipped."""
import hashlib
import json
import re
from pathlib import Path
from typing import Any

from debian_root import Package

Json = dict[str, Any]
FILE = "share/lightcone/sbom.cdx.json"
LICENSES = "share/lightcone/licenses"
APACHE = [{"license": {"id": "Apache-2.0"}}]


def describe_file(file: Path, name: str) -> Json:
    with file.open("rb") as stream:
        return {"type": "file", "name": name, "hashes": [{"alg": "SHA-256", "content": hashlib.file_digest(stream, "sha256").hexdigest()}]}


def record(prefix: Path, package: Package, files: list[Path]) -> Json:
    """Copies the package's license below `prefix`, and returns its component. One without files is compiled into the programs."""
    notice = f"{LICENSES}/{package.name}.txt"
    (prefix / notice).write_bytes(b"\n".join(file.read_bytes() for file in package.notices))
    # These names also cover parts of the source that are not shipped, so they are only evidence.
    names = sorted({name for file in package.notices for name in re.findall(r"(?m)^License: +(\S.*)", file.read_text(errors="replace"))})
    return {
        "type": "library", "name": package.name, "version": package.version, "supplier": {"name": package.supplier}, "purl": package.purl,
        "licenses": [{"expression": package.license} if package.license else {"license": {"name": f"See {notice}"}}],
        "evidence": {"licenses": [{"license": {"name": name}} for name in names if not package.license]},
        "properties": [{"name": f"lightcone:{package.supplier.lower()}-source", "value": package.source}],
        "components": [describe_file(file, str(file.relative_to(prefix))) for file in files],
    }


def write(file: Path, version: str, components: list[Json]) -> None:
    product = {"type": "application", "name": "lightcone", "version": version, "licenses": APACHE}
    document = {"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1, "metadata": {"component": product}, "components": components}
    file.write_text(json.dumps(document, indent=1) + "\n")
