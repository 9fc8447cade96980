# SPDX-License-Identifier: Apache-2.0
"""The first call on a connection. It checks that the node is supported and in the right cluster, and that no other would serve better."""
import contextlib
import copy

from . import lightcone_pb2 as pb
from . import liveness, wire
from .errors import DeadlineExceeded, LightconeError, NotSupported, Unavailable
from .nodes import Link, Nodes

_CLUSTER_VERSION_MIN = 13
_STARTUP_TIMEOUT = 1.0  # seconds; a node that is not serving may be stuck in its startup
_RELEASE_REMEDY = "but this client needs 0.5 or later; upgrade the cluster, or use a client of the node's release"


def _unsupported(nodes: Nodes, link: Link, message: str) -> LightconeError:
    """The refusal is final once all addresses have it, unless the client has seen a supported node."""
    cluster = nodes.cluster
    cluster.unsupported.add(link.address)
    error = NotSupported(message, address=link.address)
    if cluster.has_epoch or not cluster.unsupported.issuperset(cluster.addresses):
        error._action = pb.ACTION_NEXT_NODE
    return error


async def _check_release(nodes: Nodes, link: Link, is_serving: bool, timeout: float) -> None:
    """A node of 0.5 that is not serving may have an incomplete catalog, and thus too low a version. Later releases enforce it themselves."""
    status = pb.ClusterStatusResponse()
    with contextlib.suppress(LightconeError):  # The caller's request gets its own error.
        status = await wire.unary(nodes, link, "ClusterStatus", b"", timeout if is_serving else min(timeout, _STARTUP_TIMEOUT))
    if status.version == "0.4":
        raise _unsupported(nodes, link, f"the node runs release 0.4, {_RELEASE_REMEDY}")
    if status.version == "0.5" and is_serving and status.cluster_version < _CLUSTER_VERSION_MIN:
        raise _unsupported(nodes, link, f"the node runs release 0.5 at cluster version {status.cluster_version}, but this client needs version "
                                        f"{_CLUSTER_VERSION_MIN}; run `lightcone cluster upgrade` with the CLI of 0.5")


async def _introduce(nodes: Nodes, link: Link, timeout: float) -> None:
    try:
        hello = await wire.unary(nodes, link, "Hello", b"", timeout)
    except NotSupported:
        raise _unsupported(nodes, link, f"the server is not a Lightcone node, or runs release 0.3 or earlier, {_RELEASE_REMEDY}") from None
    if hello.cluster_id and not nodes.adopt(hello.cluster_id):
        error = Unavailable(f"the node belongs to cluster {hello.cluster_id.hex()}, but this client first reached another cluster, "
                            f"{nodes.cluster.id.hex()}; check the addresses, or connect again", address=link.address)
        error.reason = "WRONG_CLUSTER"
        nodes.cluster.foreign.add(link.address)
        raise error
    nodes.cluster.foreign.discard(link.address)
    if not hello.serving and (successor := await liveness.find_serving(nodes, link, nodes.cluster.alternatives(link.address))):
        nodes.leave(link, successor)
        raise Unavailable("the node is not serving", address=link.address)
    if not nodes.cluster.has_epoch:  # An epoch proves that the cluster is recent enough.
        await _check_release(nodes, link, hello.serving, timeout)
    nodes.cluster.unsupported.discard(link.address)
    link.is_greeted = bool(hello.cluster_id)  # A node that has not joined a cluster is asked again.


async def greet(nodes: Nodes, link: Link, timeout: float) -> None:
    """Concurrent callers share one greeting, and its failure. If the caller that sends it is canceled, another takes over."""
    has_claimed, earlier_error = False, link.greeting_error

    def is_over_or_claimed() -> bool:
        nonlocal has_claimed
        if link.is_greeted or link.greeting_error is not earlier_error:
            return True
        if not link.is_greeting:
            has_claimed = link.is_greeting = True
        return has_claimed
    try:
        if not await link.monitor.until(is_over_or_claimed, timeout):
            raise DeadlineExceeded("the node did not respond in time", address=link.address)
        if has_claimed:
            try:
                await _introduce(nodes, link, timeout)
            except LightconeError as error:
                link.greeting_error = error
    finally:
        if has_claimed:
            with link.monitor:
                link.is_greeting = False
                link.monitor.notify()
    if (failure := link.greeting_error) and failure is not earlier_error:
        raise copy.copy(failure)
