# SPDX-License-Identifier: Apache-2.0
"""Going live, and planned maintenance."""
import json
import re
import subprocess

from box_office import TICKETS
from browser import Browser
from deployment import FOLLOWER, REGIONS, Deployment, Machine
from page import Reader, Step
from programs import CHECKOUT, PATIENCE_S, until

USERS = "root app backup oncall"


def install_certificates(site: Deployment) -> None:
    for name in ("backup", *(it.name for it in site.machines)):
        site.shell(f"install -D -m 640 -g lightcone -t /etc/lightcone/tls/{name} certs/{name}/*")


def initialize(site: Deployment) -> None:
    assert site.json(f"cluster init --address {site.machines[0].rpc} --timeout {PATIENCE_S}s")["replicas"] == 3
    site.cli("cluster settings disks.low_percent=0 disks.full_percent=0")  # The test machine's disk may be almost full.
    site.wait_healthy()


def open_shop(site: Deployment) -> None:
    site.start(FOLLOWER)
    site.spawn("lightcone-mail", "app", "outbox send shop mail --file mail.jsonl")
    site.app.start()


def deploy(site: Deployment) -> None:
    site.shell(f"lightcone cert ca prod; lightcone cert client {USERS}")
    for it in site.machines:
        site.cli(f"cert node {it.name} --host {it.host}")
        (site.root.path / it.config).write_text(json.dumps({
            "data_dir": f"/{it.data}", "region": it.region, "zone": f"{it.region}-{it.name}",
            "listen": {"peer": f"{it.host}:7400", "rpc": it.rpc, "http": it.http, "etcd": f"{it.host}:7402"},
            "join": [f"{seed.host}:7400" for seed in site.machines[:3]],
            "tls.dir": f"/etc/lightcone/tls/{it.name}", "audit.file": f"/var/log/lightcone/audit-{it.name}.log"}))
    install_certificates(site)
    site.shell("cat >/etc/lightcone/backup.env", f"LIGHTCONE_ADDRESS={site.addresses}\nLIGHTCONE_CERTS=/etc/lightcone/tls/backup\n")
    # The units let a forbidden system call fail quietly. On one node it is fatal, so that the test notices it.
    site.shell(f"install -D -m 644 /dev/stdin /etc/systemd/system/{site.machines[1].unit}.service.d/strict.conf; systemctl daemon-reload",
               "[Service]\nSystemCallErrorNumber=kill\n")
    site.start(*(it.unit for it in site.machines))
    initialize(site)
    for line in ("keyspace create shop --split-at order/ --split-at seat/ --split-at tickets --provenance on", f"kv incr shop tickets {TICKETS}",
                 "outbox topics create shop mail", "outbox topics create shop lapse",
                 "grant add app writer shop", "grant add backup admin", "grant add oncall operator"):
        site.cli(line)
    open_shop(site)
    until("six scraped nodes", lambda: len(site.prometheus.query("up == 1")) == 6)


def sandbox(site: Deployment) -> None:
    """Nodes can read the kernel's clock state, and lack the capability to change it. Their library hooks work."""
    clocks = site.cli("node skew")
    assert clocks.count("synchronized") == 6, clocks
    for unit in (FOLLOWER, *(it.unit for it in site.machines)):
        status = site.shell(f"cat /proc/{site.state(unit, 'MainPID')}/status")
        assert re.search(r"(?s)CapBnd:\t0+\n.*NoNewPrivs:\t1\nSeccomp:\t2", status), status
        assert "event=daemon.unprotected" not in site.journal(unit)


class Checklist(Reader):
    def __init__(self, site: Deployment) -> None:
        super().__init__((CHECKOUT / "docs/how-to/production-checklist.md").read_text().replace("3 of 3", "6 of 6"), site.folder)
        self.site = site

    def _run(self, step: Step) -> subprocess.CompletedProcess[str]:
        done = self.site.attempt(f"exec 2>&1; NODE={self.site.machines[0].rpc}; {step.command}")
        self.site.check_units()
        return done


def spans_regions(site: Deployment, keyspace: str) -> bool:
    """Returns whether the catalog and the keyspace's shards have a voter in each region."""
    regions = {it.id: it.region for it in site.machines}
    return all(not shard.get("targets") and {regions.get(it["node"]) for it in shard["replicas"] if it["role"] == "voter"} == set(REGIONS)
               for shard in [site.json("shard show 1")["shard"], *site.json(f"shard list {keyspace}")["shards"]])


def restart_drained(site: Deployment, machine: Machine) -> None:
    assert all(it["leader"] != machine.id for it in site.json(f"shard list shop --address {machine.rpc}")["shards"])
    site.stop(machine.unit)
    site.app.advance()
    site.start(machine.unit)


def checklist(site: Deployment) -> None:
    page = Checklist(site)
    page.look("--check")
    page.look("node skew")
    for words in ("cert show", "grant list", "cluster settings", "kv put", "node list"):
        page.look(words)
    page.act("keyspace alter")
    page.look("op why")
    until("the audit record", lambda: re.search(r"event=audit.refused .*user=app ", site.shell("cat /var/log/lightcone/audit-*.log")))
    shop = site.json("keyspace show shop")
    assert shop["retention_ms"] == 86_400_000 and shop["policy"]["survive"] in ("auto", "region"), shop
    assert spans_regions(site, "shop")
    orders = site.app.paid.copy()
    for words in ("backup create", "backup verify", "backup restore"):
        page.act(words)
    site.app.audit("drill", orders)
    assert site.cli("kv get drill go-live") == "yes"
    page.act("keyspace delete")
    site.shows("keyspace list --deleted", r"\bdrill\b")
    page.act("node drain 2")
    restart_drained(site, site.node(2))
    page.act("--wait-healthy")
    page.finish()


def console(site: Deployment) -> None:
    site.spawn("lightcone-console", "oncall", "console")
    (url,) = until("the console's URL", lambda: re.findall(r"http://\S+", site.journal("lightcone-console")))
    with Browser() as browser:
        browser.open(url, hurried=False)
        browser.shows("#verdict", "^Healthy$")
        browser.shows(".figures", "Live nodes 6 of 6.* Requests/s [1-9]")
        for machine in site.machines:
            browser.shows(f"[data-node='{machine.id}']", f"{machine.region}.*synced")
        for panel in ("keyspaces", "outbox", "shard-rows", "hot", "heat"):
            browser.shows(f"#{panel}", "shop")
        assert browser.complaints() == []
    site.stop("lightcone-console")


def rolling_restart(site: Deployment) -> None:
    for machine in site.machines:
        site.cli(f"node drain {machine.id}")
        restart_drained(site, machine)
        site.cli(f"cluster status --wait-healthy --timeout {PATIENCE_S}s")
    site.shows("node list", r"(^ *\d+ +live .*\n){6}")


def certificate_rotation(site: Deployment) -> None:
    """Replaces the CA and all certificates as the manual says, without restarting any node or client."""
    def loads() -> list[int]:
        return [site.journal(it.unit).count("event=tls.loaded") for it in site.machines]

    script = re.findall(r"(?s)## Rotate the CA\n.*?```sh\n(.*?)```", (CHECKOUT / "docs/how-to/tls.md").read_text())[0]
    site.shell("cp -r certs/app retired")
    for line in script.splitlines():
        before = loads()
        site.shell(line.replace("prod-eu", "prod").replace("n1 n2 n3", "n{1..6}").replace("root app", USERS))
        install_certificates(site)
        site.shell("systemctl reload lightcone 'lightcone@*'")
        until("the reloads", lambda: all(now > then for now, then in zip(loads(), before)))
        site.app.advance()
    site.shell("cat certs/ca.crt >>retired/ca.crt")
    for machine in site.machines:
        assert site.json(f"whoami --address {machine.rpc} --certs certs/app")["user"] == "app"
        assert "the node rejected your certificate" in site.cli(f"whoami --address {machine.rpc} --certs retired", code=1)
    site.wait_healthy()
    site.app.wait_for_messages()


def node_replacement(site: Deployment) -> None:
    machine = next(it for it in reversed(site.machines) if site.json(f"node show {it.id}")["replica_count"] > 0)
    old_id = machine.id
    site.cli(f"node decommission {old_id} --wait")
    assert all(it["node"] != old_id for shard in site.json("shard list")["shards"] for it in shard["replicas"])
    site.stop(machine.unit)
    site.wipe([machine])
    site.start(machine.unit)
    site.wait_healthy()
    assert machine.id != old_id
