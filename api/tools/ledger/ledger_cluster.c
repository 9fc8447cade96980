// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/formats/rows.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/ledger/ledger.h"
#include "api/tools/ledger/ledger_internal.h"
#include "dataplane/base/hex.h"

#include <string.h>

enum { PAGE_ROWS = 4096 };

enum status ledger_cluster_ask(const struct session *session, const char *name,
                               const struct ledger_source *known, struct ledger_target *out,
                               struct err *err) {
    ARENA_SCOPE;
    char reason[REASON_SIZE] = "";
    *out = (struct ledger_target){0};
    const Lightcone__V1__MapGetResponse *map =
        lookup_map(session, (struct lookup){name, known->keyspace_id, .reason = reason}, err);
    if (strcmp(reason, PROTO_REASON_WRONG_CLUSTER) == 0) {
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
    for (size_t i = 0; i < map->n_shards; i++) {
        if (admin_json_range_of(map->shards[i]).keyspace == known->keyspace_id &&
            map->shards[i]->recovered_at > known->started_at) {
            out->gap = "an unsafe recovery may have lost commits";
        }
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

// A backup's source would omit the concurrent values of a home.
enum status ledger_cluster_scan(const struct session *session, uint64_t at, ledger_row_fn visit,
                                void *ctx, struct err *err) {
    uint64_t advanced_ns = progress_now_ns();
    enum status st = STATUS_OK;
    enum status visited = STATUS_OK;
    struct buf last;
    buf_init(&last, TEXT_BUF_MAX);
    do {
        const struct lc_scan_options options = {.keyspace = session->keyspace,
                                                .start = buf_slice(&last),
                                                .page_rows = PAGE_ROWS,
                                                .consistency = LC_AT,
                                                .at = at};
        struct lc_scan *scan = NULL;
        const struct lc_row *row = NULL;
        st = lc_scan_open(session->client, &options, &scan, err);
        while (st == STATUS_OK && (st = lc_scan_next(scan, &row, err)) == STATUS_OK &&
               row != NULL) {
            if (slice_equal(row->key, buf_slice(&last))) { continue; }
            st = visited = visit(ctx, row, err);
            buf_reset(&last);
            text_add(&last, row->key);
            advanced_ns = progress_now_ns();
        }
        lc_scan_close(scan);
    } while (visited == STATUS_OK && backup_retries(st, advanced_ns));
    buf_deinit(&last);
    return st;
}
