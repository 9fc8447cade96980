// SPDX-License-Identifier: Apache-2.0
// Any node may answer first, so that existing keyspaces stay usable while the catalog is down.
#include "api/cli/session/lookup.h"

#include "dataplane/base/minmax.h"

#include <string.h>

enum { CATCH_UP_MS = 2000 };  // nodes are briefly stale after each catalog election

static bool has_name(const Lightcone__V1__Keyspace *keyspace, const char *name) {
    return strcmp(keyspace->name, name) == 0 ||
           (keyspace->home != NULL && strcmp(keyspace->home->keyspace, name) == 0);
}

uint32_t lookup_id(struct lookup lookup, Lightcone__V1__Keyspace *const *keyspaces, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__Keyspace *it = keyspaces[i];
        if (lookup.name != NULL ? has_name(it, lookup.name) : it->id == lookup.id) {
            return it->id;
        }
    }
    return 0;
}

Lightcone__V1__KeyspaceListResponse *lookup_list(const struct session *session,
                                                 struct lookup lookup, struct err *err) {
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    request.deleted = lookup.deleted;
    struct call *call = CALL_OF(KeyspaceList, &request, .err = err, .reason = lookup.reason,
                                .retry_ms = lookup.retry_ms);
    if (lookup.name != NULL || lookup.id != 0) {
        Lightcone__V1__KeyspaceListResponse *list = call_try(session, call);
        if (list == NULL || lookup_id(lookup, list->keyspaces, list->n_keyspaces) != 0) {
            return list;
        }
    }
    request.require_fresh = true;
    call->retry_ms = (uint32_t)max_u64(call->retry_ms, CATCH_UP_MS);
    return call_try(session, call);
}

static bool is_deleted(const struct session *session, uint32_t id) {
    if (id == 0) { return false; }
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    request.deleted = true;
    const Lightcone__V1__KeyspaceListResponse *list = CALL(session, KeyspaceList, &request, NULL);
    return list != NULL &&
           lookup_id((struct lookup){.id = id}, list->keyspaces, list->n_keyspaces) != 0;
}

Lightcone__V1__MapGetResponse *lookup_map(const struct session *session, struct lookup lookup,
                                          struct err *err) {
    Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    struct call *call =
        CALL_OF(MapGet, &request, .err = err, .reason = lookup.reason, .retry_ms = lookup.retry_ms);
    Lightcone__V1__MapGetResponse *map = call_try(session, call);
    if (map == NULL || lookup_id(lookup, map->keyspaces, map->n_keyspaces) != 0 ||
        is_deleted(session, lookup.id)) {
        return map;
    }
    request.require_fresh = true;
    call->retry_ms = (uint32_t)max_u64(call->retry_ms, CATCH_UP_MS);
    return call_try(session, call);
}
