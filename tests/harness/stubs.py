# SPDX-License-Identifier: Apache-2.0
"""Python stubs of the schema, generated into a temporary directory at import."""
import atexit
import os
import pathlib
import py_compile
import shutil
import sys
import tempfile
import time

import fixture_cache

_ROOT = pathlib.Path(__file__).resolve().parents[2]
_OUT = tempfile.mkdtemp(prefix="lightcone-stubs-")
atexit.register(shutil.rmtree, _OUT, True)


def _generate(folder: pathlib.Path) -> None:
    from grpc_tools import protoc  # slow to import
    if protoc.main(["protoc", f"-I{_ROOT}/api/proto", f"--python_out={folder}", f"--grpc_python_out={folder}", "lightcone.proto"]) != 0:
        raise RuntimeError("protoc failed")
    for file in folder.glob("*.py"):
        py_compile.compile(str(file), doraise=True)


fixture_cache.fill(pathlib.Path(_OUT), _generate, [_ROOT / "api/proto/lightcone.proto"])
sys.path.insert(0, _OUT)

import lightcone_pb2 as pb  # noqa: E402
import lightcone_pb2_grpc as rpc  # noqa: E402

__all__ = ["generated_id", "pb", "rpc"]


def generated_id(age_s: float = 0) -> bytes:
    """Returns a transaction ID in the form that the libraries generate, which adds no shard to a commit."""
    return int((time.time() - age_s) * 1000).to_bytes(6, "big") + b"\x0c\x1d" + os.urandom(8)


def restore_id(staging: int) -> int:
    """Returns the number of the restore that has this staging keyspace."""
    return staging % 2**24
