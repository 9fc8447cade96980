# SPDX-License-Identifier: Apache-2.0
"""Client for Lightcone, a sharded transactional key-value database. Start with `connect`, or `aio.connect` for asyncio."""
from . import aio as aio  # noqa: F401
from .backlog import Backlog, DeadLetter
from .bypass import outside_transaction
from .database import Collection, Consumer, Database, Mirror, connect
from .documents import Document, Index, Problem
from .effects import Effect
from .errors import (AbortedRetry, Cancelled, ClockAhead, ConditionFailed, DeadlineExceeded, Duplicate, FailedPrecondition, InvalidArgument,
                     LightconeError, LockBusy, NoSpace, NotFound, NotSupported, Overloaded, PermissionDenied, ResourceExhausted, SnapshotTooOld,
                     Unauthenticated, Unavailable, UnknownOutcome)
from .expiry import time_of
from .history import Version, Writer
from .holder import Leader
from .homes import Other
from .json_values import JsonNumber
from .lightcone_pb2 import Condition, Mutation
from .lock import Lock
from .mutations import (absent, add, add_element, consume, delete, delete_prefix, delete_range, emit, equals, exists, put, put_json,
                        remove_element, set_counter, version_equals)
from .partial import Missing
from .row import Row, elements
from .subspace import Subspace
from .transaction import Transaction
from .tuples import pack, unpack
from .values import TypedKey
from .watch import Change, Watch

__all__ = [
    "connect", "Database", "Transaction", "Consumer", "Effect", "Change", "Watch", "Mirror", "Row", "time_of", "Lock", "Leader", "LockBusy",
    "Mutation", "put", "delete", "delete_range", "delete_prefix", "add", "set_counter", "add_element", "remove_element", "emit", "consume",
    "Condition", "exists", "absent", "equals", "version_equals", "pack", "unpack", "Missing", "Other", "elements",
    "put_json", "Subspace", "TypedKey", "Backlog", "DeadLetter", "Version", "Writer", "Collection", "Document", "Problem", "Duplicate",
    "outside_transaction", "JsonNumber", "Index",
    "LightconeError", "AbortedRetry", "Cancelled", "ClockAhead", "ConditionFailed", "DeadlineExceeded", "FailedPrecondition", "InvalidArgument",
    "NoSpace", "NotFound", "NotSupported", "Overloaded", "PermissionDenied", "ResourceExhausted", "SnapshotTooOld", "Unauthenticated", "Unavailable",
    "UnknownOutcome",
]
