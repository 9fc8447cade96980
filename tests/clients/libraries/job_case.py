# SPDX-License-Identifier: Apache-2.0
"""Runs the jobs of library_jobs.py and library_jobs.mjs, so that one test serves both packages."""
import contextlib
import itertools
import json
import os
import subprocess
import sys
import threading
from typing import Any

from cluster import LIGHTCONE, ROOT, wait
from grpc_relay import Relay
from library_case import HERE, NODE, LibraryCase, node_project


def program_of(language: str) -> list[Any]:
    if language == "cli":
        return [sys.executable, HERE / "cli_jobs.py", LIGHTCONE]
    if language == "c":
        return [ROOT / "bazel-bin/tests/clients/jobs"]
    return [sys.executable, HERE / "library_jobs.py"] if language == "python" else [NODE, node_project() / "library_jobs.mjs"]


class Job:
    def __init__(self, words: list[Any], environment: dict[str, str]) -> None:
        self.lines: list[dict[str, Any]] = []
        self.process: Any = subprocess.Popen(list(map(str, words)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, **environment})
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        for line in self.process.stdout:
            self.lines.append(json.loads(line))

    def wait_for(self, count: int) -> None:
        """Waits until the job has printed so many lines."""
        wait(lambda: len(self.lines) >= count or not self._reader.is_alive(), 120, f"line {count} of {self.process.args}")
        assert len(self.lines) >= count and "error" not in self.lines[-1], (self.process.args, self.lines[-1:])

    def send(self, line: str) -> None:
        self.process.stdin.write(line.encode() + b"\n")
        self.process.stdin.flush()

    def finish(self) -> list[dict[str, Any]]:
        self.process.stdin.close()
        assert self.process.wait(180) == 0, self.process.args
        self._reader.join()
        return self.lines

    def close(self) -> None:
        with self.process:
            self.process.kill()
            self._reader.join()


class JobCase(LibraryCase):
    language = ""

    def start(self, url: str, *words: Any, language: str = "", timeout: float = 120, **environment: str) -> Job:
        program = program_of(language or self.language)
        return self.enterContext(contextlib.closing(Job([*program, url, timeout, *words], environment)))

    def result(self, url: str, *words: Any, **more: Any) -> dict[str, Any]:
        """Returns the one line of a job."""
        line, = self.start(url, *words, **more).finish()
        return line

    def relay(self) -> Relay:
        relay = self.enterContext(contextlib.closing(Relay(self.cluster.nodes[0].rpc)))
        relay.rules["MapGet"] = itertools.repeat(relay.hides_nodes)
        return relay
