# SPDX-License-Identifier: Apache-2.0
"""Runs `lightcone debug bundle` and reads its archive."""
import json
import os
import pathlib
import subprocess
import tarfile
import tempfile
from typing import Any

from cluster import LIGHTCONE


class Bundle:
    def __init__(self, address: str, *arguments: object, **environment: str) -> None:
        with tempfile.TemporaryDirectory() as folder:
            done = subprocess.run([os.path.abspath(LIGHTCONE), "--address", address, "debug", "bundle", *map(str, arguments)], cwd=folder,
                                  env={**os.environ, **environment}, capture_output=True, text=True, timeout=120, check=False)
            assert done.returncode == 0, done.stderr
            path, = pathlib.Path(folder).iterdir()
            assert done.stdout == path.name + "\n", done.stdout
            self.name, self.mode, self.compressed, self.warnings = path.name, path.stat().st_mode & 0o777, path.read_bytes(), done.stderr
            self.files: dict[str, str] = {}
            with tarfile.open(path, "r:gz") as archive:
                for member in archive:
                    file = archive.extractfile(member)
                    assert file is not None
                    self.files[member.name.split("/", 1)[1]] = file.read().decode()
        self.missing = {entry["name"]: entry["why"] for entry in self.json("manifest.json")["missing"]}

    def json(self, name: str) -> Any:
        return json.loads(self.files[name])
