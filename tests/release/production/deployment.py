# SPDX-License-Identifier: Apache-2.0
"""Six nodes on three hosts, the services on the operator's machine, and the checks that follow every step."""
import json
import re
import shutil
import subprocess
from collections.abc import Iterable
from typing import Any

from box_office import BoxOffice
from hosts import Host, Node
from minio_server import Minio, install
from network import move_thread
from packages import made
from programs import PATIENCE_S, commands, until
from root import Root
from scraper import Scraper
from sign_on import SignOn
from webhook import Receiver

REGIONS = ("eu", "us", "ap")
BACKUPS = "/var/lib/lightcone-backup"
FOLLOWER = "lightcone-backup@--all"
# What the follower may rightly say while nodes are down.
OUTAGE_REPORTS = ("lightcone backup follow: .*retrying: ", "warning: the catalog may be out of date", "warning: this follower's node has lost the")
# A new home counts as catching up until it has heard from another, and the follower may back it up before that.
NEW_HOME_REPORT = r"warning: carts@\w+ is catching up"


class Deployment:
    def __init__(self, root: Root) -> None:
        """Installs the package, makes the hosts as copies of the root, and moves the calling thread into the root's network."""
        self.root, self.folder = root, root.path / "srv"
        root.install(made("lightcone_*.deb"))
        # No file may change while it is copied.
        root.run("sh", "-ec", "systemctl stop lightcone; journalctl --relinquish-var")
        self.hosts = [Host(root, number, region) for number, region in enumerate(REGIONS, 1)]
        self.nodes = [it for host in self.hosts for it in host.nodes]
        self.addresses = ",".join(it.rpc for it in self.nodes)
        self.invocations: dict[str, str] = {}  # of the units that must keep running
        self.expected_errors: list[str] = []  # patterns for the lines of check_logs
        self.late_errors: list[str] = []  # those of the previous step
        self.checked_lines: set[str] = set()
        self.unused_commands = set(commands())
        self.sign_on = SignOn(self.folder, [it.path for it in self.hosts])
        self.app = BoxOffice(self.addresses, self.folder)
        self.enter = (*root.enter("--net"), f"LIGHTCONE_ADDRESS={self.addresses}", "LIGHTCONE_CERTS=/srv/certs/root")
        root.run("journalctl", "--flush")
        root.install("etcd-server")
        self.shell("systemctl stop etcd")
        self.prometheus = Scraper(root, [it.http for it in self.nodes])
        install()
        move_thread(root.pid)
        (root.work / "minio").mkdir()
        self.minio, self.receiver = Minio(root.work / "minio"), Receiver()

    def attempt(self, script: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a script in /srv of the root, as the database user root."""
        done = subprocess.run([*self.enter, "bash", "-euo", "pipefail", "-c", script], input=stdin, capture_output=True, text=True,
                              timeout=2 * PATIENCE_S, check=False)
        if done.returncode == 0:
            self.unused_commands -= {it for it in self.unused_commands if re.search(rf"\blightcone (--\S+ \S+ )*{it}(\s|$)", script)}
        return done

    def shell(self, script: str, stdin: str = "", code: int = 0) -> str:
        """Returns the standard output, or the standard error of a script that must fail."""
        done = self.attempt(script, stdin)
        assert done.returncode == code, f"{script}: exit code {done.returncode}, not {code}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
        return done.stderr if code else done.stdout

    def cli(self, line: str, stdin: str = "", code: int = 0) -> str:
        return self.shell(f"lightcone {line}", stdin, code)

    def json(self, line: str, stdin: str = "") -> Any:
        return json.loads(self.cli(f"--format json {line}", stdin))

    def shows(self, line: str, pattern: str) -> re.Match[str]:
        """Repeats a command until its output matches."""
        outputs = [""]

        def matches() -> re.Match[str] | None:
            outputs[0] = self.cli(line)
            return re.search(pattern, outputs[0], re.M)
        try:
            found = until(f"{pattern!r} from `{line}`", matches)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{outputs[0][-3000:]}") from None
        assert found
        return found

    def region(self, *names: str) -> list[Host]:
        return [it for it in self.hosts if it.region in names]

    def node(self, node_id: int) -> Node:
        return next(it for it in self.nodes if it.id == node_id)

    def wait_healthy(self) -> None:
        self.shows("cluster status", "nodes live +6 of 6")
        self.cli(f"cluster status --wait-healthy --timeout {PATIENCE_S}s")
        ids = {it["rpc_address"]: it["id"] for it in self.json("node list")["nodes"]}
        for node in self.nodes:
            node.id = ids[node.rpc]

    def locate(self, unit: str) -> tuple[Root, str]:
        """A unit is written HOST:NAME, or NAME on the operator's machine."""
        host, _, name = unit.rpartition(":")
        return next((it for it in self.hosts if it.name == host), self.root), name

    def systemctl(self, verb: str, *units: str) -> str:
        return "".join(root.run("systemctl", *verb.split(), name) for root, name in map(self.locate, units))

    def state(self, unit: str, name: str) -> str:
        return self.systemctl(f"show --value --property={name}", unit).strip()

    def journal(self, unit: str, *options: str) -> str:
        root, name = self.locate(unit)
        return root.run("journalctl", "--quiet", "--all", "--output=cat", f"--unit={name}", *options)

    def save_journals(self, nodes: list[Node]) -> str:
        """Copies their journals to the operator's machine, and returns the names of the files."""
        for node in nodes:
            (self.folder / f"{node.name}.log").write_text(self.journal(node.unit, "--output=short"))
        return " ".join(f"{it.name}.log" for it in nodes)

    def supervise(self, *units: str) -> None:
        for unit in units:
            self.invocations[unit] = self.state(unit, "InvocationID")

    def release(self, *units: str) -> None:
        """Announces that the units are about to stop."""
        self.check_units()
        if any(it.unit in units for it in self.nodes):
            self.expected_errors += OUTAGE_REPORTS
        for unit in units:
            del self.invocations[unit]

    def start(self, *units: str) -> None:
        self.systemctl("start", *units)
        self.supervise(*units)

    def spawn(self, unit: str, user: str, line: str) -> None:
        """Runs a CLI command as a transient unit."""
        self.shell(f"systemd-run --unit={unit} --same-dir -E LIGHTCONE_ADDRESS -E LIGHTCONE_CERTS=/srv/certs/{user} lightcone {line}")
        self.supervise(unit)

    def stop(self, *units: str) -> None:
        self.release(*units)
        self.systemctl("stop", *units)
        for unit in units:
            assert self.state(unit, "Result") == "success", f"{unit} did not stop cleanly:\n{self.journal(unit)[-2000:]}"

    def power_off(self, hosts: list[Host]) -> None:
        self.release(*(it.unit for host in hosts for it in host.nodes))
        for host in hosts:
            host.cut_power()

    def power_on(self, hosts: list[Host]) -> None:
        """The nodes start because their units are enabled."""
        for host in hosts:
            host.restore_power()
            self.supervise(*(it.unit for it in host.nodes))

    def wipe(self, nodes: Iterable[Node]) -> None:
        for node in nodes:
            shutil.rmtree(node.data)

    def roots(self) -> list[Root]:
        """Returns the machines that are running."""
        return [it for it in (self.root, *self.hosts) if it.keeper]

    def check_units(self) -> None:
        for unit, invocation in self.invocations.items():
            root, name = self.locate(unit)
            state = self.systemctl("show --property=InvocationID,SubState", unit)
            assert set(state.split()) == {f"InvocationID={invocation}", "SubState=running"}, f"unplanned stop or restart of {unit}:\n" + root.run(
                "sh", "-c", f"journalctl --lines=10 --unit={name}; journalctl --lines=10 UNIT={name}.service")

    def check_logs(self) -> None:
        """A node's unit gives stray output the priority of an error. The CLI starts its errors with the command's name."""
        read = "journalctl --quiet --all --output=with-unit --unit='lightcone*'"
        lines = "".join(root.run("sh", "-ec", f"journalctl --sync; {read} --priority=err 2>/dev/null") for root in self.roots()).splitlines()
        lines += re.findall(r".*\]: (?:lightcone [a-z ]+|warning): .*", self.shell(f"{read} --identifier=lightcone"))
        patterns = self.expected_errors + self.late_errors
        unexpected = [line for line in lines if line not in self.checked_lines and not any(re.search(it, line) for it in patterns)]
        self.checked_lines.update(lines)
        assert not unexpected, "unexpected errors:\n" + "\n".join(unexpected[:30])

    def begin_step(self) -> None:
        self.late_errors, self.expected_errors = self.expected_errors, []

    def check(self) -> None:
        self.check_units()
        self.check_logs()
        self.app.advance()
        self.app.audit("shop", self.app.paid.copy())
