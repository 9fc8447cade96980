// SPDX-License-Identifier: Apache-2.0
// The export and import of a backup's effects and outcomes, at the leader.
#include "dataplane/base/mutant.h"
#include "txn/participant/participant_internal.h"

enum status participant__export_rows(struct participant_exec *self, const char **out_detail) {
    struct command_export request;
    *out_detail = "cannot decode the request for records";
    if (command_export_decode(self->payload, &request) != STATUS_OK) {
        return STATUS_INVALID_ARGUMENT;
    }
    struct codec_writer w;
    codec_writer_init(&w, &self->rows);
    const enum status st =
        apply_records_page(self->participant->config.apply, self->shard, &request, &w);
    *out_detail = st == STATUS_SNAPSHOT_TOO_OLD
                      ? "no pin has retained the outbox changes since that time"
                      : "cannot read the records";
    return st;
}

static bool take_oldest(void *out, const struct lock_holder *holder) {
    *(struct lock_conflict *)out = (struct lock_conflict){.holder = holder};
    return false;
}

// Whatever its keys, a transaction that was prepared by then may leave an outcome.
bool participant__export_blocked(const struct participant_exec *self,
                                 const struct lock_table *locks, struct lock_conflict *out) {
    if (hlc_before(self->snapshot.at_least, lock_table_min_prepared(locks))) { return false; }
    lock_table_each(locks, take_oldest, out);
    return true;
}

static bool refuses_records(const struct participant_exec *self, struct slice records,
                            struct command_response *out) {
    struct codec_reader r;
    codec_reader_init(&r, records);
    for (struct command_record record; command_record_next(&r, &record);) {
        struct command_fact fact;
        if (command_fact_decode(&record, &fact) == STATUS_OK && fact.topic != 0 &&
            participant__refuses_topic(self, fact.topic % COMMAND_TOPIC_DEAD, out)) {
            return true;
        }
    }
    return false;
}

bool participant__exec_import(struct participant_exec *self, struct replica *replica,
                              struct command_response *out) {
    struct participant *participant = self->participant;
    struct command_import import;
    if (command_import_decode(self->payload, &import) != STATUS_OK) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the records");
        return true;
    }
    if (!MUTANT(IMPORT_TO_CLOSED) && refuses_records(self, import.records, out)) { return true; }
    if (hlc_observe(participant->config.hlc, import.at, participant__wall(participant)) !=
        STATUS_OK) {
        participant__refuse(out, STATUS_CLOCK_AHEAD,
                            "the backup's timestamp is ahead of the cluster's clock");
        return true;
    }
    return participant__propose(self, replica, out);
}
