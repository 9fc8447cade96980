# SPDX-License-Identifier: Apache-2.0
"""What deploy/package makes, built once for all tests."""
import atexit
import concurrent.futures
import functools
import pathlib
import re
import shutil
import tempfile

import debian
from programs import CHECKOUT, run
from root import obstacle

OBSTACLE = obstacle()
(VERSION,) = re.findall(r'RELEASE_VERSION "(.*)"', (CHECKOUT / "dataplane/base/release.h").read_text())


@functools.cache
def folder() -> pathlib.Path:
    """Returns where the packages are. Debian is fetched while they are built."""
    out = pathlib.Path(tempfile.mkdtemp(prefix="lightcone-packages-"))
    atexit.register(shutil.rmtree, out)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        base = None if OBSTACLE else pool.submit(debian.base)
        run(CHECKOUT / "deploy/package", "--no-install", out)
        if base:
            base.result()
    return out


def made(pattern: str) -> pathlib.Path:
    (file,) = folder().glob(pattern)
    return file
