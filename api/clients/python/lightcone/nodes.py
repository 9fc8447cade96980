# SPDX-License-Identifier: Apache-2.0
"""The connection that calls use at present, and failover to the next."""
import contextlib
import functools
import sys
import threading
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

import grpc

from . import clock, fork, fork_guard, liveness, probe, spread
from . import lightcone_pb2 as pb
from .batcher import Batcher
from .cluster import Cluster
from .credentials import HOST, Credentials, Files
from .errors import Cancelled, LightconeError, Unauthenticated, from_detail
from .failback import Failback
from .meter import Meter
from .runtime import Flag, HealthCheck, OnHeaders, Runtime
from .throttle import Throttles

if TYPE_CHECKING:
    from .subscription import Subscription

_OPTIONS = [
    ("grpc.max_receive_message_length", 20 << 20),
    ("grpc.use_local_subchannel_pool", 1),  # A new channel dials at once, whatever befell the one before.
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),
]


class Link:
    """A connection to one node; without files a plain one."""

    def __init__(self, runtime: Runtime, on_headers: OnHeaders, address: str, files: Files | None, credentials: Credentials | None) -> None:
        self.address, self.files, self._credentials = address, files, credentials
        self._token = credentials.token(files) if credentials else ""
        self.metadata = (("authorization", f"Bearer {self._token}"),) if self._token else ()
        fork_guard.note_channel_change()
        self.meter = Meter()
        options = [*_OPTIONS, *self.meter.channel_options(), *fork_guard.channel_options()]
        if files is None:
            self.channel = runtime.channel(f"dns:///{address}", None, options, on_headers)
        else:
            shown = grpc.ssl_channel_credentials(files.ca, *reversed(files.pair))
            self.channel = runtime.channel(f"dns:///{address}", shown, [*options, ("grpc.ssl_target_name_override", HOST)], on_headers)
        self.batcher = Batcher()
        self.calls = 0  # so far
        self.has_answered = False
        self.answers = 0  # messages received
        self.refreshed_at = clock.now()  # when the node was last asked for its epoch
        self.progress_at = 0.0  # when the last response to a request arrived; heartbeats do not count
        self.monitor = runtime.monitor()  # guards the greeting
        self.is_greeting = False
        self.is_greeted = False
        self.greeting_error: LightconeError | None = None
        self.is_monitored = False
        self.abandoned = ""  # why its calls were ended
        self.is_closed = False
        self.finding = probe.Finding()  # of the one probe after its failure
        self.probing = threading.Lock()  # never released
        self.probed = Flag(runtime.monitor())

    def has_old_token(self, at_once: bool = False) -> bool:
        return self._credentials is not None and self._credentials.token(self.files, at_once) != self._token

    def error_of(self, detail: pb.ErrorDetail) -> LightconeError:
        """Converts the node's error. A refused token is worth another attempt if its file has a new one."""
        error = from_detail(detail, self.address)
        if isinstance(error, Unauthenticated) and error._action == pb.ACTION_GIVE_UP and self.has_old_token(at_once=True):
            error._action = pb.ACTION_SAME_NODE
        return error

    def close(self) -> None:
        self.is_closed = True
        fork_guard.note_channel_change()
        self.batcher.close()
        self.channel.close()


class Nodes:
    """All calls share one link. A link that was left is closed when its last call has ended."""

    def __init__(self, runtime: Runtime, cluster: Cluster, credentials: Credentials | None, batch_mode: str = "never") -> None:
        self.runtime, self.batch_mode = runtime, batch_mode
        self.closed = Flag(runtime.monitor())
        self.subscriptions: set["Subscription"] = set()  # to be flushed before closing
        self.newest = 0  # the largest timestamp of a commit or snapshot that was seen
        self.cluster = cluster
        self.throttles = Throttles(runtime)
        self.homes: dict[str, pb.HomeRef] = {}  # by bare name; an entry never changes
        self.round_trips: dict[str, float] = {}  # by address, in seconds
        self.narrow_until = 0.0  # until then, responses are expected to arrive slowly
        self._credentials = credentials
        self._address = cluster.addresses[0]  # of the present or next link
        self._failback = Failback()
        self._has_spread = False
        self._fork_token = object()
        self._idle_channel: grpc.Channel | None = None
        self._present: Link | None = None
        self._users: dict[Link, int] = {}
        self._at_close: set[Callable[[], None]] = set()
        self._lock = threading.RLock()  # The garbage collector may end a stream while its thread holds the lock.

    def clone(self) -> "Nodes":
        """Returns independent connections to the same cluster, starting at the current node."""
        other = Nodes(self.runtime, self.cluster, self._credentials)
        other._address, other.homes = self._address, self.homes
        other._has_spread = True  # The choice belongs to the original, which shares `cluster`.
        return other

    def observe(self, timestamp: int) -> None:
        if timestamp > self.newest:
            with self._lock:
                self.newest = max(self.newest, timestamp)

    def adopt(self, cluster_id: bytes) -> bool:
        """Returns whether this is the first cluster that was reached."""
        with self._lock:
            self.cluster.id = self.cluster.id or cluster_id
            return self.cluster.id == cluster_id

    def take(self) -> Link:
        self.runtime.check()
        fork_guard.wait()
        # Outside our lock: this takes gRPC's, whose holder may be running a finalizer that needs ours.
        link = self._present
        lost = link if link is not None and link.is_greeted and not link.is_closed and not link.channel.is_connected() else None
        with self._lock:
            if self.closed.is_set():
                raise Cancelled("the database is closed")
            link = self._present
            files = self._credentials.files(at_once=link is None) if self._credentials else None
            # A channel that reconnects by itself would keep its certificates, and could reach another cluster without a greeting.
            if link is None or link.files not in (None, files) or link is lost or link.has_old_token():
                link = self._dial(files)
            self._users[link] += 1
            was_monitored, link.is_monitored = link.is_monitored, True
            earlier = self.cluster.earlier(link.address) if self._failback.starts_probe(clock.now()) else []
            link.calls += 1
            spreads = link.calls % spread.AFTER_CALLS == 0 and self._starts_spreading(link)
        if (earlier or spreads or not was_monitored) and not sys.is_finalizing():
            with contextlib.suppress(RuntimeError):  # An exiting interpreter starts no thread.
                if not link.is_greeted:
                    self.cluster.refresh()
                if not was_monitored:
                    self.runtime.spawn(functools.partial(liveness.monitor, self, link), "liveness")
                if earlier:
                    self.runtime.spawn(functools.partial(self._fail_back, link, earlier), "failback")
                if spreads:
                    self.runtime.spawn(functools.partial(spread.choose, self, link), "spread")
        return link

    def _starts_spreading(self, link: Link) -> bool:
        """After a failover, the node may be in the wrong region. After a fallback to plaintext, other nodes may have TLS."""
        is_fallback = self.cluster.earlier(link.address) or (self._credentials and link.files is None)
        if self._has_spread or is_fallback or not link.is_greeted:
            return False
        self._has_spread = len(self.cluster.addresses) > 1
        return self._has_spread

    async def prefer(self, link: Link, other: Link) -> None:
        """Makes a link from `visiting` the first choice, unless the client has left `link` in the meantime."""
        with self._lock:
            if link is not self._present:
                return
            self._users[other] += 1
            self._present, self._address, self.cluster.preferred = other, other.address, other.address
        await self._release(link)

    async def _release(self, link: Link) -> None:
        try:
            await link.batcher.finish(waits_for_calls=True)
        finally:
            self.give_back(link)

    async def finish_batches(self) -> None:
        if (link := self._present) is not None:
            await link.batcher.finish(waits_for_calls=False)

    async def _fail_back(self, link: Link, earlier: list[str]) -> None:
        serving = await liveness.find_serving(self, link, earlier)
        with self._lock:
            if link is not self._present or not self._failback.on_probe(serving is not None, clock.now()):
                return
            self._present, self._address = None, serving or link.address
        await self._release(link)

    @contextlib.contextmanager
    def probing(self, link: Link, address: str) -> Iterator[HealthCheck]:
        with self.visiting(link, address) as other:
            yield other.channel.check_health(liveness.REQUEST, self.cluster.metadata)

    @contextlib.contextmanager
    def visiting(self, link: Link, address: str) -> Iterator[Link]:
        """Connects to another node, with the link's certificates. Like a call, the visit ends at `close`."""
        fork_guard.wait()
        with self._lock:
            if self.closed.is_set():
                raise Cancelled("the database is closed")
            other = Link(self.runtime, self.cluster.on_headers, address, link.files, self._credentials)
            self._users[other] = 1
        try:
            yield other
        finally:
            self.give_back(other)

    def is_in_use(self, link: Link) -> bool:
        with self._lock:
            return self._users.get(link, 0) > (1 if link is self._present else 0)

    def disconnect_if_idle(self) -> bool:
        """Returns False if a call is in progress. Otherwise, the next call reconnects."""
        with self._lock:
            if any(map(self.is_in_use, list(self._users))):
                return False
            link, self._present = self._present, None
        if link is not None:
            self.give_back(link)
        return True

    def keep_monitoring(self, link: Link) -> bool:
        """Returns whether the link still needs its monitor. If not, the next call starts a new one."""
        with self._lock:
            link.is_monitored = self.is_in_use(link)
            return link.is_monitored

    def _dial(self, files: Files | None) -> Link:
        """Replaces the present link, at the present address."""
        fork.connected.add(self._fork_token)
        fork_guard.register(self)
        self._idle_channel = self._idle_channel or fork.keep_running()
        link = Link(self.runtime, self.cluster.on_headers, self._address, files, self._credentials)
        self._users[link] = 1  # Being the present link counts as a use.
        old, self._present = self._present, link
        if old is not None:
            self.give_back(old)
        return link

    async def examine(self, link: Link, timeout: float) -> str:
        """Returns what TLS has to do with the failure of a new link, if anything. Goes on in plain where that is allowed."""
        credentials = self._credentials
        if link.has_answered or link.abandoned or (credentials and link.files is None):
            return ""
        if link.probing.acquire(blocking=False):
            try:
                with self._lock:
                    files = credentials.files(at_once=True) if credentials else None
                link.finding = await self.runtime.offload(lambda: probe.examine(link.address, files, timeout))
            finally:
                link.probed.set()
        await link.probed.wait(timeout)
        if not (link.finding.is_plain and credentials and credentials.allows_plain):
            return link.finding.cause
        with self._lock:
            if link is self._present:
                self._dial(None)
        return ""

    def give_back(self, link: Link) -> None:
        with self._lock:
            if link not in self._users:
                return
            self._users[link] -= 1
            if self._users[link] > 0:
                return
            del self._users[link]
        link.close()

    def leave(self, link: Link, successor: str | None = None) -> None:
        """Goes on to the next address, unless another call has done so."""
        with self._lock:
            if link is not self._present:
                return
            self._present, self._address = None, successor or [*self.cluster.others(link.address), link.address][0]
            self._failback.on_failover(clock.now())
        self.give_back(link)

    def abandon(self, link: Link, successor: str, reason: str) -> None:
        """Ends all calls on the link, as a broken connection would."""
        with self._lock:
            link.abandoned = reason
            self._users.pop(link, None)
            self.leave(link, successor)
        link.close()

    @contextlib.contextmanager
    def at_close(self, act: Callable[[], None]) -> Iterator[None]:
        """Calls `act` if the database is closed before the block ends."""
        with self._lock:
            self._at_close.add(act)
        try:
            if self.closed.is_set():
                act()
            yield
        finally:
            with self._lock:
                self._at_close.discard(act)

    def close(self) -> None:
        fork_guard.wait()
        with self._lock:
            self.closed.set()
            links, self._users, self._present = self._users, {}, None
            idle_channel, self._idle_channel = self._idle_channel, None
            acts = list(self._at_close)
        for act in acts:
            act()
        for link in links:
            link.close()
        if idle_channel is not None:
            idle_channel.close()
        fork.connected.discard(self._fork_token)
