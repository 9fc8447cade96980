# SPDX-License-Identifier: Apache-2.0
"""Installs each client outside the checkout, and talks to its driver. Cases use bytes and integers; the conversion is here."""
import atexit
import functools
import json
import os
import pathlib
import queue
import shutil
import subprocess
import sys
import tempfile
import threading

import fixture_cache
from cluster import ROOT

HERE = pathlib.Path(__file__).resolve().parent
CLIENTS = ROOT / "api/clients"
OUTSIDE = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
RELEASE = "ae4b5e5"  # 0.5
PATIENCE = 180  # seconds until an order counts as hung

BINARY = {"key", "value", "payload", "txn_id"}
INTEGERS = {"timestamp", "version", "expires_at", "token", "at", "after", "before", "amount", "min", "max", "integer"}


def run(*words, cwd):
    done = subprocess.run(list(map(str, words)), cwd=cwd, env=OUTSIDE, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, f"{words}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def build_python(folder: pathlib.Path) -> None:
    shutil.copytree(CLIENTS / "python", folder / "source")
    run(sys.executable, "-m", "venv", "--system-site-packages", "--without-pip", "env", cwd=folder)
    run("env/bin/python", "-m", "pip", "--isolated", "--disable-pip-version-check", "--no-cache-dir", "install", "--no-index", "./source", cwd=folder)


def install_python(folder):
    fixture_cache.fill(folder, build_python, [CLIENTS / "python"])
    return [folder / "env/bin/python", shutil.copy(HERE / "driver.py", folder)]


def build_javascript(folder: pathlib.Path, clients: pathlib.Path = CLIENTS) -> None:
    options = ["--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline", "--omit=dev"]
    for name in ("package.json", "package-lock.json"):
        shutil.copy(ROOT / "tests/clients/libraries" / name, folder)
    run("npm", "install", *options, run("npm", "pack", "--silent", clients / "javascript", cwd=folder), cwd=folder)


def install_javascript(folder):
    fixture_cache.fill(folder, build_javascript, [CLIENTS / "javascript", *ROOT.glob("tests/clients/libraries/package*.json")])
    return [os.environ.get("LIGHTCONE_NODE", "node"), shutil.copy(HERE / "driver.mjs", folder)]


def build_go(folder: pathlib.Path) -> None:
    run(HERE / "build_go", folder / "driver", cwd=folder)


def install_go(folder):
    fixture_cache.fill(folder, build_go, [CLIENTS / "go", HERE / "driver.go", HERE / "build_go", HERE / "with_go"])
    return [folder / "driver"]


def install_c(folder):
    return [os.environ.get("LIGHTCONE_DRIVER_C", ROOT / "bazel-bin/tests/clients/conformance/driver_c")]


def unpack_release(folder):
    """Returns the folder of release 0.5's drivers. Its clients are at the usual place relative to it."""
    archive = folder / "release.tar"
    run("git", "archive", "-o", archive, RELEASE, "api/clients", "tests/clients", cwd=os.environ.get("LIGHTCONE_CHECKOUT", ROOT))
    run("tar", "-xf", archive, cwd=folder)
    return folder / "tests/clients/conformance"


def install_released_python(folder):
    return ["env", f"PYTHONPATH={folder}/api/clients/python", sys.executable, "-P", unpack_release(folder) / "driver.py"]


def install_released_javascript(folder):
    driver = unpack_release(folder) / "driver.mjs"
    build_javascript(folder, folder / "api/clients")
    return [os.environ.get("LIGHTCONE_NODE", "node"), shutil.copy(driver, folder)]


def install_released_go(folder):
    run(unpack_release(folder) / "build_go", folder / "driver", cwd=folder)
    return [folder / "driver"]


_installing = threading.Lock()


@functools.cache
def _installed(install):
    folder = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, folder)
    return install(pathlib.Path(folder))


def program_of(client):
    install, *arguments = {"C": [install_c], "Python": [install_python, "blocking"], "Asyncio": [install_python, "asyncio"],
                           "JavaScript": [install_javascript], "Go": [install_go], "ReleasedPython": [install_released_python, "blocking"],
                           "ReleasedJavaScript": [install_released_javascript], "ReleasedGo": [install_released_go]}[client]
    with _installing:
        return [*_installed(install), *arguments]


def encode(value, name=""):
    if isinstance(value, dict):
        return {key: encode(item, key) for key, item in value.items()}
    if isinstance(value, list):
        return [encode(item) for item in value]
    return value.hex() if isinstance(value, bytes) else str(value) if name in INTEGERS else value


def decode(value, name=""):
    if isinstance(value, dict):
        return {key: decode(item, key) for key, item in value.items()}
    if isinstance(value, list):
        return [decode(item) for item in value]
    return None if value is None else bytes.fromhex(value) if name in BINARY else int(value) if name in INTEGERS else value


class Failure(AssertionError):
    """An error that the client has reported."""

    def __init__(self, status, message, key=b"", txn_id=b""):
        super().__init__(f"{status}: {message}")
        self.status, self.message, self.key, self.txn_id = status, message, key or b"", txn_id or b""


class Calls:
    """Shorthands for common orders."""

    def get(self, key, **more):
        row = self("get", key=key, **more)["row"]
        return row and row["value"]

    def commit(self, *mutations, **more):
        return self("commit", mutations=list(mutations), **more)["timestamp"]

    def increment(self, key, amount=1):
        return self("increment", key=key, amount=amount)["value"]

    def next(self, name):
        return self("next", on=name)["item"]

    def rest(self, name):
        """Returns the remaining rows of a scan, and closes it."""
        rows = [(row["key"], row["value"]) for row in iter(lambda: self.next(name), None)]
        self("close", on=name)
        return rows

    def scan(self, prefix=b"", **more):
        self("scan", name="scan", prefix=prefix, **more)
        return self.rest("scan")

    def transact(self, body, **more):
        """Runs `body(ask)` for each attempt. Returns its last result, and the number of attempts."""
        class Again(Exception):
            pass

        def ask(op, **fields):
            if "attempt" in (answer := self(op, **fields)):
                raise Again
            return answer
        assert self("transact", **more) == {"attempt": True}
        attempts = 0
        while True:
            attempts += 1
            try:
                result = body(ask)
                assert ask("return") == {"done": True}
                return result, attempts
            except Again:
                pass


class Driver(Calls):
    def __init__(self, client, wrapper=()):
        self.client, self.log = client, tempfile.TemporaryFile("w+")
        self.process = subprocess.Popen(list(map(str, [*wrapper, *program_of(client)])), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=self.log, text=True, env=OUTSIDE, cwd="/")
        self._lines, self._op = queue.SimpleQueue(), ""
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        with self.process.stdout:
            for line in self.process.stdout:
                self._lines.put(line)
        self._lines.put("")

    def errors(self):
        return os.pread(self.log.fileno(), 1 << 20, 0).decode(errors="replace")

    def send(self, op, **fields):
        self._op = op
        print(json.dumps(encode({"op": op, **fields})), file=self.process.stdin, flush=True)

    def has_answered(self):
        return not self._lines.empty()

    def receive(self):
        try:
            line = self._lines.get(timeout=PATIENCE)
        except queue.Empty:
            line = ""
        assert line, f"{self.client} gave no answer to {self._op}; exit code {self.process.poll()}\n{self.errors()[-3000:]}"
        answer = json.loads(line)
        assert "unsupported" not in answer, f"{self.client} has no call for {self._op}"
        if "error" not in answer and self._op == "increment":
            return {"value": int(answer["value"])}
        answer = decode(answer)
        if "error" in answer:
            raise Failure(answer.pop("error"), **answer)
        return answer

    def __call__(self, op, **fields):
        self.send(op, **fields)
        return self.receive()

    def finish(self):
        """Ends the input, and checks that the driver exits."""
        self.process.stdin.close()
        assert self.process.wait(PATIENCE) == 0, f"{self.client} exited with {self.process.returncode}\n{self.errors()[-3000:]}"

    def close(self):
        self.process.kill()
        self.process.wait()
        reports = self.errors()
        self.log.close()
        assert "DATA RACE" not in reports, reports
