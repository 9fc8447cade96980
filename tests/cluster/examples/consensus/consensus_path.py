# SPDX-License-Identifier: Apache-2.0
"""Makes the example's modules importable. LIGHTCONE_CONSENSUS selects a mutated copy."""
import os
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[4]
EXAMPLE = pathlib.Path(os.environ.get("LIGHTCONE_CONSENSUS", ROOT / "docs/examples/consensus"))
sys.path.insert(0, str(EXAMPLE))
