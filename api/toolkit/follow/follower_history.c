// SPDX-License-Identifier: Apache-2.0
#include "api/proto/errors.h"
#include "api/toolkit/follow/follower.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { PROBE_MS = 1000 };

bool follower_note_cut_off(const char *reason, struct err *err) {
    if (strcmp(reason, PROTO_REASON_WRONG_CLUSTER) != 0) { return false; }
    err->status = STATUS_WRONG_CLUSTER;
    return true;
}

bool follower_is_cut_off(const struct session *session, struct err *err) {
    ARENA_SCOPE;
    char reason[REASON_SIZE] = "";
    struct err cause = {0};
    (void)CALL(session, NodeList, NULL, &cause, .reason = reason, .timeout_ms = PROBE_MS);
    if (!follower_note_cut_off(reason, &cause)) { return false; }
    *err = cause;
    return true;
}

// A reset and another cluster have the same reason, so only the message distinguishes them.
bool follower_was_reset(const struct err *err) {
    return strstr(err->message, PROTO_RESET_MESSAGE) != NULL;
}

uint64_t follower_recovered_at(const Lightcone__V1__MapGetResponse *map, uint32_t keyspace) {
    uint64_t last = 0;
    for (size_t i = 0; i < map->n_shards; i++) {
        if (admin_json_range_of(map->shards[i]).keyspace != keyspace) { continue; }
        last = max_u64(last, map->shards[i]->recovered_at);
    }
    return last;
}
