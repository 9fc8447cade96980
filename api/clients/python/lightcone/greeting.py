# SPDX-License-Identifier: Apache-2.0
"""The first call on a connection. It checks that the node belongs to the right cluster, and that no other node would serve better."""
import copy

from . import lightcone_pb2 as pb
from . import liveness, wire
from .errors import DeadlineExceeded, LightconeError, NotSupported, Unavailable
from .nodes import Link, Nodes
from .runtime import NOT_SERVING

_NO_CHANGES = pb.MapGetRequest(since_version=2**63).SerializeToString()


async def _ask_released_node(nodes: Nodes, link: Link, timeout: float) -> pb.HelloResponse:
    """Releases up to 0.3 have no Hello."""
    link.is_legacy = True
    try:
        cluster_id = (await wire.unary(nodes, link, "MapGet", _NO_CHANGES, timeout)).cluster_id
    except LightconeError as error:
        if nodes.cluster.id or not error.from_node:
            raise
        cluster_id = b""  # There is nothing to compare it with, and the caller's request gets its own error.
    is_serving = len(nodes.cluster.addresses) == 1 or await wire.unary(nodes, link, "Check", liveness.REQUEST, timeout) != NOT_SERVING
    return pb.HelloResponse(cluster_id=cluster_id, serving=is_serving)


async def _introduce(nodes: Nodes, link: Link, timeout: float) -> None:
    try:
        hello = await wire.unary(nodes, link, "Hello", b"", timeout)
    except NotSupported:
        hello = await _ask_released_node(nodes, link, timeout)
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
