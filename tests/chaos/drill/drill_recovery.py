# SPDX-License-Identifier: Apache-2.0
"""The operator, who follows the manual and tells the ledgers what each command reported as lost.

The procedure depends only on the damage, as in the table of docs/how-to/disaster-recovery.md, and never on the seed's disaster.
"""
import dataclasses
from typing import Any, Optional

from drill_app import CARTS
from drill_disasters import Damage
from drill_history import History, Mark
from drill_model import Loss
from drill_site import DEADLINE, DrillError, has_quorum


def split_name(full_name: str) -> tuple[str, Optional[str]]:
    """Returns the keyspace and the region of `carts@eu~2`."""
    name, _, region = full_name.partition("~")[0].partition("@")
    return name, region or None


class Operator:
    def __init__(self, history: History, damage: Damage) -> None:
        self.history, self.app, self.site, self.plan = history, history.app, history.site, history.plan
        self.damage = damage
        self.gone = {self.site.id[node] for node in damage.gone}
        self.vacant = [self.site.region[node] for node in damage.gone]  # regions of the nodes that are yet to be replaced
        self.lost_homes: list[str] = []

    def recover(self) -> None:
        """Does what it takes for the application to run again."""
        self.site.note("--- recovery")
        if self.damage.rewind is not None:
            self.rewind(self.damage.rewind)
        if not self.site.running():
            self.restore_cluster()
        elif self.gone:
            self.recover_survivors()
        else:
            self.undo_deploy()

    def rebuild(self) -> None:
        """scaling.md and disaster-recovery.md: returns to the original topology."""
        self.site.note("--- rebuild")
        self.replace_nodes()
        listed = [node["id"] for node in self.site.run("node", "list")["nodes"] if node["id"] in self.gone and node["state"] != "decommissioned"]
        if listed:
            self.site.run("node", "decommission", *listed, "--wait", "--wait-seconds", DEADLINE)
        for region in self.lost_homes:
            self.history.add_home(region)
        self.site.await_health()
        self.history.backup()

    def replace_nodes(self) -> None:
        if self.vacant:
            self.site.add(self.vacant)
            self.vacant = []

    # --- disaster-recovery.md

    def recover_survivors(self) -> None:
        if not has_quorum(self.damage.catalog, self.gone):
            self.unsafe_recover("cluster", "--force")
        else:
            if self.plan.random("removal").random() < 0.5:  # the manual allows either order
                self.remove_broken_homes()
            if self.has_survivor():
                self.unsafe_recover("shard")
        self.remove_broken_homes()
        for name in sorted({name for name, _ in self.without_quorum()}):
            self.replace_nodes()
            self.restore(name, self.site.backups, "--keyspace", name, *self.until(), "--replace", "--swap")
        if any(keyspace.get("home", {}).get("detached") for keyspace in self.site.run("keyspace", "list")["keyspaces"]):
            self.announce_restore(self.site.run("backup", "restore", CARTS, "--from", "live", "--at", "now", "--into", CARTS, "--replace"))

    def without_quorum(self) -> list[tuple[str, str]]:
        names = {split_name(keyspace["name"]): keyspace["name"] for keyspace in self.site.insist("keyspace", "list")["keyspaces"]}
        return [(name, region or "") for (name, region), full_name in names.items()
                if not all(has_quorum(shard, self.gone) for shard in self.site.shards(full_name))]

    def has_healthy_home(self) -> bool:
        return bool(self.app.ledgers[CARTS].homes.keys() - {region for name, region in self.without_quorum() if name == CARTS})

    def has_survivor(self) -> bool:
        """Returns whether a shard without a quorum has a replica left. Homes count only if none is healthy."""
        names = [keyspace["name"] for keyspace in self.site.insist("keyspace", "list")["keyspaces"]]
        shards = [shard for name in names if split_name(name)[0] != CARTS or not self.has_healthy_home() for shard in self.site.shards(name)]
        return any(not has_quorum(shard, self.gone) and {replica.node for replica in shard.replicas} - self.gone for shard in shards)

    def unsafe_recover(self, noun: str, *options: str) -> None:
        """Believes the plan, because that is what an operator decides on."""
        words = (noun, "unsafe-recover", "--gone", ",".join(map(str, sorted(self.gone))))
        for node in self.site.running():  # a recovery is refused until the survivors miss the lost nodes
            self.site.insist("node", "list", via=[node], until=lambda out: not any(it["alive"] and it["id"] in self.gone for it in out["nodes"]))
        via = [self.plan.random("terminal").choice(self.site.running())]
        plan = self.site.insist(*words, via=via)
        code, done = self.site.attempt(*words, "--confirm", plan["token"], *options, "--reason", "drill", via=via)
        # The shard command exits with 1 if it has recovered some shards and refused others, which its plan lists as lost.
        refused = {shard["shard"] for shard in done.get("shards", []) if "refused" in shard}
        if code != 0 and not (refused and refused <= {shard for keyspace in plan["keyspaces"] for shard in keyspace["lost_shards"]}):
            raise DrillError(f"`{noun} unsafe-recover` exited with {code}: {done}")
        for keyspace in plan["keyspaces"]:
            name, region = split_name(keyspace["name"])
            for part in keyspace["ranges"]:
                if part["state"] == "recovered" and name in self.app.ledgers:
                    end = part["end"].encode() if part["end"] is not None else None
                    self.app.ledgers[name].announce(Loss(int(part["complete_until"] or 0), partial=True, region=region,
                                                         start=part["start"].encode(), end=end))
        self.site.insist("shard", "list", until=lambda _: self.have_recovered(plan))

    def have_recovered(self, plan: Any) -> bool:
        lost = {split_name(keyspace["name"]) for keyspace in plan["keyspaces"] if keyspace["lost_shards"]}
        return all((name, region or None) in lost for name, region in self.without_quorum())

    # --- disaster-recovery.md, "Lost homes"

    def remove_broken_homes(self) -> None:
        broken = sorted(region for name, region in self.without_quorum() if name == CARTS)
        if broken and self.has_healthy_home():
            self.remove_homes(broken)

    def remove_homes(self, regions: list[str]) -> None:
        """The loss is what no remaining home has received, according to `keyspace show`."""
        ledger = self.app.ledgers[CARTS]
        kept = [region for region in ledger.homes if region not in regions]
        shown = self.site.insist("keyspace", "show", CARTS, until=lambda shown: all(
            home["state"] == "serving" for home in shown["homes"] if home["home"]["region"] in kept))
        sources = [source for home in shown["homes"] if home["home"]["region"] in kept for source in home["sources"]]
        self.site.run("keyspace", "alter", CARTS, "--homes", ",".join(kept), "--heir", kept[0], "--force")
        for region in regions:
            position = max(int(source.get("position") or 0) for source in sources if source["region"] == region)
            ledger.announce(Loss(position, region=region, outbox=True))
            del ledger.homes[region]
        self.lost_homes += regions

    # --- restore.md

    def until(self) -> list[str]:
        if self.damage.rewind is not None:
            return ["--until", str(self.damage.rewind.timestamp)]
        return ["--until", "latest"] if self.plan.follows else []

    def rewind(self, mark: Mark) -> None:
        self.app.catalog = mark.catalog
        for name, ledger in mark.catalog.ledgers.items():
            ledger.homes = mark.homes[name]
            ledger.rewind(mark.timestamp)
            ledger.announce(Loss(mark.timestamp, certain=True, keeps_outcomes=bool(self.site.running())))

    def restore(self, name: str, *words: object) -> None:
        if self.damage.rewind is None:
            self.app.ledgers[name].losses.clear()  # what the survivors lacked no longer matters
        self.announce_restore(self.site.run("backup", "restore", *words, "--into", name))

    def announce_restore(self, report: Any) -> None:
        ledger = self.app.ledgers.get(report["keyspace"])
        if ledger is None:
            raise DrillError(f"resurrected: keyspace {report['keyspace']} was restored, but had no such name at that time")
        others = {split_name(other["home"])[1]: other for other in report.get("other_homes", [])}
        whole = Loss(int(report["timestamp"]), certain=True)
        if not ledger.homes:
            ledger.announce(whole)
        for region in ledger.homes:
            other = others.get(region)
            if other is None:
                ledger.announce(dataclasses.replace(whole, region=region))
                continue
            ledger.announce(Loss(int(other["replicated_until"] or 0), region=region, rows_only=True))
            ledger.announce(Loss(int(other["timestamp"] or 0), region=region, outbox=not other["outbox_kept"]))

    def restore_cluster(self) -> None:
        self.gone = set()
        self.replace_nodes()
        report = self.site.run("backup", "restore", self.site.backups, "--all", *["--tokens"] * self.plan.tls, *self.until())
        for keyspace in report["keyspaces"]:
            self.announce_restore(keyspace)

    def undo_deploy(self) -> None:
        """Goes back from the cluster's own history, the log or the last backup."""
        assert self.damage.rewind is not None
        existing = {split_name(keyspace["name"])[0] for keyspace in self.site.run("keyspace", "list")["keyspaces"]}
        rng = self.plan.random("source")
        for name in self.app.ledgers:
            if name not in existing:
                self.site.run("keyspace", "restore", name)
            if rng.random() < 0.5:
                self.restore(name, name, "--from", "live", "--at", self.damage.rewind.timestamp, "--replace")
            else:
                self.restore(name, self.site.backups, "--keyspace", name, *(self.until() if self.plan.follows else []), "--replace")
