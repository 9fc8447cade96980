# SPDX-License-Identifier: Apache-2.0
"""The fresh root that root_test and secure_test share. Each part is installed when a test first asks for it."""
import functools

from packages import made
from programs import run
from root import Root
from trio import Trio


@functools.cache
def root() -> Root:
    package = made("lightcone_*.deb")
    fresh = Root()
    fresh.install(package)
    return fresh


@functools.cache
def trio() -> Trio:
    return Trio(root(), http=True)


@functools.cache
def add_c() -> None:
    root().install(made("liblightcone0_*.deb"), made("liblightcone-dev_*.deb"), "g++", "pkgconf")


@functools.cache
def add_python() -> None:
    root().install("python3-pip", "python3-grpcio", "python3-protobuf")
    root().run("pip", "install", "--no-index", "--break-system-packages", root().bring(made("*.whl")))


@functools.cache
def add_javascript() -> None:
    root().install("nodejs")
    # This machine's npm knows the way to the registry, and spares the root some 300 packages.
    run("npm", "install", "--prefix", root().path / "srv", "--prefer-offline", "--ignore-scripts", "--no-audit", made("*.tgz"))
