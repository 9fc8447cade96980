# SPDX-License-Identifier: Apache-2.0
"""Failures, from one process to the whole cluster, and the recovery from each."""
import re

from deployment import BACKUPS, FOLLOWER, NEW_HOME_REPORT, Deployment
from hosts import Host, Node
from log_lines import parse
from packages import VERSION, made
from programs import CHECKOUT, run, until
from routine_steps import initialize, open_shop, spans_regions


def nodes_of(hosts: list[Host]) -> list[Node]:
    return [it for host in hosts for it in host.nodes]


def crash(site: Deployment) -> None:
    """The journal gets a stack trace, which the packaged symbols resolve."""
    unit = site.nodes[0].unit
    site.expected_errors.append(rf"\[{site.state(unit, 'MainPID')}\]: .*event=node.fatal why=SIGSEGV ")
    site.release(unit)
    site.systemctl("kill --signal=SEGV --kill-whom=main", unit)
    until("the restart by systemd", lambda: (site.state(unit, "NRestarts"), site.state(unit, "SubState")) == ("1", "running"))
    site.supervise(unit)
    (report,) = (it for it in parse(site.journal(unit, "--priority=err")) if it["event"] == "node.fatal")
    assert report["version"] == VERSION, report
    run("dpkg-deb", "--extract", made("lightcone-dbgsym_*.deb"), site.folder / "symbols")
    (symbols,) = (site.folder / "symbols").rglob(f"{report['build_id'][2:]}.debug")
    offsets = re.findall(r"lightconed\+(\w+)", " ".join(report.values()))
    functions = run("addr2line", "--functions", "--exe", symbols, *offsets).splitlines()[::2]
    assert len(functions) >= 2 and "??" not in functions, (functions, report)
    site.wait_healthy()


def host_loss(site: Deployment) -> None:
    """The host of the catalog's leader loses power. The shop and the catalog stay writable, and no other host can be drained."""
    lost = site.node(site.json("cluster status")["catalog_leader"]).host
    other = next(it for it in site.hosts if it is not lost)
    site.power_off([lost])
    site.check()
    site.shows("cluster status", "nodes live +4 of 6")
    site.cli("outbox topics create shop outage; lightcone outbox topics delete shop outage")
    assert "would have no majority" in site.cli(f"node drain --host {other.address}", code=1)
    site.app.wait_for_messages()
    before = [it.id for it in lost.nodes]
    site.power_on([lost])
    site.wait_healthy()
    assert [it.id for it in lost.nodes] == before


def region_outage(site: Deployment) -> None:
    """The lost region has the shop's leaders, and the first address of every client."""
    def alerts() -> set[str]:
        return {it["instance"] for it in site.prometheus.query('ALERTS{alertname="NodeDown",alertstate="firing"}')}

    lost = site.region("eu")
    site.cli("keyspace alter shop --leaders eu --wait")
    until("leaders in eu", lambda: {it["leader"] for it in site.json("shard list shop")["shards"]} <= {it.id for it in nodes_of(lost)})
    site.cli("cluster settings balance=off")  # If the halves move apart, their merge is refused instead of waiting.
    shard = site.json("shard list carts@eu")["shards"][0]["id"]
    site.cli(f"shard split {shard} m")
    site.shows("shard list carts@eu", " m +- ")
    began = site.json("cluster status")["hlc"]
    site.power_off(lost)
    site.check()
    until("NodeDown", lambda: alerts() == {it.http for it in nodes_of(lost)})
    site.shows("cluster status", "nodes live +4 of 6")
    site.cli("kv add carts@us grace pen")
    site.cli(f"shard merge {shard} --no-wait")  # cannot proceed while its region is down
    site.shows("shard list carts@eu", "merg")
    site.cli(f"shard cancel {shard}")
    site.app.wait_for_messages()
    site.power_on(lost)
    site.wait_healthy()
    until("the end of NodeDown", lambda: not alerts())
    site.shows("kv count carts@eu", "^2$")
    assert [bool(it.get("merge")) for it in site.json("shard list carts@eu")["shards"]] == [False, False]
    # An encrypted node keeps its recent log only in memory, so the report needs the journals of those that lost power.
    report = site.shows(f"report --live {site.save_journals(nodes_of(lost))} --from {began}", "Replicas had converged").string
    assert re.search("Region eu was .*down", report), report
    site.cli("keyspace alter shop --leaders any")
    site.cli("cluster settings balance=default")


def point_in_time_restore(site: Deployment) -> None:
    """The follower's log has no gap, although it ran through all the steps so far."""
    orders = site.app.paid.copy()
    moment = site.json("kv put shop marker before")["timestamp"]
    site.cli("kv put shop marker after")
    site.stop(FOLLOWER)  # saves all acknowledged commits
    site.start(FOLLOWER)
    assert sum(it["keyspace"] == "shop" for it in site.json(f"backup list {BACKUPS}")["backups"]) == 1
    site.cli(f"backup restore {BACKUPS} --keyspace shop --until {moment} --into past")
    site.app.audit("past", orders)
    assert site.cli("kv export past") == site.cli(f"kv export shop --at {moment}")
    site.cli("keyspace delete past")


def tenant_restore(site: Deployment) -> None:
    """The manual's commands undo one tenant's bad commit, while the shop keeps selling from the same keyspace."""
    moment = site.json("txn run shop -", "put acme/wallet 100\nput bolt/wallet 100")["timestamp"]
    site.cli("txn run shop -", "put acme/wallet 0\nput acme/payment 100")
    site.cli("kv put shop bolt/wallet 70")
    site.stop(FOLLOWER)  # saves all acknowledged commits
    site.start(FOLLOWER)
    manual = (CHECKOUT / "docs/how-to/restore-tenant.md").read_text().replace("/srv/backups", BACKUPS)
    plan, restore = (re.sub(r"--until \S+", f"--until {moment}", it) for it in re.findall(r"\$ lightcone (backup .*)", manual, re.M))
    assert "rows to delete: 1\n  acme/payment\n" in site.cli(plan)
    assert site.cli("kv get shop acme/wallet") == "0"
    site.cli(restore)
    assert site.cli("kv scan shop --prefix acme/").split() == ["acme/wallet", "100"]
    assert site.cli("kv get shop bolt/wallet") == "70"
    site.app.wait_for_messages()


def cluster_restore(site: Deployment) -> None:
    """Every disk is lost. The application resumes on a new cluster, with its restored grants and topics."""
    site.app.stop()
    site.stop("lightcone-mail", FOLLOWER)
    notes = site.cli("kv export notes")
    site.power_off(site.hosts)
    site.wipe(site.nodes)
    site.power_on(site.hosts)
    initialize(site)
    site.cli(f"backup restore {BACKUPS} --all --until latest")
    assert site.cli("kv export notes") == notes
    assert site.cli("kv members carts@ap grace") == "pen\n"
    site.expected_errors.append(NEW_HOME_REPORT)
    open_shop(site)
    site.app.wait_for_messages()


def recover(site: Deployment, lost: list[Host], command: str, options: str = "") -> None:
    """Recovers from the permanent loss of some hosts, and replaces them."""
    survivor = next(it for it in site.nodes if it.host not in lost)
    site.expected_errors.append("starting a new chain: an unsafe recovery")
    site.wait_healthy()
    site.power_off(lost)
    line = f"{command} --address {survivor.rpc} --gone {','.join(str(it.id) for it in nodes_of(lost))}"
    site.shows(f"{line} 2>&1 || true", "To proceed.* --confirm")
    site.cli(f"{line} --confirm {site.json(line)['token']} --reason fire {options}")
    site.wipe(nodes_of(lost))
    site.power_on(lost)
    site.wait_healthy()
    until("a voter in each region", lambda: spans_regions(site, "shop"))


def shard_recovery(site: Deployment) -> None:
    """A keyspace that is confined to two regions loses the one with its quorum. The shop keeps serving."""
    site.cli("keyspace delete carts; lightcone keyspace erase carts")
    site.cli("cluster settings balance=off")
    site.cli("keyspace create local --regions us,ap --wait")
    site.cli("kv put local a 1")
    site.wait_healthy()
    regions = [site.node(it["node"]).region for it in site.json("shard list local")["shards"][0]["replicas"] if it["role"] == "voter"]
    recover(site, site.region(max(regions, key=regions.count)), "shard unsafe-recover")
    assert site.cli("kv get local a") == "1"
    site.cli("keyspace delete local; lightcone keyspace erase local")
    site.cli("cluster settings balance=default")


def cluster_recovery(site: Deployment) -> None:
    """Two regions are lost. The buyers pause first, because this recovery may lose commits that the third has not received."""
    site.app.stop()
    recover(site, site.region("us", "ap"), "cluster unsafe-recover", "--force")
    site.app.start()
    site.app.wait_for_messages()


def restore_after_recovery(site: Deployment) -> None:
    """The follower has resumed by itself."""
    orders = site.app.paid.copy()
    site.stop(FOLLOWER)
    site.start(FOLLOWER)
    site.cli(f"backup restore {BACKUPS} --keyspace shop --until latest --into recovered")
    site.app.audit("recovered", orders)
