// SPDX-License-Identifier: Apache-2.0
// The library leaves a node that serves nothing. But an isolated node passes health checks as long
// as it has a quorum of any shard.
#include "api/toolkit/session/quorum.h"

#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { OTHER_NODE_TIMEOUT_MS = 2000 };

// Returns the node's own words, or NULL if it is not isolated.
static const char *isolation_of(const Lightcone__V1__ClusterStatusResponse *status) {
    for (size_t i = 0; i < status->n_findings; i++) {
        if (strcmp(status->findings[i]->check, "isolation") == 0) {
            return status->findings[i]->text;
        }
    }
    return NULL;
}

static bool has_all_leaders(const Lightcone__V1__ClusterStatusResponse *status,
                            const Lightcone__V1__MapGetResponse *map,
                            const Lightcone__V1__Keyspace *keyspace) {
    // Only an operator gets the list of shards without a leader, and a long one is cut short.
    if (status->node_count == 0 || status->n_leaderless < status->shard_leaderless_count) {
        return keyspace->home != NULL;
    }
    for (size_t i = 0; i < map->n_shards; i++) {
        if (admin_json_range_of(map->shards[i]).keyspace != keyspace->id) { continue; }
        for (size_t k = 0; k < status->n_leaderless; k++) {
            if (status->leaderless[k] == map->shards[i]->id) { return false; }
        }
    }
    return true;
}

static bool serves(const struct session *session,
                   const Lightcone__V1__ClusterStatusResponse *status, const char *name) {
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, NULL, .direct = true);
    for (size_t i = 0; map != NULL && i < map->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = map->keyspaces[i];
        const bool is_named = strcmp(it->name, name) == 0 ||
                              (it->home != NULL && strcmp(it->home->keyspace, name) == 0);
        if (is_named && has_all_leaders(status, map, it)) { return true; }
    }
    return false;
}

// Returns whether any node has a quorum.
static bool reorder(const struct session *session) {
    struct session_addresses *addresses = session->addresses;
    struct call_reply *replies = arena_alloc(addresses->count, sizeof(*replies));
    for (uint32_t i = 0; i < addresses->count; i++) {
        replies[i].address = addresses->items[i];
    }
    const uint32_t timeout_ms = (uint32_t)min_u64(addresses->timeout_ms, OTHER_NODE_TIMEOUT_MS);
    call_each(session, CALL_OF(ClusterStatus, NULL, .timeout_ms = timeout_ms), replies,
              addresses->count);
    uint32_t moved = 0;
    for (uint32_t i = 0; i < addresses->count; i++) {
        const Lightcone__V1__ClusterStatusResponse *status = replies[i].response;
        if (status == NULL || !status->initialized || isolation_of(status) != NULL) { continue; }
        memmove(&addresses->items[moved + 1], &addresses->items[moved],
                (i - moved) * sizeof(addresses->items[0]));
        addresses->items[moved++] = replies[i].address;
    }
    return moved > 0;
}

void quorum_prefer(struct cli *cli, const Lightcone__V1__ClusterStatusResponse *status,
                   const char *keyspace) {
    ARENA_SCOPE;
    const char *isolation = isolation_of(status);
    const bool has_choice = isolation != NULL && cli->session->addresses->count > 1 &&
                            (keyspace == NULL || !serves(cli->session, status, keyspace));
    if (has_choice && reorder(cli->session)) { isolation = NULL; }
    (void)snprintf(cli->isolation, sizeof(cli->isolation), "%s",
                   isolation != NULL ? isolation : "");
}
