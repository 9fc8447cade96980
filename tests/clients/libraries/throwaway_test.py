# SPDX-License-Identifier: Apache-2.0
"""The packages' throwaway databases, the manual's examples of them, and mocked clocks."""
import asyncio
import concurrent.futures
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import freezegun

import lightcone
import procfs
from cluster import LIGHTCONED, ROOT, wait
from library_case import NODE, node_project, run
from lightcone.testing import temporary_database

DATES = "2020-01-01", "2090-01-01"


def example(language):
    return re.search(rf"(?s)```{language}\n(.*?)```", (ROOT / "docs/how-to/test-applications.md").read_text())[1]


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.data = self.folder / "with space"
        self.data.mkdir()
        self.enterContext(mock.patch.dict(os.environ, LIGHTCONED=os.path.abspath(LIGHTCONED), TMPDIR=str(self.data), LIGHTCONE_CERTS="/missing"))

    def leftovers(self):
        nodes = [path for path in pathlib.Path("/proc").glob("[0-9]*/cmdline") if str(self.data) in procfs.read(path)]
        return nodes + list(self.data.glob("lightcone*"))


class Package:
    """`command` runs the manual's test, and with `hold`, one that prints a line and then waits."""

    def test_the_example_passes_and_leaves_nothing(self):
        self.assertRegex(run(*self.command(), cwd=self.folder), r"1 passed|pass 1|PASS: TestGreeting")
        self.assertEqual(self.leftovers(), [])

    def test_a_killed_test_leaves_nothing(self):
        with subprocess.Popen(self.command(hold=True), cwd=self.folder, stdout=subprocess.PIPE, text=True, start_new_session=True) as process:
            try:
                self.assertTrue(any("holding" in line for line in process.stdout))
                self.assertEqual(len(self.leftovers()), 2)
            finally:
                os.killpg(process.pid, signal.SIGKILL)
        wait(lambda: not self.leftovers(), 60, "the cleanup")

    def test_a_missing_or_failing_server_is_explained(self):
        broken = self.folder / "broken"
        broken.write_text("#!/bin/sh\necho no room >&2\n")
        broken.chmod(0o755)
        command = self.command()
        for program, text in (self.folder / "missing", "install Lightcone's .* set LIGHTCONED"), (broken, r"did not start:\s+no room"):
            with mock.patch.dict(os.environ, LIGHTCONED=str(program)), self.assertRaisesRegex(AssertionError, text):
                run(*command, cwd=self.folder)
        self.assertEqual(self.leftovers(), [])


class PythonTest(Package, Case):
    def test_the_provoked_conflict(self):
        command = self.command()
        page = (ROOT / "docs/how-to/test-applications.md").read_text()
        (self.folder / "test_it.py").write_text(re.search(r"(?s)## Provoke a conflict\n.*?```python\n(.*?)```", page)[1])
        self.assertIn("1 passed", run(*command, cwd=self.folder))

    def command(self, hold=False):
        plugins, test = example("python").split("\n", 1)
        (self.folder / "conftest.py").write_text(plugins)
        (self.folder / "test_it.py").write_text(test + hold * "    print('holding', flush=True)\n    __import__('time').sleep(600)\n")
        return sys.executable, "-m", "pytest", "-s", "-W", "error"

    def test_each_database_is_empty(self):
        with temporary_database() as first, temporary_database() as second:
            for url in first, second:
                with lightcone.connect(url) as db:
                    db.commit(lightcone.put("k", "v"), when=[lightcone.absent("k")])


class JavaScriptTest(Package, Case):
    def command(self, hold=False):
        file = node_project() / "greeting.mjs"
        file.write_text(example("js").replace("\n});", hold * "\nconsole.log('holding'); await new Promise((r) => setTimeout(r, 6e5));" + "\n});"))
        return NODE, file

    def test_a_database_that_is_not_closed_ends_with_the_process(self):
        run(NODE, "-e", "require('lightcone-db/testing').temporaryDatabase()", cwd=node_project())
        wait(lambda: not self.leftovers(), 60, "the cleanup")

    def test_mocked_timers_cause_no_hang(self):
        for library, date in zip(("node", "sinon") * 2, DATES + DATES[::-1]):
            with self.subTest(library=library, date=date):
                self.assertEqual(run(NODE, "mocked_timers.mjs", library, date, cwd=node_project()), "done\n")


class GoTest(Package, Case):
    def command(self, hold=False):
        shutil.copytree(ROOT / "api/clients/go", self.folder / "src/lightcone")
        (self.folder / "src/greeting").mkdir()
        source = example("go").replace("\t}\n}", "\t}\n" + hold * '\tt.Log("holding")\n\tselect {}\n' + "}")
        (self.folder / "src/greeting/greeting_test.go").write_text(source)
        run(ROOT / "tests/clients/conformance/with_go", self.folder, "go", "test", "-race", "-vet=off", "-c", "greeting")
        return self.folder / "greeting.test", "-test.v"


class FrozenClockTest(Case):
    def test_blocking_calls_work_and_time_out(self):
        def count(txn):
            txn.put("n", str(int(txn.get("n")) + 1))
        for date in DATES:
            with self.subTest(date), freezegun.freeze_time(date):
                with temporary_database() as url, concurrent.futures.ThreadPoolExecutor(8) as pool:
                    db = self.enterContext(lightcone.connect(url))
                    db.put("n", "0")
                    list(pool.map(db.transact, [count] * 20))
                    self.assertEqual(list(db.scan()), [(b"n", b"20")])
                    with db.lock("lock"), self.assertRaises(lightcone.LockBusy):
                        db.lock("lock", wait=0.1)
                with self.assertRaises((lightcone.Unavailable, lightcone.DeadlineExceeded)):
                    db.get("n", timeout=0.3)

    def test_asyncio_calls_work_and_time_out(self):
        async def count(txn):
            txn.put("n", str(int(await txn.get("n")) + 1))

        async def main():
            with temporary_database() as url:
                db = lightcone.aio.connect(url)
                await db.put("n", "0")
                await asyncio.gather(*(db.transact(count) for _ in range(20)))
                self.assertEqual(await db.get("n"), b"20")
                await asyncio.gather(*(db.put(f"k{number}", "v") for number in range(200)))
                async with db.lock("lock"):
                    with self.assertRaises(lightcone.LockBusy):
                        await db.lock("lock", wait=0.1)
            with self.assertRaises((lightcone.Unavailable, lightcone.DeadlineExceeded)):
                await db.get("n", timeout=0.3)
            await db.close()
        for date in DATES:
            with self.subTest(date), freezegun.freeze_time(date):
                asyncio.run(main())


if __name__ == "__main__":
    unittest.main()
