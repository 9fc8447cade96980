# SPDX-License-Identifier: Apache-2.0
"""Six nodes in three regions under the package's units, the services beside them, and the checks that follow every step."""
import json
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterable
from typing import Any

from box_office import BoxOffice
from minio_server import Minio, install
from network import move_thread
from packages import made
from programs import PATIENCE_S, commands, run, until
from root import Root
from scraper import Scraper
from webhook import Receiver

REGIONS = ("eu", "us", "ap")
BACKUPS = "/var/lib/lightcone-backup"
FOLLOWER = "lightcone-backup@--all"
# What the follower may rightly say while nodes are down.
OUTAGE_REPORTS = ("lightcone backup follow: .*retrying: ", "warning: the catalog may be out of date", "warning: this follower's node has lost the")
# A new home counts as catching up until it has heard from another, and the follower may back it up before that.
NEW_HOME_REPORT = r"warning: carts@\w+ is catching up"


class Machine:
    """The first runs the plain unit, and the others run the template."""

    def __init__(self, number: int) -> None:
        self.name, self.host, self.region = f"n{number}", f"10.75.0.{number}", REGIONS[(number - 1) % len(REGIONS)]
        self.rpc, self.http = f"{self.host}:7401", f"{self.host}:7399"
        self.id = 0  # assigned by the cluster
        if number == 1:
            self.unit, self.config, self.data = "lightcone", "etc/lightcone/node.yaml", "var/lib/lightcone"
        else:
            self.unit, self.config, self.data = f"lightcone@n{number}", f"etc/lightcone/node-n{number}.yaml", f"var/lib/lightcone-nodes/n{number}"


class Deployment:
    def __init__(self, root: Root) -> None:
        """Installs the packages, and moves the calling thread into the root's network."""
        self.root, self.folder = root, root.path / "srv"
        self.machines = [Machine(number) for number in range(1, 7)]
        self.addresses = ",".join(it.rpc for it in self.machines)
        self.invocations: dict[str, str] = {}  # of the units that must keep running
        self.expected_errors: list[str] = []  # patterns for the lines of check_logs
        self.late_errors: list[str] = []  # those of the previous step
        self.checked_lines: set[str] = set()
        self.unused_commands = set(commands())
        self.app = BoxOffice(self.addresses, self.folder)
        self.enter = (*root.enter("--net"), f"LIGHTCONE_ADDRESS={self.addresses}", "LIGHTCONE_CERTS=/srv/certs/root")
        root.install(made("lightcone_*.deb"), "etcd-server")
        self.shell("systemctl stop lightcone etcd")
        self.prometheus = Scraper(root, [it.http for it in self.machines])
        install()
        move_thread(root.pid)
        (root.work / "minio").mkdir()
        self.minio, self.receiver = Minio(root.work / "minio"), Receiver()
        self.network("ip", "-batch", "-", input="".join(f"address add {it.host} dev lo\n" for it in self.machines))

    def network(self, *words: str, **options: Any) -> None:
        """Runs one of this machine's tools in the root's network."""
        run("nsenter", f"--target={self.root.pid}", "--net", *words, **options)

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

    def region(self, *names: str) -> list[Machine]:
        return [it for it in self.machines if it.region in names]

    def node(self, node_id: int) -> Machine:
        return next(it for it in self.machines if it.id == node_id)

    def wait_healthy(self) -> None:
        self.shows("cluster status", "nodes live +6 of 6")
        self.cli(f"cluster status --wait-healthy --timeout {PATIENCE_S}s")
        ids = {it["rpc_address"]: it["id"] for it in self.json("node list")["nodes"]}
        for machine in self.machines:
            machine.id = ids[machine.rpc]

    def state(self, unit: str, name: str) -> str:
        return self.shell(f"systemctl show --value --property={name} {unit}").strip()

    def journal(self, unit: str) -> str:
        return self.shell(f"journalctl --all --output=cat --unit={unit}")

    def supervise(self, unit: str) -> None:
        self.invocations[unit] = self.state(unit, "InvocationID")

    def release(self, *units: str) -> None:
        """Announces that the units are about to stop."""
        self.check_units()
        if any(it.unit in units for it in self.machines):
            self.expected_errors += OUTAGE_REPORTS
        for unit in units:
            del self.invocations[unit]

    def start(self, *units: str) -> None:
        self.shell(shlex.join(["systemctl", "start", *units]))
        for unit in units:
            self.supervise(unit)

    def spawn(self, unit: str, user: str, line: str) -> None:
        """Runs a CLI command as a transient unit."""
        self.shell(f"systemd-run --unit={unit} --same-dir -E LIGHTCONE_ADDRESS -E LIGHTCONE_CERTS=/srv/certs/{user} lightcone {line}")
        self.supervise(unit)

    def stop(self, *units: str) -> None:
        self.release(*units)
        self.shell(shlex.join(["systemctl", "stop", *units]))
        for unit in units:
            assert self.state(unit, "Result") == "success", f"{unit} did not stop cleanly:\n{self.journal(unit)[-2000:]}"

    def power_off(self, machines: list[Machine]) -> None:
        """Drops the machines' packets first, so that nobody sees their connections close."""
        units = [it.unit for it in machines]
        self.release(*units)
        self.network("nft", "-f", "-", input="".join(
            f"table ip {it.name} {{ chain off {{ type filter hook input priority 0; ip saddr {it.host} drop; ip daddr {it.host} drop; }}; }}\n"
            for it in machines))
        self.shell(f"systemctl kill --signal=KILL --kill-whom=main {shlex.join(units)}; systemctl stop {shlex.join(units)}")

    def power_on(self, machines: list[Machine]) -> None:
        self.network("nft", "-f", "-", input="".join(f"delete table ip {it.name}\n" for it in machines))
        self.start(*(it.unit for it in machines))

    def wipe(self, machines: Iterable[Machine]) -> None:
        for machine in machines:
            shutil.rmtree(self.root.path / machine.data)

    def check_units(self) -> None:
        shown = self.shell(shlex.join(["systemctl", "show", "--property=InvocationID,SubState", *self.invocations])).split("\n\n")
        ended = [unit for (unit, invocation), state in zip(self.invocations.items(), shown)
                 if set(state.split()) != {f"InvocationID={invocation}", "SubState=running"}]
        assert not ended, f"unplanned stop or restart of {ended}:\n" + self.shell(
            f"journalctl --lines=10 --unit={ended[0]}; journalctl --lines=10 UNIT={ended[0]}.service")

    def check_logs(self) -> None:
        """A node's unit gives stray output the priority of an error. The CLI starts its errors with the command's name."""
        read = "journalctl --quiet --all --output=with-unit --unit='lightcone*'"
        lines = self.shell(f"journalctl --sync; {read} --priority=err").splitlines()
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
