# SPDX-License-Identifier: Apache-2.0
"""Functions shared by the Python examples."""
import math

from lightcone import Condition, ConditionFailed, Database, Mutation, connect


def open_keyspace(addresses: str, keyspace: str) -> Database:
    """Returns a database whose calls retry indefinitely."""
    return connect(f"lightcone://{addresses}/{keyspace}", timeout=math.inf)


def try_commit(db: Database, *mutations: Mutation, when: list[Condition], txn_id: bytes | None = None, note: str = "") -> int:
    """Returns the commit's timestamp, or 0 if a condition failed."""
    try:
        return db.commit(*mutations, when=when, txn_id=txn_id, note=note)
    except ConditionFailed:
        return 0
