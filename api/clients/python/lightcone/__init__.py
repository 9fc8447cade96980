# SPDX-License-Identifier: Apache-2.0
"""Client for Lightcone, a sharded transactional key-value database. Start with `connect`."""
from .database import Database, connect
from .effects import Effect
from .errors import (AbortedRetry, Cancelled, ClockAhead, ConditionFailed, DeadlineExceeded, FailedPrecondition, InvalidArgument, LightconeError,
                     LockBusy, NoSpace, NotFound, NotSupported, Overloaded, PermissionDenied, ResourceExhausted, Unauthenticated, Unavailable,
                     UnknownOutcome)
from .expiry import time_of
from .holder import Leader
from .lightcone_pb2 import Condition, Mutation
from .lock import Lock
from .mutations import absent, add, consume, delete, emit, equals, exists, put
from .row import Row
from .transaction import Transaction
from .watch import Change, Watch

__all__ = [
    "connect", "Database", "Transaction", "Effect", "Change", "Watch", "Row", "time_of", "Lock", "Leader", "LockBusy",
    "Mutation", "put", "delete", "add", "emit", "consume", "Condition", "exists", "absent", "equals",
    "LightconeError", "AbortedRetry", "Cancelled", "ClockAhead", "ConditionFailed", "DeadlineExceeded", "FailedPrecondition", "InvalidArgument",
    "NoSpace", "NotFound", "NotSupported", "Overloaded", "PermissionDenied", "ResourceExhausted", "Unauthenticated", "Unavailable", "UnknownOutcome",
]
