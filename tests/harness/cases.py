# SPDX-License-Identifier: Apache-2.0
"""Runs the unittest cases of some files, or one Bazel shard of them. Reports each case as cmocka does, so that one counter reads both.

usage: cases.py FILE_test.py... [CLASS[.CASE]...] [-CLASS[.CASE]...]
A leading minus excludes a class or a case.
"""
import importlib
import os
import pathlib
import sys
import time
import unittest
from collections.abc import Iterator
from typing import Any


class Result(unittest.TestResult):
    began = time.monotonic()

    def report(self, verdict: str, test: unittest.TestCase, detail: str = "") -> None:
        print(f"\n[{verdict}] {test.id().replace(' ', '')} ({time.monotonic() - self.began:.1f} s) {detail}", flush=True)

    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self.began = time.monotonic()
        print(f"[ RUN      ] {test.id()} ", end="", flush=True)

    def addSuccess(self, test: unittest.TestCase) -> None:
        self.report("       OK ", test)

    def addSkip(self, test: unittest.TestCase, reason: str) -> None:
        self.report("  SKIPPED ", test, reason)

    def addError(self, test: unittest.TestCase, err: Any) -> None:
        super().addError(test, err)
        self.report("  FAILED  ", test, "\n" + self.errors[-1][1])
        # A fixture's cluster is closed later, as if nothing had failed, and so prints no logs.
        for node in getattr(getattr(test, "cluster", None), "nodes", []):
            if hasattr(node, "log_text"):
                print(f"--- end of the log of node {node.number}\n{node.log_text()[-4000:]}", flush=True)

    addFailure = addError

    def addSubTest(self, test: unittest.TestCase, subtest: unittest.TestCase, err: Any) -> None:
        if err is not None:
            self.addError(subtest, err)


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for item in suite:
        yield from flatten(item) if isinstance(item, unittest.TestSuite) else [item]


def load(file: pathlib.Path, names: list[str]) -> unittest.TestSuite:
    sys.path.insert(0, str(file.resolve().parent))
    module, loader = importlib.import_module(file.stem), unittest.defaultTestLoader
    return loader.loadTestsFromNames(names, module) if names else loader.loadTestsFromModule(module)


def main() -> int:
    if any(word.startswith("-") and not word[1:2].isupper() for word in sys.argv[1:]):
        sys.exit(__doc__)
    files = [word for word in sys.argv[1:] if word.endswith(".py")]
    names = [word for word in sys.argv[1:] if word not in files and not word.startswith("-")]
    excluded = [f".{word[1:]}." for word in sys.argv[1:] if word.startswith("-")]
    cases = [case for file in files for case in flatten(load(pathlib.Path(file), names)) if not any(name in f"{case.id()}." for name in excluded)]
    cases = cases[int(os.environ.pop("TEST_SHARD_INDEX", 0))::int(os.environ.pop("TEST_TOTAL_SHARDS", 1))]
    if not cases:
        sys.exit("no test case to run")
    return 0 if unittest.TestSuite(cases).run(Result()).wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main())
