// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/runner.h"
#include "api/toolkit/formats/rows.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/row_scan.h"
#include "api/tools/ledger/ledger.h"
#include "api/tools/ledger/ledger_internal.h"
#include "dataplane/base/hex.h"

#include <string.h>

enum status ledger_cluster_ask(const struct session *session, const char *name,
                               const struct ledger_source *known, struct ledger_target *out,
                               struct err *err) {
    ARENA_SCOPE;
    char reason[REASON_SIZE] = "";
    *out = (struct ledger_target){0};
    const Lightcone__V1__MapGetResponse *map =
        lookup_map(session, (struct lookup){name, known->keyspace_id, .reason = reason}, err);
    if (follower_note_cut_off(reason, err)) {
        return err_set(err, STATUS_WRONG_CLUSTER,
                       "the address now belongs to another cluster: check it, and start again");
    }
    if (map == NULL) { return err->status; }
    if (map->cluster_id.len != LEDGER_CLUSTER_ID_SIZE / 2) {
        return err_set(err, STATUS_UNAVAILABLE, "the node does not report a cluster id");
    }
    (void)hex_format(map->cluster_id.data, map->cluster_id.len, out->source.cluster_id);
    for (size_t i = 0; i < map->n_keyspaces; i++) {
        if (strcmp(map->keyspaces[i]->name, name) == 0 &&
            runner_allows_keyspace(map->keyspaces[i]->id)) {
            out->source.keyspace_id = map->keyspaces[i]->id;
        }
    }
    if (follower_recovered_at(map, known->keyspace_id) > known->started_at) {
        out->gap = FOLLOWER_RECOVERED;
    }
    if (strcmp(out->source.cluster_id, known->cluster_id) != 0) {
        out->gap = "the ledger has followed another cluster";
    }
    return STATUS_OK;
}

json_t *ledger_cluster_members(const struct lc_change *change, struct lc_writers writers) {
    json_t *members = change_json(&(struct cli){0}, "", change, writers);
    (void)json_object_del(members, "kind");
    (void)json_object_del(members, "timestamp");
    (void)json_object_del(members, "timestamp_text");
    if (change->row.found && change->row.type != 0) {
        cli_json_string(members, "type", rows_type_name(change->row.type));
    }
    return members;
}

enum status ledger_cluster_scan(const struct session *session, uint64_t at, ledger_row_fn visit,
                                void *ctx, struct err *err) {
    struct row_scan scan;
    const struct lc_row *row = NULL;
    enum status st = STATUS_OK;
    row_scan_init(&scan, session, SLICE_EMPTY);
    scan.at = at;
    while (st == STATUS_OK && (st = row_scan_next(&scan, &row, err)) == STATUS_OK && row != NULL) {
        st = visit(ctx, row, err);
    }
    row_scan_deinit(&scan);
    return st;
}
