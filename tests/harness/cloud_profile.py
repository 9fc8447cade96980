# SPDX-License-Identifier: Apache-2.0
"""The cloud profile of the benchmarks and the soak: little memory, much more data, UUID keys, TTLs and a queue."""
import hashlib
import random
import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import lightcone

from cluster import Cluster, Node
from stubs import pb

LARGE, OTHER, TOPIC = "large", "other", "jobs"
MEMORY_MB = 512
CACHE_MB_MIN, CACHE_MB_MAX = 8, 64  # the setting's minimum, and the cache's share of MEMORY_MB
READ_MS = 1
VALUE_SIZE, MESSAGE_SIZE = 8000, 1000  # Large values load cheaply.
TTL_S = 10
SHARD_SIZE = 256 * 10**6  # half the size at which a shard splits
BATCH = 64
PATIENCE_S = 3600
NO_NEWLINES = bytes.maketrans(b"\n", b" ")


def cache_mb(megabytes: int) -> int:
    return min(max(megabytes // 10, CACHE_MB_MIN), CACHE_MB_MAX)


def configure(node: Node, megabytes: int) -> None:
    """Sets the limits of a node that has not started yet."""
    text = node.config.read_text()
    assert "  cache_mb: 16\n" in text
    node.config.write_text(text.replace("  cache_mb: 16\n", f"  cache_mb: {cache_mb(megabytes)}\n  memory_mb: {MEMORY_MB}\n"))


def random_key(chance: random.Random) -> bytes:
    return str(uuid.UUID(int=chance.getrandbits(128), version=4)).encode()


def job(chance: random.Random, key: bytes) -> list[pb.Mutation]:
    """Returns a row that expires, and a message about it."""
    return [lightcone.put(key, chance.randbytes(MESSAGE_SIZE), ttl=TTL_S), lightcone.emit(TOPIC, key, chance.randbytes(MESSAGE_SIZE))]


class Table:
    """A keyspace with a topic, and a fixed number of incompressible rows."""

    def __init__(self, name: str, megabytes: float) -> None:
        self.name, self.count = name, int(megabytes * 10**6 / VALUE_SIZE)

    def key(self, number: int) -> bytes:
        """The UUIDs ascend with their numbers, so that loading them needs little compaction."""
        rest = int.from_bytes(hashlib.sha256(b"%d" % number).digest()[:12], "big")
        return str(uuid.UUID(int=((number << 32) // self.count) << 96 | rest, version=4)).encode()

    def some_key(self, chance: random.Random) -> bytes:
        return self.key(chance.randrange(self.count))

    @staticmethod
    def value(chance: random.Random, key: bytes) -> bytes:
        """Begins with its key, and takes one line of the CLI's output."""
        return key + chance.randbytes(VALUE_SIZE - len(key)).translate(NO_NEWLINES)

    def put(self, chance: random.Random, key: bytes) -> pb.Mutation:
        return lightcone.put(key, self.value(chance, key))

    def connect(self, node: Node) -> lightcone.Database:
        return lightcone.connect(f"lightcone://{node.rpc}/{self.name}", timeout=PATIENCE_S)

    def write(self, node: Node, numbers: Sequence[int]) -> int:
        """Writes those rows as fast as possible, and returns the latest timestamp."""
        def commit(start: int) -> int:
            chance = random.Random()
            return db.commit(*(self.put(chance, self.key(number)) for number in numbers[start:start + BATCH]))
        with self.connect(node) as db, ThreadPoolExecutor(4) as pool:
            return max(pool.map(commit, range(0, len(numbers), BATCH)), default=0)

    def load(self, cluster: Cluster) -> None:
        shards = max(4, self.count * VALUE_SIZE // SHARD_SIZE)
        cluster.create(self.name, shards=0, splits=[b"%04x" % (0x10000 * number // shards) for number in range(1, shards)])
        cluster.nodes[0].admin.TopicCreate(pb.TopicCreateRequest(keyspace=self.name, name=TOPIC), timeout=60)
        self.write(cluster.nodes[0], range(self.count))
