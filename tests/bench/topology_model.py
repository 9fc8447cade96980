# SPDX-License-Identifier: Apache-2.0
"""The arithmetic of topology.py: layouts, their latency floors and fault tolerance, and percentiles."""
import collections
import dataclasses
import itertools
import math

# Latitude and longitude, as in api/toolkit/dev/dev_region.c. Layouts use the regions in this order.
LOCATIONS = {
    "us-east": (39.04, -77.49),
    "us-west": (45.60, -121.18),
    "eu-west": (53.35, -6.26),
    "eu-central": (50.11, 8.68),
    "ap-northeast": (35.68, 139.69),
}
EARTH_RADIUS_KM = 6371
VACUUM_KM_PER_MS = 299.792458
FIBER_KM_PER_MS = 200
RELAY_KM_PER_MS = FIBER_KM_PER_MS / 1.5
COMMIT, STRONG_READ, FOLLOWER_READ = OPERATIONS = "commit", "strong read", "follower read"
TAIL_SAMPLES_MIN = 10


def round_trip_km(a: str, b: str) -> float:
    """Returns twice the great-circle distance between two regions."""
    north_a, east_a, north_b, east_b = map(math.radians, (*LOCATIONS[a], *LOCATIONS[b]))
    haversine = math.sin((north_b - north_a) / 2) ** 2 + math.cos(north_a) * math.cos(north_b) * math.sin((east_b - east_a) / 2) ** 2
    return 4 * EARTH_RADIUS_KM * math.asin(math.sqrt(haversine))


@dataclasses.dataclass
class Layout:
    """The region of each replica of a shard. The leader is among the voters."""
    leader: str
    voters: list[str]
    learners: list[str]

    def quorum_km(self) -> float:
        """Returns the round trip to the farthest voter of the leader's nearest majority."""
        return sorted(round_trip_km(self.leader, voter) for voter in self.voters)[len(self.voters) // 2]

    def floor_km(self, operation: str, client: str) -> float:
        """Returns how far messages must travel before a client has its response, given a leader with a lease."""
        if operation == FOLLOWER_READ:
            return min(round_trip_km(client, replica) for replica in self.voters + self.learners)
        return round_trip_km(client, self.leader) + (self.quorum_km() if operation == COMMIT else 0)

    def nodes_survived(self) -> int:
        return (len(self.voters) - 1) // 2

    def regions_survived(self) -> int:
        """Returns how many regions can fail if the largest fail first."""
        sizes = sorted(collections.Counter(self.voters).values(), reverse=True)
        return sum(lost <= self.nodes_survived() for lost in itertools.accumulate(sizes))


def spread(voters: int, regions: int) -> Layout:
    """Assigns voters round-robin. A region that is left without one gets a read replica."""
    names = list(LOCATIONS)[:regions]
    return Layout(names[0], sorted(itertools.islice(itertools.cycle(names), voters)), sorted(names[voters:]))


def percentile(samples: list[float], percent: int) -> float | None:
    """Returns the nearest-rank percentile, or None if too few samples lie beyond it."""
    rank = math.ceil(len(samples) * percent / 100)
    return sorted(samples)[rank - 1] if len(samples) - rank >= TAIL_SAMPLES_MIN else None
