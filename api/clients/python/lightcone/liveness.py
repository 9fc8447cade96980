# SPDX-License-Identifier: Apache-2.0
"""Tells a frozen node from a slow one: it answers no health check, while another node does."""
import contextlib
import itertools
import time
from typing import TYPE_CHECKING

from .runtime import HealthCheck

if TYPE_CHECKING:
    from .nodes import Link, Nodes

# Waits are counted in ticks, so a stall of this process counts as one tick.
_TICK = 0.1
_PAUSE_TICKS = 3  # between probes
_SUSPECT_TICKS = 2  # until other nodes are asked, plus _ROUND_TRIPS
_GRACE_TICKS = 4  # after another node has answered, plus _ROUND_TRIPS
_ROUND_TRIPS = 2
_ROUND_TRIP_MAX = 5.0
_WITNESS_TICKS = 30  # until the other nodes are dialled again


async def _ends_within(probe: HealthCheck, ticks: int) -> bool:
    for _ in range(ticks):
        if await probe.wait(_TICK):
            return True
    return False


async def _find_witness(nodes: "Nodes", link: "Link", probe: HealthCheck) -> str | None:
    """Returns the address of another node that answers while the probe is pending. Asks one more node per tick."""
    at = nodes.addresses.index(link.address)
    others = nodes.addresses[at + 1:] + nodes.addresses[:at]
    asked: dict[str, HealthCheck] = {}
    with contextlib.ExitStack() as channels:
        for address in itertools.chain(others, [""] * _WITNESS_TICKS):
            if address:
                other = link.sibling(address)
                channels.callback(other.close)
                asked[address] = other.channel.check_health()
            if await _ends_within(probe, 1):
                return None
            for witness, answer in asked.items():
                if answer.has_passed():
                    return witness
    return None


async def _check(nodes: "Nodes", link: "Link") -> None:
    """Probes the node once, and abandons the link if the node is frozen."""
    round_trip = nodes.round_trips.get(link.address, 0.0)
    doubled = min(2 * round_trip + _TICK, _ROUND_TRIP_MAX)
    distance_ticks = int(_ROUND_TRIPS * round_trip / _TICK)
    is_connected = link.answers > 0  # Otherwise the probe also measures the handshake.
    began, probe = time.monotonic(), link.channel.check_health()
    while not await _ends_within(probe, _SUSPECT_TICKS + distance_ticks):
        if not nodes.is_in_use(link):
            probe.cancel()
            return
        answers = link.answers  # The probe may be queued behind other calls.
        witness = await _find_witness(nodes, link, probe)
        if witness and not await _ends_within(probe, _GRACE_TICKS + distance_ticks) and link.answers == answers:
            nodes.round_trips[link.address] = doubled  # If the node was only slow, it gets longer next time.
            nodes.abandon(link, witness)
            return
    if is_connected and probe.has_passed():
        nodes.round_trips[link.address] = min((round_trip + time.monotonic() - began) / 2, doubled)


def answered(nodes: "Nodes", link: "Link", seconds: float) -> None:
    """Records how long a call took. Fast calls cause no probes, so nothing else would lower an estimate that a freeze has raised."""
    link.answers += 1
    if seconds < nodes.round_trips.get(link.address, 0.0):
        nodes.round_trips[link.address] = seconds


async def monitor(nodes: "Nodes", link: "Link") -> None:
    """Checks the node for as long as calls use the link."""
    while not await nodes.closed.wait(_PAUSE_TICKS * _TICK) and nodes.keep_monitoring(link):
        with contextlib.suppress(ValueError, ConnectionAbortedError, RuntimeError):  # The channel is closed, or the interpreter is exiting.
            await _check(nodes, link)
