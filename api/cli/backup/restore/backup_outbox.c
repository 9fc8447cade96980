// SPDX-License-Identifier: Apache-2.0
// Makes the outbox of an in-place restore's target agree with the restored rows.
#include "api/cli/backup/restore/backup_restore_internal.h"
#include "txn/command/command_records.h"

static void ignore(void *ctx, const char *topic, const Lightcone__V1__WaitingEffect *it) {
    (void)ctx;
    (void)topic;
    (void)it;
}

enum status backup_outbox_undo(struct backup_outbox *self, struct err *err) {
    struct backup_effects undone = {self->name, self->timestamp, self->undone_until,
                                    LIGHTCONE__V1__AMENDMENT__AMENDMENT_BURY, .range = self->range};
    struct backup_effects redone = {self->name, 0, self->timestamp,
                                    LIGHTCONE__V1__AMENDMENT__AMENDMENT_BACK, .range = self->range};
    if (self->only_counts) { undone.visit = redone.visit = ignore; }
    enum status st = backup_effects_amend(self->target, &undone, err);
    if (st == STATUS_OK && !self->foreign) {
        st = backup_effects_amend(self->target, &redone, err);
    }
    self->dead_letters = undone.amended;
    self->requeued = redone.amended;
    self->has_topics = undone.topic_count > 0;
    return st;
}

enum status backup_outbox_count(struct backup_outbox *self, struct backup_source *records,
                                struct err *err) {
    struct backup_row row;
    enum status st = STATUS_OK;
    while ((st = records->next(records, &row, err)) == STATUS_OK && row.key.size > 0) {
        const struct command_record record = {.key = row.key, .value = row.value};
        struct command_fact fact;
        self->requeued += command_fact_decode(&record, &fact) == STATUS_OK && fact.topic != 0 &&
                          (fact.topic & COMMAND_TOPIC_DEAD) == 0;
    }
    return st;
}
