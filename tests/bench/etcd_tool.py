# SPDX-License-Identifier: Apache-2.0
"""Runs etcd's own benchmark tool, and starts the Lightcone cluster that it measures."""
import dataclasses
import functools
import re
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

from peers import ROOT

sys.path.insert(0, str(ROOT / "tests/cluster/etcd"))
from etcd_servers import ENVIRONMENT, EtcdCluster  # noqa: E402


@dataclasses.dataclass
class Timing:
    per_second: float
    p50_ms: float
    p99_ms: float


@functools.cache
def fetched(script: str) -> str:
    return subprocess.check_output([ROOT / "tests/bench" / script], text=True).strip()


def benchmark(endpoints: Sequence[str], arguments: str) -> Timing:
    """Returns the tool's last summary. A failed request fails the run."""
    command = [fetched("fetch_etcd_benchmark"), f"--endpoints={','.join(endpoints)}", "--precise", *arguments.split()]
    done = subprocess.run(command, capture_output=True, text=True, env=ENVIRONMENT, timeout=600, check=False)
    if done.returncode != 0 or "Error distribution" in done.stdout:
        raise SystemExit(f"benchmark {arguments}: {done.stdout[-1000:]}{done.stderr[-1000:]}")
    rate, p50, p99 = (float(re.findall(rf"{label}\s+(\S+)", done.stdout)[-1]) for label in ("Requests/sec:", " 50% in", " 99% in"))
    return Timing(rate, p50 * 1000, p99 * 1000)


def lightcone_cluster(**options: Any) -> EtcdCluster:
    return EtcdCluster(3, **options).with_cache()
