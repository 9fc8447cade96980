# SPDX-License-Identifier: Apache-2.0
"""Measures the seconds from the freeze of a client's node to the client's next result.

usage: tests/harness/run tests/bench/frozen.py [--rounds N] [LANGUAGE...]

It needs //tests/clients:jobs. The frozen node is the client's first address, and either the leader of the shard or a follower.
"""
import argparse
import concurrent.futures
import contextlib
import pathlib
import statistics
import sys
import time

import lightcone
from cluster import Cluster, cli

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "libraries"))
from job_case import Job, program_of  # noqa: E402

STEPS = ("get", "add", "transact", "scan")
JOBS = {**{step: ["steps"] for step in STEPS}, "watch": ["watch", "b"], "consume": ["consume"]}


def run_round(jobs: dict[str, Job], db: lightcone.Database, key: str) -> dict[str, float]:
    """Returns how long each job takes to print its next line."""
    began, counts = time.monotonic(), {name: len(job.lines) for name, job in jobs.items()}

    def await_line(name: str) -> float:
        if name in STEPS:
            jobs[name].send(name)
        jobs[name].wait_for(counts[name] + 1)
        return time.monotonic() - began
    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
        seconds = pool.map(await_line, jobs)
        db.commit(lightcone.put(key, ""), lightcone.emit("mails", key))
        return dict(zip(jobs, seconds))


def measure(cluster: Cluster, keyspace: str, language: str, role: str) -> dict[str, float]:
    cluster.create(keyspace, shards=1)
    cli("outbox", "topics", "create", keyspace, "mails", address=cluster.addresses)
    leader = cluster.leader_of(cluster.shards(keyspace, cluster.nodes[0])[0].id, cluster.nodes[0])
    frozen = next(node for node in cluster.nodes if (node is leader) == (role == "leader"))
    others = ",".join(node.rpc for node in cluster.nodes if node is not frozen)
    program = [*program_of(language), f"lightcone://{frozen.rpc},{others}/{keyspace}", 30]
    with contextlib.ExitStack() as stack:
        db = stack.enter_context(lightcone.connect(f"lightcone://{others}/{keyspace}"))
        jobs = {name: stack.enter_context(contextlib.closing(Job([*program, *words], {}))) for name, words in JOBS.items()}
        jobs["watch"].wait_for(1)
        run_round(jobs, db, "b1")
        time.sleep(1)  # The consumer's acknowledgement is on its way.
        frozen.pause()
        stack.callback(cluster.wait_until_whole)
        stack.callback(frozen.resume)
        seconds = run_round(jobs, db, "b2")
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("languages", nargs="*", default=["c", "python", "javascript"])
    arguments = parser.parse_args()
    print("| client | frozen node |", " | ".join(JOBS), "|")
    with Cluster() as cluster:
        cluster.found()
        for language in arguments.languages:
            for role in ("leader", "follower"):
                runs = [measure(cluster, f"{language}{role}{number}", language, role) for number in range(arguments.rounds)]
                columns = [[run[name] for run in runs] for name in JOBS]
                print(f"| {language} | {role} |", " | ".join(f"{statistics.median(it):.1f} ({max(it):.1f})" for it in columns), "|", flush=True)


if __name__ == "__main__":
    main()
