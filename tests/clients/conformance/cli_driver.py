# SPDX-License-Identifier: Apache-2.0
"""Carries out the orders of the connection cases with the CLI, one command each. Keys and values must be text.

`Cli` passes --address. `RoutingCli` sets $LIGHTCONE_ADDRESS, with which commands also dial the addresses that nodes advertise.
"""
import json
import subprocess
import tempfile

from cluster import LIGHTCONE
from drivers import OUTSIDE, PATIENCE, Calls, Failure


class CliDriver(Calls):
    def __init__(self, client, wrapper=()):
        self.client, self._wrapper = client, list(map(str, wrapper))
        self._streams, self._processes = {}, []

    def __call__(self, op, **fields):
        return getattr(self, f"_{op}")(**fields)

    def _start(self, *words):
        errors = tempfile.TemporaryFile()
        process = subprocess.Popen([*self._wrapper, LIGHTCONE, "--quiet", "--format", "json", *self._options, *words], stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, stderr=errors, env={**OUTSIDE, **self._environment})
        self._processes.append((process, errors))
        return process, errors

    @staticmethod
    def _check(process, errors, output=b""):
        if process.wait(PATIENCE) != 0:
            errors.seek(0)
            text = (errors.read() + output).decode(errors="replace")
            error = json.JSONDecoder().raw_decode(text[text.index("{"):])[0]["error"]
            raise Failure(error["status"], error["message"])

    def _run(self, *words, stdin=b""):
        process, errors = self._start(*words)
        output = process.communicate(stdin, PATIENCE)[0]
        self._check(process, errors, output)
        return json.loads(output)

    def _connect(self, url, timeout_ms):
        addresses, self._keyspace = url.removeprefix("lightcone://").split("/")
        self._options = ["--timeout", f"{timeout_ms}ms", *(["--address", addresses] if self.client == "Cli" else [])]
        self._environment = {"LIGHTCONE_ADDRESS": addresses}

    def _get(self, key):
        return {"row": {"value": self._run("kv", "get", self._keyspace, key)["value"].encode()}}

    def _count(self, prefix):
        return self._run("kv", "count", self._keyspace, *(["--prefix", prefix] if prefix else []))

    def _increment(self, key, amount):
        return {"value": int(self._run("kv", "incr", self._keyspace, key, str(amount))["value"])}

    def _burst(self, prefix, count, value):
        rows = "".join(json.dumps({"key": f"{prefix.decode()}{number}", "value": value.decode()}) + "\n" for number in range(count))
        self._run("kv", "import", self._keyspace, "-", stdin=rows.encode())

    def _scan(self, name, prefix):
        self._streams[name] = self._start("kv", "export", self._keyspace, *(["--prefix", prefix] if prefix else []))

    def _watch(self, name, prefix):
        process, errors = self._streams[name] = self._start("watch", self._keyspace, *(["--prefix", prefix] if prefix else []))
        if not process.stdout.readline():
            self._check(process, errors)

    def _next(self, on):
        process, errors = self._streams[on]
        for line in process.stdout:
            if "error" in (row := json.loads(line)):
                self._check(process, errors, line)
            if "key" in row:
                return {"item": {"key": row["key"].encode(), "value": row["value"].encode() if "value" in row else None}}
        self._check(process, errors)
        return {"item": None}

    def _close(self, on):
        self._streams.pop(on)[0].kill()

    def finish(self):
        pass

    def close(self):
        for process, errors in self._processes:
            with process, errors:
                process.kill()
