# SPDX-License-Identifier: Apache-2.0
"""Sample timelines, and the programs that write pages."""
import json
import pathlib
import random
import subprocess
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[3]
RENDER = ROOT / "bazel-bin/tests/cluster/timeline/render"
SIM = ROOT / "bazel-bin/tests/sim/sim"
SECOND = 1_000_000
START = 1_767_297_600 * SECOND  # 2026-01-01 20:00 UTC
NIGHT = 12 * 3600
HOSTILE = "<!--<script></ScRiPt ></script><img src=x onerror=alert(1)> &amp; \"'\\ \u2028\u2029 ${1} ]]> --> é🙂"

Json = dict[str, Any]


def render(timeline: Json) -> str:
    return subprocess.run([RENDER], input=json.dumps(timeline), stdout=subprocess.PIPE, encoding="utf-8", check=True).stdout


def simulate(*options: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run([SIM, *map(str, options)], capture_output=True, text=True, errors="replace", check=False)


def failing_run(mutant: str, text: str) -> tuple[object, ...]:
    """Returns the options of a run that fails with this text. Changes to the product shift the seeds that do."""
    runs = (("--seed", seed, "--mutant", mutant) for seed in range(1, 200))
    return next(run for run in runs if text in simulate("--once", *run).stdout)


def data_of(page: str) -> Json:
    return json.loads(page.partition('id="data">')[2].partition("</script>")[0])


def item(name: str, kind: str, lanes: list[int], seconds: list[float], label: str, **more: object) -> Json:
    times = {key: START + round(value * SECOND) for key, value in zip(("from", "to"), seconds)}
    return {"id": name, "kind": kind, "lanes": lanes, "label": label, "text": f"{name}: {label}.", "lines": [f"evidence of {name}"], **times, **more}


def report(items: list[Json], arrows: list[Json], nodes: int = 3) -> Json:
    lanes = [{"id": i, "label": f"node {i}" if i else "cluster"} for i in range(nodes + 1)]
    return {"title": "Incident report", "summary": f"{len(items)} events", "clock": "utc", "from": START, "to": START + NIGHT * SECOND,
            "lanes": lanes, "items": items, "arrows": arrows, "notes": ["Times are corrected for clock skew."]}


def short_incident() -> Json:
    """Five bad seconds at 03:00 in a window of twelve hours."""
    at = 7 * 3600
    items = [item("M1", "missing", [2], [0, 3600], "no log"),
             item("F1", "partition", [3], [at, at + 5], "partitioned from nodes 1, 2"),
             item("D1", "degraded", [0], [at + 0.1, at + 5.8], "under-replicated"),
             item("S1", "slow", [1], [at + 0.3, at + 1.9], "Put took 1.6 s", shard=16),
             item("L1", "stepdown", [3], [at + 1], "lost shard 16", shard=16),
             item("L2", "leader", [2], [at + 1.7], "leads shard 16", shard=16),
             item("L3", "leader", [1], [at + 2.4], "leads shard 160", shard=160),
             item("F2", "clock", [2], [at + 4, at + 6], "clock 3 s ahead", open=True),
             item("C1", "converged", [0], [at + 5.8], "converged")]
    arrows: list[Json] = [{"from": "F1", "to": name, "text": "the previous leader was unreachable"} for name in ("L1", "L2", "L3")]
    return report(items, arrows + [{"from": "F1", "to": "S1", "text": "overlaps the fault", "inferred": True}])


def hostile() -> Json:
    items = [item(name, kind, [1], [at, at + 5], HOSTILE, text=HOSTILE, lines=[HOSTILE, "x" * 5000])
             for name, kind, at in ((HOSTILE, HOSTILE, 1), ("__proto__", "constructor", 9))]
    return {**report(items, [{"from": HOSTILE, "to": "__proto__", "text": HOSTILE}]),
            "title": HOSTILE, "summary": HOSTILE, "notes": [HOSTILE], "lanes": [{"id": 1, "label": HOSTILE}]}


def largest() -> Json:
    rng = random.Random(1)
    items: list[Json] = []
    arrows = []
    for i in range(25_000):
        fault = i - i % 50
        at = fault * 1.7 + i % 50 / 5
        kind = rng.choice(["partition", "down", "disk", "clock"] if i == fault else ["leader", "stepdown", "slow"])
        seconds = [at] if kind in ("leader", "stepdown") else [at, at + rng.uniform(1, 20)]
        items.append(item(f"E{i}", kind, [rng.randint(1, 63)], seconds, kind, shard=i % 10_000))
        if i != fault:
            arrows.append({"from": f"E{fault}", "to": f"E{i}", "text": "follows"})
    return report(items, arrows, nodes=63)
