# SPDX-License-Identifier: Apache-2.0
"""What a seed means: a topology, a history and a disaster."""
import dataclasses
import random

REGIONS = ("eu", "us", "ap")
# Nodes per region. A shard can lose its quorum without the catalog only on four or more nodes.
LAYOUTS = {
    "shard_quorum": [(5,), (3, 2), (2, 2, 1), (4, 1), (3, 1, 1)],
    "catalog_quorum": [(3,), (5,), (2, 1), (2, 2), (1, 1, 1)],
    "region": [(2, 1), (2, 2), (3, 1), (1, 1, 1), (2, 1, 1)],
    "stale_survivor": [(3,), (5,), (4,), (3, 2), (1, 1, 1)],
    "cluster": [(1,), (3,), (1, 1), (2, 1), (1, 1, 1)],
    "bad_deploy": [(1,), (3,), (1, 1), (2, 1), (1, 1, 1)],
}
DISASTERS = tuple(LAYOUTS)
STEPS = ("split", "merge", "rename", "swap", "create", "delete", "backup", "restart", "consume")


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    disaster: str
    regions: dict[str, int]  # nodes in each
    read_replicas: bool      # the ordinary keyspace votes in the first region, and has read replicas in the others
    tls: bool
    homes: tuple[str, ...]   # of the active-active keyspace at first; empty = there is none
    follows: bool            # `backup follow` runs; otherwise there are only scheduled backups
    rewinds: bool            # the lost cluster is restored to a time within its history
    steps: tuple[str, ...]

    @property
    def catalog_voters(self) -> int:
        """The maximum. Across regions, the cluster might choose three or five, and the drill must know when it has settled."""
        return 5 if len(self.regions) == 1 else 3

    def random(self, purpose: str) -> random.Random:
        return stream(self.seed, purpose)

    def __str__(self) -> str:
        choices = {"read replicas": self.read_replicas, "TLS": self.tls, "follow": self.follows, "rewind": self.rewinds}
        features = [name for name, chosen in choices.items() if chosen]
        features += [f"homes {'+'.join(self.homes)}"] if self.homes else []
        layout = " ".join(f"{region}={count}" for region, count in self.regions.items())
        return f"{self.disaster} on {', '.join([layout, *features])}; history: {' '.join(self.steps)}"


def stream(seed: int, purpose: str) -> random.Random:
    """Each purpose has its own stream, so a new choice changes no other."""
    return random.Random(f"{seed} {purpose}")


def draw_steps(seed: int, tls: bool, homes: int, regions: int) -> tuple[str, ...]:
    rng = stream(seed, "steps")
    steps = []
    for _ in range(rng.randint(4, 6)):
        choices = [*STEPS, *["revoke"] * tls, *["add_home"] * 4 * (0 < homes < regions), *["remove_home"] * (homes > 1)]
        steps.append(rng.choice(choices))
        homes += (steps[-1] == "add_home") - (steps[-1] == "remove_home")
    return tuple(steps)


def draw(seed: int) -> Plan:
    """Any 30 consecutive seeds cover each disaster on each of its layouts."""
    def chance(purpose: str, percent: int) -> bool:
        return stream(seed, purpose).randrange(100) < percent

    turn, kind = divmod(seed, len(DISASTERS))
    disaster = DISASTERS[kind]
    regions = dict(zip(REGIONS, LAYOUTS[disaster][turn % len(LAYOUTS[disaster])]))
    homes = tuple(regions) if len(regions) > 1 and chance("homes", 85) else ()
    if chance("a region without a home", 25):
        homes = homes[:-1]
    tls = chance("tls", 40)
    follows = chance("follow", 60)
    return Plan(seed, disaster, regions, len(regions) > 1 and chance("read replicas", 35), tls, homes, follows,
                disaster == "cluster" and follows and chance("rewind", 50), draw_steps(seed, tls, len(homes), len(regions)))
