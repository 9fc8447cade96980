# SPDX-License-Identifier: Apache-2.0
"""What all connections of a database know about its cluster: the ID, the epoch, and the addresses behind the URL's names."""
import functools
import ipaddress
import math
import socket
import threading

from . import clock
from .runtime import Headers, Metadata, Runtime

_LOOKUP_INTERVAL = 1.0  # seconds
_NO_EPOCH = "0" * 16


def _is_name(address: str) -> bool:
    try:
        ipaddress.ip_address(address.rpartition(":")[0].strip("[]"))
    except ValueError:
        return True
    return False


def _look_up(name: str) -> list[str]:
    """Returns the name itself if it has at most one address per family: that is one host, and gRPC picks the family."""
    host, _, port = name.rpartition(":")
    found = {place[0]: family for family, _, _, _, place in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}
    if len(found) == len(set(found.values())):
        return [name]
    return [f"[{ip}]:{port}" if family == socket.AF_INET6 else f"{ip}:{port}" for ip, family in found.items()]


class Cluster:
    def __init__(self, runtime: Runtime, listed: list[str]) -> None:
        self.id = b""  # of the first cluster that was reached; it never changes
        self._epoch = _NO_EPOCH  # the newest seen; a node refuses it after a reset of all nodes
        self._learning = threading.RLock()
        self.foreign: set[str] = set()  # addresses that last led to another cluster
        self.unsupported: set[str] = set()  # addresses that last led to a node that is too old
        self.preferred = ""  # the address that `spread` has put first
        self._runtime = runtime
        self._resolved = {name: [name] for name in listed}
        self._next_lookup = {name: 0.0 for name in listed if _is_name(name)}  # infinite during a lookup
        self.addresses = list(self._resolved)

    @property
    def metadata(self) -> Metadata:
        epoch = ("lightcone-epoch", self._epoch)
        return (epoch, ("lightcone-cluster", self.id.hex())) if self.id else (epoch,)

    @property
    def has_epoch(self) -> bool:
        return self._epoch != _NO_EPOCH

    def on_headers(self, headers: Headers) -> None:
        for name, value in headers or ():
            if name == "lightcone-epoch":
                with self._learning:
                    self._epoch = max(self._epoch, value)

    @property
    def may_have_several(self) -> bool:
        return len(self.addresses) > 1 or math.inf in self._next_lookup.values()

    def others(self, address: str) -> list[str]:
        """Returns the other addresses, in the order of failover."""
        addresses = self.addresses
        if address in addresses:
            at = addresses.index(address)
            return addresses[at + 1:] + addresses[:at]
        at = len(self._listed_before(address))
        return addresses[at:] + addresses[:at]

    def alternatives(self, address: str) -> list[str]:
        return [other for other in self.others(address) if other not in self.foreign and other not in self.unsupported]

    def earlier(self, address: str) -> list[str]:
        """Returns the addresses to return to from this one, the best first."""
        if self.preferred not in self.addresses:
            return self._listed_before(address)
        return [] if address == self.preferred else list(dict.fromkeys([self.preferred, *self._listed_before(address)]))

    def _listed_before(self, address: str) -> list[str]:
        """Returns the addresses that the URL lists before this one. Those of one name rank equally."""
        found: list[str] = []
        for name, addresses in self._resolved.items():
            if address == name or address in addresses:
                break
            found += addresses
        return found

    def refresh(self) -> None:
        """Resolves the names in the background, so that a slow resolver delays no call. Until then, gRPC picks one address of a name."""
        for name, due in self._next_lookup.items():
            if clock.now() >= due:
                self._next_lookup[name] = math.inf
                self._runtime.spawn(functools.partial(self._resolve, name), "resolver")

    async def _resolve(self, name: str) -> None:
        try:
            found, old = await self._runtime.offload(lambda: _look_up(name)), self._resolved[name]
            # Resolvers rotate their answers, which would make failover skip addresses.
            self._resolved[name] = [it for it in old if it in found] + [it for it in found if it not in old]
            self.addresses = list(dict.fromkeys(it for addresses in self._resolved.values() for it in addresses))
        except (OSError, UnicodeError):  # The last answer stands. If there is none, gRPC reports why.
            pass
        finally:
            self._next_lookup[name] = clock.now() + _LOOKUP_INTERVAL
