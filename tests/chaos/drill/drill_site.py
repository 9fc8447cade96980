# SPDX-License-Identifier: Apache-2.0
"""The machines of a drill, and the operator's terminal."""
import json
import pathlib
import shlex
import subprocess
import time
from collections.abc import Callable, Iterable
from typing import Any, Optional

import grpc

from cluster import LIGHTCONE, Cluster, Node, wait
from drill_plan import Plan
from ports import free_ports
from secure import Pki, credentials, install, tls_dir
from stubs import pb

DEADLINE = 90
CATALOG = 1  # its shard


class DrillError(AssertionError):
    pass


def voters(shard: Any) -> set[int]:
    return {replica.node for replica in shard.replicas if replica.role == pb.REPLICA_ROLE_VOTER}


def has_quorum(shard: Any, gone: set[int]) -> bool:
    return 2 * len(voters(shard) - gone) > len(voters(shard))


class Site:
    def __init__(self, plan: Plan, path: pathlib.Path, verbose: bool) -> None:
        self.plan, self.path, self.verbose = plan, path, verbose
        self.backups = str(path / "backups")
        self.pki = Pki(path / "pki") if plan.tls else None
        self.root = self.pki.client("root") if self.pki else None
        self.nodes: list[Node] = []  # all that were ever started
        self.region: dict[Node, str] = {}
        self.id: dict[Node, int] = {}
        self.follower: Optional[subprocess.Popen[bytes]] = None
        self.began = time.monotonic()

    def close(self) -> None:
        self.kill_follower()
        for node in self.nodes:
            node.close()

    def note(self, text: str) -> None:
        line = f"{time.monotonic() - self.began:6.1f} {text}"
        with open(self.path / "transcript", "a") as transcript:
            print(line, file=transcript)
        if self.verbose:
            print(line, flush=True)

    # --- Commands

    def running(self, region: str = "") -> list[Node]:
        return [node for node in self.nodes if node.alive and region in ("", self.region[node])]

    def nodes_for(self, region: str) -> list[Node]:
        """An application waits while its region's only node restarts. A node of another region would give it that region's home."""
        return self.running(region) or [node for node in self.nodes if region in ("", self.region[node])]

    def command(self, words: Iterable[object], via: Optional[list[Node]] = None) -> list[str]:
        addresses = ",".join(node.rpc for node in via or self.running())
        return [LIGHTCONE, "--address", addresses, *(["--certs", str(self.root)] if self.root else []), "--format", "json", *map(str, words)]

    def attempt(self, *words: object, via: Optional[list[Node]] = None) -> tuple[int, Any]:
        """Returns the exit code, and the output or else the error."""
        self.note(f"$ lightcone {shlex.join(map(str, words))}")
        done = subprocess.run(self.command(words, via), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=2 * DEADLINE, check=False)
        self.note(f"  exit {done.returncode}: {' '.join((done.stderr + done.stdout).split())[:1500]}")
        if done.returncode < 0:
            raise DrillError(f"`lightcone {shlex.join(map(str, words))}` died of signal {-done.returncode}")
        return done.returncode, json.loads(done.stdout or done.stderr or "{}")

    def run(self, *words: object, via: Optional[list[Node]] = None) -> Any:
        code, output = self.attempt(*words, via=via)
        if code != 0:
            raise DrillError(f"`lightcone {shlex.join(map(str, words))}` exited with {code}: {json.dumps(output)[:1500]}")
        return output

    def insist(self, *words: object, via: Optional[list[Node]] = None, until: Callable[[Any], object] = lambda output: True) -> Any:
        """For commands that are refused until the cluster has noticed a change."""
        end = time.monotonic() + DEADLINE / 2
        while True:
            code, output = self.attempt(*words, via=via)
            if code == 0 and until(output):
                return output
            if time.monotonic() > end:
                raise DrillError(f"`lightcone {shlex.join(map(str, words))}` keeps answering, with exit code {code}: {json.dumps(output)[:1500]}")
            time.sleep(0.5)

    # --- Nodes

    def add(self, regions: list[str]) -> list[Node]:
        """Starts empty nodes. They join the running cluster, or form a new one."""
        ports = [free_ports(2) for _ in regions]
        join = [node.peer for node in self.running()]
        is_new = not join
        if is_new and len(regions) > 1:
            join = [f"127.0.0.1:{pair[0]}" for pair in ports]
        added = [self.configure(region, pair, join) for region, pair in zip(regions, ports)]
        for node in added:
            node.start()
        if is_new:
            cluster = Cluster(0)
            cluster.nodes = added
            with cluster.directory:
                cluster.found(3 if len(added) >= 3 else 1, DEADLINE)
        for node in added:
            self.await_node(node)
        self.note(f"started {self.describe(added)}")
        return added

    def configure(self, region: str, ports: list[int], join: list[str]) -> Node:
        node = Node(self.path, len(self.nodes) + 1, ports, join)
        config = node.config.read_text().replace(f"region: region{node.number}", f"region: {region}")
        if self.pki and self.root:
            install(self.pki.node(f"n{node.number}"), tls_dir(node))
            config += f"tls: {{dir: {tls_dir(node)}}}\n"
            node.credentials = credentials(self.root)
        node.config.write_text(config)
        self.nodes.append(node)
        self.region[node] = region
        return node

    def await_node(self, node: Node) -> None:
        def has_id() -> bool:
            if not node.alive:
                raise DrillError(f"{node.log.name} ends with: {node.log_text()[-500:]}")
            try:
                self.id[node] = node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=20).served_by
            except grpc.RpcError:
                return False
            return self.id[node] != 0
        wait(has_id, DEADLINE, f"an answer from the node of {node.log.name}")

    def describe(self, nodes: Iterable[Node]) -> str:
        return ", ".join(f"node {self.id[node]} ({self.region[node]}, {node.log.name})" for node in nodes)

    def kill(self, nodes: list[Node]) -> None:
        self.note(f"killing {self.describe(nodes)}")
        for node in nodes:
            node.close()

    def start(self, nodes: list[Node]) -> None:
        self.note(f"restarting {self.describe(nodes)}")
        for node in nodes:
            node.start()
        for node in nodes:
            self.await_node(node)

    def cut_off(self, nodes: list[Node]) -> None:
        self.note(f"partitioning off {self.describe(nodes)}")
        self.partition(lambda node: node in nodes)

    def partition(self, side_of: Callable[[Node], object]) -> None:
        for node in self.running():
            others = [self.id[other] for other in self.running() if side_of(other) != side_of(node)]
            node.admin.DevBlock(pb.DevBlockRequest(nodes=others), timeout=DEADLINE)

    def shards(self, keyspace: str = "") -> list[Any]:
        return Cluster.shards(keyspace, self.running()[0], timeout=DEADLINE)

    def show(self, shard: int) -> Any:
        return self.running()[0].admin.ShardShow(pb.ShardShowRequest(shard=shard), timeout=DEADLINE)

    def await_health(self) -> None:
        self.run("cluster", "status", "--wait-healthy", "--timeout", f"{DEADLINE}s")

    def await_replicas(self) -> None:
        """Returns when no replica is moving, and each has all that its shard had committed."""
        def has_caught_up() -> bool:
            for shard in (CATALOG, *(shard.id for shard in self.shards())):
                shown = self.show(shard)
                goal = goals.setdefault(shard, max(replica.commit for replica in shown.replicas))
                if shown.shard.targets or any(min(replica.durable, replica.applied) < goal or not replica.present for replica in shown.replicas):
                    return False
            return True
        goals: dict[int, int] = {}
        wait(has_caught_up, DEADLINE, "replicas that have caught up")

    # --- The continuous backup

    def start_follower(self) -> None:
        words = ("backup", "follow", "--all", "--to", self.backups, "--interval", "1s")
        self.note(f"$ lightcone {shlex.join(words)} &")
        with open(self.path / "follow.out", "ab") as out, open(self.path / "follow.log", "ab") as log:
            self.follower = subprocess.Popen(self.command(words), stdin=subprocess.DEVNULL, stdout=out, stderr=log)

    def await_follower(self, keyspaces: list[str], timestamp: int) -> None:
        def has_saved() -> bool:
            if self.follower is None or self.follower.poll() is not None:
                raise DrillError(f"`backup follow` has exited: {(self.path / 'follow.log').read_text()[-1500:]}")
            lines = [json.loads(line) for line in (self.path / "follow.out").read_text().split("\n")[:-1]]
            return {line.get("keyspace") for line in lines if int(line["saved_until"]) >= timestamp} >= set(keyspaces)
        wait(has_saved, DEADLINE, f"a log of {keyspaces} up to {timestamp}")

    def kill_follower(self) -> None:
        if self.follower is not None:
            self.follower.kill()
            self.follower.wait()
            self.follower = None
