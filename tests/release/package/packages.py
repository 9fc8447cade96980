# SPDX-License-Identifier: Apache-2.0
"""What deploy/package makes, built once for all tests."""
import atexit
import functools
import os
import pathlib
import re
import shutil
import tempfile

from programs import CHECKOUT, run
from root import obstacle

OBSTACLE = obstacle()
(VERSION,) = re.findall(r'RELEASE_VERSION "(.*)"', (CHECKOUT / "dataplane/base/release.h").read_text())


@functools.cache
def folder() -> pathlib.Path:
    """Returns where the packages are. deploy/test makes them beforehand, because a build must not replace programs that tests are running."""
    out = pathlib.Path(tempfile.mkdtemp(prefix="lightcone-packages-"))
    atexit.register(shutil.rmtree, out)
    if "LIGHTCONE_PACKAGES" in os.environ:
        shutil.copytree(os.environ["LIGHTCONE_PACKAGES"], out, dirs_exist_ok=True)
    else:
        run(CHECKOUT / "deploy/package", "--no-install", out)
    return out


def made(pattern: str) -> pathlib.Path:
    (file,) = folder().glob(pattern)
    return file
