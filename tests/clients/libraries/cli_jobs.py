# SPDX-License-Identifier: Apache-2.0
"""The jobs `steps`, `watch`, `idle`, `consume` and `own` of library_jobs.py, on the CLI.

usage: cli_jobs.py PROGRAM URL TIMEOUT JOB [ARGUMENT...]

Each step starts a command, or with $SESSION goes to one `lightcone shell`. $GATEWAY sends all calls to the first address instead of the leaders.
"""
import ctypes
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

PR_SET_PDEATHSIG = 1
PROGRAM, URL, TIMEOUT, JOB, *ARGUMENTS = sys.argv[1:]
ADDRESSES, KEYSPACE = URL.removeprefix("lightcone://").split("/")
COMMANDS = {"get": "kv get {} seed", "add": "kv incr {} a", "transact": "txn run {} -", "scan": "kv scan {}", "acquire": "lock {} a-lock -- true",
            "admin": "outbox topics create {} t{}"}
STATEMENTS = {"get": "get a", "add": "incr a\nget a", "scan": "scan limit 1"}  # Each prints one line.


def say(**fields: object) -> None:
    print(json.dumps(fields), flush=True)


def start(*words: str) -> Any:
    """Starts a command that dies with this process."""
    route = ["--address", ADDRESSES] if "GATEWAY" in os.environ else []
    return subprocess.Popen([PROGRAM, "--quiet", "--timeout", str(1000 * int(TIMEOUT)), *route, *words], text=True, bufsize=1,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, "LIGHTCONE_ADDRESS": ADDRESSES},
                            preexec_fn=lambda: ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL))


def steps() -> None:
    shell = start("shell", KEYSPACE) if "SESSION" in os.environ else None
    for number, step in enumerate(map(str.strip, sys.stdin)):
        if shell:
            print(STATEMENTS[step], file=shell.stdin)
            succeeded = bool(shell.stdout.readline())
        else:
            command = start(*COMMANDS[step].format(KEYSPACE, number).split())
            command.communicate("incr a\n" if step == "transact" else "")
            succeeded = command.returncode == 0
        say(**{"step" if succeeded else "error": step})


def watch(prefix: str = "") -> None:
    events = map(json.loads, start("watch", KEYSPACE, "--format", "json", *(["--prefix", prefix] if prefix else [])).stdout)
    say(start=next(events)["timestamp"])
    for event in events:
        if event["kind"] == "put":
            say(key=event["key"])


def idle() -> None:
    watch()


def consume() -> None:
    with tempfile.NamedTemporaryFile("r") as file:
        sender, line = start("outbox", "send", KEYSPACE, "mails", "--file", file.name), ""
        while sender.poll() is None:
            line += file.readline()
            if line.endswith("\n"):
                say(done=json.loads(line)["id"])
                line = ""
            time.sleep(0.02)


def own(key: str, ttl: str, wait: str) -> None:
    holder = start("lock", KEYSPACE, key, "--ttl", f"{ttl}s", "--wait", f"{wait}s")
    say(owner=holder.stdout.readline().split()[1])
    holder.wait()
    say(lost=True)


if __name__ == "__main__":
    globals()[JOB](*ARGUMENTS)
