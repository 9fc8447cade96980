# SPDX-License-Identifier: Apache-2.0
"""One run of all features on one cluster: faults, recovery, checks and the report."""
import collections
import contextlib
import pathlib
import random
import re
import shutil
import tempfile
import time
import traceback
from collections.abc import Callable, Iterable

import all_checkers
import all_features
import all_nemeses
import netns
import power_cut
from all_history import Commit, History
from all_workload import DEADLINE, GROUPS, KEYSPACE, Feature, Workload
from cluster import Cluster
from nemeses import Nemesis, NotHere
from txn_nemeses import Cut

GOAL_PERIOD = 90  # seconds in which every feature has to make progress
# A nemesis may restart a node that has crashed, and the cluster repairs a replica that differs. Only the log shows these.
ALARMS = re.compile(r"^.*(?:ASSERT failed|Assertion .* failed|apply\.contradiction|replica\.digest\.(?:differs|no_majority)).*$", re.MULTILINE)


def prepare(kinds: list[type[Nemesis]], seed: int, cluster: Cluster, net: netns.Net | None, stack: contextlib.ExitStack) -> list[Nemesis]:
    ready = []
    for kind in kinds:
        nemesis = kind(random.Random(f"{seed}/{kind.name}"))
        if net and type(nemesis) is Cut:
            nemesis.net, nemesis.nodes = net, len(cluster.nodes)
        try:
            if isinstance(nemesis, all_nemeses.FullDisks):
                nemesis.mount(cluster, stack)
            ready.append(nemesis)
        except NotHere as why:
            print(f"!!!! NOT TESTED: {kind.name}: {why}", flush=True)
    return ready


def run_round(nemesis: Nemesis, load: Workload) -> None:
    load.note(f"nemesis {nemesis.name}")
    try:
        nemesis.round(load.cluster, [load])
        for node in load.cluster.nodes:
            assert node.alive, f"node {node.number} has stopped: {node.log_text()[-500:]}"
        load.count("rounds")
    except Exception:
        load.failures.append(f"{nemesis.name}: {traceback.format_exc(-3)}")
        for node in load.cluster.nodes:  # Outcomes must still be settled, so that the history can be checked.
            if not node.alive:
                node.start()
        nemesis.heal(load.cluster)


def take_turns(nemeses: list[Nemesis], load: Workload, seconds: float) -> None:
    """Runs every nemesis once, and then shuffled passes until the time is over."""
    chance = random.Random(load.seed)
    start = checked = time.monotonic()
    due: list[Nemesis] = []
    while not load.failures and (load.counts["rounds"] < len(nemeses) or time.monotonic() < start + seconds):
        if checked + GOAL_PERIOD < time.monotonic() < start + seconds - GOAL_PERIOD / 2:
            load.wait_for_goals()
            checked = time.monotonic()
            print(f"{checked - start:.0f} s: {load.counts['rounds']} rounds, {len(load.recorder.timestamps)} commits", flush=True)
        due = due or chance.sample(nemeses, len(nemeses))
        time.sleep(chance.uniform(0.5, 2))
        run_round(due.pop(), load)
    if not load.failures:
        load.wait_for_goals()


def _exercise(load: Workload, attack: Callable[[Workload], None]) -> None:
    with load.cleanups, load.recorder.installed():
        with load.clients(draining=True):
            with load.clients(draining=False):
                try:
                    attack(load)
                except AssertionError as error:
                    load.failures.append(str(error))
            load.finish()
        with load.connect(random.Random(load.seed)) as db:
            load.recorder.settle(db)  # A consumer may have been stopped in a commit.


def _keep(directory: str | None, seed: int, cluster: Cluster, history: History, failures: list[str]) -> pathlib.Path:
    path = pathlib.Path(directory or tempfile.mkdtemp(prefix="lightcone-chaos-")) / f"all-{seed}"
    path.mkdir(parents=True, exist_ok=True)
    history.save(path / "history.txt")
    (path / "failures.txt").write_text("\n".join(failures) + "\n")
    for node in cluster.nodes:
        shutil.copy(node.log, path)
    return path


def drive(cluster: Cluster, seed: int, kinds: Iterable[type[Feature]], attack: Callable[[Workload], None], keep: str | None) -> list[str]:
    """Calls `attack` while the features use KEYSPACE. Then stops the nodes, checks the history, and returns the failures."""
    history = History()
    failures: list[str] = []
    try:
        load = Workload(cluster, seed, history, kinds)
        failures = load.failures
        _exercise(load, attack)
        print(", ".join(f"{count} {event}" for event, count in sorted(load.counts.items())))
    except Exception:
        failures.append(traceback.format_exc(-3))
    for node in cluster.nodes:
        if not node.alive:
            failures.append(f"node {node.number} is not running")
        node.close()
        failures += [f"node {node.number}: {line}" for line in ALARMS.findall(node.log_text())[:3]]
    start = time.process_time()
    failures += all_checkers.check(history)
    outcomes = collections.Counter(commit.outcome for commit in history.of(Commit))
    print(f"checked {len(history)} records in {time.process_time() - start:.1f} s", *(f"{count} {it}" for it, count in outcomes.items()), sep=", ")
    if failures:
        print(f"kept in {_keep(keep, seed, cluster, history, failures)}")
    return failures


def run(names: list[str], seed: int, seconds: float, distance: bool, keep: str | None) -> tuple[int, int]:
    """Returns the numbers of passed and failed runs."""
    start = time.monotonic()
    with all_nemeses.make_net(names, distance) as net, all_nemeses.make_cluster(distance, net) as cluster, contextlib.ExitStack() as stack:
        if not (nemeses := prepare([all_nemeses.ALL[name] for name in names], seed, cluster, net, stack)):
            return 0, 0
        power_cut.arm(cluster, seed)
        for node in cluster.nodes:
            node.start()
        try:
            cluster.found(deadline=DEADLINE).create(KEYSPACE, shards=0, splits=GROUPS[2::2], options={"provenance": True})
        except Exception:
            print(f"kept in {_keep(keep, seed, cluster, History(), [traceback.format_exc(-3)])}")
            raise
        failures = drive(cluster, seed, all_features.ALL, lambda load: take_turns(nemeses, load, seconds), keep)
    print(f"{'FAILED' if failures else 'passed'} all features{' over distance' if distance else ''}: seed {seed}, {time.monotonic() - start:.0f} s")
    for text in failures:
        print(f"    {text[:1500]}", flush=True)
    return (0, 1) if failures else (1, 0)
