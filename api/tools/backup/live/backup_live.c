// SPDX-License-Identifier: Apache-2.0
// A read at a closed timestamp sees each transaction whole or not at all, at any replica. So a
// backup locks nothing, and a scan that breaks resumes after its last key.
#include "api/tools/backup/live/backup_live.h"

#include "api/client/home_state.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/follow/follower.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/operation.h"
#include "api/toolkit/session/row_scan.h"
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
    OVERDUE_S = 60,    // after two intervals
    PACE_STEPS = 100,  // a second
};

void backup_throttle(struct backup_throttle *self, const struct store_row *row) {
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

enum status backup_check_recovery(const struct session *session, uint64_t at, struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err, CALL_RETRY);
    if (map == NULL) { return err->status; }
    if (follower_recovered_at(map, session->keyspace) <= at) { return STATUS_OK; }
    return err_set(err, STATUS_SNAPSHOT_TOO_OLD, FOLLOWER_RECOVERED);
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
    out->recovered_at = follower_recovered_at(map, session->keyspace);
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
    return system_time_ns(CLOCK_REALTIME) / SECOND < renewed_s + 2 * interval_s + OVERDUE_S;
}

// The present is not known before all shards are pinned, so they are first held where they are.
static enum status pin_backup(const struct session *session, struct backup_manifest *backup,
                              uint64_t until_min, struct err *err) {
    uint8_t random[LC_TXN_ID_SIZE];
    lc_txn_id_make(random);
    if (backup->pin == 0) { backup->pin = hash64(slice_make(random, sizeof(random)), 0) | 1; }
    const struct retain_pin_spec pin = {backup->pin,  backup->timestamp,   PIN_TTL_MS,
                                        "backup by ", backup->pin_effects, .until_min = until_min};
    const enum status st =
        retain_set_pin(session, pin, retain_note_present, &backup->pinned_at, err);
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

struct live {
    struct store_source source;  // first
    struct row_scan scan;
    struct backup_manifest *backup;
    uint64_t renew_ns;
    uint64_t with_others;  // rows of this pass
    uint64_t with_others_max;
};

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct live *self = (struct live *)source;
    const uint64_t begin_ns = system_time_ns(CLOCK_MONOTONIC_COARSE);  // cheap enough for each row
    const struct lc_row *row = NULL;
    // A renewal that fails leaves many more chances, and the read itself fails once it is too late.
    if (self->backup != NULL && self->backup->pin != 0 && begin_ns >= self->renew_ns) {
        (void)!backup_keep_pin(self->scan.session, self->backup, err);
        self->renew_ns = begin_ns + RENEW_S * SECOND;
    }
    if (self->backup != NULL) {
        self->scan.at = self->backup->timestamp;
        self->scan.has_home_state =
            json_object_get(self->backup->definition, BACKUP_HOME_PROGRESS) != NULL;
    }
    const enum status st = row_scan_next(&self->scan, &row, err);
    *out = (struct store_row){0};
    if (st != STATUS_OK || row == NULL) { return st; }
    *out = (struct store_row){row->key,
                              row->value,
                              row->version,
                              row->type,
                              .expires_at = lc_row_expires_at(row),
                              .stock = lc_row_is_stock(row),
                              .state = lc_row_home_state(row)};
    out->gone = backup_home_is_tombstone(out);
    if (lc_row_others(row, NULL, 0) > 0) {
        self->with_others_max = max_u64(self->with_others_max, ++self->with_others);
    }
    return STATUS_OK;
}

static void rewind_live(struct store_source *source) {
    struct live *self = (struct live *)source;
    row_scan_rewind(&self->scan);
    self->with_others = 0;
}

static void close_live(struct store_source *source) {
    struct live *self = (struct live *)source;
    row_scan_deinit(&self->scan);
    mem_free(self);
}

struct store_source *backup_live_open(const struct session *session, struct backup_manifest *backup,
                                      struct slice after) {
    struct live *self = mem_alloc(sizeof(*self));
    *self = (struct live){{next, rewind_live, close_live},
                          .backup = backup,
                          .renew_ns = progress_now_ns() + RENEW_S * SECOND};
    row_scan_init(&self->scan, session, after);
    return &self->source;
}

void backup_live_limit(struct store_source *source, struct slice start, struct slice end) {
    struct live *self = (struct live *)source;
    self->scan.start = start;
    self->scan.end = end;
}

void backup_live_omit_values(struct store_source *source, bool omits) {
    row_scan_omit_values(&((struct live *)source)->scan, omits);
}

uint64_t backup_live_rows_with_others(const struct store_source *source) {
    return ((const struct live *)source)->with_others_max;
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
