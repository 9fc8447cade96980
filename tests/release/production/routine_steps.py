# SPDX-License-Identifier: Apache-2.0
"""Going live, and planned maintenance."""
import re
import shutil
import subprocess
from collections.abc import Callable

from box_office import TICKETS
from browser import Browser
from deployment import FOLLOWER, REGIONS, Deployment
from hosts import Host, Node
from identity_provider import Key, replace_file
from packages import made
from page import Reader, Step
from programs import CHECKOUT, PATIENCE_S, documented, until
from sign_on import CERTS, GROUP, TOKEN

USERS = "root app backup jobs oncall"


def guide(site: Deployment, host: Host, block: str) -> str:
    """Returns a block of the guide as it applies to this host, which the guide calls m1."""
    hosts = [host, *(it for it in site.hosts if it is not host)]
    return re.sub(r"m(\d)\.example", lambda name: hosts[int(name[1]) - 1].address, documented(block, "several-nodes"))


def follow_guide(site: Deployment, host: Host, block: str) -> None:
    for line in guide(site, host, block).splitlines()[1:]:
        if line.startswith("sudo "):
            host.run("bash", "-c", line.removeprefix("sudo "))
        else:
            site.shell(line)


def install_certificates(site: Deployment) -> None:
    for user in ("backup", "jobs"):
        site.shell(f"install -D -m 640 -g lightcone -t /etc/lightcone/tls/{user} certs/{user}/*")
    for host in site.hosts:
        shutil.copytree(site.folder / "certs" / host.name, host.path / "srv/certs", dirs_exist_ok=True)
        host.run("sh", "-c", "install -m 640 -g lightcone certs/* /etc/lightcone/tls")


def start_too_early(site: Deployment, node: Node) -> None:
    """The host's first node still runs with the package's configuration, and so has all of the memory."""
    cause = r"lightconed: this node needs \d+ MiB, but running nodes have"
    site.expected_errors += [cause, "Failed to start lightcone@2"]
    node.host.run("systemctl", "start", "lightcone@2", code=1)
    site.systemctl("stop", node.unit)
    until("the cause", lambda: re.search(cause, site.journal(node.unit)))


def initialize(site: Deployment) -> None:
    assert site.json(f"cluster init --address {site.nodes[0].rpc} --timeout {PATIENCE_S}s")["replicas"] == 3
    site.cli("cluster settings disks.low_percent=0 disks.full_percent=0")  # The test machine's disk may be almost full.
    site.wait_healthy()


def open_shop(site: Deployment) -> None:
    site.start(FOLLOWER)
    site.spawn("lightcone-mail", "app", "outbox send shop mail --file mail.jsonl")
    site.app.start()


def deploy(site: Deployment) -> None:
    site.shell(f"lightcone cert ca prod; lightcone cert client {USERS}")
    site.systemctl("start", site.nodes[0].unit)  # as after the installation
    for host in site.hosts:
        site.cli(f"cert node {host.name} --host {host.address}")
        (host.path / "etc/lightcone/node.yaml").write_text(
            guide(site, host, "/etc/lightcone/node.yaml") + f"listen.etcd: {host.nodes[0].etcd}\nregion: {host.region}\nzone: {host.region}-a\n"
            "sso.file: /etc/lightcone/sso/providers.yaml\n")
    install_certificates(site)
    site.shell("cat >/etc/lightcone/backup.env", f"LIGHTCONE_ADDRESS={site.addresses}\nLIGHTCONE_CERTS=/etc/lightcone/tls/backup\n")
    # The units let a forbidden system call fail quietly. On one node it is fatal, so that the test notices it.
    site.hosts[0].run("sh", "-c", "install -D -m 644 /dev/stdin /etc/systemd/system/lightcone@2.service.d/strict.conf; systemctl daemon-reload",
                      input="[Service]\nSystemCallErrorNumber=kill\n")
    start_too_early(site, site.nodes[1])
    for host in site.hosts:
        follow_guide(site, host, "start the nodes")
    site.supervise(*(it.unit for it in site.nodes))
    initialize(site)
    for line in ("keyspace create shop --split-at order/ --split-at seat/ --split-at tickets --provenance on", f"kv incr shop tickets {TICKETS}",
                 "outbox topics create shop mail", "outbox topics create shop lapse",
                 "grant add app writer shop", f"grant add 'group:idp:{GROUP}' writer shop", "grant add backup admin", "grant add oncall operator"):
        site.cli(line)
    open_shop(site)
    until("six scraped nodes", lambda: len(site.prometheus.query("up == 1")) == 6)


def sandbox(site: Deployment) -> None:
    """Nodes can read the kernel's clock state, and lack the capability to change it. Their library hooks work."""
    clocks = site.cli("node skew")
    assert clocks.count("synchronized") == 6, clocks
    for unit in (FOLLOWER, *(it.unit for it in site.nodes)):
        status = site.locate(unit)[0].run("cat", f"/proc/{site.state(unit, 'MainPID')}/status")
        assert re.search(r"(?s)CapBnd:\t0+\n.*NoNewPrivs:\t1\nSeccomp:\t2", status), status
        assert not re.search(r"event=daemon\.(unprotected|grpc_vulnerable)", site.journal(unit))


class Checklist(Reader):
    def __init__(self, site: Deployment) -> None:
        super().__init__((CHECKOUT / "docs/how-to/production-checklist.md").read_text().replace("3 of 3", "6 of 6"), site.folder)
        self.site = site

    def _run(self, step: Step) -> subprocess.CompletedProcess[str]:
        done = self.site.attempt(f"exec 2>&1; NODE={self.site.nodes[0].rpc}; {step.command}")
        self.site.check_units()
        return done


def spans_regions(site: Deployment, keyspace: str) -> bool:
    """Returns whether the catalog and the keyspace's shards have a voter in each region."""
    regions = {it.id: it.region for it in site.nodes}
    return all(not shard.get("targets") and {regions.get(it["node"]) for it in shard["replicas"] if it["role"] == "voter"} == set(REGIONS)
               for shard in [site.json("shard show 1")["shard"], *site.json(f"shard list {keyspace}")["shards"]])


def restart_drained(site: Deployment, node: Node) -> None:
    assert all(it["leader"] != node.id for it in site.json(f"shard list shop --address {node.rpc}")["shards"])
    site.stop(node.unit)
    site.app.advance()
    site.start(node.unit)


def checklist(site: Deployment) -> None:
    page = Checklist(site)
    page.look("--check")
    page.look("node skew")
    for words in ("cert show", "grant list", "cluster settings", "kv put", "node list"):
        page.look(words)
    page.act("keyspace alter")
    page.look("op why")
    until("the audit record", lambda: re.search(r"event=audit.refused .*user=app ", "".join(
        host.run("cat", "/var/log/lightcone/audit.log", "/var/log/lightcone/audit-2.log") for host in site.hosts)))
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
        for node in site.nodes:
            browser.shows(f"[data-node='{node.id}']", f"{node.region}.*synced")
        for panel in ("keyspaces", "outbox", "shard-rows", "hot", "heat"):
            browser.shows(f"#{panel}", "shop")
        assert browser.complaints() == []
    site.stop("lightcone-console")


def rolling_restart(site: Deployment) -> None:
    """Installing the package again restarts no node. The manual's commands then restart those of one host at a time."""
    for host in site.hosts:
        units = [it.unit for it in host.nodes]
        host.run("dpkg", "--install", made("lightcone_*.deb").name)
        before = {site.state(it, "InvocationID") for it in units}
        site.release(*units)
        follow_guide(site, host, "restart a machine")
        assert not before & {site.state(it, "InvocationID") for it in units}
        site.supervise(*units)
        site.app.advance()
    site.release(*units)
    host.run("systemctl", "stop", "lightcone.target")
    until("the nodes to stop", lambda: {site.state(it, "ActiveState") for it in units} == {"inactive"})
    host.run("systemctl", "start", "lightcone.target")
    site.supervise(*units)
    site.wait_healthy()
    site.shows("node list", r"(^ *\d+ +live .*\n){6}")


def certificate_rotation(site: Deployment) -> None:
    """Replaces the CA and all certificates as the manual says, without restarting any node or client."""
    def loads() -> list[int]:
        return [site.journal(it.unit).count("event=tls.loaded") for it in site.nodes]

    script = re.findall(r"(?s)## Rotate the CA\n.*?```sh\n(.*?)```", (CHECKOUT / "docs/how-to/tls.md").read_text())[0]
    site.shell("cp -r certs/app retired")
    for line in script.splitlines():
        before = loads()
        site.shell(line.replace("prod-eu", "prod").replace("root app", USERS))
        install_certificates(site)
        for host in site.hosts:
            host.run("systemctl", "reload", "lightcone.target")
        until("the reloads", lambda: all(now > then for now, then in zip(loads(), before)))
        site.app.advance()
    site.shell("cat certs/ca.crt >>retired/ca.crt")
    for node in site.nodes:
        assert site.json(f"whoami --address {node.rpc} --certs certs/app")["user"] == "app"
        assert "the node rejected your certificate" in site.cli(f"whoami --address {node.rpc} --certs retired", code=1)
    site.wait_healthy()
    site.app.wait_for_messages()


def signing_key_rotation(site: Deployment) -> None:
    """Replaces the identity provider's key while signed-in users buy, and while the CLI watches with a token of the old key."""
    def change(event: str, action: Callable[[], None]) -> None:
        def counts() -> list[int]:
            return [site.journal(it.unit).count(f"event={event}") for it in site.nodes]
        before = counts()
        action()
        until(f"{event} on every node", lambda: all(now > then for now, then in zip(counts(), before)))
        site.app.advance()

    def whoami(token: str, node: Node, code: int = 0) -> str:
        return site.shell(f"LIGHTCONE_TOKEN={token} lightcone whoami --address {node.rpc} --certs {CERTS}", code=code)

    def watch_sees_all_orders() -> None:
        orders = site.app.paid - earlier
        until("the orders in the watch", lambda: orders <= set(re.findall(rb"order/(\d+)", site.journal("lightcone-orders").encode())))

    provider, old, new = site.sign_on.provider, site.sign_on.provider.key, Key("ES256")
    retired = provider.token("ann@example.com")
    site.shell(f"systemd-run --unit=lightcone-orders --same-dir -E LIGHTCONE_ADDRESS -E LIGHTCONE_CERTS=/srv/{CERTS} "
               f"-E LIGHTCONE_TOKEN_FILE=/srv/{TOKEN} lightcone watch shop --prefix order/")
    site.supervise("lightcone-orders")
    until("the start of the watch", lambda: "order/" in site.journal("lightcone-orders"))
    site.app.advance()
    earlier = site.app.paid.copy()

    def break_files() -> None:
        for folder in provider.folders:
            replace_file(folder / "idp.json", "<html>502 Bad Gateway</html>")
    change("sso.reload.refused", break_files)
    change("sso.keys.loaded", lambda: provider.publish(old, new))
    site.sign_on.sign_with(new)
    assert all("idp:ann@example.com" in whoami(retired, it) for it in site.nodes)
    change("sso.keys.loaded", lambda: provider.publish(new))
    assert all("signing key" in whoami(retired, it, code=1) for it in site.nodes)
    site.app.advance()
    watch_sees_all_orders()
    site.stop("lightcone-orders")


def node_replacement(site: Deployment) -> None:
    replace(site, next(it for it in reversed(site.nodes) if site.json(f"node show {it.id}")["replica_count"] > 0))


def replace(site: Deployment, node: Node) -> None:
    old_id = node.id
    site.cli(f"node decommission {old_id} --wait")
    assert all(it["node"] != old_id for shard in site.json("shard list")["shards"] for it in shard["replicas"])
    site.stop(node.unit)
    site.wipe([node])
    site.start(node.unit)
    site.wait_healthy()
    assert node.id != old_id
