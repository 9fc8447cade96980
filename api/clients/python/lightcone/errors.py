# SPDX-License-Identifier: Apache-2.0
"""The errors, named after `ErrorDetail.status`."""
from . import lightcone_pb2 as pb


class LightconeError(Exception):
    """The base of all errors. Unless it is an UnknownOutcome, the call has written nothing."""

    status = "UNKNOWN"

    def __init__(self, message: str, *, address: str = "", key: bytes = b"", txn_id: bytes = b"") -> None:
        super().__init__(message)
        self.message = message
        self.address = address  # of the node that was asked last
        self.key = key
        self.txn_id = txn_id
        self.field = ""  # of the request, when a node has refused it
        self.limit = 0  # the bound that was passed
        self.retry_after_ms = 0
        self.from_node = False  # a node has said so, and neither gRPC nor this package

    def __str__(self) -> str:
        return f"{self.status}: {self.message}" + (f" (at {self.address})" if self.address else "")


class InvalidArgument(LightconeError):
    """The URL or the request is wrong."""
    status = "INVALID_ARGUMENT"


class NotFound(LightconeError):
    """The keyspace or the topic does not exist."""
    status = "NOT_FOUND"


class Unauthenticated(LightconeError):
    """The certificate or token is missing or refused, or no node has one that the client trusts."""
    status = "UNAUTHENTICATED"


class PermissionDenied(LightconeError):
    """The user has no grant for the call."""
    status = "PERMISSION_DENIED"


class ConditionFailed(LightconeError):
    """A condition does not hold, a counter would leave its bounds, or an effect is consumed already."""
    status = "CONDITION_FAILED"


class LockBusy(ConditionFailed):
    """Another owner held the lock until the wait was over."""


class AbortedRetry(LightconeError):
    """Other transactions were in the way until the timeout."""
    status = "ABORTED_RETRY"


class Unavailable(LightconeError):
    """No node could serve the call until the timeout."""
    status = "UNAVAILABLE"


class DeadlineExceeded(LightconeError):
    """Nodes were silent, or the call was slow, until the timeout."""
    status = "DEADLINE_EXCEEDED"


class Overloaded(LightconeError):
    """The node had too much in flight until the timeout."""
    status = "OVERLOADED"


class ResourceExhausted(LightconeError):
    """A bound was reached, such as the size of a topic."""
    status = "RESOURCE_EXHAUSTED"


class NoSpace(LightconeError):
    """A disk was full until the timeout."""
    status = "NO_SPACE"


class ClockAhead(LightconeError):
    """A timestamp lay too far ahead of the nodes' clocks until the timeout."""
    status = "CLOCK_AHEAD"


class FailedPrecondition(LightconeError):
    """The cluster, a key or the transaction is not in the state that the call needs."""
    status = "FAILED_PRECONDITION"


class NotSupported(LightconeError):
    """The cluster or this package cannot do that."""
    status = "NOT_SUPPORTED"


class Cancelled(LightconeError):
    """The database was closed, or the transaction's id was settled as aborted."""
    status = "CANCELLED"


class UnknownOutcome(LightconeError):
    """The commit may have been applied. `Database.settle(error.txn_id, error.key)` tells, once nodes answer."""
    status = "UNKNOWN_OUTCOME"


_CLASSES = {kind.status: kind for kind in LightconeError.__subclasses__()} | {"NOT_LEADER": Unavailable, "STALE_SHARD_MAP": Unavailable}


def from_detail(detail: pb.ErrorDetail, address: str) -> LightconeError:
    message = detail.message if detail.field in detail.message else f"{detail.field}: {detail.message}"
    error = _CLASSES.get(detail.status, LightconeError)(message, address=address, key=detail.key, txn_id=detail.txn_id)
    error.status, error.field, error.limit, error.retry_after_ms = detail.status, detail.field, detail.limit, detail.retry_after_ms
    error.from_node = True
    return error
