# SPDX-License-Identifier: Apache-2.0
"""Carries out a Containerfile without an engine. An instruction that it does not know is an error."""
import json
import os
import pathlib
import re
import shutil
import string

import debian
from programs import run

CONTAIN = pathlib.Path(__file__).with_name("contain")
PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Image:
    def __init__(self, containerfile: pathlib.Path, context: pathlib.Path, path: pathlib.Path):
        """Builds the image's files in `path`."""
        self.path = path
        self.arguments: dict[str, str] = {}
        self.settings: dict[str, str] = {}  # by instruction, of those that change no file
        text = re.sub(r"(?m)^\s*#.*\n", "", containerfile.read_text()).replace("\\\n", "")
        for word, rest in (line.split(" ", 1) for line in text.splitlines() if line):
            if word == "FROM":
                self.begin(rest)
            elif word == "ARG":
                name, value = rest.split("=")
                self.arguments[name] = value
            elif word == "COPY":
                self.copy(context, *string.Template(rest).substitute(self.arguments).split())
            elif word == "RUN":
                self.shell(rest)
            else:
                assert word in ("LABEL", "USER", "VOLUME", "EXPOSE", "ENTRYPOINT", "CMD"), f"unknown instruction {word}"
                self.settings[word] = string.Template(rest).substitute(self.arguments)
        debian.copy_packages(path / "var/cache/apt/archives", debian.CACHE / "downloads")
        self.entrypoint: list[str] = json.loads(self.settings["ENTRYPOINT"])
        self.command: list[str] = json.loads(self.settings["CMD"])

    def begin(self, base: str) -> None:
        """Makes a stand-in for Debian's image: the required packages, no systemd, no manuals, and no service starts."""
        assert base == "debian:12-slim", base
        debian.unpack(self.path)
        self.shell("dpkg --purge systemd")
        (self.path / "etc/dpkg/dpkg.cfg.d/slim").write_text("path-exclude /usr/share/doc/*\npath-exclude /usr/share/man/*\n")
        (self.path / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 101\n")
        (self.path / "usr/sbin/policy-rc.d").chmod(0o755)

    def copy(self, context: pathlib.Path, pattern: str, target: str) -> None:
        files = list(context.glob(pattern))
        assert files and target.endswith("/"), f"COPY {pattern} {target}"
        for file in files:
            shutil.copy(file, self.path / target.lstrip("/"))

    def shell(self, line: str) -> None:
        """Runs a line as root, in this machine's network."""
        assert "USER" not in self.settings
        proxies = [f"{name}={value}" for name, value in os.environ.items() if name.lower().endswith("_proxy")]
        arguments = [f"{name}={value}" for name, value in self.arguments.items()]
        run(CONTAIN, self.path, "rw", "--", "env", "-i", PATH, *proxies, *arguments, "/bin/sh", "-c", line)

    def run(self, *words: str) -> str:
        """Runs the image to its end, as its user and without a network."""
        user, group = self.settings["USER"].split(":")
        return run("unshare", "--net", CONTAIN, self.path, "ro", "--", "setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups",
                   "env", "-i", PATH, *self.entrypoint, *(words or self.command))
