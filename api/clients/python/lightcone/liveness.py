# SPDX-License-Identifier: Apache-2.0
"""Finds out that a node is frozen or not serving, while another one would do better."""
import contextlib
from typing import TYPE_CHECKING

from . import clock
from .errors import Cancelled
from .runtime import NOT_SERVING, HealthCheck

if TYPE_CHECKING:
    from .nodes import Link, Nodes

REQUEST = b"\n\x11lightcone.v1.Data"  # a health check of the service that needs a quorum

# Waits are counted in ticks, so a stall of this process counts as one tick.
_TICK = 0.1
_PAUSE_TICKS = 3  # between probes
_SUSPECT_TICKS = 2  # until other nodes are asked, plus _ROUND_TRIPS
_GRACE_TICKS = 4  # after another node has answered, plus _ROUND_TRIPS
_ROUND_TRIPS = 2
_ROUND_TRIP_MAX = 5.0
_WITNESS_TICKS = 30  # until the other nodes are dialed again
_SEARCH_TICKS = 8  # to find a node that is serving
_REFRESH = 4.5  # seconds between the probes of a single node, from which long streams learn a new epoch
_NARROW = 30.0  # seconds for which a slow response is remembered
CLOSED = (ValueError, ConnectionAbortedError, RuntimeError, Cancelled)  # The channel is closed, or the interpreter is exiting.


def _sample(nodes: "Nodes", link: "Link") -> None:
    if link.has_answered and link.meter.sample():
        link.answers += 1
        nodes.narrow_until = clock.now() + _NARROW


async def _ends_within(nodes: "Nodes", link: "Link", probe: HealthCheck, ticks: int) -> bool:
    for _ in range(ticks):
        if await probe.wait(_TICK):
            return True
        _sample(nodes, link)
    return False


async def _find_witness(nodes: "Nodes", link: "Link", probe: HealthCheck) -> str | None:
    """Returns the address of another node that answers while the probe is pending. Asks one more node per tick."""
    asked: dict[str, HealthCheck] = {}
    with contextlib.ExitStack() as channels:
        for address in nodes.cluster.alternatives(link.address) + [""] * _WITNESS_TICKS:
            if address:
                asked[address] = channels.enter_context(nodes.probing(link, address))
            if await _ends_within(nodes, link, probe, 1):
                return None
            for witness, answer in asked.items():
                if answer.response() is not None:
                    return witness
    return None


async def find_serving(nodes: "Nodes", link: "Link", addresses: list[str]) -> str | None:
    """Returns the first of the addresses that pass a health check within a short time."""
    with contextlib.suppress(*CLOSED), contextlib.ExitStack() as channels:
        asked = {address: channels.enter_context(nodes.probing(link, address)) for address in addresses}
        for _ in range(_SEARCH_TICKS):
            pending = [probe for probe in asked.values() if not await probe.wait(0)]
            for address, probe in asked.items():
                if probe.response() not in (None, NOT_SERVING):
                    return address
            if not pending:
                break
            await pending[0].wait(_TICK)
    return None


async def _check(nodes: "Nodes", link: "Link") -> None:
    """Probes the node once, and abandons the link if the node is frozen or not serving."""
    round_trip = nodes.round_trips.get(link.address, 0.0)
    doubled = min(2 * round_trip + _TICK, _ROUND_TRIP_MAX)
    distance_ticks = int(_ROUND_TRIPS * round_trip / _TICK)
    is_connected = link.answers > 0  # Otherwise the probe also measures the handshake.
    began, probe = clock.now(), link.channel.check_health(REQUEST, nodes.cluster.metadata)
    while not await _ends_within(nodes, link, probe, _SUSPECT_TICKS + distance_ticks):
        if not nodes.is_in_use(link):
            probe.cancel()
            return
        if clock.now() - link.meter.receiving_at < _SUSPECT_TICKS * _TICK:
            continue
        answers = link.answers  # The probe may be queued behind other calls.
        witness = await _find_witness(nodes, link, probe)
        if witness and not await _ends_within(nodes, link, probe, _GRACE_TICKS + distance_ticks) and link.answers == answers:
            nodes.round_trips[link.address] = doubled  # If the node was only slow, it gets longer next time.
            nodes.abandon(link, witness, "the node is not responding")
            return
    if is_connected and probe.response() is not None:
        nodes.round_trips[link.address] = min((round_trip + clock.now() - began) / 2, doubled)
    if probe.response() == NOT_SERVING:
        if successor := await find_serving(nodes, link, nodes.cluster.alternatives(link.address)):
            nodes.abandon(link, successor, "the node is not serving")
        else:
            await nodes.closed.wait(_SEARCH_TICKS * _TICK)


def answered(nodes: "Nodes", link: "Link", seconds: float) -> None:
    """Records how long a call took. Fast calls cause no probes, so nothing else would lower an estimate that a freeze has raised."""
    link.answers += 1
    if seconds < nodes.round_trips.get(link.address, 0.0):
        nodes.round_trips[link.address] = seconds


async def monitor(nodes: "Nodes", link: "Link") -> None:
    """Checks the node for as long as calls use the link."""
    while not await nodes.closed.wait(_PAUSE_TICKS * _TICK) and nodes.keep_monitoring(link):
        _sample(nodes, link)
        with contextlib.suppress(*CLOSED):
            if nodes.cluster.may_have_several:
                await _check(nodes, link)
            elif clock.now() > link.refreshed_at + _REFRESH:
                link.refreshed_at = clock.now()
                probe = link.channel.check_health(REQUEST, nodes.cluster.metadata)
                await _ends_within(nodes, link, probe, _SEARCH_TICKS)
                if probe.response() is None:
                    probe.cancel()
