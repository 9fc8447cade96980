// SPDX-License-Identifier: Apache-2.0
// A requeued message has another position, so messages are compared by ID.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "txn/command/command_outbox.h"
#include "txn/command/command_records.h"

static struct slice name_of_shown(const Lightcone__V1__WaitingEffect *it, struct buf *name) {
    buf_reset(name);
    text_addf(name, "%s ", it->id);
    text_add(name, slice_make(it->effect->key.data, it->effect->key.len));
    return buf_slice(name);
}

// Returns false for anything but a message or a dead letter.
static bool name_saved(const struct store_row *row, struct buf *name, bool *is_dead) {
    const struct command_record record = {.key = row->key, .value = row->value};
    struct command_fact fact;
    struct command_outbox_row message;
    if (command_fact_decode(&record, &fact) != STATUS_OK || fact.topic == 0) { return false; }
    *is_dead = (fact.topic & COMMAND_TOPIC_DEAD) != 0;
    if (command_outbox_record_decode(row->value, *is_dead, &message) != STATUS_OK) { return false; }
    buf_reset(name);
    text_hex(name, slice_make(fact.txn.v, sizeof(fact.txn.v)));
    text_addf(name, "-%u ", (unsigned)message.emit.ordinal);
    text_add(name, fact.start);
    return true;
}

enum status backup_pending_add(struct backup_pending *self, struct store_source *records,
                               struct err *err) {
    struct store_row row;
    struct buf name;
    enum status st = STATUS_OK;
    buf_init(&name, TEXT_BUF_MAX);
    records->rewind(records);
    while ((st = records->next(records, &row, err)) == STATUS_OK && row.key.size > 0) {
        bool is_dead = false;
        if (name_saved(&row, &name, &is_dead) && !is_dead) {
            (void)keyset_add(&self->names, buf_slice(&name));
        }
    }
    records->rewind(records);
    buf_deinit(&name);
    return st;
}

bool backup_pending_has(const struct backup_pending *self, const Lightcone__V1__WaitingEffect *it) {
    struct buf name;
    buf_init(&name, TEXT_BUF_MAX);
    const bool has = keyset_has(&self->names, name_of_shown(it, &name));
    buf_deinit(&name);
    return has;
}

static void note_present(void *ctx, const char *topic, const Lightcone__V1__WaitingEffect *it) {
    struct backup_consumed *self = ctx;
    (void)topic;
    (void)keyset_add(&self->present, name_of_shown(it, &self->name));
}

// Counts a message that it admits.
static bool admit(struct backup_consumed *self, const struct store_row *row) {
    bool is_dead = false;
    if (!name_saved(row, &self->name, &is_dead) ||
        keyset_has(&self->present, buf_slice(&self->name))) {
        return false;
    }
    self->pending += !is_dead;
    return true;
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct backup_consumed *self = (struct backup_consumed *)source;
    enum status st = STATUS_OK;
    do {
        st = self->records->next(self->records, out, err);
    } while (st == STATUS_OK && out->key.size > 0 && !admit(self, out));
    return st;
}

static void rewind_consumed(struct store_source *source) {
    struct backup_consumed *self = (struct backup_consumed *)source;
    self->records->rewind(self->records);
    self->pending = 0;
}

static void close_consumed(struct store_source *source) {
    struct backup_consumed *self = (struct backup_consumed *)source;
    keyset_deinit(&self->present);
    buf_deinit(&self->name);
}

void backup_consumed_init(struct backup_consumed *self, struct store_source *records) {
    *self = (struct backup_consumed){{next, rewind_consumed, close_consumed}, .records = records};
    keyset_init(&self->present);
    buf_init(&self->name, TEXT_BUF_MAX);
}

enum status backup_consumed_exclude(struct backup_consumed *self, const struct session *session,
                                    const char *keyspace, const struct backup_scope *range,
                                    struct err *err) {
    struct backup_effects all = {keyspace, .until = UINT64_MAX, .range = range,
                                 .visit = note_present, .ctx = self};
    const enum status st = backup_effects_amend(session, &all, err);
    all.amendment = LIGHTCONE__V1__AMENDMENT__AMENDMENT_DROP;
    return st == STATUS_OK ? backup_effects_amend(session, &all, err) : st;
}
