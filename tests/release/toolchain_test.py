# SPDX-License-Identifier: Apache-2.0
"""How the scripts choose a toolchain, and what they say when they cannot install it. `readme` runs the real installation."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

TOOLS = "bash cat dirname env getconf grep mkdir readlink rm sed sha256sum sort tail touch uname".split()


class ToolchainTest(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.home.chmod(0o777)
        shutil.copytree("deploy", self.home / "deploy")
        (self.home / "bin").mkdir()
        for tool in TOOLS:
            (self.home / "bin" / tool).symlink_to(shutil.which(tool))

    def stub(self, name, script):
        (self.home / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.home / "bin" / name).chmod(0o755)

    def debian_without_packages(self):
        self.stub("apt-get", "exit 1")
        self.stub("dpkg-query", "exit 1")

    def call(self, *words, **variables):
        return subprocess.run(words, cwd=self.home, env={"HOME": self.home, "PATH": self.home / "bin", **variables},
                              user=65534 if os.geteuid() == 0 else None, capture_output=True, text=True, check=False)

    def test_without_apt_or_conda_one_line_says_what_to_get(self):
        done = self.call("deploy/install-deps", "--build")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout + done.stderr, r"\A[^\n]*micromamba or conda[^\n]*https://[^\n]*\n\Z")

    def test_a_user_whom_sudo_refuses_gets_conda_and_can_retry_after_its_failure(self):
        self.debian_without_packages()
        self.stub("sudo", "exit 1")
        self.stub("micromamba", "echo no network; exit 1")
        for _ in range(2):
            done = self.call("deploy/install-deps", "--test")
            self.assertEqual(done.returncode, 1)
            self.assertIn("micromamba failed:\nno network", done.stderr)
        self.assertEqual(self.call("deploy/toolchain").stdout, "debian\n")

    def test_an_explicit_choice_of_debian_is_kept(self):
        self.debian_without_packages()
        self.assertIn("run this as root", self.call("deploy/install-deps", "--build", LIGHTCONE_TOOLCHAIN="debian").stderr)
        self.assertIn("must be debian or conda", self.call("deploy/install-deps", "--build", LIGHTCONE_TOOLCHAIN="apt").stderr)

    def test_a_bazel_on_the_path_is_no_substitute(self):
        self.stub("bazel", "exit 0")
        done = self.call("deploy/bazel/run", "build")
        self.assertEqual((done.returncode, done.stderr), (1, "Bazel is not installed: run deploy/install-deps --build\n"))
