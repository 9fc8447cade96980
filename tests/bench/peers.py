# SPDX-License-Identifier: Apache-2.0
"""The peers of the comparative benchmarks, started fresh in temporary directories, and what is read from the machine."""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import pwd
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/harness"))
BIN = pathlib.Path(os.environ.get("LIGHTCONE_BIN", str(ROOT / "bazel-bin")))
os.environ.setdefault("LIGHTCONED", str(BIN / "api/daemon/lightconed"))
os.environ.setdefault("LIGHTCONE", str(BIN / "api/cli/lightcone"))
from apart import start_wires  # noqa: E402
from cluster import Cluster, free_ports, get, pb, wait  # noqa: E402,F401
from slow_sync import TRAP, SlowDisk, default_disk  # noqa: E402

ECHO = str(BIN / "tests/bench/echo_server")
KEYS = 100000
SHARDS = 8


def child_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def server_environment(more: dict[str, str], disk: SlowDisk | None = None) -> dict[str, str]:
    """Gives another system this disk, or else the one that SLOW_DISK selects for our nodes."""
    disk = disk or default_disk()
    return {**os.environ, **(disk.preload(more) if disk else {})}


def stop(process):
    process.send_signal(signal.SIGTERM)
    try:
        process.wait(timeout=20)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


class Neighbours:
    """One process a processor that only computes, as on a machine that others use. They end with this one, however it ends."""
    PROGRAM = "import os, sys\nwhile os.getppid() == int(sys.argv[1]):\n    sum(range(1000000))"

    def __init__(self, wanted=True):
        self.cores = sorted(os.sched_getaffinity(0)) if wanted else []
        self.processes = []

    def __enter__(self):
        for core in self.cores:
            # A session each, as the peers have.
            process = subprocess.Popen([sys.executable, "-c", self.PROGRAM, str(os.getpid())], stdin=subprocess.DEVNULL, start_new_session=True)
            self.processes.append(process)
            os.sched_setaffinity(process.pid, {core})
        return self

    def __exit__(self, *details):
        for process in self.processes:
            process.kill()
            process.wait()


class Peer:
    """What every peer has: a name, `address` of all of its nodes, and `pids`."""
    near = None      # address of the node near the clients, where some are further away
    region = None    # and the region of both
    wire_pids = ()   # what stands in for the way between them


class Ours(Peer):
    """Three nodes by default. With `apart_ms` they are in regions so far apart, one way, and the clients in that of the first.

    `empty` omits the keyspace "bench", `program` is another lightconed, and `settings` is YAML for every node.
    """
    name = "lightcone"

    def __init__(self, apart_ms=0, empty=False, cache_mb=None, program=None, settings="", nodes=3, disk=None):
        self.nodes, self.disk = nodes, disk
        self.empty, self.cache_mb, self.program, self.settings = empty, cache_mb, program, settings
        self.apart_ms = apart_ms
        self.wire = None

    def __enter__(self):
        ends = None
        if self.apart_ms:
            ports = [f"127.0.0.1:{port}" for port in free_ports(5)]
            ends = list(zip(ports[:3], [None, *ports[3:]]))
        self.cluster = Cluster(self.nodes, self.settings, advertise=ends).with_cache(self.cache_mb)
        for node in self.cluster.nodes:
            node.program = self.program or node.program
            node.disk = self.disk or node.disk
            node.environment = dict(TRAP)  # etcd needs it, and both should pay its overhead
        try:
            if ends:
                self.lay_wire(ends)
            self.cluster.__enter__()
            self.prepare()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def lay_wire(self, ends):
        """Between any two nodes, and from the clients to all but the first."""
        targets = {}
        for node, (peer, rpc) in zip(self.cluster.nodes, ends):
            targets[peer] = node.peer
            if rpc:
                targets[rpc] = node.rpc
        self.wire = start_wires(self.apart_ms, targets)
        self.wire_pids = [self.wire.pid]

    def prepare(self):
        self.cluster.found()
        if not self.empty:
            self.create("bench", KEYS)
        self.address = ",".join(node.advertised_rpc for node in self.cluster.nodes)
        if self.apart_ms:
            self.near, self.region = self.cluster.nodes[0].advertised_rpc, "region1"
        self.pids = [node.process.pid for node in self.cluster.nodes]

    def create(self, keyspace, keys, shards=SHARDS):
        """Equal parts of the keys that the loads use: key-000000000000 and up."""
        self.cluster.create(keyspace, shards, min(self.nodes, 3), splits=[b"key-%012d" % (keys * i // shards) for i in range(1, shards)])

    def placement(self, keyspace: str) -> dict[str, int]:
        """Returns the number of shards, and of the nodes that lead them."""
        leaders: list[int] = []

        def are_known() -> bool:
            leaders[:] = [shard.leader for shard in self.cluster.shards(keyspace, self.cluster.nodes[0])]
            return bool(leaders) and all(leaders)
        wait(are_known, 30, f"a leader for each shard of {keyspace}")
        return {"shards": len(leaders), "leader_nodes": len(set(leaders))}

    def rows(self, keyspace: str, start: bytes, end: bytes) -> Iterator[tuple[bytes, bytes]]:
        for page in self.cluster.nodes[0].data_service.Scan(pb.ScanRequest(keyspace=keyspace, start=start, end=end), timeout=600):
            yield from ((row.key, row.value) for row in page.rows)

    def __exit__(self, *details):
        self.cluster.__exit__(*details)
        if self.wire:
            stop(self.wire)


class Etcd(Peer):
    """`peer_ports` has each member's port for peers, and the port that they dial to reach it. The default is three members."""
    name = "etcd"

    def __init__(self, peer_ports: list[tuple[int, int]] | None = None, flags: tuple[str, ...] = (), disk: SlowDisk | None = None) -> None:
        self.flags, self.disk = flags, disk
        self.peer_ports = peer_ports or [(port, port) for port in free_ports(3)]

    def __enter__(self):
        self.directory = tempfile.mkdtemp(prefix="lightcone-etcd-")
        ports = free_ports(len(self.peer_ports))
        peers = ",".join(f"m{i}=http://127.0.0.1:{dialed}" for i, (_, dialed) in enumerate(self.peer_ports))
        self.commands, self.processes = [], []
        for i, pair in enumerate(self.peer_ports):
            client, peer, dialed = (f"http://127.0.0.1:{port}" for port in (ports[i], *pair))
            command = ["etcd", "--name", f"m{i}", "--data-dir", f"{self.directory}/m{i}", "--listen-client-urls", client,
                       "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", dialed,
                       "--initial-cluster", peers, "--initial-cluster-state", "new", "--log-level", "error",
                       "--quota-backend-bytes", str(4 << 30), *self.flags]
            self.commands.append(command)
        self.address = ",".join(f"127.0.0.1:{port}" for port in ports)
        try:
            self.restart()
        except BaseException:
            self.__exit__()
            raise
        return self

    @staticmethod
    def release() -> str:
        return "etcd " + subprocess.check_output(["etcd", "--version"], text=True).split()[2]

    def kill(self) -> None:
        """Acknowledged writes are durable, and a graceful stop would spend seconds on leadership transfers."""
        for process in self.processes:
            process.kill()
            process.wait()

    def restart(self) -> None:
        self.kill()
        # A session each, as our nodes have: the kernel shares processors between sessions.
        self.processes = [subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, stdin=subprocess.DEVNULL,
                                           start_new_session=True, env=server_environment(TRAP, self.disk)) for command in self.commands]
        self.pids = [process.pid for process in self.processes]
        wait(self.is_ready, 120, "a linearizable read at each etcd member")

    def is_ready(self) -> bool:
        if any(process.poll() is not None for process in self.processes):
            raise SystemExit("compare: an etcd member has exited")
        try:
            return all(self.read(address, b"ready", b"", timeout=1) for address in self.address.split(","))
        except (OSError, http.client.HTTPException):
            return False

    @staticmethod
    def read(address: str, start: bytes, end: bytes, timeout: float = 60) -> Any:
        request = {"key": base64.b64encode(start).decode(), "range_end": base64.b64encode(end).decode(), "limit": 10000}
        return Etcd.call(address, "kv/range", request, timeout)

    @staticmethod
    def call(address: str, method: str, request: dict[str, Any], timeout: float = 60) -> Any:
        with contextlib.closing(http.client.HTTPConnection(address, timeout=timeout)) as connection:
            connection.request("POST", f"/v3/{method}", json.dumps(request))
            response = connection.getresponse()
            if response.status != 200:
                raise http.client.HTTPException(response.read())
            return json.load(response)

    def rows(self, keyspace: str, start: bytes, end: bytes) -> Iterator[tuple[bytes, bytes]]:
        while page := self.read(self.address.split(",")[0], start, end).get("kvs"):
            yield from ((base64.b64decode(row["key"]), base64.b64decode(row["value"])) for row in page)
            start = base64.b64decode(page[-1]["key"]) + b"\0"

    def __exit__(self, *details):
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)


class Echo(Peer):
    name = "echo"

    def __enter__(self):
        (port,) = free_ports(1)
        self.address = f"127.0.0.1:{port}"
        self.process = subprocess.Popen([ECHO, self.address], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL, start_new_session=True)
        self.pids = [self.process.pid]
        time.sleep(0.5)
        return self

    def __exit__(self, *details):
        stop(self.process)


class Postgres(Peer):
    """One server, synced commits, SERIALIZABLE where the script says so; as the user `postgres` when we are root."""
    name = "postgres"

    def __init__(self):
        found = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres"), key=lambda path: int(path.parts[-3]))
        if not found:
            raise SystemExit("compare: no PostgreSQL here; deploy/install-deps --bench installs it")
        self.bin = found[-1].parent
        self.version = found[-1].parts[-3]
        self.directory = tempfile.mkdtemp(prefix="lightcone-pg-")
        self.options = {}
        if os.geteuid() == 0:  # PostgreSQL refuses root
            user = pwd.getpwnam("postgres")
            os.chown(self.directory, user.pw_uid, user.pw_gid)
            self.options = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}
        self.process = None

    def __enter__(self):
        (self.port,) = free_ports(1)
        data = os.path.join(self.directory, "data")
        self.run("initdb", "-D", data, "-U", "bench", "-A", "trust", "-E", "UTF8", "--locale=C")
        with open(os.path.join(self.directory, "log"), "wb") as log:
            self.process = subprocess.Popen(
                [self.bin / "postgres", "-D", data, "-k", self.directory, "-p", str(self.port), "-c", "listen_addresses=127.0.0.1",
                 "-c", "fsync=on", "-c", "synchronous_commit=on", "-c", "max_connections=300", "-c", "shared_buffers=256MB"],
                cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True, env=server_environment({}),
                **self.options)
        end = time.monotonic() + 20
        while subprocess.run([self.bin / "pg_isready", "-q", "-h", "127.0.0.1", "-p", str(self.port)], check=False).returncode != 0:
            if self.process.poll() is not None or time.monotonic() > end:
                raise SystemExit(pathlib.Path(self.directory, "log").read_text(encoding="utf-8"))
            time.sleep(0.05)
        return self

    def run(self, program, *arguments):
        done = subprocess.run([self.bin / program, *arguments], cwd=self.directory, capture_output=True, text=True, check=False,
                              **self.options)
        if done.returncode != 0:
            raise SystemExit(f"compare: {program}: {done.stderr}")
        return done.stdout

    def release(self) -> str:
        return "PostgreSQL " + self.sql("show server_version").split()[0]

    def sql(self, text):
        return self.run("psql", "-h", "127.0.0.1", "-p", str(self.port), "-U", "bench", "-d", "postgres", "-qAt", "-c", text).strip()

    def __exit__(self, *details):
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(signal.SIGINT)  # a fast shutdown
            try:
                self.process.wait(10)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)
