// SPDX-License-Identifier: Apache-2.0
// A stale node may answer first, so that existing keyspaces stay usable while the catalog is down.
#include "api/toolkit/session/call.h"
#include "dataplane/base/array.h"

#include <string.h>

static bool has_name(const Lightcone__V1__Keyspace *keyspace, const char *name) {
    return strcmp(keyspace->name, name) == 0 ||
           (keyspace->home != NULL && strcmp(keyspace->home->keyspace, name) == 0);
}

uint32_t lookup_id(struct lookup lookup, Lightcone__V1__Keyspace *const *keyspaces, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__Keyspace *it = keyspaces[i];
        if (it->id == lookup.id || (lookup.name != NULL && has_name(it, lookup.name))) {
            return it->id;
        }
    }
    return 0;
}

size_t lookup_position(const Lightcone__V1__KeyspaceListResponse *list, uint32_t id) {
    size_t at = 0;
    ARRAY_LOWER_BOUND(at, list->n_keyspaces, list->keyspaces[at]->id < id);
    return at < list->n_keyspaces && list->keyspaces[at]->id == id ? at : list->n_keyspaces;
}

bool lookup_is_deleted(const struct session *session, uint32_t id) {
    if (id == 0) { return false; }
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    request.deleted = true;
    const Lightcone__V1__KeyspaceListResponse *list = CALL(session, KeyspaceList, &request, NULL);
    return list != NULL && lookup_position(list, id) < list->n_keyspaces;
}

Lightcone__V1__KeyspaceListResponse *lookup_list(const struct session *session,
                                                 struct lookup lookup, struct err *err) {
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    request.deleted = lookup.deleted;
    struct call *call = CALL_OF(KeyspaceList, &request, .err = err, .reason = lookup.reason,
                                .retry_ms = lookup.retry_ms, .freshness = lookup.freshness);
    if (lookup.name != NULL || lookup.id != 0) {
        Lightcone__V1__KeyspaceListResponse *list = call_try(session, call);
        if (list == NULL || lookup_id(lookup, list->keyspaces, list->n_keyspaces) != 0) {
            return list;
        }
    }
    call->freshness = CALL_NEEDS_FRESH;
    return call_try(session, call);
}

enum status lookup_keyspace(const struct session *session, const char *name, uint32_t *out,
                            struct err *err) {
    ARENA_SCOPE;
    const struct lookup lookup = {name, .retry_ms = CALL_RETRY_MS};
    const Lightcone__V1__KeyspaceListResponse *list = lookup_list(session, lookup, err);
    if (list == NULL) { return err->status; }
    *out = lookup_id(lookup, list->keyspaces, list->n_keyspaces);
    return STATUS_OK;
}

Lightcone__V1__MapGetResponse *lookup_map(const struct session *session, struct lookup lookup,
                                          struct err *err) {
    struct call *call = CALL_OF(MapGet, NULL, .err = err, .reason = lookup.reason,
                                .retry_ms = lookup.retry_ms, .freshness = lookup.freshness);
    Lightcone__V1__MapGetResponse *map = call_try(session, call);
    if (map == NULL || lookup_id(lookup, map->keyspaces, map->n_keyspaces) != 0 ||
        lookup_is_deleted(session, lookup.id)) {
        return map;
    }
    call->freshness = CALL_NEEDS_FRESH;
    return call_try(session, call);
}
