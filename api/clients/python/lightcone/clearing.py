# SPDX-License-Identifier: Apache-2.0
"""Deletes a range of any size. It names each key, so that concurrent writes cannot push a step over a limit."""
import contextlib

from . import lightcone_pb2 as pb
from . import mutations, outcome
from .call import Call
from .errors import LightconeError
from .scan import PairScan, Remainder
from .values import key_after, new_txn_id

_STEP_KEYS = 1000


class _Keys(PairScan):
    def _resume(self) -> pb.ScanRequest:
        request = super()._resume()
        request.keys_only = True
        return request


async def _delete(call: Call, deletes: list[pb.Mutation]) -> None:
    """The node adds the index entries of documents, which may not fit in one commit."""
    try:
        request = pb.CommitRequest(keyspace=call.keyspace, txn_id=new_txn_id(), mutations=deletes, hlc=call.nodes.newest)
        await outcome.commit(call.sequel(), request, may_settle=True)
    except LightconeError as error:
        if error.reason != "TOO_MANY_ENTRIES" or not (half := len(deletes) // 2):
            raise
        await _delete(call, deletes[:half])
        await _delete(call, deletes[half:])


async def clear(call: Call, bounds: pb.DeleteRange) -> int:
    start, total = bounds.start, 0
    while start and start < bounds.end:
        count = 0
        with contextlib.closing(_Keys(call.sequel(), Remainder(b"", start, bounds.end, limit=_STEP_KEYS), {"hlc": call.nodes.newest})) as keys:
            while (pages := await keys.next()) is not None:
                for page in pages:  # A page lies within one shard.
                    await _delete(call, [mutations.delete(key) for key, _ in page])
                    count, start = count + len(page), key_after(page[-1][0])
        total += count
        if count < _STEP_KEYS:
            break
    return total
