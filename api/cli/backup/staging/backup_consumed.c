// SPDX-License-Identifier: Apache-2.0
// A requeued message has another position, so messages are compared by ID.
#include "api/cli/backup/staging/backup_staging.h"
#include "api/cli/base/text.h"
#include "txn/command/command_outbox.h"
#include "txn/command/command_records.h"

static void note_present(void *ctx, const char *topic, const Lightcone__V1__WaitingEffect *it) {
    struct backup_consumed *self = ctx;
    (void)topic;
    buf_reset(&self->name);
    text_addf(&self->name, "%s ", it->id);
    text_add(&self->name, slice_make(it->effect->key.data, it->effect->key.len));
    (void)keyset_add(&self->present, buf_slice(&self->name));
}

// Counts a message that it admits.
static bool admit(struct backup_consumed *self, const struct backup_row *row) {
    const struct command_record record = {.key = row->key, .value = row->value};
    struct command_fact fact;
    struct command_outbox_row message;
    if (command_fact_decode(&record, &fact) != STATUS_OK || fact.topic == 0) { return false; }
    const bool is_dead = (fact.topic & COMMAND_TOPIC_DEAD) != 0;
    if (command_outbox_record_decode(row->value, is_dead, &message) != STATUS_OK) { return false; }
    buf_reset(&self->name);
    text_hex(&self->name, slice_make(fact.txn.v, sizeof(fact.txn.v)));
    text_addf(&self->name, "-%u ", (unsigned)message.emit.ordinal);
    text_add(&self->name, fact.start);
    if (keyset_has(&self->present, buf_slice(&self->name))) { return false; }
    self->pending += !is_dead;
    return true;
}

static enum status next(struct backup_source *source, struct backup_row *out, struct err *err) {
    struct backup_consumed *self = (struct backup_consumed *)source;
    enum status st = STATUS_OK;
    do {
        st = self->records->next(self->records, out, err);
    } while (st == STATUS_OK && out->key.size > 0 && !admit(self, out));
    return st;
}

static void rewind_consumed(struct backup_source *source) {
    struct backup_consumed *self = (struct backup_consumed *)source;
    self->records->rewind(self->records);
    self->pending = 0;
}

static void close_consumed(struct backup_source *source) {
    struct backup_consumed *self = (struct backup_consumed *)source;
    keyset_deinit(&self->present);
    buf_deinit(&self->name);
}

void backup_consumed_init(struct backup_consumed *self, struct backup_source *records) {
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
