# SPDX-License-Identifier: Apache-2.0
"""Forwards to tests/harness/load.py, for scripts that import the harness from this folder."""
import importlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
del sys.modules[__name__]
importlib.import_module(__name__)
