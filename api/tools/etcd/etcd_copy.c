// SPDX-License-Identifier: Apache-2.0
#include "api/etcd/core/etcd_layout.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/bulk/bulk.h"
#include "api/toolkit/session/row_scan.h"
#include "api/tools/etcd/etcd_import_internal.h"
#include "txn/command/command_meta.h"

#include <inttypes.h>

enum { OUTSTANDING_ROWS = 4096, RETRY_MS = 120000, UNFIT_NAMED_MAX = 100, KEY_SHOWN_MAX = 200 };

void etcd_copy_init(struct etcd_copy *self) {
    buf_init(&self->record, TEXT_BUF_MAX);
}

static enum status close_pipeline(struct etcd_copy *self, struct err *err) {
    if (self->pipeline == NULL) { return STATUS_OK; }
    struct pipeline_failure failure;
    const bool ok = pipeline_finish(self->pipeline, &failure);
    pipeline_destroy(self->pipeline);
    self->pipeline = NULL;
    // One status for all, because the caller retries after those that the source may return.
    return ok ? STATUS_OK
              : err_set(err, STATUS_IO, "cannot write to the keyspace: %s", failure.err.message);
}

void etcd_copy_deinit(struct etcd_copy *self) {
    (void)close_pipeline(self, NULL);
    buf_deinit(&self->record);
}

enum status etcd_copy_flush(struct etcd_copy *self) {
    return close_pipeline(self, self->err);
}

// --- Rows

static enum status write_row(struct etcd_copy *self, struct pipeline_row row) {
    if (self->pipeline == NULL) {
        const struct pipeline_options options = {
            .outstanding_max = OUTSTANDING_ROWS, .retry_ms = RETRY_MS, .yields = true};
        const enum status st =
            bulk_create(self->source->cli, self->session, options, &self->pipeline, self->err);
        if (st != STATUS_OK) { return st; }
    }
    return pipeline_put(self->pipeline, &row) ? STATUS_OK : etcd_copy_flush(self);
}

static enum status write_reserved(struct etcd_copy *self, struct slice key, struct slice value) {
    return write_row(self, (struct pipeline_row){shard_user_key(key), .value = value});
}

static struct pipeline_row row_of(struct etcd_copy *self, const Etcdpb__KeyValue *kv) {
    const struct command_meta meta = {kv->create_revision, kv->version, kv->lease,
                                      kv->mod_revision};
    uint8_t room[COMMAND_META_SIZE_MAX];
    buf_reset(&self->record);
    text_add(&self->record, command_meta_store(&meta, room));
    text_add(&self->record, etcd_source_slice(kv->value));
    return (struct pipeline_row){etcd_source_slice(kv->key), buf_slice(&self->record),
                                 .type = LC_RECORD};
}

// Returns NULL if the key fits.
static const char *why_unfit(const Etcdpb__KeyValue *kv) {
    if (kv->key.len > ETCD_KEY_SIZE_MAX) { return "it is longer than 4000 bytes"; }
    if (!etcd_key_is_visible(etcd_source_slice(kv->key))) { return "its prefix is reserved"; }
    return kv->value.len > COMMAND_RECORD_VALUE_SIZE_MAX ? "its value exceeds 1.5 MiB" : NULL;
}

static void warn_unfit(const struct etcd_copy *self, const Etcdpb__KeyValue *kv) {
    ARENA_SCOPE;
    const bool is_cut = kv->key.len > KEY_SHOWN_MAX;
    const struct slice shown = slice_make(kv->key.data, is_cut ? KEY_SHOWN_MAX : kv->key.len);
    cli_warn_always(self->source->cli, "cannot import key \"%s%s\": %s", arena_escape(shown),
                    is_cut ? "..." : "", why_unfit(kv));
}

// A key that does not fit fails the final comparison, unless it is gone by then.
enum status etcd_copy_event(struct etcd_copy *self, const Etcdpb__Event *event) {
    struct pipeline_row row = row_of(self, event->kv);
    row.repeats = true;
    row.deletes = event->type == ETCDPB__EVENT__EVENT_TYPE__DELETE;
    if (why_unfit(event->kv) == NULL) { return write_row(self, row); }
    if (!row.deletes) { warn_unfit(self, event->kv); }
    return STATUS_OK;
}

// --- A pass over both sides. It writes only behind its position in the keyspace.

struct pass {
    struct etcd_copy *copy;
    struct row_scan rows;
    const struct lc_row *row;  // the first one that is not compared yet; NULL after the last
    bool indexes;
    uint64_t unfit_count;
    struct progress progress;
};

static enum status advance(struct pass *self) {
    return row_scan_next(&self->rows, &self->row, self->copy->err);
}

// An empty `end` means all remaining rows.
static enum status delete_until(struct pass *self, struct slice end) {
    enum status st = STATUS_OK;
    while (st == STATUS_OK && self->row != NULL &&
           (end.size == 0 || slice_compare(self->row->key, end) < 0)) {
        self->copy->difference_count++;
        st = write_row(self->copy, (struct pipeline_row){self->row->key, .deletes = true});
        if (st == STATUS_OK) { st = advance(self); }
    }
    return st;
}

static enum status compare_key(void *ctx, const Etcdpb__KeyValue *kv) {
    struct pass *self = ctx;
    struct etcd_copy *copy = self->copy;
    progress_show(&self->progress, ++copy->key_count, 0);
    if (why_unfit(kv) != NULL) {
        if (self->unfit_count++ < UNFIT_NAMED_MAX) { warn_unfit(copy, kv); }
        return STATUS_OK;
    }
    const struct pipeline_row row = row_of(copy, kv);
    enum status st = delete_until(self, row.key);
    if (st != STATUS_OK) { return st; }
    const bool exists = self->row != NULL && slice_equal(self->row->key, row.key);
    if (!exists || !slice_equal(self->row->value, row.value)) {
        copy->difference_count++;
        st = write_row(copy, row);
    }
    if (st == STATUS_OK && self->indexes && kv->lease != 0) {
        uint8_t room[ETCD_LEASE_KEY_SIZE + ETCD_KEY_SIZE_MAX];
        st = write_reserved(copy, etcd_index_key(copy->session->keyspace, kv->lease, row.key, room),
                            SLICE_EMPTY);
    }
    return st == STATUS_OK && exists ? advance(self) : st;
}

static enum status delete_reserved(struct etcd_copy *self) {
    struct pass pass = {.copy = self};
    row_scan_init(&pass.rows, self->session, COMMAND_RESERVED_PREFIX);
    enum status st = advance(&pass);
    if (st == STATUS_OK) { st = delete_until(&pass, SLICE_EMPTY); }
    row_scan_deinit(&pass.rows);
    return st == STATUS_OK ? etcd_copy_flush(self) : st;
}

enum status etcd_copy_keys(struct etcd_copy *self, int64_t revision) {
    struct pass pass = {self, .indexes = revision != 0};
    row_scan_init(&pass.rows, self->session, SLICE_EMPTY);
    enum status st = etcd_copy_flush(self);
    if (st == STATUS_OK && pass.indexes) { st = delete_reserved(self); }
    self->key_count = self->difference_count = 0;
    progress_init(&pass.progress, self->source->cli, pass.indexes ? "keys compared" : "keys");
    if (st == STATUS_OK) { st = advance(&pass); }
    if (st == STATUS_OK) {
        st = etcd_source_keys(self->source, revision, compare_key, &pass, self->err);
    }
    if (st == STATUS_OK) { st = delete_until(&pass, COMMAND_RESERVED_PREFIX); }
    progress_end(&pass.progress);
    row_scan_deinit(&pass.rows);
    if (st == STATUS_OK) { st = etcd_copy_flush(self); }
    if (st != STATUS_OK || pass.unfit_count == 0) { return st; }
    return err_set(self->err, STATUS_FAILED_PRECONDITION,
                   "%" PRIu64 " of the keys cannot be imported: change or delete them in etcd",
                   pass.unfit_count);
}

// --- Leases

static enum status write_lease(void *ctx, int64_t id, int64_t ttl_s) {
    struct etcd_copy *self = ctx;
    struct etcd_lease_rows rows;
    struct command_mutation puts[ETCD_LEASE_MUTATIONS_MAX];
    if (ttl_s < ETCD_LEASE_TTL_MIN) { ttl_s = ETCD_LEASE_TTL_MIN; }
    if (ttl_s > ETCD_LEASE_TTL_MAX) { ttl_s = ETCD_LEASE_TTL_MAX; }
    const uint32_t count = etcd_lease_change(self->session->keyspace, (struct etcd_lease){.id = id},
                                             etcd_lease_renewed(id, ttl_s, 0), &rows, puts);
    enum status st = STATUS_OK;
    for (uint32_t i = 0; i < count && st == STATUS_OK; i++) {
        st = write_reserved(self, puts[i].key, puts[i].value);
    }
    self->lease_count++;
    return st;
}

enum status etcd_copy_leases(struct etcd_copy *self) {
    self->lease_count = 0;
    return etcd_source_leases(self->source, write_lease, self, self->err);
}
