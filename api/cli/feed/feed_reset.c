// SPDX-License-Identifier: Apache-2.0
// A reset takes the position back with the data, so the older files cannot show it.
#include "api/cli/base/interrupt.h"
#include "api/cli/base/retry.h"
#include "api/cli/feed/feed_internal.h"
#include "api/cli/session/call.h"
#include "api/proto/errors.h"
#include "dataplane/base/checksum.h"

#include <string.h>

enum status feed_identify_cluster(const struct session *session, uint64_t *out, struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err);
    if (map != NULL) { *out = hash64(slice_make(map->cluster_id.data, map->cluster_id.len), 0); }
    return err->status;
}

bool feed_mark_reset(struct cli *cli, uint64_t cluster, const char *keyspace, const char *name) {
    struct session fresh;
    struct retry retry = {.cli = cli};
    struct err err = {0};
    uint64_t found = 0;
    // A new session would wait forever if another cluster had the addresses.
    if (!follower_is_cut_off(cli->session, &err) ||
        strstr(err.message, PROTO_RESET_MESSAGE) == NULL) {
        return false;
    }
    if (session_open(cli, &(struct session_options){.patient = true}, &fresh) != CLI_OK) {
        return false;
    }
    while (!interrupt_came()) {
        enum status st = feed_identify_cluster(&fresh, &found, &err);
        if (st == STATUS_OK && found != cluster) { break; }
        if (st == STATUS_OK) { st = lc_keyspace(fresh.client, keyspace, &fresh.keyspace, &err); }
        if (st == STATUS_OK) { st = feed__store_reset(&fresh, name, &err); }
        if (!retry_is_transient(st)) { break; }
        retry_pause(&retry, &err);
    }
    retry_deinit(&retry);
    session_close(&fresh);
    return found == cluster;
}
