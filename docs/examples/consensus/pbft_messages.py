# SPDX-License-Identifier: Apache-2.0
"""PBFT's messages and certificates, and all the checks that need only public keys."""
from collections.abc import Sequence
from dataclasses import dataclass

from kv_machine import Machine, Reply, Request
from wire_format import Message, Record, encode, is_signed_by, sha256

CHECKPOINT_INTERVAL = 8
WINDOW = 2 * CHECKPOINT_INTERVAL  # how far the log may extend past the stable checkpoint
REQUEST_SIZE_MAX = 2048


@dataclass(frozen=True)
class Proposal(Message):
    """PRE-PREPARE: the primary assigns a sequence number to a request, or fills a gap with None."""
    view: int
    seq: int
    request: Request | None

    @property
    def subject(self) -> tuple[int, int, str]:
        return self.view, self.seq, self.request.digest if self.request else ""


@dataclass(frozen=True)
class Vote(Message):
    view: int
    seq: int
    choice: str  # a digest

    @property
    def subject(self) -> tuple[int, int, str]:
        return self.view, self.seq, self.choice


class Prepare(Vote):
    """A backup accepted this proposal, and will accept no other for its view and sequence number."""


class Commit(Vote):
    """The sender holds a Prepared certificate, and will report it in any view change."""


class Checkpoint(Vote):
    """The digest of the sender's state at `seq`. The view is irrelevant, and always 0."""


@dataclass(frozen=True)
class Prepared(Record):
    """Proves that no other request can be prepared at this sequence number in this view."""
    proposal: Proposal
    votes: tuple[Prepare, ...]


@dataclass(frozen=True)
class Committed(Record):
    """Proves that no other request can be committed at this sequence number in any view."""
    proposal: Proposal
    votes: tuple[Commit, ...]


@dataclass(frozen=True)
class Stable(Record):
    """Proves that f + 1 honest replicas reached this state, so the log up to `seq` is obsolete."""
    seq: int
    state_digest: str
    votes: tuple[Checkpoint, ...]


@dataclass(frozen=True)
class Snapshot(Record):
    stable: Stable
    state: str


GENESIS = Snapshot(Stable(0, sha256(Machine().dump()), ()), Machine().dump())


@dataclass(frozen=True)
class ViewChange(Message):
    """The sender has stopped voting in all views before this one."""
    view: int
    stable: Stable
    prepared: tuple[Prepared, ...]


@dataclass(frozen=True)
class NewView(Message):
    view: int
    changes: tuple[ViewChange, ...]
    proposals: tuple[Proposal, ...]

    @property
    def last_seq(self) -> int:
        """New requests start after this."""
        return max(change.stable.seq for change in self.changes) + len(self.proposals)


@dataclass(frozen=True)
class Status(Message):
    """An idle or stuck replica asks for anything that it has missed."""
    next_view: int  # the lowest view whose NEW-VIEW it would accept
    stable_seq: int
    executed: int


def in_window(stable: Stable, seq: int) -> bool:
    return stable.seq < seq <= stable.seq + WINDOW


def carry_over(view: int, changes: Sequence[ViewChange]) -> list[Proposal]:
    """Returns the proposals that a new view must start with.

    A committed request was prepared by f + 1 honest replicas, and any 2f + 1 view changes include one of them. By
    induction, no later view prepared anything else in its place, so the latest certificate names that request.
    """
    start = max(change.stable.seq for change in changes)
    proposals = [prepared.proposal for change in changes for prepared in change.prepared]
    latest = {each.seq: each.request for each in sorted(proposals, key=lambda each: each.view)}
    return [Proposal(view, seq, latest.get(seq)) for seq in range(start + 1, max(latest, default=0) + 1)]


class Group:
    """The public keys of 3f + 1 replicas, followed by those of their clients."""

    def __init__(self, f: int, public_keys: Sequence[str]) -> None:
        self.f = f
        self.size = 3 * f + 1
        self.quorum = 2 * f + 1  # Any two quorums share an honest replica.
        self.public_keys = public_keys

    def primary(self, view: int) -> int:
        return view % self.size

    def is_valid(self, record: Record) -> bool:
        """Checks a record and everything in it. The exact counts keep a liar from padding a NEW-VIEW."""
        if isinstance(record, Message) and not self._is_authentic(record):
            return False
        match record:
            case Request():
                return record.action in ("get", "set", "cas") and len(encode(record)) <= REQUEST_SIZE_MAX
            case Proposal():
                return self._is_from_primary(record) and (record.request is None or self.is_valid(record.request))
            case Prepare():
                return not self._is_from_primary(record)  # The primary's vote is its proposal.
            case Prepared(proposal, prepares):
                return self.is_valid(proposal) and self._certify(prepares, proposal.subject, self.quorum - 1)
            case Committed(proposal, commits):
                return self.is_valid(proposal) and self._certify(commits, proposal.subject, self.quorum)
            case Stable(seq, digest, checkpoints):
                return record == GENESIS.stable or self._certify(checkpoints, (0, seq, digest), self.quorum)
            case Snapshot(stable, state):
                return self.is_valid(stable) and state.isascii() and sha256(state) == stable.state_digest
            case ViewChange():
                return self._is_valid_view_change(record)
            case NewView():
                return self._is_valid_new_view(record)
        return isinstance(record, (Commit, Checkpoint, Status, Reply))

    def _is_authentic(self, message: Message) -> bool:
        allowed = range(self.size, len(self.public_keys)) if isinstance(message, Request) else range(self.size)
        return message.sender in allowed and is_signed_by(self.public_keys[message.sender], message)

    def _is_from_primary(self, message: Proposal | Prepare | NewView) -> bool:
        return message.sender == self.primary(message.view)

    def _has_signers(self, messages: Sequence[Message], count: int) -> bool:
        return len(messages) == len({each.sender for each in messages}) == count and all(map(self.is_valid, messages))

    def _certify(self, votes: Sequence[Vote], subject: tuple[int, int, str], count: int) -> bool:
        return all(vote.subject == subject for vote in votes) and self._has_signers(votes, count)

    def _is_valid_view_change(self, change: ViewChange) -> bool:
        return (self.is_valid(change.stable)
                and len(change.prepared) <= WINDOW
                and all(each.proposal.view < change.view for each in change.prepared)
                and all(in_window(change.stable, each.proposal.seq) for each in change.prepared)
                and all(map(self.is_valid, change.prepared)))

    def _is_valid_new_view(self, new: NewView) -> bool:
        return (self._is_from_primary(new)
                and self._has_signers(new.changes, self.quorum)
                and all(change.view == new.view for change in new.changes)
                and [p.subject for p in new.proposals] == [p.subject for p in carry_over(new.view, new.changes)]
                and all(map(self.is_valid, new.proposals)))
