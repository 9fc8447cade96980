# SPDX-License-Identifier: Apache-2.0
"""Measures an active-active keyspace over three regions, with the delays of `dev up --distance`.

usage: tests/harness/run tests/bench/active_active.py [--scale N] [commits] [visibility] [memory]
"""
import argparse
import concurrent.futures
import contextlib
import pathlib
import random
import statistics
import time

import lightcone

from cluster import ROOT, cli, wait
from measure import Generator, cpu_seconds, measure
from regions import DEADLINE, Regions, regions
from stubs import pb

HERE, OTHERS = "eu-west", ("us-east", "ap-south")
HOME = f"one@{HERE}"


def load(world: Regions, keyspace: str, seconds: int, outstanding: int, rate: int) -> list[str]:
    return [str(ROOT / "bazel-bin/tests/bench/load"), "--address", world.addresses(HERE), "--keyspace", keyspace, "--keys", "10000",
            "--seconds", str(seconds), "--warmup-ms", "300", "--outstanding", str(outstanding), *(("--rate", str(rate)) if rate else ())]


def pids(world: Regions, *names: str) -> list[int]:
    return [node.process.pid for name in names for node in world.nodes[name]]


def commits(world: Regions, scale: int) -> None:
    """Stays below saturation, where the other regions' joins would take the writer's CPU. At a fixed rate, latency would include the pacing."""
    before = cpu_seconds(pids(world, HERE))
    time.sleep(2)
    idle = (cpu_seconds(pids(world, HERE)) - before) / 2
    print(f"the idle region uses {idle:.1%} of a core, which is subtracted below")
    for title, outstanding, rate in ("one put at a time", 1, 0), ("4000 puts/s", 128, 4000):
        runs: dict[str, list[tuple[float, ...]]] = {"plain": [], HOME: []}
        for turn in range(5 * scale):
            for keyspace in sorted(runs, reverse=turn % 2 == 1):
                result = measure(load(world, keyspace, 1, outstanding, rate), 1, pids(world, HERE))
                cpu = result["server_cpu_s"] - idle * result["seconds"]
                runs[keyspace].append((result["p50_us"], result["p99_us"], cpu / result["ops"] * 1e6, result["ops"]))
        print(f"{title}; medians of {5 * scale} runs")
        for column, name in enumerate(("p50, us", "p99, us", "CPU of the region per put, us", "puts per run")):
            if rate and column < 2:
                continue
            plain, home = (statistics.median(run[column] for run in rows) for rows in runs.values())
            print(f"  {name}: ordinary {plain:.0f}, home {home:.0f}, ratio {home / plain:.2f}", flush=True)


def round_trip_ms(world: Regions, region: str) -> float:
    peers = world.nodes[HERE][0].admin.NodeSkew(pb.NodeSkewRequest(), timeout=DEADLINE).peers
    return float(next(peer.round_trip_us for peer in peers if peer.node == world.ids[world.nodes[region][0]]) / 1000)


def arrivals(db: lightcone.Database, keys: list[bytes]) -> list[float]:
    """Polls with strong reads. A watch would add its own wait for a closed timestamp."""
    times: list[float] = []
    while len(times) < len(keys):
        found = sum(value is not None for value in db.get_many(keys[len(times):len(times) + 4]))
        times += [time.monotonic()] * found
        time.sleep(0 if found else 0.004)
    return times


def delays_ms(world: Regions, keyspace: str, count: int, pause: float) -> dict[str, list[float]]:
    """Returns the times from each acknowledgment until another region reads the write."""
    keys = [random.randbytes(8) for _ in range(count)]
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        here, *others = (stack.enter_context(world.connect(region, f"{keyspace}@{region}")) for region in (HERE, *OTHERS))
        readers = [pool.submit(arrivals, db, keys) for db in others]
        acknowledged = []
        for key in keys:
            time.sleep(random.uniform(0, 2 * pause))
            here.put(key, "value")
            acknowledged.append(time.monotonic())
        times = [reader.result(DEADLINE) for reader in readers]
    return {region: sorted(1000 * (seen - sent) for seen, sent in zip(arrived, acknowledged)) for region, arrived in zip(OTHERS, times)}


def visibility(world: Regions, scale: int) -> None:
    for keyspace in "one", "eight":
        for name, count, pause in ("sparse", 25, 0.4), ("steady", 400, 0.01):
            print(f"visibility of {count * scale} {name} writes; shards: {keyspace}")
            for region, delays in delays_ms(world, keyspace, count * scale, pause).items():
                trip, p99 = round_trip_ms(world, region), delays[len(delays) * 99 // 100]
                print(f"  {region}: p50 {statistics.median(delays):.0f} ms, p99 {p99:.0f} ms = round trip {trip:.0f} {p99 - trip:+.0f}", flush=True)


def resident_mib(pid: int) -> float:
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().partition("RssAnon:")[2].split()[0]) / 1024


def memory(world: Regions, scale: int) -> None:
    """Caches and write buffers fill under any load, so the ordinary keyspace comes before and after the home."""
    for keyspace in "plain", "one":
        cli("keyspace", "alter", keyspace, "--retention", "10s", address=world.cluster.addresses)
    world.partition()
    print(f"anonymous memory of the largest node in MiB, every {2 * scale} s of a partition")
    for keyspace, samples in ("plain", 8), (HOME, 12), ("plain", 4):
        with Generator(load(world, keyspace, 2 * scale * samples, 128, 20000), 2 * scale * samples) as generator:
            sizes = []
            for _ in range(samples):
                time.sleep(2 * scale)
                sizes.append(round(max(map(resident_mib, pids(world, HERE)))))
            print(f"  {keyspace}, {generator.finish()['ops']} puts:", *sizes, flush=True)
    with world.connect(HERE, HOME) as here, world.connect(OTHERS[-1], f"one@{OTHERS[-1]}") as far:
        here.put(b"\xff" * 9, "last")
        world.heal()
        start = time.monotonic()
        wait(lambda: far.get(b"\xff" * 9), DEADLINE, "the last write in another region")
        print(f"  {OTHERS[-1]} caught up {time.monotonic() - start:.1f} s after the heal")


def main() -> None:
    parts = {"commits": commits, "visibility": visibility, "memory": memory}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=int, default=1, help="multiplies all durations")
    parser.add_argument("parts", nargs="*", default=list(parts))
    options = parser.parse_args()
    if unknown := set(options.parts) - parts.keys():
        parser.error(f"unknown parts: {', '.join(sorted(unknown))}")
    with regions({HERE: 3, **dict.fromkeys(OTHERS, 1)}, distance=True, extra="  write_buffer_mb: 4") as world:
        for words in ("plain", "1", "--regions", HERE), ("one", "1", "--everywhere"), ("eight", "8", "--everywhere"):
            cli("keyspace", "create", words[0], "--shards", *words[1:], address=world.cluster.addresses)
        for keyspace in "one", "eight":
            delays_ms(world, keyspace, 1, 0)  # waits until the homes are connected
        for name in options.parts:
            parts[name](world, options.scale)


if __name__ == "__main__":
    main()
