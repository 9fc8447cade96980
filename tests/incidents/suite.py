# SPDX-License-Identifier: Apache-2.0
"""Runs the tests of this folder, or those that the arguments name. Ends with a line "N passed, N failed". The programs must be built."""
import pathlib
import signal
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path += [str(HERE.parent / "clients"), str(HERE.parent / "chaos")]
signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that nodes and namespaces are removed

tests = unittest.defaultTestLoader.loadTestsFromNames(sys.argv[1:] or sorted(file.stem for file in HERE.glob("*_test.py")))
result = unittest.TextTestRunner(sys.stdout, verbosity=2).run(tests)
for test, reason in result.skipped:
    print(f"!!!! NOT TESTED: {test}: {reason}")
failed = len(result.failures) + len(result.errors)
print(f"{max(result.testsRun - len(result.skipped) - failed, 0)} passed, {failed} failed")
sys.exit(1 if failed or not result.testsRun else 0)
