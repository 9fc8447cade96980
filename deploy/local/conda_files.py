# SPDX-License-Identifier: Apache-2.0
"""Prints the quickstart's sample data for a machine without apt: a record for each installed conda file, in the format of apt's index.

usage: conda_files.py PREFIX
"""
import json
import pathlib
import sys


def main() -> None:
    for manifest in sorted(pathlib.Path(sys.argv[1]).glob("conda-meta/*.json")):
        package = json.loads(manifest.read_text(encoding="utf-8"))
        for file in package["paths_data"]["paths"]:
            fields = {"Package": f"{package['name']}/{file['_path']}", "Version": package["version"], "Build": package["build"],
                      "License": package.get("license"), "Size": file.get("size_in_bytes"), "SHA256": file.get("sha256")}
            print(*(f"{name}: {value}\n" for name, value in fields.items() if value), sep="")


if __name__ == "__main__":
    main()
