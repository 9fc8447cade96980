// SPDX-License-Identifier: Apache-2.0
// Rows expire while the two sides are read, and a lock that expires uncovers a difference. So
// reading back is another pass that writes, and the last pass finds nothing to write.
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/bulk/bulk.h"
#include "api/tools/backup/restore/backup_restore_internal.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

enum { OUTSTANDING = 8192, RETRY_MS = 120000, PASSES_MAX = 8 };

// Gets two rows of a key that differ; one without a key is absent. Returns false to stop.
typedef bool (*visit_fn)(void *ctx, const struct store_row *from, const struct store_row *to);

struct visitor {
    visit_fn visit;
    void *ctx;
};

// The end of a source sorts last.
static int compare_keys(struct slice a, struct slice b) {
    return a.size == 0 || b.size == 0 ? (a.size == 0) - (b.size == 0) : slice_compare(a, b);
}

static bool is_dropped(const struct backup_diff *self, const struct store_row *from) {
    return self->drops_locks && backup_locks_is_marked(from);
}

// Without `to`, that side is empty.
static enum status walk_sources(struct backup_diff *self, struct store_source *from,
                                struct store_source *to, struct visitor visitor, struct err *err) {
    static const struct store_row absent;
    struct store_row a = {0};
    struct store_row b = {0};
    struct progress progress;
    enum status st = STATUS_OK;
    int order = 0;
    progress_init(&progress, self->cli, "rows compared");
    for (uint64_t count = 0;; count++) {
        if (order <= 0) { st = from->next(from, &a, err); }
        if (order >= 0 && st == STATUS_OK && to != NULL) { st = to->next(to, &b, err); }
        if (st != STATUS_OK || (a.key.size == 0 && b.key.size == 0)) { break; }
        progress_show(&progress, count, 0);
        order = compare_keys(a.key, b.key);
        if ((store_rows_equal(&a, &b) || backup_revisions_equal(&a, &b)) && !is_dropped(self, &a)) {
            continue;
        }
        if (!visitor.visit(visitor.ctx, order <= 0 ? &a : &absent, order >= 0 ? &b : &absent)) {
            break;
        }
    }
    progress_end(&progress);
    return st;
}

static enum status walk(struct backup_diff *self, visit_fn visit, void *ctx, struct err *err) {
    struct store_source *from =
        backup_keys_open(self->keys, self->range, self->from, self->snapshot);
    struct store_source *to = backup_keys_open(self->keys, self->range, self->to, NULL);
    const enum status st = walk_sources(self, from, to, (struct visitor){visit, ctx}, err);
    from->close(from);
    to->close(to);
    return st;
}

static bool list_row(void *ctx, const struct store_row *from, const struct store_row *to) {
    backup_keys_add(ctx, from->key.size > 0 ? from->key : to->key);
    return !backup_keys_are_all(ctx);
}

enum status backup_diff_list(struct backup_diff *self, struct backup_keys *out, struct err *err) {
    return walk(self, list_row, out, err);
}

struct pass {
    struct backup_diff *diff;
    struct pipeline *pipeline;
    struct backup_throttle throttle;
    struct buf revised;
};

static bool is_gone(const struct store_row *row, uint64_t now) {
    return row->key.size == 0 || (row->expires_at != 0 && row->expires_at <= now);
}

static bool is_left_alone(struct backup_diff *self, const struct store_row *from,
                          const struct store_row *to) {
    return self->locks != NULL && (backup_locks_skip(self->locks, from, to) ||
                                   backup_locks_skip_record(self->locks, from, to));
}

static bool write_row(void *ctx, const struct store_row *from, const struct store_row *to) {
    struct pass *self = ctx;
    struct backup_diff *diff = self->diff;
    const uint64_t now = lc_session_token(diff->to->client);
    const bool removes = is_gone(from, now) || is_dropped(diff, from);
    if ((removes && is_gone(to, now)) || is_left_alone(diff, from, to)) { return true; }
    const struct pipeline_row removal = {to->key, .deletes = true};
    struct store_row row = *from;
    backup_revision_keep(diff->to, &row, &self->revised);
    const struct pipeline_row put = {from->key, row.value, .type = from->type,
                                     .lifetime = {LIFETIME_UNTIL, from->expires_at}};
    diff->changed++;
    backup_throttle(&self->throttle, from);
    return pipeline_put(self->pipeline, removes ? &removal : &put);
}

static enum status write_pass(struct backup_diff *self, struct err *err) {
    const struct pipeline_options options = {
        .outstanding_max = OUTSTANDING, .retry_ms = RETRY_MS, .yields = self->rate != 0};
    struct pass pass = {self, .throttle = {.rate = self->rate}};
    struct pipeline_failure failure;
    enum status st = bulk_create(self->cli, self->to, options, &pass.pipeline, err);
    if (st != STATUS_OK) { return st; }
    if (self->locks != NULL) { backup_locks_reset(self->locks); }
    buf_init(&pass.revised, TEXT_BUF_MAX);
    st = walk(self, write_row, &pass, err);
    buf_deinit(&pass.revised);
    if (!pipeline_finish(pass.pipeline, &failure) && st == STATUS_OK) {
        *err = failure.err;
        st = err->status;
    }
    pipeline_destroy(pass.pipeline);
    return st;
}

enum status backup_diff_write(struct backup_diff *self, struct err *err) {
    for (int i = 0; i < PASSES_MAX; i++) {
        const uint64_t before = self->changed;
        const enum status st = write_pass(self, err);
        if (st != STATUS_OK || self->changed == before) { return st; }
    }
    return err_set(err, STATUS_CORRUPT, "the rows read back differ from those that were written");
}

struct previewing {
    struct backup_diff *diff;
    backup_change_fn visit;
    void *ctx;
};

static bool preview_row(void *ctx, const struct store_row *from, const struct store_row *to) {
    struct previewing *self = ctx;
    const struct session *target = self->diff->to;
    // Without a target, no response has shown the cluster's time.
    const uint64_t now = target->keyspace != 0
                             ? lc_session_token(target->client)
                             : system_time_ns(CLOCK_REALTIME) / 1000 << HLC_LOGICAL_BITS;
    const bool remains = !is_gone(from, now);
    const bool exists = !is_gone(to, now);
    if (!remains && !exists) { return true; }
    const bool skips = target->keyspace != 0 ? is_left_alone(self->diff, from, to)
                                             : backup_locks_skip(self->diff->locks, from, to);
    if (!skips) { self->visit(self->ctx, remains ? from->key : to->key, exists, remains); }
    return true;
}

enum status backup_diff_preview(struct backup_diff *self, struct store_source *rows,
                                backup_change_fn visit, void *ctx, struct err *err) {
    struct store_source *to =
        self->to->keyspace != 0 ? backup_scope_open(self->range, self->to, NULL) : NULL;
    const struct visitor visitor = {preview_row, &(struct previewing){self, visit, ctx}};
    const enum status st = walk_sources(self, rows, to, visitor, err);
    if (to != NULL) { to->close(to); }
    return st;
}
