# SPDX-License-Identifier: Apache-2.0
"""The disasters. Each strikes while the application writes, and returns what the operator knows afterward."""
import dataclasses
import itertools
from typing import Any, Optional

from cluster import Node
from drill_app import CARTS, SHOP
from drill_history import History, Mark
from drill_site import CATALOG, has_quorum, voters


@dataclasses.dataclass
class Damage:
    gone: list[Node]
    catalog: Any                  # its shard before the disaster
    rewind: Optional[Mark] = None  # the operator wants this state back


class Disasters:
    def __init__(self, history: History) -> None:
        self.history, self.app, self.site, self.plan = history, history.app, history.site, history.plan
        self.rng = self.plan.random("disaster")
        self.mark = history.secure()
        self.catalog = self.site.show(CATALOG).shard

    def strike(self) -> Damage:
        self.site.note(f"--- disaster: {self.plan.disaster}")
        damage: Damage = getattr(self, self.plan.disaster)()
        return damage

    def destroy(self, nodes: list[Node], rewind: Optional[Mark] = None) -> Damage:
        self.site.kill_follower()
        self.site.kill(nodes)
        return Damage(nodes, self.catalog, rewind)

    def ids(self, nodes: Any) -> set[int]:
        return {self.site.id[node] for node in nodes}

    def write_through(self, nodes: list[Node]) -> None:
        for name, region in self.app.copies():
            via = [node for node in nodes if region in ("", self.site.region[node])]
            if via and name in (SHOP, CARTS):
                self.app.try_writing(name, region, self.history.writes, via)

    def lose(self, victims: list[Node]) -> Damage:
        """Usually a partition comes first, so that the victims acknowledge commits that no survivor has."""
        if self.rng.random() < 0.75:
            self.site.cut_off(victims)
            self.write_through([node for node in self.site.running() if node not in victims])
        self.write_through(victims)
        return self.destroy(victims)

    def majority_of(self, shard: Any, spared: Optional[Node] = None) -> list[Node]:
        """Prefers a majority whose loss leaves the catalog its quorum."""
        members = [node for node in self.site.running() if self.site.id[node] in voters(shard) and node is not spared]
        choices = list(itertools.combinations(sorted(members, key=self.site.id.__getitem__), len(voters(shard)) // 2 + 1))
        return list(self.rng.choice([nodes for nodes in choices if has_quorum(self.catalog, self.ids(nodes))] or choices))

    def shard_quorum(self) -> Damage:
        return self.lose(self.majority_of(self.rng.choice(self.site.shards(self.history.some_copy()))))

    def catalog_quorum(self) -> Damage:
        return self.lose(self.majority_of(self.catalog))

    def region(self) -> Damage:
        """The largest region is the likeliest."""
        return self.lose(self.site.running(self.rng.choices(list(self.plan.regions), [count ** 2 for count in self.plan.regions.values()])[0]))

    def stale_survivor(self) -> Damage:
        """A node is down while shards split and merge. It returns when the other replicas of one of its shards are lost."""
        shard = self.rng.choice(self.site.shards(SHOP))
        survivor = self.rng.choice([node for node in self.site.running() if self.site.id[node] in {r.node for r in shard.replicas}
                                    and voters(shard) != {self.site.id[node]}])
        victims = self.majority_of(shard, survivor)
        self.site.kill([survivor])
        for step in self.rng.choice((["split"], ["merge"], ["split", "merge"], ["merge", "split"])):
            getattr(self.history, step)(SHOP, around=shard.start[4:])
            self.write_through(self.site.running())
        damage = self.destroy(victims)
        self.site.start([survivor])
        return damage

    def cluster(self) -> Damage:
        """With a log, the operator may want an earlier time, from before renames and deletions."""
        self.write_through(self.site.running())
        return self.destroy(self.site.running(), self.history.earlier)

    def bad_deploy(self) -> Damage:
        self.app.write_all(self.history.writes, 8)
        for name in sorted(self.app.ledgers.keys() - {SHOP, CARTS}):
            self.site.run("keyspace", "delete", name)
        return Damage([], self.catalog, self.mark)
