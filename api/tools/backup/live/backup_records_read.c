// SPDX-License-Identifier: Apache-2.0
// A backup has all its effects. An incremental one leaves the older outcomes to its ancestors,
// which are read one after the other.
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/command/command_records.h"

struct stored {
    struct store_source source;  // first
    const struct backup_inventory *inventory;
    const struct backup_manifest *newest;
    const struct backup_manifest *current;  // NULL after the last
    struct backup_manifest view;            // of its records
    struct store_source *objects;           // NULL until they are read
};

static void go_to(struct stored *self, const struct backup_manifest *backup) {
    if (self->objects != NULL) { self->objects->close(self->objects); }
    self->objects = NULL;
    self->current = backup;
}

static enum status go_to_parent(struct stored *self, struct err *err) {
    const struct backup_manifest *child = self->current;
    const struct hlc_ts after = {child->records.outcomes_after};
    const bool needed =
        after.v != 0 && hlc_add_us(after, BACKUP_OUTCOME_KEPT_US).v >= self->newest->timestamp;
    const struct backup_manifest *parent =
        needed ? backup_inventory_find(self->inventory, child->parent) : NULL;
    if (needed && (parent == NULL || parent->timestamp >= child->timestamp)) {
        return err_set(err, STATUS_NOT_FOUND, "backup %s: its parent %s is missing", child->id,
                       child->parent);
    }
    go_to(self, parent);
    return STATUS_OK;
}

static enum status read_row(struct stored *self, struct store_row *out, struct err *err) {
    if (self->objects == NULL) {
        self->view = backup_manifest_records(self->current);
        const enum status st =
            backup_source_open(self->inventory, &self->view, &self->objects, err);
        if (st != STATUS_OK) { return st; }
    }
    ASSERT(self->objects != NULL);
    const enum status st = self->objects->next(self->objects, out, err);
    return st == STATUS_OK && out->key.size == 0 ? go_to_parent(self, err) : st;
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct stored *self = (struct stored *)source;
    *out = (struct store_row){0};
    while (self->current != NULL) {
        const char *id = self->current->id;
        const enum status st = read_row(self, out, err);
        if (st != STATUS_OK) { return st; }
        if (out->key.size == 0) { continue; }
        const struct command_record record = {.key = out->key, .value = out->value};
        struct command_fact fact;
        if (command_fact_decode(&record, &fact) != STATUS_OK) {
            return err_set(err, STATUS_CORRUPT, "backup %s: cannot decode a record", id);
        }
        if (fact.topic == 0 || self->current == self->newest) { break; }
    }
    return STATUS_OK;
}

static void rewind_stored(struct store_source *source) {
    struct stored *self = (struct stored *)source;
    go_to(self, self->newest);
}

static void close_stored(struct store_source *source) {
    rewind_stored(source);
    mem_free(source);
}

struct store_source *backup_records_open(const struct backup_inventory *inventory,
                                         const struct backup_manifest *backup) {
    struct stored *self = mem_alloc(sizeof(*self));
    *self =
        (struct stored){{next, rewind_stored, close_stored}, inventory, backup, .current = backup};
    return &self->source;
}

// --- Outcomes or messages alone

struct kind {
    struct store_source source;  // first
    struct store_source *records;
    bool messages;
};

bool backup_record_is_message(const struct store_row *row) {
    const struct command_record record = {.key = row->key, .value = row->value};
    struct command_fact fact;
    return command_fact_decode(&record, &fact) == STATUS_OK && fact.topic != 0;
}

static enum status next_of_kind(struct store_source *source, struct store_row *out,
                                struct err *err) {
    struct store_source *records = ((struct kind *)source)->records;
    enum status st = STATUS_OK;
    do {
        st = records->next(records, out, err);
    } while (st == STATUS_OK && out->key.size > 0 &&
             backup_record_is_message(out) != ((struct kind *)source)->messages);
    return st;
}

static void rewind_kind(struct store_source *source) {
    struct store_source *records = ((struct kind *)source)->records;
    records->rewind(records);
}

static void close_kind(struct store_source *source) {
    mem_free(source);
}

static struct store_source *open_kind(struct store_source *records, bool messages) {
    struct kind *self = mem_alloc(sizeof(*self));
    *self = (struct kind){{next_of_kind, rewind_kind, close_kind}, records, messages};
    return &self->source;
}

struct store_source *backup_records_outcomes(struct store_source *records) {
    return open_kind(records, false);
}

struct store_source *backup_records_messages(struct store_source *records) {
    return open_kind(records, true);
}
