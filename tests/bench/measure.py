# SPDX-License-Identifier: Apache-2.0
"""Runs a load generator, and samples the servers' CPU and memory at both ends of its measured window."""
import collections
import contextlib
import ctypes
import json
import os
import pathlib
import signal
import subprocess
import threading
import time
from collections.abc import Sequence
from typing import Any

Result = dict[str, Any]
GRACE_S = 120  # for a generator to connect, warm up and drain
LIBC = ctypes.CDLL(None)


def cpu_seconds(pids: Sequence[int]) -> float:
    """Includes threads that have exited."""
    total = 0.0
    for pid in pids:
        clock = ctypes.c_int()
        if LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
            raise SystemExit(f"compare: process {pid} has exited")
        total += time.clock_gettime(clock.value)
    return total


def thread_seconds(pids: Sequence[int]) -> dict[tuple[str, str], tuple[float, float]]:
    """Returns the CPU time and when it was read, by thread id and name."""
    seconds = {}
    for pid in pids:
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                name = (task / "comm").read_text().strip()
                seconds[task.name, name] = int((task / "schedstat").read_text().split()[0]) / 1e9, time.monotonic()
    return seconds


def busy_seconds() -> float:
    """Returns the CPU time of the whole machine, including steal time."""
    fields = pathlib.Path("/proc/stat").read_text().split()[1:]
    return sum(int(fields[i]) for i in (0, 1, 2, 5, 6, 7)) / os.sysconf("SC_CLK_TCK")


def peak_mib(pid: int) -> float:
    _, found, rest = pathlib.Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")
    if not found:
        raise SystemExit(f"compare: process {pid} has exited")
    return int(rest.split()[0]) / 1024


class Sample:
    def __init__(self, servers: Sequence[int], clients: Sequence[int]) -> None:
        self.time = time.monotonic()
        self.servers = cpu_seconds(servers)
        self.others = busy_seconds() - self.servers - cpu_seconds(clients)
        self.threads = thread_seconds(servers)


class Generator:
    """A running load generator. It is killed when the block ends, or when it overruns."""

    def __init__(self, command: list[str], seconds: float) -> None:
        self.command = command
        self.log = ""
        self.process: Any = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                                             errors="replace")
        self.watchdog = threading.Timer(seconds + GRACE_S, self.process.kill)
        self.watchdog.start()

    def __enter__(self) -> "Generator":
        return self

    def __exit__(self, *details: object) -> None:
        self.watchdog.cancel()
        with self.process:
            self.process.kill()

    def failure(self, reason: str) -> SystemExit:
        return SystemExit(f"compare: {reason}: {' '.join(self.command)}\n{self.log}")

    def wait_for(self, marker: str) -> None:
        for line in self.process.stderr:
            if line == f"window: {marker}\n":
                return
            self.log += line
        raise self.failure(f"exit code {self.process.wait()}")

    def finish(self) -> Result:
        """Fails on any error or missing key, also outside the window."""
        self.log += self.process.stderr.read()
        result: Result = json.loads(self.process.stdout.read() or "{}")
        for counter in ("errors", "errors_total", "missing"):
            if result.get(counter):
                raise self.failure(f"{counter} = {result[counter]}")
        if self.process.wait() != 0:
            raise self.failure("no operation completed" if result.get("ops") == 0 else f"exit code {self.process.returncode}")
        return result

    def stop(self) -> Result:
        self.process.send_signal(signal.SIGUSR1)
        return self.finish()


def measure(command: list[str], seconds: float, servers: Sequence[int], clients: Sequence[int] = ()) -> Result:
    """Returns the generator's result with the servers' costs. `clients` are further processes that belong to the benchmark."""
    with Generator(command, seconds) as generator:
        clients = [*clients, generator.process.pid]
        generator.wait_for("begin")
        first = Sample(servers, clients)
        generator.wait_for("end")
        last = Sample(servers, clients)
        result = generator.finish()
    elapsed = last.time - first.time
    # Readings are not all equally late, so each becomes a rate that is applied to the window.
    threads: dict[str, list[float]] = collections.defaultdict(list)
    for thread, (used, read_at) in last.threads.items():
        before, since = first.threads.get(thread, (0, first.time))
        threads[thread[1]].append((used - before) / (read_at - since) * result["seconds"])
    result["server_cpu_s"] = (last.servers - first.servers) / elapsed * result["seconds"]
    result["thread_cpu_s"] = {name: sum(times) for name, times in threads.items()}
    result["busiest_thread_cpu_s"] = {name: max(times) for name, times in threads.items()}
    result["peak_mib"] = max(map(peak_mib, servers))
    result["others"] = max(0.0, (last.others - first.others) / elapsed / (os.cpu_count() or 1))
    return result


def settle(servers: Sequence[int], seconds: float) -> None:
    """Waits up to `seconds` for the servers' background work, which would slow down the next cluster."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        before = cpu_seconds(servers)
        time.sleep(0.05)
        if cpu_seconds(servers) - before < 0.02:
            return
