# SPDX-License-Identifier: Apache-2.0
"""Follows docs/how-to/upgrade.md from the last release's Debian package to today's, under the load and the checkers of tests/chaos.

usage: tests/harness/run tests/upgrade/package_upgrade.py [SEED]
"""
import contextlib
import os
import pathlib
import random
import sys

sys.path += [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in ("chaos", "release/package")]

import all_features as features  # noqa: E402
import all_run  # noqa: E402
import packages  # noqa: E402
from all_workload import DEADLINE, GROUPS, KEYSPACE, Workload  # noqa: E402
from network import move_thread  # noqa: E402
from programs import documented, run  # noqa: E402
from root import Root  # noqa: E402
from stored import admin  # noqa: E402
from units import Unit, Units  # noqa: E402
from versions import LATEST, RELEASES, Former  # noqa: E402


class Upgrade:
    def __init__(self, root: Root, release: Former) -> None:
        self.root, self.release = root, release
        new = packages.made(f"lightcone_*_{run('dpkg', '--print-architecture').strip()}.deb")
        self.debs = {release.version: root.bring(release.package()), LATEST: root.bring(new)}
        root.install(self.debs[release.version])
        root.install("--download-only", self.debs[LATEST])
        move_thread(root.pid)
        self.cluster = Units(root, 4)

    def operate(self, *words: object, code: int = 0) -> str:
        """Linux shares the processor between sessions first. In that of the load, apt takes minutes on a busy machine."""
        return self.root.run(*words, code=code, start_new_session=True)

    def roll(self, load: Workload, version: int, units: list[Unit]) -> None:
        """The nodes share one installation. Each keeps running its binary until it is restarted."""
        def untouched() -> object:
            return [(unit.pid, unit.config.read_text()) for unit in self.cluster.units]

        install, restart, health = documented("on each node", "upgrade").replace("sudo ", "").splitlines()[1:]
        before = untouched()
        self.operate(*install.split()[:-1], self.debs[version], "--yes", *(["--allow-downgrades"] if version < LATEST else []))
        assert untouched() == before, "the package has restarted a node or changed its configuration"
        self.cluster.copy_unit()
        for unit in units:
            load.note(f"node {unit.number} gets version {version}")
            print(f"node {unit.number} gets version {version}", flush=True)
            assert unit.alive, f"node {unit.number} has stopped"
            self.operate(*restart.replace("lightcone", unit.name).split())
            self.operate(*health.split("#")[0].split(), "--address", unit.rpc, "--timeout", 1000 * DEADLINE)
            status, own = admin(unit, "ClusterStatus"), admin(unit, "NodeShow").node.id
            supported = {it.node: it.cluster_version for it in status.spoken_versions}
            assert (status.cluster_version, supported[own]) == (self.release.version, version), status
            load.wait_for_progress(20, DEADLINE)
        self.exercise(load)

    @staticmethod
    def exercise(load: Workload) -> None:
        """Waits for every feature to make progress from now on."""
        assert not load.failures, "a client has failed"
        load.forget_progress()
        load.wait_for_goals()

    def finalize(self, load: Workload) -> None:
        def lightcone(*words: str) -> None:
            self.operate("lightcone", "--address", self.cluster.addresses, "--timeout", 1000 * DEADLINE, *words)

        load.note("cluster upgrade")
        lightcone("cluster", "upgrade")
        for unit in self.cluster.units:
            assert admin(unit, "ClusterStatus").cluster_version == LATEST
        self.exercise(load)

    def attack(self, load: Workload) -> None:
        chance, units = random.Random(load.seed), self.cluster.units
        self.exercise(load)
        order = chance.sample(units, len(units))
        self.roll(load, LATEST, order[:2])
        refusal = self.operate("lightcone", "--address", order[0].rpc, "--timeout", 1000 * DEADLINE, "cluster", "upgrade", code=1)
        assert f"supports cluster version {self.release.version}, not {LATEST}" in refusal, refusal
        self.roll(load, LATEST, order[2:])
        for version in self.release.version, LATEST:
            self.roll(load, version, chance.sample(units, len(units)))
        self.finalize(load)

    def run(self, seed: int) -> list[str]:
        self.cluster.found(deadline=DEADLINE).create(KEYSPACE, shards=0, splits=GROUPS[2::2], options={"provenance": True})
        return all_run.drive(self.cluster, seed, features.ALL, self.attack, os.environ.get("TEST_UNDECLARED_OUTPUTS_DIR", "/tmp"))


def main() -> bool:
    if len(sys.argv) > 2:
        sys.exit(__doc__)
    if packages.OBSTACLE:
        sys.exit(packages.OBSTACLE)
    seed = int(sys.argv[1]) if len(sys.argv) > 1 else random.getrandbits(24)
    print(f"seed {seed}", flush=True)
    with contextlib.closing(Root()) as root:
        failures = Upgrade(root, RELEASES[-1]).run(seed)
    print(*(text[:1500] for text in failures), "0 passed, 1 failed" if failures else "1 passed, 0 failed", sep="\n")
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
