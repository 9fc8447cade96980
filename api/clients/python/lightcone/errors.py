# SPDX-License-Identifier: Apache-2.0
"""Exceptions, named after `ErrorDetail.status`."""
from . import lightcone_pb2 as pb


class LightconeError(Exception):
    """Base class of all errors. Except for UnknownOutcome, the call wrote nothing. Other calls in a transaction's function may have."""

    status = "UNKNOWN"
    _action: int = pb.ACTION_GIVE_UP  # for errors that do not come from a node

    def __init__(self, message: str, *, address: str = "", key: bytes = b"", txn_id: bytes = b"") -> None:
        super().__init__(message)
        self.message = message
        self.address = address  # the last node contacted
        self.key = key  # the key of the failed condition, or the one to pass to `settle`
        self.txn_id = txn_id  # the transaction that the error concerns
        self.field = ""  # the request field that the node rejected
        self.limit = 0  # the limit that was exceeded
        self.retry_after_ms = 0
        self.reason = ""  # a stable name for the cause where a status has several, such as WRONG_CLUSTER
        self._retry = b""  # for a transaction's next attempt
        self._homes: tuple[pb.HomeRef, ...] = ()  # the request has to name one of these
        self.from_node = False  # reported by a node, not by gRPC or this package

    def __str__(self) -> str:
        return f"{self.status}: {self.message}" + (f" (at {self.address})" if self.address else "")


class InvalidArgument(LightconeError):
    """The URL or request is invalid."""
    status = "INVALID_ARGUMENT"


class NotFound(LightconeError):
    """The keyspace, topic or index does not exist, or the document to update is missing."""
    status = "NOT_FOUND"


class Unauthenticated(LightconeError):
    """The certificate or token is missing or rejected, or no node's certificate is trusted."""
    status = "UNAUTHENTICATED"


class PermissionDenied(LightconeError):
    """No grant permits this call."""
    status = "PERMISSION_DENIED"


class ConditionFailed(LightconeError):
    """A condition is false, a counter would exceed its bounds, or an outbox message was already consumed."""
    status = "CONDITION_FAILED"
    stock_elsewhere = 0  # if this home could not take enough of a stock, the amount that other homes hold


class LockBusy(ConditionFailed):
    """Timed out waiting for another owner's lock."""


class Duplicate(ConditionFailed):
    """Another document has the same value in the unique index named by `field` or, with the reason ALREADY_EXISTS, the same key."""


class AbortedRetry(LightconeError):
    """Transaction conflicts persisted until the timeout."""
    status = "ABORTED_RETRY"
    _action = pb.ACTION_RUN_AGAIN


class Unavailable(LightconeError):
    """No node could serve the call before the timeout."""
    status = "UNAVAILABLE"
    _action = pb.ACTION_NEXT_NODE


class DeadlineExceeded(LightconeError):
    """The call timed out because it was slow or no node responded."""
    status = "DEADLINE_EXCEEDED"
    _action = pb.ACTION_NEXT_NODE


class Overloaded(LightconeError):
    """The node remained overloaded until the timeout."""
    status = "OVERLOADED"
    _action = pb.ACTION_SAME_NODE


class ResourceExhausted(LightconeError):
    """A limit was reached, such as a topic's size."""
    status = "RESOURCE_EXHAUSTED"


class NoSpace(LightconeError):
    """A disk remained full until the timeout."""
    status = "NO_SPACE"
    _action = pb.ACTION_NEXT_NODE


class ClockAhead(LightconeError):
    """A timestamp was still too far ahead of the nodes' clocks at the timeout."""
    status = "CLOCK_AHEAD"
    _action = pb.ACTION_NEXT_NODE


class FailedPrecondition(LightconeError):
    """The cluster, key or transaction is in the wrong state for this call."""
    status = "FAILED_PRECONDITION"


class SnapshotTooOld(LightconeError):
    """The history at this timestamp is gone. Start over with a new scan."""
    status = "SNAPSHOT_TOO_OLD"


class NotSupported(LightconeError):
    """The cluster or this client lacks the feature."""
    status = "NOT_SUPPORTED"


class Cancelled(LightconeError):
    """The database was closed, or `settle` aborted the transaction."""
    status = "CANCELLED"


class UnknownOutcome(LightconeError):
    """The commit may have been applied. Call `Database.settle(error.txn_id, error.key)` to find out."""
    status = "UNKNOWN_OUTCOME"
    _action = pb.ACTION_RESOLVE
    keyspace = ""  # where to settle it; for an active-active keyspace, the full name of the home


_CLASSES = {kind.status: kind for kind in LightconeError.__subclasses__()} | {"NOT_LEADER": Unavailable, "STALE_SHARD_MAP": Unavailable}


def named(key: bytes) -> str:
    """Returns a key as messages show it: as text, as a tuple, or as bytes."""
    from .tuples import unpack  # It imports this module.
    if (text := key.decode(errors="replace")).isprintable() and text.encode() == key:
        return f'"{text}"'
    try:
        return repr(unpack(key) if key[0] else key)  # A leading zero is more likely a big-endian number than a null.
    except InvalidArgument:
        return repr(key)


def from_detail(detail: pb.ErrorDetail, address: str) -> LightconeError:
    message = detail.message if detail.field in detail.message else f"{detail.field}: {detail.message}"
    if detail.field == "key" and detail.key:
        message = f"{named(detail.key)}: {detail.message}"
    kind, status = (Duplicate, Duplicate.status) if detail.reason == "DUPLICATE" else (_CLASSES.get(detail.status, LightconeError), detail.status)
    error = kind(message, address=address, key=detail.key, txn_id=detail.txn_id)
    error.status, error.field, error.limit, error.retry_after_ms = status, detail.field, detail.limit, detail.retry_after_ms
    error.from_node, error._homes = True, tuple(detail.homes)
    error.reason, error._retry = detail.reason, detail.retry
    if detail.action and detail.action in pb.Action.values():
        error._action = detail.action
    return error
