// SPDX-License-Identifier: Apache-2.0
// lookup.h - KeyspaceList and MapGet for callers that act on the absence of a keyspace.
// Invariants: a response has the wanted keyspace, or comes from an up-to-date catalog. Nodes older
//             than 0.4 do not check that. lookup_map also accepts that an ID is listed as deleted.
// Ownership:  as in call.h.
// Thread:     any.
// See:        tests/cluster/admin/stale_catalog_test.py
#pragma once

#include "api/cli/session/call.h"

// Either the name or the ID may match. With neither set, the catalog must be up to date.
struct lookup {
    const char *name;
    uint32_t id;
    bool deleted;  // lists the deleted keyspaces instead; not for lookup_map
    // As in struct call.
    uint32_t retry_ms;
    char *reason;
    enum call_freshness freshness;
};

// These return the response, or NULL and the error.
Lightcone__V1__KeyspaceListResponse *lookup_list(const struct session *session,
                                                 struct lookup lookup, struct err *err);
Lightcone__V1__MapGetResponse *lookup_map(const struct session *session, struct lookup lookup,
                                          struct err *err);
// Returns the wanted keyspace's ID, or 0. For an active-active keyspace, that of its first home.
uint32_t lookup_id(struct lookup lookup, Lightcone__V1__Keyspace *const *keyspaces, size_t count);
// Returns whether a node, even a stale one, lists the keyspace as deleted.
bool lookup_is_deleted(const struct session *session, uint32_t id);
