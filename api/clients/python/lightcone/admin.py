# SPDX-License-Identifier: Apache-2.0
"""Creating keyspaces, and creating and deleting topics. All of it is idempotent."""
import math
from typing import Any

from . import lightcone_pb2 as pb
from .call import Call
from .errors import FailedPrecondition, LightconeError, NotFound


async def _create(call: Call, method: str, request: Any) -> bool:
    try:
        await call.ask(method, request)
    except LightconeError as error:
        if error.status != "ALREADY_EXISTS":
            raise
        return False
    return True


async def _find_keyspace(call: Call, name: str) -> pb.Keyspace | None:
    listing: pb.KeyspaceListResponse = await call.ask("KeyspaceList", pb.KeyspaceListRequest())
    return next((it for it in listing.keyspaces if it.name.partition("@")[0] == name and not it.HasField("deletion")), None)


async def create_keyspace(call: Call, request: pb.KeyspaceCreateRequest, checks_ttl: bool, checks_mode: bool) -> bool:
    is_new = await _create(call, "KeyspaceCreate", request)
    if (request.replicas or checks_ttl or checks_mode) and (keyspace := await _find_keyspace(call, request.name)):
        for name, wanted, actual in (("replicas", request.replicas, keyspace.policy.voters or keyspace.replicas),
                                     ("ttl", checks_ttl and (request.ttl_ms / 1000 or math.inf), keyspace.ttl_ms / 1000 or math.inf)):
            if wanted and wanted != actual:
                raise FailedPrecondition(f'keyspace "{request.name}" exists with {name}={actual}, not {wanted}; see `lightcone keyspace alter`')
        if checks_mode and keyspace.strict != request.strict:
            raise FailedPrecondition(f'keyspace "{request.name}" exists with strict={keyspace.strict}, which cannot be changed')
    return is_new


async def create_topic(call: Call, name: str, settings: dict[str, Any]) -> bool:
    is_new = await _create(call, "TopicCreate", pb.TopicCreateRequest(keyspace=call.keyspace, name=name))
    if settings:
        await call.ask("TopicAlter", pb.TopicAlterRequest(keyspace=call.keyspace, name=name, **settings))
    return is_new


async def delete_topic(call: Call, name: str, force: bool) -> bool:
    try:
        await call.ask("TopicDelete", pb.TopicDeleteRequest(keyspace=call.keyspace, name=name, force=force))
    except NotFound:
        await call.ask("TopicList", pb.TopicListRequest(keyspace=call.keyspace))  # A missing keyspace is still an error.
        return False
    return True
