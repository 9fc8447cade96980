// SPDX-License-Identifier: Apache-2.0
// Rows come from a watch. Effects, outcomes, fences and settings are read when a segment ends.
#include "api/client/home_state.h"
#include "api/client/lightcone_stream.h"
#include "api/client/watch_lazy.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/follow/backup_follow_internal.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/minmax.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard.h"

#include <stdlib.h>
#include <string.h>

enum {
    WAIT_MS = 100,
    RESOLVED_INTERVAL_MS = 1000,
};

// The owner's text belongs to the arena.
static struct follower_position position_at(const struct backup_follow *self, uint64_t at) {
    const uint32_t interval_s = self->stopping ? 0 : (uint32_t)(self->interval_ns / 1000000000);
    return (struct follower_position){at, .owner = backup_follower_owner(interval_s)};
}

// The record was saved after the end of the last segment, and before that segment was durable. An
// older one reveals a reset of the nodes.
static struct follower_position saved_position(const struct backup_follow *self) {
    struct follower_position position = position_at(self, self->saved);
    position.until_min =
        hlc_add_us((struct hlc_ts){self->saved}, (uint64_t)FOLLOWER_TTL_MS * 1000).v;
    return position;
}

static enum status explain(enum status st, struct err *err) {
    return st == STATUS_SNAPSHOT_TOO_OLD ? err_set(err, st, RETAIN_PIN_LOST) : st;
}

enum status backup_follow_pin(struct backup_follow *self, uint64_t at, uint64_t *out_present,
                              struct err *err) {
    ARENA_SCOPE;
    const struct follower_position position = position_at(self, at);
    *out_present = 0;
    return follower_claim(&self->record, &position, retain_note_present, out_present, err);
}

enum status backup_follow_renew(struct backup_follow *self, struct err *err) {
    ARENA_SCOPE;
    const struct follower_position position = saved_position(self);
    return explain(follower_save(&self->record, &position, NULL, NULL, err), err);
}

// --- One segment

struct segment {
    struct backup_follow *follow;
    struct backup_segment_writer writer;
    uint64_t resolved;
    uint64_t rows_with_others;
    bool has_changes;
    bool deleted;      // another keyspace may have the name by now, so progress is not printed
    bool saves_state;  // of a home
};

static void add_change(struct segment *self, const struct lc_row *row) {
    const struct slice state = self->saves_state ? lc_row_home_state(row) : SLICE_EMPTY;
    self->rows_with_others += lc_row_others(row, NULL, 0) > 0;
    if (row->key.size > 0) {
        self->has_changes = true;
        backup_segment_add(&self->writer, BACKUP_ENTRY_ROW,
                           &(struct store_row){row->key, row->value, row->version, row->type,
                                               !row->found, lc_row_expires_at(row),
                                               lc_row_is_stock(row), state});
    } else if (self->saves_state) {
        backup_segment_add(&self->writer, BACKUP_ENTRY_PROGRESS,
                           &(struct store_row){BACKUP_ENTRY_KEY, state, .version = row->version});
    }
}

static enum status add_changes(struct segment *self, struct lc_watch *watch, struct err *err) {
    struct lc_changes changes;
    const uint64_t idle_at = lc_watch_idle_at(watch);
    const enum status st = explain(lc_watch_next(watch, WAIT_MS, &changes, err), err);
    if (st != STATUS_OK) { return st; }
    for (uint32_t i = 0; i < changes.count; i++) {
        add_change(self, &changes.items[i].row);
    }
    if (changes.resolved > self->resolved || lc_watch_idle_at(watch) != idle_at) {
        self->resolved = max_u64(self->resolved, changes.resolved);
        self->follow->advanced_ns = progress_now_ns();
    }
    return STATUS_OK;
}

static enum status add_records(void *ctx, const struct fan_range *range, struct err *err) {
    struct segment *self = ctx;
    struct store_source *records =
        backup_records_changed(self->follow->session, range, self->follow->saved, self->resolved);
    struct store_row row;
    enum status st = STATUS_OK;
    while ((st = records->next(records, &row, err)) == STATUS_OK && row.key.size > 0) {
        (void)pthread_mutex_lock(range->lock);
        self->has_changes = true;
        backup_segment_add(&self->writer, BACKUP_ENTRY_RECORD, &row);
        (void)pthread_mutex_unlock(range->lock);
    }
    records->close(records);
    return st;
}

static void add_fences(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct segment *self = ctx;
    if (shard_is_home(self->follow->session->keyspace)) { return; }  // no restore writes to it
    for (size_t i = 0; i < shard->n_fences; i++) {
        const uint64_t until =
            shard->fences[i]->before != 0 ? shard->fences[i]->before : UINT64_MAX;
        if (until <= self->follow->saved) { continue; }
        backup_segment_add(&self->writer, BACKUP_ENTRY_FENCE,
                           &(struct store_row){.key = BACKUP_ENTRY_KEY,
                                               .version = shard->fences[i]->after + 1,
                                               .expires_at = until});
    }
}

// The first shard is fenced first. The renewal goes through its log, and so misses no fence.
static enum status renew_and_add_fences(struct segment *self, struct err *err) {
    ARENA_SCOPE;
    struct follower_position position = saved_position(self->follow);
    position.checks = self->has_changes;
    return explain(follower_save(&self->follow->record, &position, add_fences, self, err), err);
}

// An unsafe recovery may have lost commits that the log has. Later ones must not be added to those.
static enum status add_settings(struct segment *self, struct err *err) {
    struct backup_follow *follow = self->follow;
    struct backup_manifest now = {0};
    const uint64_t stale_ns = follow->cli->stale_ns;
    enum status st = backup_describe(follow->session, &now, err);
    if (st == STATUS_OK) { memcpy(follow->keyspace, now.keyspace, sizeof(now.keyspace)); }
    self->deleted = st == STATUS_NOT_FOUND;
    if (self->deleted) { st = backup_definition_read_deleted(follow->session, &now, err); }
    if (st == STATUS_OK && now.recovered_at > follow->base) {
        st = err_set(err, STATUS_SNAPSHOT_TOO_OLD, FOLLOWER_RECOVERED);
    }
    if (st == STATUS_OK) {
        backup_stale_mark(follow->session, now.definition, now.map_version, stale_ns);
    }
    // A restore makes the same choice, but it may start from a backup that is stale itself.
    if (st == STATUS_OK &&
        !backup_stale_is_behind(now.definition, json_object_get(follow->settings, "definition"))) {
        json_decref(follow->settings);
        follow->settings =
            json_pack("{s:O,s:I,s:I}", "definition", now.definition, "retention_ms",
                      (json_int_t)now.retention_ms, "ttl_ms", (json_int_t)now.ttl_ms);
    }
    if (st == STATUS_OK) {
        json_t *settings = json_copy(follow->settings);
        if (self->saves_state) { cli_json_bool(settings, "home_state", true); }
        char *text = json_dumps(settings, JSON_COMPACT);
        backup_segment_add(&self->writer, BACKUP_ENTRY_SETTINGS,
                           &(struct store_row){BACKUP_ENTRY_KEY, slice_from_string(text),
                                               .version = self->resolved});
        free(text);  // lint: allow allocation: json_dumps uses malloc
        json_decref(settings);
    }
    backup_manifest_deinit(&now);
    return st;
}

void backup_follow_deinit(struct backup_follow *self) {
    json_decref(self->settings);
    self->settings = NULL;
}

void backup_follow_report(struct backup_follow *self) {
    self->restorable = self->saved;
    if (self->cli->format != CLI_JSON) { return; }
    json_t *line = json_pack("{s:s}", "keyspace", self->keyspace);
    cli_json_timestamp(line, "saved_until", self->saved);
    flockfile(self->cli->out);
    (void)json_dumpf(line, self->cli->out, JSON_COMPACT);
    (void)fputc('\n', self->cli->out);
    (void)fflush(self->cli->out);
    funlockfile(self->cli->out);
    json_decref(line);
}

static enum status finish(struct segment *self, struct err *err) {
    struct backup_follow *follow = self->follow;
    enum status st = fan_out(follow->session, add_records, self, err);
    if (st == STATUS_OK) { st = renew_and_add_fences(self, err); }
    if (st == STATUS_OK) { st = add_settings(self, err); }
    if (st == STATUS_OK) { st = backup_recorder_reach(follow->recorder, self->resolved, err); }
    if (st == STATUS_OK) { st = backup_segment_finish(&self->writer, self->resolved, err); }
    if (st != STATUS_OK) { return st; }
    follow->saved = self->resolved;
    follow->advanced_ns = progress_now_ns();
    // An inherited status may occupy the slot that this follower needs. Its pin shows the lag.
    backup_alert_take_over(follow->session, follow->log->store, follow->recorder->cluster_id,
                           &follow->foreign_alerts);
    const uint64_t unreadable = follow->unreadable;
    backup_alert_follow(follow->session, follow->log->pin,
                        unreadable != 0 ? unreadable : follow->saved);
    if (!self->deleted) { backup_follow_report(follow); }
    home_warn_of_omitted(follow->cli, follow->keyspace, self->rows_with_others);
    return backup_follow_renew(follow, err);
}

// --- The loop

struct schedule {
    uint64_t due_ns;
    uint64_t last;  // the timestamp at which to stop; 0 until that is asked for
};

static enum status choose_last(struct backup_follow *follow, struct schedule *schedule,
                               struct err *err) {
    ARENA_SCOPE;
    const struct follower_position position = saved_position(follow);
    return explain(
        follower_claim(&follow->record, &position, retain_note_present, &schedule->last, err), err);
}

// The watch does not see messages, so even an idle one must reach the present in every interval.
static bool is_complete(const struct segment *self, struct lc_watch *watch,
                        const struct schedule *schedule) {
    const struct follower_interval interval = {self->resolved, schedule->last,
                                               progress_now_ns() >= schedule->due_ns};
    return follower_should_save(watch, interval) && self->resolved > self->follow->saved;
}

static enum status write_segment(struct backup_follow *follow, struct lc_watch *watch,
                                 struct schedule *schedule, struct err *err) {
    enum status st = STATUS_OK;
    struct segment self = {.follow = follow,
                           .resolved = follow->saved,
                           .saves_state = shard_is_home(follow->session->keyspace)};
    const uint64_t begin_ns = progress_now_ns();
    // The watch gets time to catch up, however long the last segment took to finish.
    if (schedule->due_ns < begin_ns + follow->interval_ns / 2) {
        schedule->due_ns = begin_ns + follow->interval_ns / 2;
    }
    backup_segment_writer_init(&self.writer, follow->log, follow->saved);
    while (st == STATUS_OK && !is_complete(&self, watch, schedule)) {
        st = follow->stopping && schedule->last == 0 ? choose_last(follow, schedule, err)
                                                     : add_changes(&self, watch, err);
    }
    schedule->due_ns = progress_now_ns() + follow->interval_ns;
    if (st == STATUS_OK) { st = finish(&self, err); }
    backup_segment_writer_deinit(&self.writer);
    return st;
}

enum status backup_follow_run(struct backup_follow *self, bool (*goes_on)(void *ctx), void *ctx,
                              struct err *err) {
    const struct lc_watch_options options = {.keyspace = self->session->keyspace,
                                             .after = self->saved,
                                             .resolved_interval_ms = RESOLVED_INTERVAL_MS};
    struct lc_watch *watch =
        lc_watch_open_with(self->session->client, &options,
                           LC_WATCH_ALLOW_DELETED | LC_WATCH_HOME_STATE | LC_WATCH_LAZY);
    struct schedule schedule = {0};
    enum status st = STATUS_OK;
    self->advanced_ns = progress_now_ns();
    do {
        st = write_segment(self, watch, &schedule, err);
        self->stopped = st == STATUS_OK && schedule.last != 0 && self->saved >= schedule.last;
    } while (st == STATUS_OK && !self->stopped && (self->stopping || goes_on(ctx)));
    lc_watch_close(watch);
    return st;
}
