# SPDX-License-Identifier: Apache-2.0
"""A minimal Debian 12 from this machine's mirror, and a cache of it and of its downloads."""
import fcntl
import os
import pathlib
import re
import shutil
import tempfile

from programs import run

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "lightcone/debian"
SUITES = ("bookworm", "bookworm-updates", "bookworm-security")


def mirrors() -> dict[str, str]:
    """Returns for each suite the first mirror that this machine's apt names."""
    rows = run("apt-get", "indextargets", "--no-release-info", "--format", "$(RELEASE) $(COMPONENT) $(REPO_URI)", "Created-By: Packages")
    found = re.findall(rf"(?m)^({'|'.join(SUITES)}) main (https?:\S+)$", rows)
    return dict(reversed(found))


def apt_settings() -> str:
    """Returns this machine's settings for proxies and for the dates of indexes."""
    return "".join(re.findall(r"(?mi)^Acquire::(?:https?::Proxy|Check-).*\n", run("apt-config", "dump")))


def copy_packages(source: pathlib.Path, target: pathlib.Path) -> None:
    """Copies the downloads that the target lacks; a run beside this one never sees half a file."""
    target.mkdir(parents=True, exist_ok=True)
    for file in source.glob("*.deb"):
        if not (target / file.name).exists():
            os.rename(shutil.copy(file, target / f"new.{os.getpid()}"), target / file.name)


def base() -> pathlib.Path:
    """Returns an archive of a root that has systemd and nothing else beyond what Debian requires."""
    archive = CACHE / "bookworm-systemd.tar"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several tests need it at once
        if not archive.exists():
            bootstrap(archive)
    return archive


def bootstrap(archive: pathlib.Path) -> None:
    proxies = {f"{scheme.lower()}_proxy": proxy for scheme, proxy in re.findall(r'(?i)::(https?)::Proxy "(http.*)";', apt_settings())}
    with tempfile.TemporaryDirectory(dir=CACHE) as work:
        # debootstrap mounts /proc and /sys in the root; here they end with its namespaces.
        run("unshare", "--mount", "--propagation", "private", "--pid", "--kill-child", "--mount-proc",
            "debootstrap", "--variant=minbase", "--include=systemd", "bookworm", f"{work}/root", mirrors()["bookworm"], env={**os.environ, **proxies})
        run("tar", "-C", f"{work}/root", "--exclude=*.deb", "-cf", f"{work}/archive", ".")
        os.rename(f"{work}/archive", archive)


def unpack(root: pathlib.Path) -> None:
    """Makes a fresh root whose apt reaches the mirrors as this machine's does."""
    root.mkdir()
    run("tar", "-C", root, "--numeric-owner", "-xf", base())
    (root / "etc/apt/sources.list").write_text("".join(f"deb {mirror} {suite} main\n" for suite, mirror in mirrors().items()))
    (root / "etc/apt/apt.conf.d/test").write_text(apt_settings() + 'Acquire::Languages "none";\nAPT::Install-Recommends "false";\n')
    (root / "etc/dpkg/dpkg.cfg.d/test").write_text("force-unsafe-io\n")
    for name in ("etc/resolv.conf", "etc/hosts"):
        (root / name).unlink(missing_ok=True)
        shutil.copy(f"/{name}", root / name)
    copy_packages(CACHE / "downloads", root / "var/cache/apt/archives")
