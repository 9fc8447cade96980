# SPDX-License-Identifier: Apache-2.0
"""Runs seeded disaster recovery drills on real nodes. See README.md."""
import argparse
import itertools
import os
import pathlib
import shutil
import sys
import tempfile
import time
import traceback
from typing import Optional

from drill_app import App
from drill_disasters import Disasters
from drill_history import History
from drill_plan import Plan, draw
from drill_recovery import Operator
from drill_site import DrillError, Site

SHOWN_PER_KIND = 4


def require_none(problems: list[str], when: str) -> None:
    if problems:
        kinds = itertools.groupby(sorted(problems), lambda problem: problem.split(":")[:2])
        shown = [problem for _, group in kinds for problem in itertools.islice(group, SHOWN_PER_KIND)]
        raise DrillError("\n  ".join([f"{len(problems)} problems {when}:", *shown]))


def rehearse(site: Site) -> None:
    app = App(site)
    history = History(app)
    history.set_up()
    history.run()
    operator = Operator(history, Disasters(history).strike())
    operator.recover()
    require_none(app.check(), "after the recovery")
    app.write_all(history.writes)
    operator.rebuild()
    app.write_all(history.writes)
    require_none(app.check(), "on the rebuilt cluster")
    require_none([problem for name in app.ledgers for problem in app.sell_out(name)], "in the sellout")


def run_seed(plan: Plan, verbose: bool, keep: Optional[pathlib.Path]) -> bool:
    print(f"seed {plan.seed}: {plan}", flush=True)
    with tempfile.TemporaryDirectory(prefix="drill-") as directory:
        path = pathlib.Path(directory)
        site = Site(plan, path, verbose)
        try:
            rehearse(site)
        except Exception as error:
            transcript = [] if verbose else (path / "transcript").read_text().splitlines()[-10:]
            print(*(line[:400] for line in transcript), sep="\n")
            if not isinstance(error, DrillError):
                traceback.print_exc(file=sys.stdout)
            print(f"FAILED seed {plan.seed}: {error}\nreplay: tests/chaos/drill/run --seeds {plan.seed} --verbose --keep /tmp/drill", flush=True)
            site.close()
            if keep is not None:
                shutil.copytree(path, keep / str(plan.seed), dirs_exist_ok=True, ignore=shutil.ignore_patterns("data[0-9]*"))
            return False
        finally:
            site.close()
    print(f"ok in {time.monotonic() - site.began:.0f} s", flush=True)
    return True


def seed_range(text: str) -> range:
    first, _, last = text.partition("..")
    seeds = range(int(first), int(last or first) + 1)
    if not seeds:
        raise ValueError(text)
    return seeds


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/chaos/drill/run", description=__doc__)
    parser.add_argument("--seeds", type=seed_range, required=True, metavar="A..B", help="a seed, or an inclusive range")
    parser.add_argument("--list", action="store_true", help="only print what each seed draws")
    parser.add_argument("--verbose", action="store_true", help="print every command and its output")
    parser.add_argument("--keep", type=pathlib.Path, metavar="DIR", default=os.environ.get("TEST_UNDECLARED_OUTPUTS_DIR"),
                        help="copy the transcript, logs and backups of each failed seed to DIR/SEED")
    options = parser.parse_args()
    if options.list:
        print(*(f"seed {seed}: {draw(seed)}" for seed in options.seeds), sep="\n")
        return 0
    failed = [seed for seed in options.seeds if not run_seed(draw(seed), options.verbose, options.keep)]
    if failed:
        print("failed seeds:", *failed)
    print(f"{len(options.seeds) - len(failed)} passed, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
