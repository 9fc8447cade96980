# SPDX-License-Identifier: Apache-2.0
"""One application in each of four languages, built in the shared root against what is installed there.

An application takes the nodes' addresses and a folder of certificates, which may be the empty string. It reads lines VERB KEYSPACE KEY...
and answers each with a line that begins with OK or with the name of a status:
  get      OK and the value
  scan     OK and the number of keys with that prefix
  put      writes 0
  delete
  count    writes the first key's number plus one to all keys, in one transaction
"""
import concurrent.futures
import pathlib
import subprocess
import threading

import installed
from programs import PATIENCE_S, until
from trio import ADDRESSES

COMMANDS = {"python": ("python3", "app.py"), "javascript": ("node", "app.mjs"), "c": ("./app",), "command": ("./app.sh",)}
PAUSE_S = 0.02  # between two rounds of an application, so that the fast ones do not starve the command


def install() -> None:
    installed.add_c()
    installed.add_python()
    installed.add_javascript()
    for file in pathlib.Path(__file__).parent.glob("app.*"):
        installed.root().bring(file)
    installed.root().run("sh", "-c", "gcc -Wall -Werror -x c app.c.in -o app $(pkg-config --cflags --libs lightcone)")


class App:
    def __init__(self, language: str, certs: str, token: str = ""):
        """Each language begins at another node."""
        first = list(COMMANDS).index(language) % len(ADDRESSES)
        words = [f"LIGHTCONE_TOKEN={token}"] * bool(token) + [*COMMANDS[language], ",".join(ADDRESSES[first:] + ADDRESSES[:first]), certs]
        self.process = subprocess.Popen([*installed.root().enter("--net"), *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def ask(self, line: str) -> str:
        assert self.process.stdin and self.process.stdout
        print(line, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()

    def close(self) -> None:
        self.process.communicate(timeout=PATIENCE_S)
        assert self.process.returncode == 0, self.process.args


class Load:
    """Each application counts its own key and reads it back, round after round. A call that fails ends the test."""

    def __init__(self, keyspace: str, prefix: str):
        self.keys = {language: f"{keyspace} {prefix}{language}" for language in COMMANDS}
        self.counts = dict.fromkeys(COMMANDS, 0)  # acknowledged
        self.stopping = threading.Event()
        self.pool = concurrent.futures.ThreadPoolExecutor(len(COMMANDS))
        self.jobs: list[concurrent.futures.Future[None]] = []

    def work(self, language: str, certs: str) -> None:
        app, key = App(language, certs), self.keys[language]
        try:
            if self.counts[language] == 0:
                app.ask(f"put {key}")
            while not self.stopping.wait(PAUSE_S):
                answers = [app.ask(f"count {key}"), app.ask(f"get {key}")]
                assert answers == ["OK", f"OK {self.counts[language] + 1}"], f"{language} after {self.counts[language]}: {answers}"
                self.counts[language] += 1
        finally:
            app.close()

    def start(self, certs: str) -> None:
        """Starts the applications, in place of those that run."""
        self.stop()
        self.stopping.clear()
        self.jobs = [self.pool.submit(self.work, language, certs) for language in COMMANDS]
        self.advance()

    def advance(self) -> None:
        """Returns when each application has begun and ended a further transaction."""
        before = dict(self.counts)

        def advanced() -> bool:
            for job in self.jobs:
                if job.done():
                    job.result()
            return all(self.counts[language] >= before[language] + 2 for language in COMMANDS)
        until("the load", advanced)

    def stop(self) -> None:
        self.stopping.set()
        jobs, self.jobs = self.jobs, []
        concurrent.futures.wait(jobs)
        for job in jobs:
            job.result()
