# SPDX-License-Identifier: Apache-2.0
"""Commits, and resolving the outcome of one whose response was lost."""
import contextlib
from collections.abc import Sequence
from typing import Any

from . import documents, wire
from . import lightcone_pb2 as pb
from .call import Call, is_settled
from .errors import ConditionFailed, DeadlineExceeded, FailedPrecondition, LightconeError, Unavailable, UnknownOutcome, named

Outcome = pb.CommitResponse | pb.TxnStatusResponse
Request = pb.CommitRequest | pb.DocWriteRequest
_OUT_OF_BOUNDS = "the counter would go out of bounds"


def key_of(mutation: pb.Mutation) -> bytes:
    if mutation.HasField("delete_range"):
        return mutation.delete_range.start
    key: bytes = getattr(mutation, mutation.WhichOneof("kind")).key
    return key


def home_of(mutations: Sequence[pb.Mutation], conditions: Sequence[pb.Condition] = ()) -> bytes:
    """Returns the key whose shard keeps the outcome: the first one written, else that of the first effect, else the first one tested."""
    writes = [mutation for mutation in mutations if mutation.WhichOneof("kind") not in ("emit", "consume")]
    if mutations:
        return key_of((writes or mutations)[0])
    return conditions[0].key if conditions else b""


def unknown(call: Call, txn_id: bytes, key: bytes, cause: LightconeError) -> UnknownOutcome:
    where = f" in {call.full_name}" if "@" in call.full_name else ""
    error = UnknownOutcome(f"transaction {txn_id.hex()} may have been committed{where}: {cause.message}", address=cause.address, key=key,
                           txn_id=txn_id)
    error.keyspace = call.full_name
    return error


def result_lost(call: Call, what: str, txn_id: bytes, key: bytes) -> UnknownOutcome:
    """Any other class would promise that nothing was written."""
    error = UnknownOutcome(f"the {what} was applied, but its result was lost", key=key, txn_id=txn_id)
    error.keyspace = call.full_name
    return error


def _method_of(request: Request) -> str:
    return "Commit" if isinstance(request, pb.CommitRequest) else "DocWrite"


async def settle(call: Call, txn_id: bytes, key: bytes) -> pb.TxnStatusResponse:
    """Returns the outcome of a transaction. One that has none is aborted permanently, even if a request is still in flight."""
    request = pb.TxnStatusRequest(keyspace=call.keyspace, txn_id=txn_id, key=key, settle=True)
    while True:
        try:
            answer: pb.TxnStatusResponse = await call.once("TxnStatus", wire.encode(call.addressed(request)))
            if answer.known:
                return answer
            raise Unavailable("the transaction is prepared but not decided yet")
        except LightconeError as error:
            await call.recover(error)


async def resolve(call: Call, txn_id: bytes, key: bytes, request: Request | None = None) -> Any:
    """Settles a commit that is in doubt, within a timeout of its own.

    Its `request` returns the whole outcome. TxnStatus also works if the request itself cannot get through.
    """
    sequel = call.sequel()
    sequel.goes_first, sequel.may_batch = True, False
    if request is not None:
        request.settle = True
        with contextlib.suppress(LightconeError):
            return await sequel.once(_method_of(request), wire.encode(sequel.addressed(request)))
    try:
        return await settle(sequel, txn_id, key)
    except LightconeError as error:
        raise unknown(call, txn_id, key, error) from error


def without_doubt(error: LightconeError) -> LightconeError:
    """Returns the error to report for a commit that was settled as aborted."""
    if isinstance(error, UnknownOutcome):
        return DeadlineExceeded(f"the commit timed out and was aborted; last error: {error.message}", address=error.address)
    return error


def _condition_failed(outcome: Outcome, request: pb.CommitRequest, guarded: Sequence[pb.Mutation]) -> ConditionFailed:
    position, key, elsewhere = outcome.failed_condition, getattr(outcome, "failed_key", b""), getattr(outcome, "stock_elsewhere", 0)
    if position < len(request.conditions):
        key, what = request.conditions[position].key, "the condition does not hold"
    else:
        suspects = request.mutations[position - len(request.conditions):][:1] or [it for it in guarded if key in (b"", key_of(it))]
        if len(keys := {key_of(it) for it in suspects}) == 1:
            key = key or keys.pop()
        causes = {"the outbox message was already consumed" if it.HasField("consume") else _OUT_OF_BOUNDS for it in suspects}
        what = ", or ".join(sorted(causes)) or _OUT_OF_BOUNDS
    if elsewhere:
        what = f"this home's share of the stock is too small, and it could not borrow enough; other homes hold {elsewhere}"
    error = ConditionFailed(f"{named(key)}: {what}" if key else what, key=key)
    error.stock_elsewhere = elsewhere
    return error


def timestamp_of(call: Call, outcome: Outcome, request: pb.CommitRequest | bytes, guarded: Sequence[pb.Mutation] = ()) -> int:
    """Returns the timestamp of what was committed, or raises why it was not. A transaction passes its `guarded` writes."""
    call.nodes.observe(outcome.timestamp)
    if outcome.result == pb.COMMIT_RESULT_COMMITTED:
        return outcome.timestamp
    if outcome.result == pb.COMMIT_RESULT_CONDITION_FAILED:
        raise _condition_failed(outcome, _decoded(call, request), guarded)
    raise FailedPrecondition("the commit was rejected: a key holds a value of another type, or a range deletion covers too many keys")


def _decoded(call: Call, request: pb.CommitRequest | bytes) -> pb.CommitRequest:
    decoded: pb.CommitRequest = pb.CommitRequest.FromString(call.addressed(request)) if isinstance(request, bytes) else request
    return decoded


async def _conclude(call: Call, error: LightconeError, request: Request, home: bytes, may_settle: bool = True) -> Any:
    """Returns the outcome of a write whose retries have ended with this error, or raises. Settling uses up the id, so it comes last."""
    if not call.is_in_doubt or is_settled(error):
        raise error
    if not may_settle:
        raise unknown(call, request.txn_id, home, error) from error
    outcome = await resolve(call, request.txn_id, home, request)
    if outcome.result == pb.COMMIT_RESULT_ABORTED:
        raise without_doubt(error) from None
    return outcome


async def _in_full(call: Call, outcome: Any, request: Request) -> Any:
    """TxnStatus returns no values and no rejection. A replay of the request does, without applying it again."""
    if isinstance(outcome, pb.TxnStatusResponse):
        with contextlib.suppress(LightconeError):
            return await call.sequel().ask(_method_of(request), request)
    return outcome


async def commit(call: Call, request: pb.CommitRequest | bytes, may_settle: bool) -> Outcome:
    """Repeats a commit under its id until a node reports the outcome."""
    outcome: Outcome
    try:
        outcome = await call.ask("Commit", request)
    except LightconeError as error:
        request = _decoded(call, request)
        outcome = await _conclude(call, error, request, home_of(request.mutations, request.conditions), may_settle)
    timestamp_of(call, outcome, request)
    return outcome


async def increment(call: Call, request: pb.CommitRequest) -> int:
    """Commits one increment, and returns the counter's new value."""
    response = await _in_full(call, await commit(call, request, may_settle=True), request)
    if isinstance(response, pb.CommitResponse) and response.counters:
        return int(response.counters[0].value)
    raise result_lost(call, "increment", request.txn_id, home_of(request.mutations))


async def write_documents(call: Call, request: pb.DocWriteRequest) -> pb.DocWriteResponse:
    """Like `commit`, but returns a rejection."""
    try:
        outcome = await call.ask("DocWrite", request)
    except LightconeError as error:
        home = documents.row_key(request.writes[0].collection, request.writes[0].key)
        outcome = await _in_full(call, await _conclude(call, error, request, home), request)
    call.nodes.observe(outcome.timestamp)
    return outcome if isinstance(outcome, pb.DocWriteResponse) else pb.DocWriteResponse(result=outcome.result)
