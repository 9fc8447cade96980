# SPDX-License-Identifier: Apache-2.0
"""A PBFT replica, with a signature on every message.

    Request -> Proposal -> 2f Prepares -> 2f + 1 Commits -> execution -> Reply
    timeout -> 2f + 1 ViewChanges -> NewView, which repeats every proposal that may have committed

Handlers see only records that passed Group.is_valid(). If a replica can restart, its driver must make save()
durable before it sends anything.
"""
from collections import deque
from dataclasses import dataclass
from typing import TypeVar

from kv_machine import Machine, Request
from pbft_messages import (CHECKPOINT_INTERVAL, GENESIS, Checkpoint, Commit, Committed, Group, NewView, Prepare,
                           Prepared, Proposal, Snapshot, Stable, Status, ViewChange, Vote, carry_over, in_window)
from sans_io import Replica
from wire_format import Identity, Message, Record, sha256

RESEND_TICKS = 12
VIEW_TIMEOUT_TICKS = 40

V = TypeVar("V", bound=Vote)


@dataclass(frozen=True)
class Saved(Message):
    """What survives a restart. A replica that forgot its votes could contradict them, just like a liar."""
    view: int = 0
    new_view: NewView | None = None
    snapshot: Snapshot = GENESIS
    proposals: tuple[Proposal, ...] = ()
    prepared: tuple[Prepared, ...] = ()
    committed: tuple[Committed, ...] = ()


class PbftReplica(Replica):
    def __init__(self, identity: Identity, group: Group, saved: Saved = Saved()) -> None:
        super().__init__(identity, group.size)
        self.group = group
        self.view = saved.view
        self.new_view = saved.new_view  # of the last view that this replica entered
        self.snapshot = saved.snapshot
        self.machine = Machine(saved.snapshot.state)
        self.executed = self.stable.seq

        # The log, by sequence number. It never extends beyond the window.
        self.proposals: dict[int, Proposal] = {}  # accepted in the current view
        self.votes: dict[int, dict[tuple[type, int], Vote]] = {}  # the latest of each type and sender
        self.prepared = {each.proposal.seq: each for each in saved.prepared}
        self.committed: dict[int, Committed] = {}
        self.states: dict[int, str] = {}  # checkpoints that are not stable yet

        self.pending: dict[int, Request] = {}  # by client, oldest first
        self.view_changes: dict[int, ViewChange] = {}  # the latest of each sender
        self.timeout = VIEW_TIMEOUT_TICKS
        self.waited = 0  # ticks spent on the oldest pending request, or on the view change
        self.idle = 0  # ticks since the last execution

        self.inbox: deque[Record] = deque([*saved.proposals, *saved.committed])
        for prepared in saved.prepared:
            self._broadcast(Commit(*prepared.proposal.subject))
        if not self.active:
            self._start_view_change(self.view)
        self._run()

    def save(self) -> Saved:
        return Saved(self.view, self.new_view, self.snapshot, tuple(self.proposals.values()),
                     tuple(self.prepared.values()), tuple(self.committed.values()))

    def receive(self, record: Record) -> None:
        if self.group.is_valid(record):
            self.inbox.append(record)
            self._run()

    def tick(self) -> None:
        self.idle += 1
        if self.idle % RESEND_TICKS == 0:
            self._send_to_peers(self.identity.sign(Status(self.next_view, self.stable.seq, self.executed)))
        if self._is_waiting_for_primary():
            self.waited += 1
            if self.waited >= self.timeout:
                self._start_view_change(self.view + 1)
                self._run()
            elif self.pending and self.waited % RESEND_TICKS == 0:
                self._send_to_peers(next(iter(self.pending.values())))  # The client may not have reached them.

    @property
    def stable(self) -> Stable:
        return self.snapshot.stable

    @property
    def active(self) -> bool:
        """False during a view change."""
        return self.view == (self.new_view.view if self.new_view else 0)

    @property
    def next_view(self) -> int:
        return self.view + 1 if self.active else self.view

    @property
    def is_primary(self) -> bool:
        return self.group.primary(self.view) == self.id

    def _run(self) -> None:
        """The replica's own messages also pass through the inbox, so handlers never nest."""
        while self.inbox:
            record = self.inbox.popleft()
            match record:
                case Request():
                    self._on_request(record)
                case Proposal():
                    self._on_proposal(record)
                case Vote():
                    self._on_vote(record)
                case Committed():
                    self._on_committed(record)
                case Snapshot():
                    self._on_snapshot(record)
                case ViewChange():
                    self._on_view_change(record)
                case NewView():
                    self._on_new_view(record)
                case Status():
                    self._on_status(record)
            if not self.inbox and self.active and self.is_primary:
                self._propose()

    def _broadcast(self, message: Message) -> None:
        signed = self.identity.sign(message)
        self.inbox.append(signed)
        self._send_to_peers(signed)

    def _send_to_peers(self, record: Record) -> None:
        for peer in self.peers:
            self.send(peer, record)

    # Ordering

    def _on_request(self, request: Request) -> None:
        client = request.sender
        if not self.machine.is_new(request):
            self.reply(client)
        elif client not in self.pending or request.number > self.pending[client].number:
            self.pending[client] = request

    def _propose(self) -> None:
        proposed = [proposal.request for proposal in self.proposals.values()]
        request = next((each for each in self.pending.values() if each not in proposed), None)
        seq = 1 + max(self.executed, self.new_view.last_seq if self.new_view else 0, *self.proposals)
        if request and in_window(self.stable, seq):
            self._broadcast(Proposal(self.view, seq, request))

    def _on_proposal(self, proposal: Proposal) -> None:
        if not self.active or proposal.view != self.view:
            return
        if proposal.seq in self.proposals or not in_window(self.stable, proposal.seq):
            return
        if self.new_view and proposal.seq <= self.new_view.last_seq and proposal not in self.new_view.proposals:
            return  # The view change settled this position, even if this replica has not caught up with it.
        self.proposals[proposal.seq] = proposal
        if not self.is_primary:
            self._broadcast(Prepare(*proposal.subject))
        self._count_votes(proposal)

    def _on_vote(self, vote: Vote) -> None:
        """Keeps early votes too, since they can overtake their proposal or NEW-VIEW."""
        if not in_window(self.stable, vote.seq):
            return
        votes, voter = self.votes.setdefault(vote.seq, {}), (type(vote), vote.sender)
        if voter not in votes or vote.view > votes[voter].view:
            votes[voter] = vote
        if isinstance(vote, Checkpoint):
            self._count_checkpoints(vote.seq)
        elif vote.seq in self.proposals:
            self._count_votes(self.proposals[vote.seq])

    def _collect(self, kind: type[V], subject: tuple[int, int, str], count: int) -> tuple[V, ...]:
        """Returns `count` matching votes, or none if there are too few."""
        _, seq, _ = subject
        found = [v for v in self.votes.get(seq, {}).values() if isinstance(v, kind) and v.subject == subject]
        return tuple(found[:count]) if len(found) >= count else ()

    def _count_votes(self, proposal: Proposal) -> None:
        prepares = self._collect(Prepare, proposal.subject, self.group.quorum - 1)
        earlier = self.prepared.get(proposal.seq)
        if prepares and (earlier is None or earlier.proposal.view < proposal.view):
            self.prepared[proposal.seq] = Prepared(proposal, prepares)
            self._broadcast(Commit(*proposal.subject))
        if commits := self._collect(Commit, proposal.subject, self.group.quorum):
            self.inbox.append(Committed(proposal, commits))

    # Execution

    def _on_committed(self, committed: Committed) -> None:
        if in_window(self.stable, committed.proposal.seq):
            self.committed.setdefault(committed.proposal.seq, committed)
            self._execute()

    def _execute(self) -> None:
        while committed := self.committed.get(self.executed + 1):
            self.executed += 1
            self.idle = 0
            request = committed.proposal.request
            self.on_execute(self.executed, request.digest if request else "")
            if request and self.machine.execute(request):
                self.reply(request.sender)
                self._mark_served(request.sender)
            if self.executed % CHECKPOINT_INTERVAL == 0:
                self.states[self.executed] = self.machine.dump()
                self._broadcast(Checkpoint(0, self.executed, sha256(self.states[self.executed])))

    def _mark_served(self, client: int) -> None:
        """Only the oldest request resets the timer. Otherwise a primary could starve one client by serving others."""
        if self.active and client == next(iter(self.pending), None):
            self.waited, self.timeout = 0, VIEW_TIMEOUT_TICKS
        request = self.pending.pop(client, None)
        if request and self.machine.is_new(request):
            self.pending[client] = request

    # Checkpoints and catch-up

    def _count_checkpoints(self, seq: int) -> None:
        if state := self.states.get(seq):
            digest = sha256(state)
            if votes := self._collect(Checkpoint, (0, seq, digest), self.group.quorum):
                self.inbox.append(Snapshot(Stable(seq, digest, votes), state))

    def _on_snapshot(self, snapshot: Snapshot) -> None:
        if snapshot.stable.seq <= self.stable.seq:
            return
        self.snapshot = snapshot
        logs: list[dict] = [self.proposals, self.votes, self.prepared, self.committed, self.states]
        for log in logs:
            for seq in [seq for seq in log if seq <= self.stable.seq]:
                del log[seq]
        if self.executed < self.stable.seq:
            self.machine, self.executed = Machine(snapshot.state), self.stable.seq
            for request in list(self.pending.values()):
                if not self.machine.is_new(request):
                    self._mark_served(request.sender)
            self._execute()
        if self.new_view:
            self.inbox.extend(self.new_view.proposals)  # Some may have been beyond the old window.

    def _on_status(self, status: Status) -> None:
        missed: list[Record] = []
        if status.stable_seq < self.stable.seq:
            missed.append(self.snapshot)
        if self.new_view and status.next_view <= self.new_view.view:
            missed.append(self.new_view)
        if not self.active:
            missed.append(self.view_changes[self.id])
        for seq in sorted({*self.proposals, *self.committed}):
            if seq > status.executed:
                missed.append(self.committed.get(seq) or self.proposals[seq])
        for vote in (vote for votes in self.votes.values() for vote in votes.values() if vote.sender == self.id):
            if vote.seq > (status.stable_seq if isinstance(vote, Checkpoint) else status.executed):
                missed.append(vote)
        for record in missed:
            self.send(status.sender, record)

    # View changes

    def _is_waiting_for_primary(self) -> bool:
        if self.active:
            return bool(self.pending)
        # Without this condition, an isolated replica would race ahead through the views.
        return sum(change.view >= self.view for change in self.view_changes.values()) >= self.group.quorum

    def _start_view_change(self, view: int) -> None:
        self.view, self.proposals, self.waited = view, {}, 0
        self.timeout *= 2  # Eventually it exceeds the network's delay.
        self._broadcast(ViewChange(view, self.stable, tuple(self.prepared.values())))

    def _on_view_change(self, change: ViewChange) -> None:
        known = self.view_changes.get(change.sender)
        if known and known.view >= change.view:
            return
        self.view_changes[change.sender] = change
        ahead = [each.view for each in self.view_changes.values() if each.view > self.view]
        changes = tuple(each for each in self.view_changes.values() if each.view == self.view)
        if len(ahead) > self.group.f:  # At least one of them is honest.
            self._start_view_change(min(ahead))
        elif self.is_primary and not self.active and len(changes) == self.group.quorum:
            proposals = tuple(self.identity.sign(each) for each in carry_over(self.view, changes))
            self._broadcast(NewView(self.view, changes, proposals))

    def _on_new_view(self, new_view: NewView) -> None:
        if new_view.view >= self.next_view:
            self.view, self.proposals, self.waited = new_view.view, {}, 0
            self.new_view = new_view
            self.inbox.extend(new_view.proposals)
