# SPDX-License-Identifier: Apache-2.0
"""The Bazel project of docs/how-to/c-library.md builds outside the checkout against the last commit, by its git address."""
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from programs import LIGHTCONE, LIGHTCONED, documented, run

CHECKOUT = os.environ["LIGHTCONE_CHECKOUT"]


class Elsewhere(unittest.TestCase):
    def test_the_documented_project_builds_and_reaches_a_node(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        project = folder / "project"
        project.mkdir()
        commit = run("git", "-C", CHECKOUT, "rev-parse", "HEAD").strip()
        (project / "WORKSPACE").write_text(documented("WORKSPACE", "c-library").replace("/PATH/TO/CLONE", CHECKOUT).replace("COMMIT", commit))
        (project / "hello.c").write_text(documented("hello.c", "c-library"))
        (project / "static.c").write_text(documented("hello.c", "c-library").replace("<lightcone.h>", '"api/client/lightcone_txn.h"'))
        (project / "BUILD").write_text(documented("BUILD", "c-library") +
                                       'cc_binary(name = "static", srcs = ["static.c"], deps = ["@lightcone//api/client"])\n')
        cache = [f"--disk_cache={os.environ['LIGHTCONE_DISK_CACHE']}"] if os.environ.get("LIGHTCONE_DISK_CACHE") else []
        run("/usr/bin/bazel", "--batch", f"--output_base={folder}/out", "build", *cache, "--noshow_progress", "--nosandbox_debug", "//...",
            cwd=project)

        node = self.enterContext(subprocess.Popen([LIGHTCONED, "dev", "--data", folder / "data", "--rpc", "127.0.0.1:0"],
                                                  stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        self.addCleanup(node.kill)
        address = re.search(r"127\.0\.0\.1:\d+", node.stdout.readline())[0]
        run(LIGHTCONE, "--address", address, "keyspace", "create", "hello", "--replicas", "1")
        self.assertEqual(run(project / "bazel-bin/hello", address), "hello, world\n")
        self.assertEqual(run(project / "bazel-bin/static", address), "hello, world\n")
