// SPDX-License-Identifier: Apache-2.0
// An incremental backup is the difference between the keyspace now and the rows of its parent,
// which are read beside it. So the cluster keeps nothing between two backups.
#include "api/tools/backup/create/backup_create.h"

#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/create/backup_pairs.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/format/backup_legacy.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/plural.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_home.h"
#include "dataplane/shard/shard_keyspace.h"

#include <inttypes.h>
#include <string.h>

#define LAST_OUTCOME    "last_outcome"
#define JOURNAL_KEPT_NS UINT64_C(10000000000)  // after the records are saved

enum { ROWS_PER_CLOCK_READ = 64 };

struct creating {
    struct cli *cli;
    const struct backup_create *spec;
    struct backup_manifest *backup;
    bool owns_pin;
    struct backup_writer *writer;
    struct err *err;
};

uint64_t backup_pin_alias(uint64_t pin, uint64_t timestamp) {
    return hash64_u64(pin + timestamp) | 1;
}

static enum status pin(const struct creating *self, struct backup_manifest *backup) {
    backup->pin_effects = !backup->records.saved && !self->spec->rows_only;
    return self->owns_pin ? backup_keep_pin(self->spec->session, backup, self->err) : STATUS_OK;
}

// It takes an entry in each shard's log, which a short backup saves by releasing its pin instead.
static void end_journals(const struct creating *self) {
    if (!self->backup->pin_effects || !self->backup->records.saved) { return; }
    struct err ignored;
    struct creating quiet = *self;
    quiet.err = &ignored;
    (void)!pin(&quiet, self->backup);  // a journal that stays only costs space
}

static void release(const struct creating *self, const struct backup_manifest *backup) {
    struct err why;
    if (retain_release(self->spec->session, backup->pin, &why) != STATUS_OK) {
        cli_warn(self->cli, "the backup's pin remains for up to a day (see `pin list`): %s",
                 why.message);
    }
}

// --- The beginning

static const struct backup_manifest *latest(const struct creating *self, bool finished) {
    const struct backup_create *spec = self->spec;
    for (size_t i = spec->inventory->count; i > 0; i--) {
        const struct backup_manifest *it = &spec->inventory->items[i - 1];
        const bool fits =
            finished ? it->finished : spec->timestamp == 0 || it->timestamp == spec->timestamp;
        if (fits && strcmp(it->keyspace, self->backup->keyspace) == 0 &&
            !backup_is_foreign(it, self->backup->cluster_id)) {
            return it->finished == finished ? it : NULL;
        }
    }
    return NULL;
}

// The last backup continues an old chain if it began during a full one. That chain must end, or it
// could never be pruned.
static const struct backup_manifest *last_parent(const struct creating *self) {
    const struct backup_inventory *inventory = self->spec->inventory;
    const struct backup_manifest *last = latest(self, true);
    if (last == NULL || backup_chain_length(inventory, last) == 0) { return last; }
    const struct backup_manifest *full = backup_inventory_last_full(inventory, last);
    const struct backup_manifest *it = last;
    for (uint32_t i = 0; i < BACKUP_CHAIN_MAX && it != NULL && it > full; i++) {
        it = backup_inventory_find(inventory, it->parent);
    }
    return it == full ? last : full;
}

static enum status choose_parent(struct creating *self) {
    const char *since = self->spec->since;
    if (since == NULL) { return STATUS_OK; }
    const bool last = strcmp(since, "last") == 0;
    const struct backup_manifest *parent =
        last ? last_parent(self) : backup_inventory_find(self->spec->inventory, since);
    if (parent == NULL && !last) {
        return err_set(self->err, STATUS_NOT_FOUND, "--since: the directory has no backup %.100s",
                       since);
    }
    if (parent != NULL && backup_is_foreign(parent, self->backup->cluster_id)) {
        cli_warn(self->cli, "this is a full backup: %s is from another cluster", parent->id);
        return STATUS_OK;
    }
    const uint32_t length = parent != NULL ? backup_chain_length(self->spec->inventory, parent) : 0;
    if (length == 0 || length >= BACKUP_CHAIN_MAX) {
        cli_warn(self->cli, "this is a full backup: %s",
                 parent == NULL ? "there is no previous backup"
                 : length == 0  ? "a parent of the previous backup is missing"
                                : "the incremental chain has reached its maximum length");
        return STATUS_OK;
    }
    memcpy(self->backup->parent, parent->id, sizeof(parent->id));
    return STATUS_OK;
}

// A home's backup should have every commit that any home acknowledged before the backup began.
static enum status note_positions(struct creating *self) {
    struct backup_manifest *backup = self->backup;
    json_t *positions = json_incref((json_t *)self->spec->positions);
    enum status st = STATUS_OK;
    if (self->spec->timestamp == 0) {
        json_decref(positions);
        positions = backup_home_positions(self->spec->session, backup->keyspace, backup->timestamp);
        backup->timestamp = 0;
        st = pin(self, backup);
    }
    (void)json_object_set(backup->definition, "positions",
                          json_object_get(positions, backup->keyspace));
    json_decref(positions);
    return st;
}

static enum status begin_again(struct creating *self) {
    const struct backup_create *spec = self->spec;
    struct backup_manifest *backup = self->backup;
    // The manifest must not name a pin that the caller keeps: `--resume` would release it.
    backup->pin = self->owns_pin ? spec->pin : backup_pin_alias(spec->pin, spec->timestamp);
    backup->timestamp = spec->timestamp;
    backup->store = spec->inventory->store;
    backup->compressed = spec->compress;
    backup->salted =
        backup->compressed || backup->store->key.size > 0 || backup->store->advisory_locks;
    enum status st = choose_parent(self);
    if (st == STATUS_OK) { st = pin(self, backup); }
    if (st == STATUS_OK && shard_is_home(backup->keyspace_id)) { st = note_positions(self); }
    backup_id_make(backup->keyspace, backup->timestamp, backup->pin, backup->id);
    memcpy(backup->folder, backup->id, sizeof(backup->id));
    if (st == STATUS_OK) { st = backup_folder_lock(backup, self->err); }
    if (st == STATUS_OK) { st = backup_manifest_write(backup, self->err); }
    if (st == STATUS_OK) { return st; }
    if (spec->pin == 0 && backup->timestamp != 0) { release(self, backup); }
    backup->id[0] = '\0';
    return st;
}

static enum status discard(struct creating *self, const struct backup_manifest *found,
                           const char *why, bool keeps_pin) {
    cli_warn(self->cli, "restarting backup %s: %s", found->id, why);
    const enum status st =
        keeps_pin ? STATUS_OK : retain_release(self->spec->session, found->pin, self->err);
    return st == STATUS_OK ? backup_folder_remove(found, self->err) : st;
}

static enum status check_resumable(const struct backup_manifest *backup, struct err *err) {
    return backup->recovered_at > backup->timestamp
               ? err_set(err, STATUS_SNAPSHOT_TOO_OLD, FOLLOWER_RECOVERED)
               : backup_legacy_check_records(backup, err);
}

// Leaves the backup without an id when there is none that can continue.
static enum status resume(struct creating *self) {
    const struct backup_manifest *found = latest(self, false);
    if (found == NULL || found->keyspace_id != self->backup->keyspace_id) { return STATUS_OK; }
    struct backup_manifest backup = {.store = found->store};
    memcpy(backup.folder, found->folder, sizeof(backup.folder));
    enum status st = backup_folder_lock(found, self->err);
    if (st == STATUS_OK) { st = backup_manifest_read(&backup, self->err); }
    struct err why;
    backup.recovered_at = self->backup->recovered_at;
    if (st == STATUS_OK && check_resumable(&backup, &why) != STATUS_OK) {
        backup_manifest_deinit(&backup);
        return discard(self, found, why.message, found->pin == self->spec->pin);
    }
    if (st == STATUS_OK) { st = pin(self, &backup); }
    backup_manifest_deinit(st == STATUS_OK ? self->backup : &backup);
    if (st == STATUS_OK) { *self->backup = backup; }
    if (st != STATUS_SNAPSHOT_TOO_OLD) { return st; }
    return discard(self, found, self->err->message, false);
}

// Call it once `progress` names the parent; backup_prune.c explains why. A backup that
// has objects passed this check before it wrote them.
static enum status confirm_parent(struct creating *self) {
    struct backup_manifest *backup = self->backup;
    if (backup->parent[0] == '\0' || backup->object_count > 0 || backup->records.saved) {
        return STATUS_OK;
    }
    const struct backup_manifest *parent =
        backup_inventory_find(self->spec->inventory, backup->parent);
    bool stays = false;
    const enum status st =
        parent != NULL ? backup_folder_stays(parent, &stays, self->err) : STATUS_OK;
    if (st != STATUS_OK || stays) { return st; }
    cli_warn(self->cli, "this is a full backup: %s is being removed", backup->parent);
    backup->parent[0] = '\0';
    return backup_manifest_write(backup, self->err);
}

static enum status describe(struct creating *self, struct backup_manifest *out) {
    const uint64_t stale_ns = self->cli->stale_ns;
    const enum status st = backup_describe(self->spec->session, out, self->err);
    backup_stale_mark(self->spec->session, out->definition, out->map_version, stale_ns);
    return st;
}

static enum status begin(struct creating *self) {
    const struct backup_create *spec = self->spec;
    if (spec->object_size > spec->inventory->store->object_size_max) {
        return err_set(self->err, STATUS_INVALID_ARGUMENT,
                       "--object-size: this destination allows at most %" PRIu64,
                       spec->inventory->store->object_size_max);
    }
    enum status st = backup_origin_fetch(spec->session, self->backup->cluster_id, self->err);
    if (st == STATUS_OK) { st = describe(self, self->backup); }
    backup_stale_inherit(self->backup,
                         backup_inventory_newest(spec->inventory, self->backup->cluster_id,
                                                 self->backup->keyspace_id, UINT64_MAX));
    home_warn_if_incomplete(self->cli, spec->session->client, self->backup->keyspace);
    if (st == STATUS_OK && spec->resume) { st = resume(self); }
    if (st == STATUS_OK && self->backup->id[0] == '\0') { st = begin_again(self); }
    return st == STATUS_OK ? confirm_parent(self) : st;
}

// --- The rows

static enum status open_parent(const struct creating *self, struct backup_pairs_spec *out) {
    if (self->backup->parent[0] == '\0') { return STATUS_OK; }
    out->parent = backup_inventory_find(self->spec->inventory, self->backup->parent);
    if (out->parent == NULL) {
        return err_set(self->err, STATUS_NOT_FOUND, "its parent %s is missing",
                       self->backup->parent);
    }
    return backup_source_open(self->spec->inventory, out->parent, &out->old, self->err);
}

static enum status write_pair(struct creating *self, const struct backup_pair *pair) {
    const struct store_row *old = &pair->old;
    const struct store_row *now = &pair->now;
    if (now->key.size == 0) {
        const struct store_row gone = {.key = old->key, .gone = true};
        return backup_writer_add(self->writer, &gone, self->err);
    }
    if (self->spec->on_row != NULL) { self->spec->on_row(self->spec->ctx); }
    backup_row_digest(&self->backup->state, now);
    self->backup->ending_rows += now->expires_at != 0;
    // A restore infers from a home's versions which of its writes another home may lack.
    const bool same = pair->is_borrowed ||
                      (store_rows_equal(old, now) && slice_equal(old->state, now->state) &&
                       (old->version == now->version || !shard_is_home(self->backup->keyspace_id)));
    return same ? STATUS_OK : backup_writer_add(self->writer, now, self->err);
}

static enum status write_pairs(struct creating *self, const struct backup_pairs_spec *sources) {
    struct backup_pairs *pairs = backup_pairs_create(sources);
    struct backup_throttle throttle = {.rate = self->spec->rate};
    struct progress progress;
    enum status st = STATUS_OK;
    progress_init(&progress, self->cli, "rows");
    const uint64_t journal_end_ns = progress_now_ns() + JOURNAL_KEPT_NS;
    for (uint64_t count = 0; st == STATUS_OK; count++) {
        if (count % ROWS_PER_CLOCK_READ == 0 && progress_now_ns() >= journal_end_ns) {
            end_journals(self);
        }
        struct backup_pair pair;
        st = backup_pairs_next(pairs, &pair, self->err);
        if (st != STATUS_OK || (pair.old.key.size == 0 && pair.now.key.size == 0)) { break; }
        st = write_pair(self, &pair);
        // A node reads even the values that it does not send, which is about half of its work.
        if (pair.is_borrowed) { pair.now.value.size /= 2; }
        backup_throttle(&throttle, &pair.now);
        progress_show(&progress, self->backup->state.rows, 0);
    }
    progress_end(&progress);
    backup_pairs_destroy(pairs);
    return st;
}

// A follower's pin is older than the backup, but only later moved to its timestamp. Reading the
// rows needs no quorum, and a backup is most needed when that has just been lost.
static enum status check_history(const struct creating *self) {
    const struct backup_create *spec = self->spec;
    const uint64_t at = self->backup->timestamp;
    const struct retain_pin_state held = {self->owns_pin ? self->backup->pin : spec->pin,
                                          .at_min = self->owns_pin ? 0 : at,
                                          .skips_unavailable = true};
    const enum status st = backup_check_recovery(spec->session, at, self->err);
    return st == STATUS_OK ? retain_check_pin(spec->session, held, self->err) : st;
}

static enum status copy(struct creating *self) {
    struct backup_manifest moment = {.timestamp = self->backup->timestamp,
                                     .pin = self->owns_pin ? self->backup->pin : 0,
                                     .definition = self->backup->definition};
    struct store_source *live =
        backup_live_open(self->spec->session, &moment, bytes_slice(self->backup->last_key));
    struct backup_pairs_spec sources = {self->spec->session, self->backup, .live = live};
    enum status st = open_parent(self, &sources);
    if (st == STATUS_OK) { st = write_pairs(self, &sources); }
    const uint64_t omitted = backup_live_rows_with_others(live);
    home_warn_of_omitted(self->cli, self->backup->keyspace, omitted);
    if (omitted > 0) { cli_json_u64(self->backup->definition, "rows_with_others", omitted); }
    live->close(live);
    if (sources.old != NULL) { sources.old->close(sources.old); }
    if (st == STATUS_OK) { st = check_history(self); }
    return st == STATUS_OK ? backup_writer_finish(self->writer, self->err) : st;
}

// --- Effects and outcomes

// Returns the time of the parent's newest outcome, if it can supply the outcomes up to there.
static uint64_t last_inherited(const struct creating *self) {
    const struct backup_manifest *parent =
        backup_inventory_find(self->spec->inventory, self->backup->parent);
    const bool has = parent != NULL && parent->records.saved && !parent->records.inexact &&
                     parent->keyspace_id == self->backup->keyspace_id &&
                     parent->timestamp > self->backup->recovered_at &&
                     parent->timestamp < self->backup->timestamp;
    const struct hlc_ts last = {has ? backup_json_number(parent->definition, LAST_OUTCOME) : 0};
    return hlc_add_us(last, BACKUP_OUTCOME_KEPT_US).v > self->backup->timestamp ? last.v : 0;
}

struct record_copy {
    struct backup_manifest *view;
    struct backup_writer *writer;
    struct backup_throttle throttle;
    struct progress progress;
    uint64_t inherited;
    bool has_inherited;
    uint64_t last_outcome;
};

static enum status copy_record(void *ctx, const struct store_row *row, struct err *err) {
    struct record_copy *self = ctx;
    const bool is_outcome = !backup_record_is_message(row);
    if (is_outcome && row->version > self->last_outcome) { self->last_outcome = row->version; }
    if (is_outcome && row->version == self->inherited) {
        self->has_inherited = true;
        return STATUS_OK;
    }
    backup_row_digest(&self->view->state, row);
    const enum status st = backup_writer_add(self->writer, row, err);
    backup_throttle(&self->throttle, row);
    progress_show(&self->progress, self->view->state.rows, 0);
    return st;
}

// Leaves the outcomes up to `inherited` to the parent. If a reset of the nodes undid any of them,
// it undid the newest. So *out_valid says whether the cluster still has that one.
static enum status copy_records(struct creating *self, struct backup_manifest *view,
                                uint64_t inherited, bool *out_valid) {
    self->backup->records.outcomes_after = inherited != 0 ? inherited - 1 : 0;
    struct record_copy copy = {view, backup_writer_create(view, self->spec->object_size),
                               .throttle = {.rate = self->spec->rate}, .inherited = inherited};
    progress_init(&copy.progress, self->cli, "records");
    enum status st =
        backup_records_visit(self->spec->session, self->backup, copy_record, &copy, self->err);
    progress_end(&copy.progress);
    if (st == STATUS_OK) { st = backup_writer_finish(copy.writer, self->err); }
    backup_writer_destroy(copy.writer);
    bytes_unref(view->last_key);
    (void)json_object_set_new(self->backup->definition, LAST_OUTCOME,
                              backup_json_from_number(copy.last_outcome));
    *out_valid = inherited == 0 || copy.has_inherited;
    return st;
}

// A topic that has an effect at the timestamp exists by now, unless it was deleted since.
static enum status refresh_definition(struct creating *self) {
    struct backup_manifest *backup = self->backup;
    struct backup_manifest now = {0};
    const enum status st = describe(self, &now);
    if (st == STATUS_OK) {
        backup_stale_inherit(&now, backup);
        if (backup_is_stale(backup->definition)) {
            backup->ttl_ms = now.ttl_ms;
            backup->retention_ms = now.retention_ms;
        }
        backup_definition_merge_topics(now.definition, backup->definition);
        (void)json_object_set(now.definition, "positions",
                              json_object_get(backup->definition, "positions"));
        json_decref(backup->definition);
        backup->definition = json_incref(now.definition);
    }
    backup_manifest_deinit(&now);
    return st;
}

// They are saved before the rows, so that the shards need their journals only briefly.
static enum status save_records(struct creating *self) {
    struct backup_manifest *backup = self->backup;
    struct backup_records *records = &backup->records;
    if (records->saved || self->spec->rows_only) { return STATUS_OK; }
    enum status st = refresh_definition(self);
    struct backup_manifest view = backup_manifest_records(backup);
    bool valid = false;
    if (st == STATUS_OK) { st = copy_records(self, &view, last_inherited(self), &valid); }
    if (st == STATUS_OK && !valid) {
        mem_free(view.objects);
        view = backup_manifest_records(backup);
        st = copy_records(self, &view, 0, &valid);
    }
    records->objects = view.objects;
    records->object_count = view.object_count;
    records->state = view.state;
    records->saved = st == STATUS_OK;
    if (st == STATUS_OK) { st = backup_manifest_write(backup, self->err); }
    if (st != STATUS_OK) { return st; }
    if (records->inexact) {
        cli_warn(self->cli, "warning: backup %s is inexact: " BACKUP_RECORDS_INEXACT, backup->id);
        // The pin may be lost, but no row depends on it yet.
        if (self->owns_pin) { (void)!backup_pin(self->spec->session, backup, self->err); }
    }
    return STATUS_OK;
}

// --- The whole

enum status backup_create(struct cli *cli, const struct backup_create *spec,
                          struct backup_manifest *out, struct err *err) {
    struct creating self = {cli, spec, out, .owns_pin = spec->pin == 0 || spec->takes_pin,
                            .err = err};
    *out = (struct backup_manifest){0};
    enum status st = begin(&self);
    if (st != STATUS_OK) { return st; }
    st = save_records(&self);
    if (st == STATUS_OK && out->object_count == 0) {
        st = backup_home_read_progress(spec->session, out, err);
    }
    if (st == STATUS_OK) {
        self.writer = backup_writer_create(out, spec->object_size);
        st = copy(&self);
        backup_writer_destroy(self.writer);
    }
    if (st != STATUS_OK && !backup_is_unavailable(st)) { end_journals(&self); }
    if (st == STATUS_OK && self.owns_pin) { release(&self, out); }
    return st;
}

enum status backup_create_open(struct cli *cli, struct backup_inventory *out, struct err *err) {
    const enum status st =
        backup_inventory_open(&cli->args, args_text(&cli->args, "to"), true, out, err);
    if (st != STATUS_OK) { return st; }
    // A forgotten --key-file must not put plain rows among encrypted backups.
    if (out->why.status == STATUS_FAILED_PRECONDITION) {
        return err_set(err, out->why.status,
                       "%.190s; all backups in a directory must use the same key",
                       out->why.message);
    }
    if (out->unreadable > 0) { cli_warn(cli, "%s", out->why.message); }
    return STATUS_OK;
}

void backup_create_print(struct cli *cli, const struct backup_manifest *backup) {
    char texts[2][TEXT_SIZE];
    (void)fprintf(cli->out, "backup %s: %" PRIu64 " row%s at %s, %s written%s%s\n", backup->id,
                  backup->state.rows, plural(backup->state.rows),
                  text_format_timestamp(backup->timestamp, texts[0]),
                  units_format_size(backup_manifest_size(backup), texts[1]),
                  backup->parent[0] != '\0' ? " on top of " : "", backup->parent);
}

const char *backup_create_hint(enum status failure) {
    return failure == STATUS_CORRUPT ? "take a full backup: omit --since and --resume"
                                     : "run it again with --resume";
}

// --- Record keyspaces. A manifest has the id of its keyspace, and with it the mode.

static enum status take_definition(void *ctx, enum backup_entry kind, const struct store_row *row,
                                   struct err *err) {
    json_t **definition = ctx;
    (void)err;
    if (kind != BACKUP_ENTRY_SETTINGS) { return STATUS_OK; }
    json_t *settings = json_loadb((const char *)row->value.data, row->value.size, 0, NULL);
    json_decref(*definition);
    *definition = json_incref(json_object_get(settings, "definition"));
    json_decref(settings);
    return STATUS_OK;
}

enum status backup_check_log_end(const struct backup_log *log, const struct backup_manifest *base,
                                 uint64_t *out_epoch, struct err *err) {
    struct backup_manifest end = {.keyspace_id = base->keyspace_id,
                                  .definition = json_incref(base->definition)};
    const struct backup_segment *last =
        log->end > base->timestamp ? backup_log_next(log, NULL, log->end - 1) : NULL;
    enum status st = last != NULL
                         ? backup_segment_read(log, last, take_definition, &end.definition, err)
                         : STATUS_OK;
    if (st == STATUS_OK) { st = backup_legacy_check_records(&end, err); }
    if (st == STATUS_OK) { *out_epoch = backup_json_number(end.definition, "epoch"); }
    json_decref(end.definition);
    return st;
}
