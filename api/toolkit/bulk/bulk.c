// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/bulk/bulk.h"

#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "txn/collection/collection_key.h"

#include <inttypes.h>

enum {
    DELETE_OUTSTANDING = 8192,
    DELETE_PAGE_KEYS = 4096,
    DELETE_RETRY_MS = 60000,
    LOOK_TIMEOUT_MS = 1000,
};

// A commit across a new border would take two phases.
static void look(struct pipeline *pipeline, const struct pipeline_options *options) {
    ARENA_SCOPE;
    const Lightcone__V1__MapGetResponse *map =
        CALL(&(struct session){.client = options->client}, MapGet, NULL, NULL,
             .timeout_ms = LOOK_TIMEOUT_MS);
    if (map == NULL) { return; }
    size_t count = 0;
    struct slice *cuts = admin_json_split_keys(map, options->keyspace, &count);
    for (size_t i = 0; i < count; i++) {
        pipeline_cut(pipeline, cuts[i]);
    }
    mem_free(cuts);
}

enum status bulk_create(const struct cli *cli, const struct session *session,
                        struct pipeline_options options, struct pipeline **out, struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err);
    if (map == NULL) { return err->status; }
    // The application waits until these rows are paid for, so keep that to half a second.
    for (size_t i = 0; i < map->n_keyspaces && options.is_metered; i++) {
        const Lightcone__V1__KeyspaceOptions *limits = map->keyspaces[i]->options;
        if (map->keyspaces[i]->id == session->keyspace && limits != NULL && limits->max_ops != 0) {
            options.outstanding_max =
                (uint32_t)min_u64(options.outstanding_max, limits->max_ops / 2 + 1);
        }
    }
    struct slice *cuts = admin_json_split_keys(map, session->keyspace, &options.cut_count);
    if (options.guards) { lc_set_typed_reads(session->client); }
    options.look = look;
    options.cuts = cuts;
    options.client = session->client;
    options.keyspace = session->keyspace;
    options.timeout_ms = cli->timeout_ms;
    *out = pipeline_create(&options);
    mem_free(cuts);
    return STATUS_OK;
}

enum cli_exit bulk_open(struct cli *cli, const struct session *session,
                        struct pipeline_options options, struct pipeline **out) {
    struct err err = {0};
    options.is_metered = true;
    return bulk_create(cli, session, options, out, &err) == STATUS_OK
               ? CLI_OK
               : cli_fail_err(cli, &err, NULL);
}

uint64_t bulk_find_vacancy(const struct session *session, struct slice start, struct slice end) {
    const struct lc_scan_options options = {.keyspace = session->keyspace,
                                            .start = start,
                                            .end = end,
                                            .limit = 1,
                                            .keys_only = true,
                                            .timeout_ms = LOOK_TIMEOUT_MS};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    struct err err = {0};
    enum status st = lc_scan_open(session->client, &options, &scan, &err);
    if (st == STATUS_OK) { st = lc_scan_next(scan, &row, &err); }
    const bool seems_vacant = st == STATUS_OK && row == NULL;
    lc_scan_close(scan);
    if (!seems_vacant) { return 0; }
    // A count reports its snapshot, unlike an empty scan, but would not stop at the first key.
    uint64_t count = 0;
    struct lc_certificate proof;
    st = lc_count(session->client, &options, &count, &proof, &err);
    return st == STATUS_OK && count == 0 ? proof.timestamp : 0;
}

static const char *hint_for(enum status st) {
    if (st == STATUS_ALREADY_EXISTS) {
        return "no existing row was changed; overwrite such rows with --replace, or keep tables "
               "apart with a prefix, as in --key 'PREFIX/{id}'";
    }
    return st == STATUS_FAILED_PRECONDITION || st == STATUS_INVALID_ARGUMENT
               ? "fix the cause first; it is then safe to repeat the command"
               : "run it again: it is safe to repeat rows that were already committed";
}

enum cli_exit bulk_close(struct cli *cli, struct pipeline *pipeline, struct pipeline_stats *out) {
    struct pipeline_failure failure;
    const bool ok = pipeline_finish(pipeline, &failure);
    *out = pipeline_stats(pipeline);
    pipeline_destroy(pipeline);
    if (ok) { return CLI_OK; }
    char message[ERR_MESSAGE_SIZE + 64];
    if (failure.tag != 0) { err_wrap(&failure.err, "row on line %" PRIu64, failure.tag); }
    (void)snprintf(message, sizeof(message), "%s; %" PRIu64 " other %s committed",
                   failure.err.message, out->rows, out->rows == 1 ? "row was" : "rows were");
    const enum cli_exit exit =
        cli_fail(cli, &(struct cli_error){failure.err.status, .message = message,
                                          .hint = hint_for(failure.err.status)});
    return failure.outcome == LC_UNKNOWN ? CLI_UNKNOWN : exit;
}

struct deleting {
    struct pipeline *pipeline;
    struct progress progress;
    struct buf key;                    // with a keyspace prefix
    enum collection_key_kind awaited;  // of the previous key
};

// The node refuses to delete an index entry before its document, or a schema before its entries.
// They sort in that order, but commits to different shards overtake each other.
static void await_earlier_parts(struct deleting *self, struct slice key) {
    enum collection_key_kind kind =
        collection_key_classify(range_full_key(0, key, &self->key)).kind;
    if (kind == COLLECTION_KEY_POSITION) { kind = COLLECTION_KEY_ENTRY; }
    if (kind != self->awaited && (kind == COLLECTION_KEY_ENTRY || kind == COLLECTION_KEY_SCHEMA)) {
        pipeline_drain(self->pipeline);
    }
    self->awaited = kind;
}

static enum cli_exit delete_row(void *ctx, const struct lc_row *row) {
    struct deleting *self = ctx;
    await_earlier_parts(self, row->key);
    progress_show(&self->progress, pipeline_stats(self->pipeline).rows, 0);
    return pipeline_put(self->pipeline, &(struct pipeline_row){.key = row->key}) ? CLI_OK
                                                                                 : CLI_FAILED;
}

enum cli_exit bulk_delete(struct cli *cli, const struct session *session, const struct range *range,
                          uint64_t *out_count) {
    struct deleting self = {0};
    const struct pipeline_options options = {.deletes = true,
                                             .outstanding_max = DELETE_OUTSTANDING,
                                             .retry_ms = DELETE_RETRY_MS,
                                             .yields = true};
    enum cli_exit exit = bulk_open(cli, session, options, &self.pipeline);
    if (exit != CLI_OK) { return exit; }
    progress_init(&self.progress, cli, "keys deleted");
    buf_init(&self.key, TEXT_BUF_MAX);
    exit = range_walk(
        cli, session, range,
        &(struct range_walk){
            .keys_only = true, .page_rows = DELETE_PAGE_KEYS, .row = delete_row, .ctx = &self});
    progress_end(&self.progress);
    buf_deinit(&self.key);
    struct pipeline_stats stats;
    const enum cli_exit closed = bulk_close(cli, self.pipeline, &stats);
    *out_count = stats.rows;
    if (closed != CLI_OK) { return closed; }
    if (exit != CLI_OK) {
        cli_warn(cli, "%" PRIu64 " %s deleted before the error", stats.rows,
                 stats.rows == 1 ? "key was" : "keys were");
    }
    return exit;
}
