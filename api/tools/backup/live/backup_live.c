// SPDX-License-Identifier: Apache-2.0
// A read at a closed timestamp sees each transaction whole or not at all, at any replica. So a
// backup locks nothing, and a scan that breaks resumes after its last key.
#include "api/tools/backup/live/backup_live.h"

#include "api/client/home_state.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/follower.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/operation.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

#include <stdlib.h>
#include <string.h>

#define SECOND        UINT64_C(1000000000)
#define INTERVAL_MARK " (every "

enum {
    PIN_TTL_MS = 24 * 3600 * 1000,
    RENEW_S = 3600,
    PATIENCE_S = 60,   // without a row
    PAGE_ROWS = 4096,  // each page costs the shard loop the same, whatever its size
    PAUSE_MS = 200,
    PACE_STEPS = 100,  // a second
};

void backup_throttle(struct backup_throttle *self, const struct backup_row *row) {
    self->owed += row->key.size + row->value.size;
    if (self->rate == 0 || self->owed < self->rate / PACE_STEPS) { return; }
    const uint64_t now_ns = progress_now_ns();
    // Time that was lost is made up for a moment only.
    if (self->due_ns + SECOND / 10 < now_ns) { self->due_ns = now_ns - SECOND / 10; }
    self->due_ns += (uint64_t)((double)self->owed / (double)self->rate * (double)SECOND);
    self->owed = 0;
    if (self->due_ns > now_ns) { wait_pause((self->due_ns - now_ns) / (SECOND / 1000)); }
}

// --- The keyspace

static uint64_t last_recovery(const Lightcone__V1__MapGetResponse *map, uint32_t keyspace) {
    uint64_t last = 0;
    for (size_t i = 0; i < map->n_shards; i++) {
        if (admin_json_range_of(map->shards[i]).keyspace != keyspace) { continue; }
        last = max_u64(last, map->shards[i]->recovered_at);
    }
    return last;
}

enum status backup_check_recovery(const struct session *session, uint64_t at, struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err, BACKUP_RETRY);
    if (map == NULL) { return err->status; }
    if (last_recovery(map, session->keyspace) <= at) { return STATUS_OK; }
    return err_set(err, STATUS_SNAPSHOT_TOO_OLD, BACKUP_RECOVERED);
}

enum status backup_describe(const struct session *session, struct backup_manifest *out,
                            struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__MapGetResponse *map = lookup_map(
        session, (struct lookup){.id = session->keyspace, .freshness = CALL_PREFERS_FRESH}, err);
    if (map == NULL) { return err->status; }
    out->keyspace_id = session->keyspace;
    for (size_t i = 0; i < map->n_keyspaces; i++) {
        if (map->keyspaces[i]->id != session->keyspace) { continue; }
        (void)snprintf(out->keyspace, sizeof(out->keyspace), "%s", map->keyspaces[i]->name);
        out->retention_ms = map->keyspaces[i]->retention_ms;
        out->ttl_ms = map->keyspaces[i]->ttl_ms;
    }
    out->map_version = map->version;
    out->recovered_at = last_recovery(map, session->keyspace);
    size_t count = 0;
    struct slice *keys = admin_json_split_keys(map, session->keyspace, &count);
    out->cuts = mem_alloc_array(count + 1, sizeof(struct bytes *));
    for (size_t i = 0; i < count; i++) {
        out->cuts[out->cut_count++] = bytes_copy(keys[i]);
    }
    mem_free(keys);
    return out->keyspace[0] != '\0' ? backup_definition_read(session, &out->definition, err)
                                    : err_set(err, STATUS_NOT_FOUND, "no such keyspace");
}

enum status backup_set_pin(const struct session *session, struct backup_pin_spec spec,
                           retain_visit_fn visit, void *ctx, struct err *err) {
    char by[OPERATION_BY_SIZE];
    char owner[2 * OPERATION_BY_SIZE];
    Lightcone__V1__Pin pin = LIGHTCONE__V1__PIN__INIT;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    operation_name_operator(by);
    (void)snprintf(owner, sizeof(owner), "%s%s", spec.owner_prefix, by);
    pin.id = spec.id;
    pin.at = spec.at;
    pin.owner = owner;
    pin.effects = spec.effects;
    request.keyspace_id = session->keyspace;
    request.pin = &pin;
    request.ttl_ms = spec.ttl_ms;
    request.until_min = spec.until_min;
    return retain_walk(session, request, visit, ctx, err);
}

const char *backup_follower_owner(uint32_t interval_s) {
    char by[OPERATION_BY_SIZE];
    operation_name_operator(by);
    return interval_s != 0
               ? arena_format(SHARD_FOLLOW_PIN_OWNER "%s" INTERVAL_MARK "%us)", by, interval_s)
               : arena_format(SHARD_FOLLOW_PIN_OWNER "%s", by);
}

bool backup_pin_is_running(const Lightcone__V1__Pin *pin) {
    const char *mark = strstr(pin->owner, INTERVAL_MARK);
    if (mark == NULL) { return false; }
    const uint64_t interval_s = strtoull(mark + strlen(INTERVAL_MARK), NULL, 10);
    const uint64_t renewed_s =
        (hlc_wall_us((struct hlc_ts){pin->until}) / 1000 - FOLLOWER_TTL_MS) / 1000;
    return system_time_ns(CLOCK_REALTIME) / SECOND < renewed_s + 2 * interval_s + PATIENCE_S;
}

// The present is not known before all shards are pinned, so they are first held where they are.
static enum status pin_backup(const struct session *session, struct backup_manifest *backup,
                              uint64_t until_min, struct err *err) {
    uint8_t random[LC_TXN_ID_SIZE];
    lc_txn_id_make(random);
    if (backup->pin == 0) { backup->pin = hash64(slice_make(random, sizeof(random)), 0) | 1; }
    const struct backup_pin_spec pin = {backup->pin,  backup->timestamp,   PIN_TTL_MS,
                                        "backup by ", backup->pin_effects, .until_min = until_min};
    const enum status st =
        backup_set_pin(session, pin, retain_note_present, &backup->pinned_at, err);
    if (backup->timestamp == 0) { backup->timestamp = backup->pinned_at; }
    return st;
}

enum status backup_pin(const struct session *session, struct backup_manifest *backup,
                       struct err *err) {
    return pin_backup(session, backup, 0, err);
}

enum status backup_keep_pin(const struct session *session, struct backup_manifest *backup,
                            struct err *err) {
    if (backup->pin == 0 || backup->timestamp == 0) { return backup_pin(session, backup, err); }
    const struct retain_pin_state pin = {.id = backup->pin, .until_min = 1};
    const enum status st = retain_check_pin(session, pin, err);
    return st == STATUS_OK ? pin_backup(session, backup, pin.until_min, err) : st;
}

// --- Its rows

bool backup_retries(enum status st, uint64_t begin_ns) {
    const bool retries = (status_is_retryable(st) || st == STATUS_DEADLINE_EXCEEDED) &&
                         progress_now_ns() < begin_ns + PATIENCE_S * SECOND;
    if (retries) { wait_pause(PAUSE_MS); }
    return retries;
}

struct live {
    struct backup_source source;  // first
    const struct session *session;
    struct backup_manifest *backup;
    struct lc_scan *scan;
    struct buf after;
    uint64_t renew_ns;
    uint64_t with_others;  // rows of this pass
    uint64_t with_others_max;
    struct slice start;
    struct slice end;
};

// Begins at the last key, which may be as long as a key can be, and passes over it. At first that
// is the empty key, which holds the progress of a home.
static enum status read_row(struct live *self, const struct lc_row **out, struct err *err) {
    const struct lc_scan_options options = {
        .keyspace = self->session->keyspace,
        .start = self->after.size > 0 ? buf_slice(&self->after) : self->start,
        .end = self->end,
        .page_rows = PAGE_ROWS,
        .consistency = self->backup != NULL ? LC_AT : LC_STRONG,
        .at = self->backup != NULL ? self->backup->timestamp : 0};
    enum status st = STATUS_OK;
    if (self->scan == NULL) {
        st = self->backup != NULL &&
                     json_object_get(self->backup->definition, BACKUP_HOME_PROGRESS) != NULL
                 ? lc_scan_open_home(self->session->client, &options, &self->scan, err)
                 : lc_scan_open(self->session->client, &options, &self->scan, err);
    }
    if (st == STATUS_OK) { st = lc_scan_next(self->scan, out, err); }
    if (st == STATUS_OK && *out != NULL && slice_equal((*out)->key, buf_slice(&self->after))) {
        st = lc_scan_next(self->scan, out, err);
    }
    if (st != STATUS_OK) {
        lc_scan_close(self->scan);
        self->scan = NULL;
    }
    return st;
}

static enum status next(struct backup_source *source, struct backup_row *out, struct err *err) {
    struct live *self = (struct live *)source;
    const uint64_t begin_ns = progress_now_ns();
    const struct lc_row *row = NULL;
    // A renewal that fails leaves many more chances, and the read itself tells when it is too late.
    if (self->backup != NULL && self->backup->pin != 0 && begin_ns >= self->renew_ns) {
        (void)!backup_keep_pin(self->session, self->backup, err);
        self->renew_ns = begin_ns + RENEW_S * SECOND;
    }
    enum status st = read_row(self, &row, err);
    while (backup_retries(st, begin_ns)) {
        session_note_retry(self->session, err);
        st = read_row(self, &row, err);
    }
    *out = (struct backup_row){0};
    if (st != STATUS_OK || row == NULL) { return st; }
    *out = (struct backup_row){row->key,
                               row->value,
                               row->version,
                               row->type,
                               .expires_at = lc_row_expires_at(row),
                               .stock = lc_row_is_stock(row),
                               .state = lc_row_home_state(row)};
    out->gone = backup_home_is_tombstone(out);
    buf_reset(&self->after);
    text_add(&self->after, row->key);
    if (lc_row_others(row, NULL, 0) > 0) {
        self->with_others_max = max_u64(self->with_others_max, ++self->with_others);
    }
    return STATUS_OK;
}

static void rewind_live(struct backup_source *source) {
    struct live *self = (struct live *)source;
    lc_scan_close(self->scan);
    self->scan = NULL;
    self->with_others = 0;
    buf_reset(&self->after);
}

static void close_live(struct backup_source *source) {
    struct live *self = (struct live *)source;
    lc_scan_close(self->scan);
    buf_deinit(&self->after);
    mem_free(self);
}

struct backup_source *backup_live_open(const struct session *session,
                                       struct backup_manifest *backup, struct slice after) {
    struct live *self = mem_alloc(sizeof(*self));
    *self = (struct live){{next, rewind_live, close_live},
                          session,
                          backup,
                          .renew_ns = progress_now_ns() + RENEW_S * SECOND};
    buf_init(&self->after, TEXT_BUF_MAX);
    text_add(&self->after, after);
    return &self->source;
}

void backup_live_limit(struct backup_source *source, struct slice start, struct slice end) {
    struct live *self = (struct live *)source;
    self->start = start;
    self->end = end;
}

uint64_t backup_live_rows_with_others(const struct backup_source *source) {
    return ((const struct live *)source)->with_others_max;
}

enum status backup_keyspace_id(const struct session *session, const char *name, uint32_t *out,
                               struct err *err) {
    ARENA_SCOPE;
    const struct lookup lookup = {name, .retry_ms = BACKUP_RETRY_MS};
    const Lightcone__V1__KeyspaceListResponse *list = lookup_list(session, lookup, err);
    if (list == NULL) { return err->status; }
    *out = lookup_id(lookup, list->keyspaces, list->n_keyspaces);
    return STATUS_OK;
}

enum status backup_compare_live(struct cli *cli, const struct session *session,
                                const struct backup_manifest *backup, struct err *err) {
    struct backup_manifest moment = {.timestamp = backup->timestamp};
    struct digest live;
    const enum status st =
        backup_source_drain(cli, backup_live_open(session, &moment, SLICE_EMPTY), &live, err);
    if (st != STATUS_OK || backup_digests_equal(&live, &backup->state)) { return st; }
    return err_set(err, STATUS_CORRUPT, "backup %s differs from keyspace %s at its timestamp",
                   backup->id, backup->keyspace);
}
