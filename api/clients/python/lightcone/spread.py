# SPDX-License-Identifier: Apache-2.0
"""Moves a busy client to a random nearby node, so that clients with the same URL do not all use the first one."""
import contextlib
import math
import random
from typing import TYPE_CHECKING

import grpc

from . import clock
from . import lightcone_pb2 as pb
from .liveness import CLOSED

if TYPE_CHECKING:
    from .nodes import Link, Nodes

AFTER_CALLS = 1000
_TIMEOUT = 1.0  # seconds
_SAMPLES = 4  # The first includes the handshake.
_SLACK = 0.002  # A comparable round trip is at most twice as long, plus this.


async def _measure(nodes: "Nodes", link: "Link") -> tuple[pb.HelloResponse, float]:
    """Returns the node's greeting and the shortest round trip."""
    shortest, metadata = math.inf, link.metadata + nodes.cluster.metadata
    for _ in range(_SAMPLES):
        began = clock.now()
        hello = await link.channel.unary("/lightcone.v1.Data/Hello", b"", pb.HelloResponse.FromString, _TIMEOUT, metadata, None)
        shortest = min(shortest, clock.now() - began)
    return hello, shortest


async def choose(nodes: "Nodes", link: "Link") -> None:
    """Takes the first suitable node in a random order, which may be the current one."""
    addresses = nodes.cluster.addresses
    with contextlib.suppress(grpc.RpcError, *CLOSED):
        first, near = await _measure(nodes, link)
        for address in random.SystemRandom().sample(addresses, len(addresses)):  # Applications may all use the same seed.
            if address == link.address:
                return
            with contextlib.suppress(grpc.RpcError), nodes.visiting(link, address) as other:
                hello, round_trip = await _measure(nodes, other)
                if hello.serving and (hello.cluster_id, hello.region) == (nodes.cluster.id, first.region) and round_trip <= 2 * near + _SLACK:
                    other.is_greeted = other.has_answered = True
                    await nodes.prefer(link, other)
                    return
