# SPDX-License-Identifier: Apache-2.0
"""Drives the soak: faults and samples take turns, and the first node is never restarted."""
import contextlib
import gc
import json
import os
import pathlib
import random
import subprocess
import time
from typing import Any

import all_features
import all_nemeses
import all_run
import cloud_profile
import power_cut
import secure
import soak_cloud
import soak_samples
from all_workload import DEADLINE, Workload
from cluster import Node, wait
from etcd_servers import SecureEtcdCluster
from nemeses import Nemesis, progress
from slow_sync import SlowDisk
from soak_etcd import Etcd, EtcdWatches
from soak_features import Access, Erasures, Limits, Pacing, Strict
from soak_trends import SAMPLES_MIN

SAMPLES = 40
SETTLE_S = 8  # Erased ranges are compacted after 5 s, and freed memory is returned after 2 s.
GOAL_PERIOD = 240
# Their steps take longer as the history grows, and would overlap more and more samples.
BULK = (all_features.Backups, all_features.PointsInTime, all_features.Replays)
FEATURES = (Access, *all_features.ALL, Erasures, Strict, Limits, Etcd, EtcdWatches, Pacing)


def _issue(cluster: secure.SecureCluster, node: Node) -> None:
    secure.install(cluster.pki.node(f"n{node.number}", days=(-7, 365)), secure.tls_dir(node))


def _backdate_ca(pki: secure.Pki) -> None:
    """A node that boots days behind would refuse certificates that are not valid yet."""
    (pki.folder / "signing").write_text(f"{secure.SIGNING}[root]\nbasicConstraints = critical,CA:TRUE\n")
    words = "openssl ca -batch -notext -config signing -extensions root -cert ca.crt -keyfile ca.key -ss_cert ca.crt -days 3650 -startdate"
    pki.ca = subprocess.run([*words.split(), "20200101000000Z"], cwd=pki.folder, check=True, capture_output=True, text=True).stdout


class Renewal(Nemesis):
    """Not a feature, because its signal must not reach a node that another nemesis is starting."""
    name = "renewal"

    def round(self, cluster: secure.SecureCluster, loads: list[Any]) -> None:
        for node in cluster.nodes:
            _issue(cluster, node)
            secure.reload(node)
        progress(loads)


def _sample(load: Workload, samples: pathlib.Path) -> None:
    load.is_held = True
    try:
        wait(lambda: load.failures or not any(isinstance(it, BULK) for it in load.stepping[:]), 5 * DEADLINE, "the end of the bulk jobs")
        time.sleep(SETTLE_S)
        with samples.open("a") as file:
            print(json.dumps(soak_samples.take(load)), file=file)
        gc.collect()
        gc.freeze()  # Otherwise each collection walks the whole history, and stalls the clients.
    finally:
        load.is_held = False


def _attack(nemeses: list[Nemesis], load: Workload, seconds: float, samples: pathlib.Path) -> None:
    chance, taken = random.Random(load.seed), 0
    start = checked = time.monotonic()
    due: list[Nemesis] = []
    while time.monotonic() < start + seconds or taken < SAMPLES_MIN:
        due = due or chance.sample(nemeses, len(nemeses))
        all_run.run_round(due.pop(), load)
        if load.failures:
            return
        time.sleep(chance.uniform(2, 8))
        if checked + GOAL_PERIOD < time.monotonic() < start + seconds - GOAL_PERIOD / 2:
            load.wait_for_goals()
            checked = time.monotonic()
            print(f"{checked - start:.0f} s: {load.counts['rounds']} rounds, {len(load.recorder.timestamps)} commits", flush=True)
        if time.monotonic() > start + seconds * taken / SAMPLES:
            _sample(load, samples)
            taken += 1
    for name in ("kill-all", "boot-ahead"):  # The first node must also recover at its age.
        last = all_nemeses.ALL[name](chance)
        last.spared = 0
        all_run.run_round(last, load)
    if not load.failures:
        load.wait_for_goals()


def run(seed: int, seconds: float, samples: pathlib.Path, cloud: soak_cloud.Cloud | None = None) -> list[str]:
    """Returns the failures other than trends."""
    Nemesis.spared = 1
    all_nemeses.FullDisks.reserve_mb = 256  # the default
    cluster = SecureEtcdCluster(4, http=True)
    os.environ["LIGHTCONE_CERTS"] = str(cluster.root)
    if cloud:
        all_nemeses.FullDisks.SIZE_MB += 2 * cloud.megabytes
        disk = SlowDisk()
        for node in cluster.nodes:
            cloud_profile.configure(node, cloud.megabytes)
            node.disk = disk
    else:
        soak_samples.use_defaults(cluster)
    with cluster.directory, contextlib.ExitStack() as stack:
        nemeses = all_run.prepare([*all_nemeses.ALL.values(), Renewal], seed, cluster, None, stack)
        all_nemeses.preload_shims(cluster)
        power_cut.arm(cluster, seed)
        _backdate_ca(cluster.pki)
        for node in cluster.nodes:
            _issue(cluster, node)
            stack.callback(node.close)
            node.start()
        soak_samples.found(cluster)
        soak_samples.fill_cache(cluster, cloud_profile.cache_mb(cloud.megabytes) if cloud else None)
        if cloud:
            soak_cloud.load_data(cluster, cloud.megabytes)
            disk.set(cloud.sync_ms, cloud_profile.READ_MS)
        features = (*FEATURES, *(soak_cloud.FEATURES if cloud else ()))
        failures = all_run.drive(cluster, seed, features, lambda load: _attack(nemeses, load, seconds, samples), str(samples.parent))
    return failures
