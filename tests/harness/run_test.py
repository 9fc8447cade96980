# SPDX-License-Identifier: Apache-2.0
"""The launcher: no process outlives a test, no failure is lost, and no two tests share a port."""
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import fixture_cache
import ports

HERE = pathlib.Path(__file__).resolve().parent
# Prints its own id, and that of a frozen daemon in another session. Both hold stdout open.
LEAKY = "setsid --fork env -i sh -c 'echo $0 $$; kill -STOP $$' $$; read -r line"
CASES = """
import unittest

class Good(unittest.TestCase):
    def test_a(self): pass
    def test_b(self): pass
    def test_c(self): self.skipTest("why")

class Bad(unittest.TestCase):
    def test_assertion(self): self.fail()
    def test_subtest(self):
        with self.subTest(n=1): self.fail()

class Fixture(Good):
    @classmethod
    def setUpClass(cls): raise OSError()

class Empty(unittest.TestCase): pass
"""


class ProcessesTest(unittest.TestCase):
    def setUp(self):
        self.launcher = subprocess.Popen([HERE / "run", "sh", "-c", LEAKY], stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        self.test, self.daemon = map(int, self.launcher.stdout.readline().split())
        self.assertNotEqual(os.getsid(self.test), os.getsid(self.daemon))

    def assert_ends_with(self, code):
        self.assertEqual(self.launcher.wait(60), code)
        subprocess.run(["cat"], stdin=self.launcher.stdout, stdout=subprocess.DEVNULL, timeout=60, check=True)
        for pid in self.test, self.daemon:
            self.assertRaises(ProcessLookupError, os.kill, pid, 0)

    def test_the_test_passes(self):
        os.write(self.launcher.stdin.fileno(), b"\n")
        self.assert_ends_with(0)

    def test_the_test_is_killed(self):
        os.kill(self.test, signal.SIGKILL)
        self.assert_ends_with(128 + signal.SIGKILL)

    def test_the_supervisor_is_killed(self):
        os.kill(os.getsid(self.test), signal.SIGKILL)
        self.assert_ends_with(128 + signal.SIGKILL)

    def test_the_launcher_is_terminated(self):
        self.launcher.terminate()
        self.assert_ends_with(128 + signal.SIGTERM)

    def test_the_launchers_group_is_killed_while_the_test_hangs(self):
        os.kill(self.test, signal.SIGSTOP)
        os.killpg(self.launcher.pid, signal.SIGKILL)
        self.assert_ends_with(-signal.SIGKILL)


class ResultsTest(unittest.TestCase):
    def setUp(self):
        self.file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "sample_test.py")
        self.file.write_text(CASES)

    def launch(self, *words, code, **environment):
        done = subprocess.run([HERE / "run", *words], env={**os.environ, **environment}, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done)
        return done.stdout

    def test_each_kind_of_failure_fails(self):
        for name in "Bad.test_assertion", "Bad.test_subtest", "Fixture", "Misspelled":
            self.assertIn("\n[  FAILED  ] ", self.launch(self.file, name, code=1))
        self.launch(self.file, "Empty", code=1)

    def test_shards_run_each_case_once(self):
        output = "".join(self.launch(self.file, "Good", code=0, TEST_TOTAL_SHARDS="2", TEST_SHARD_INDEX=index) for index in "01")
        for line in "OK ] sample_test.Good.test_a", "OK ] sample_test.Good.test_b", "SKIPPED ] sample_test.Good.test_c":
            self.assertEqual(output.count(line), 1)

    def test_only_whole_names_exclude(self):
        output = self.launch(self.file, "-Bad", "-Fixture", "-Good.test_a", "-Good.test", code=0)
        self.assertNotIn("test_a", output)
        self.assertIn("OK ] sample_test.Good.test_b", output)

    def test_a_sanitizer_report_fails_a_test_that_ignores_it(self):
        program = self.file.with_name("faulty")
        subprocess.run(["gcc", "-fsanitize=undefined", "-x", "c", "-", "-o", program],
                       input=b"int main(int n) { return n + 2147483647; }", check=True)
        self.assertIn("signed integer overflow", self.launch("sh", "-c", f"{program} 2>/dev/null; true", code=1))


class FixtureCacheTest(unittest.TestCase):
    def test_only_a_successful_build_of_the_same_inputs_is_reused(self) -> None:
        def build(folder: pathlib.Path) -> None:
            builds.append(source.read_text())
            (folder / "result").write_text(str(int(source.read_text())))

        def result_of(text: str) -> str:
            source.write_text(text)
            fixture_cache.fill(folder := pathlib.Path(tempfile.mkdtemp(dir=root)), build, [source.parent])
            return (folder / "result").read_text()
        builds: list[str] = []
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        source = pathlib.Path(tempfile.mkdtemp(dir=root), "source")
        self.enterContext(mock.patch.dict(os.environ, LIGHTCONE_CHECKOUT=str(root)))
        self.assertEqual(result_of("0"), "0")
        (root / ".cache/fixtures").mkdir(parents=True)
        self.assertEqual([result_of(text) for text in "1121"], list("1121"))
        for _ in range(2):
            self.assertRaises(ValueError, result_of, "x")
        self.assertEqual(builds, list("012xx"))


class PortsTest(unittest.TestCase):
    def test_another_process_cannot_have_a_reserved_block(self):
        block = ports.reserve_block()
        script = f"import ports; ports.PORT_MIN, ports.PORT_MAX = {block.start}, {block.stop + 1}; ports.free_ports(1)"
        done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)
        self.assertIn("other tests have reserved all ports", done.stderr)
