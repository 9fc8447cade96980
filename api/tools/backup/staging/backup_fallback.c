// SPDX-License-Identifier: Apache-2.0
// Damage in a backup's rows shows only while they are read, and checking them first would double
// the time of every restore. So the source changes its base in the middle of a pass, once the new
// one has confirmed the rows so far.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/mem.h"

bool backup_is_damage(enum status st) {
    return st == STATUS_CORRUPT || st == STATUS_NOT_FOUND;
}

static bool has_state(const struct backup_manifest *backup) {
    return json_object_get(backup->definition, BACKUP_HOME_PROGRESS) != NULL;
}

const struct backup_manifest *backup_fallback_base(const struct backup_inventory *inventory,
                                                   const struct backup_manifest *backup) {
    for (size_t i = (size_t)(backup - inventory->items); i > 0; i--) {
        const struct backup_manifest *it = &inventory->items[i - 1];
        if (!it->finished || !backup_shares_log(it, backup) ||
            it->records.saved != backup->records.saved || has_state(it) != has_state(backup)) {
            continue;
        }
        return backup_reach(it) >= backup->timestamp ? it : NULL;
    }
    return NULL;
}

struct fallback {
    struct store_source source;  // first
    struct cli *cli;
    const struct backup_inventory *inventory;
    const struct backup_manifest *base;
    uint64_t until;
    struct store_source *rows;
    // The rows of this pass.
    uint64_t count;
    struct digest digest;
};

// Replaces the replay with one from an earlier base. `err` has the damage, and keeps it on failure.
static bool go_back(struct fallback *self, struct backup_replay *out, struct err *err) {
    const struct backup_manifest *base = self->base;
    while ((base = backup_fallback_base(self->inventory, base)) != NULL) {
        if (backup_replay_open(self->inventory, base, self->until, out, &(struct err){0}) ==
            STATUS_OK) {
            cli_warn_always(self->cli, "warning: %s; replaying the log from backup %s instead",
                            err->message, base->id);
            self->base = base;
            return true;
        }
        const bool may_help = out->has_damaged_base;
        backup_replay_close(out);
        if (!may_help) { break; }
    }
    return false;
}

// Reads as many rows as the damaged base has supplied.
static enum status catch_up(struct fallback *self, bool *out_equal, struct err *err) {
    struct digest digest = {0};
    struct store_row row = {0};
    enum status st = STATUS_OK;
    for (uint64_t i = 0; i < self->count && st == STATUS_OK; i++) {
        st = self->rows->next(self->rows, &row, err);
        if (st == STATUS_OK) { backup_row_digest(&digest, &row); }
    }
    *out_equal = backup_digests_equal(&digest, &self->digest);
    return st;
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct fallback *self = (struct fallback *)source;
    enum status st = self->rows->next(self->rows, out, err);
    for (struct backup_replay replay; backup_is_damage(st) && go_back(self, &replay, err);) {
        struct store_source *damaged = self->rows;
        bool equal = false;
        self->rows = replay.rows;
        replay.rows = damaged;
        backup_replay_close(&replay);
        st = catch_up(self, &equal, err);
        if (st == STATUS_OK && !equal) {
            return err_set(err, STATUS_CORRUPT,
                           "a damaged backup has supplied wrong rows: use --abort, and then "
                           "--backup %s with --until",
                           self->base->id);
        }
        if (st == STATUS_OK) { st = self->rows->next(self->rows, out, err); }
    }
    if (st == STATUS_OK && out->key.size > 0) {
        self->count++;
        backup_row_digest(&self->digest, out);
    }
    return st;
}

static void rewind_fallback(struct store_source *source) {
    struct fallback *self = (struct fallback *)source;
    self->rows->rewind(self->rows);
    self->count = 0;
    digest_init(&self->digest);
}

static void close_fallback(struct store_source *source) {
    struct fallback *self = (struct fallback *)source;
    self->rows->close(self->rows);
    mem_free(self);
}

enum status backup_fallback_open(const struct backup_fallback *spec, struct backup_replay *out,
                                 struct err *err) {
    enum status st = backup_replay_open(spec->inventory, spec->backup, spec->until, out, err);
    struct fallback *self = mem_alloc(sizeof(*self));
    struct backup_replay earlier;
    *self = (struct fallback){{next, rewind_fallback, close_fallback},
                              spec->cli,
                              spec->inventory,
                              spec->backup,
                              .until = out->state.timestamp};
    if (out->has_damaged_base && go_back(self, &earlier, err)) {
        backup_replay_close(out);
        *out = earlier;
        st = STATUS_OK;
    }
    self->rows = out->rows;
    out->rows = &self->source;
    return st;
}
