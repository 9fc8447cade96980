# SPDX-License-Identifier: Apache-2.0
"""Measures the seconds from the freeze of a client's node to the client's next result.

usage: tests/harness/run tests/bench/frozen.py [--rounds N] [--distance MS] [--ttl SECONDS] [CLIENT...]

It needs //tests/clients:jobs. The frozen node is the client's first address, and either the leader of the shard or a follower.
`acquire` acquires and releases a free lock. `waiter` waits for a lock that is released at the freeze. `kept` counts holders that kept their lock.
"""
import argparse
import concurrent.futures
import contextlib
import pathlib
import statistics
import sys
import time
from collections.abc import Iterator

import lightcone
from apart import wires
from cluster import Cluster, cli, free_ports

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "clients/libraries"))
from job_case import Job, program_of  # noqa: E402

STEPS = ("get", "add", "transact", "scan", "acquire", "admin")
JOBS = {**{step: ["steps"] for step in STEPS}, "watch": ["watch", "b"], "consume": ["consume"], "waiter": ["own", "wanted", "15", "600"]}
LIBRARY = [name for name in JOBS if name != "admin"]
CLIENTS = {"c": LIBRARY, "python": LIBRARY, "javascript": LIBRARY, "cli": list(JOBS), "shell": ["get", "add", "scan"]}


@contextlib.contextmanager
def start_cluster(one_way_ms: float) -> Iterator[Cluster]:
    """The delay applies between any two nodes, and between a client and any node."""
    ends = [[f"127.0.0.1:{port}" for port in free_ports(2)] for _ in range(3)] if one_way_ms else []
    cluster = Cluster(advertise=ends or None).with_cache()
    targets = {end: target for pair, node in zip(ends, cluster.nodes) for end, target in zip(pair, (node.peer, node.rpc))}
    with wires(one_way_ms, targets) if targets else contextlib.nullcontext(), cluster:
        yield cluster.found(deadline=60)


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
        db.commit(lightcone.put(key, ""), lightcone.emit("mails", key), *([lightcone.delete("wanted")] if "waiter" in jobs else []))
        return dict(zip(jobs, seconds))


def measure(cluster: Cluster, keyspace: str, client: str, role: str, ttl: int) -> dict[str, float]:
    cluster.create(keyspace, shards=1)
    cli("outbox", "topics", "create", keyspace, "mails", address=cluster.addresses)
    leader = cluster.leader_of(cluster.shards(keyspace, cluster.nodes[0])[0].id, cluster.nodes[0])
    frozen = next(node for node in cluster.nodes if (node is leader) == (role == "leader"))
    others = ",".join(node.advertised_rpc for node in cluster.nodes if node is not frozen)
    language, environment = ("cli", {"SESSION": "1"}) if client == "shell" else (client, {})
    program = [*program_of(language), f"lightcone://{frozen.advertised_rpc},{others}/{keyspace}", 30]
    with contextlib.ExitStack() as stack:
        def start(*words: object) -> Job:
            return stack.enter_context(contextlib.closing(Job([*program, *words], environment)))
        db = stack.enter_context(lightcone.connect(f"lightcone://{others}/{keyspace}"))
        db.commit(lightcone.put("seed", ""), lightcone.put("wanted", "0" * 32))
        jobs = {name: start(*JOBS[name]) for name in CLIENTS[client]}
        holder = start("own", "held", ttl, 60)
        holder.wait_for(1)
        if "watch" in jobs:
            jobs["watch"].wait_for(1)
        run_round({name: job for name, job in jobs.items() if name != "waiter"}, db, "b1")
        time.sleep(1)  # The consumer's acknowledgement is on its way.
        frozen.pause()
        stack.callback(cluster.wait_until_whole)
        stack.callback(frozen.resume)
        expiry = time.monotonic() + ttl
        results = run_round(jobs, db, "b2")
        time.sleep(max(0, expiry + 0.2 - time.monotonic()))
        results["kept"] = len(holder.lines) == 1
    return results


def cell(seconds: list[float]) -> str:
    return f"{statistics.median(seconds):.1f} ({max(seconds):.1f})" if seconds else "-"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--distance", type=float, default=0, help="one-way delay in milliseconds")
    parser.add_argument("--ttl", type=int, default=3, help="of the held lock, in seconds")
    parser.add_argument("clients", nargs="*", default=list(CLIENTS))
    arguments = parser.parse_args()
    print("| client | frozen node |", " | ".join(JOBS), "| kept |")
    with start_cluster(arguments.distance) as cluster:
        for client in arguments.clients:
            for role in ("leader", "follower"):
                runs = [measure(cluster, f"{client}{role}{number}", client, role, arguments.ttl) for number in range(arguments.rounds)]
                cells = [cell([run[name] for run in runs if name in run]) for name in JOBS]
                print(f"| {client} | {role} |", " | ".join(cells), f"| {sum(run['kept'] for run in runs)}/{len(runs)} |", flush=True)


if __name__ == "__main__":
    main()
