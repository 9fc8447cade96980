// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/tools/backup/homes/backup_homes.h"
#include "api/tools/backup/live/backup_live.h"
#include "txn/command/command_outbox.h"
#include "txn/command/command_records.h"

#include <inttypes.h>

uint32_t backup_home_index(uint32_t keyspace) {
    return shard_is_home(keyspace) ? shard_home_number(keyspace) : 0;
}

size_t backup_home_records_index(const struct backup_home_records *self, const char *region) {
    const struct backup_home *local = backup_home_in(self->to, region);
    return local != NULL ? (size_t)(local - self->to->items) : 0;
}

enum status backup_home_import(const struct backup_home_records *self,
                               const struct backup_manifest *of, struct store_source *records,
                               struct err *err) {
    const struct backup_home from = backup_home_named(of->keyspace_id, of->keyspace);
    const struct backup_home *local = backup_home_in(self->to, from.region);
    struct store_source *outcomes = backup_records_outcomes(records);
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->to->count && st == STATUS_OK; i++) {
        const struct session home = backup_home_session(self->session, &self->to->items[i]);
        if (local != NULL && local->id != home.keyspace) { continue; }
        const bool takes_messages = local != NULL || i == 0;
        records->rewind(records);
        st = backup_definition_add_topics(&home, of->definition, false, err);
        if (st == STATUS_OK) {
            st = backup_records_import(self->cli, &home, of, takes_messages ? records : outcomes,
                                       err);
        }
    }
    outcomes->close(outcomes);
    return st;
}

// --- The records of the source

struct filter {
    struct store_source source;  // first
    struct store_source *records;
    uint64_t after;
    uint64_t complete_until;
    uint64_t buries_at;  // 0 = pending messages stay pending
    const char *reason;
    uint64_t messages;  // that were pending, in this pass
    uint8_t key[COMMAND_RECORD_KEY_SIZE_MAX];
    uint8_t outcome[COMMAND_FACT_VALUE_SIZE_MAX];
    struct buf dead_letter;
};

static enum status dead_letter(struct filter *self, struct command_fact fact, struct store_row *row,
                               struct err *err) {
    struct command_outbox_row message;
    if (command_outbox_record_decode(row->value, false, &message) != STATUS_OK) {
        return err_set(err, STATUS_CORRUPT, "cannot decode a message in the backup");
    }
    // As in the node, a dead letter has no retry state.
    struct codec_writer w = codec_rewrite(&self->dead_letter);
    codec_put_u64(&w, self->buries_at);
    codec_put_slice(&w, slice_from_string(self->reason));
    codec_put_raw(&w, slice_make(message.txn.v, sizeof(message.txn.v)));
    codec_put_raw(&w, message.tail);
    fact.topic |= COMMAND_TOPIC_DEAD;
    row->key = command_fact_key(&fact, self->key);
    row->value = buf_slice(w.buf);
    return w.status == STATUS_OK ? STATUS_OK : err_set(err, w.status, "out of memory");
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct filter *self = (struct filter *)source;
    struct command_fact fact;
    do {
        const enum status st = self->records->next(self->records, out, err);
        if (st != STATUS_OK || out->key.size == 0) { return st; }
        const struct command_record record = {.key = out->key, .value = out->value};
        // The import skips removed records, and reports damaged ones.
        if (command_fact_decode(&record, &fact) != STATUS_OK) { return STATUS_OK; }
    } while (fact.created.v <= self->after);
    // Success may be false, and without an outcome the commit may apply twice. So the transaction
    // id stays in use, but by no request.
    if (fact.topic == 0 && fact.created.v > self->complete_until) {
        fact.request_hash = COMMAND_HASH_DOUBTFUL;
        out->value = command_fact_value(&fact, self->outcome);
    }
    if (fact.topic == 0 || (fact.topic & COMMAND_TOPIC_DEAD) != 0) { return STATUS_OK; }
    self->messages++;
    return self->buries_at != 0 ? dead_letter(self, fact, out, err) : STATUS_OK;
}

static void rewind_filter(struct store_source *source) {
    struct filter *self = (struct filter *)source;
    self->records->rewind(self->records);
    self->messages = 0;
}

enum status backup_home_import_source(const struct backup_home_records *self,
                                      const struct backup_manifest *of,
                                      struct store_source *records, uint64_t complete_until,
                                      struct err *err) {
    const uint32_t index = backup_home_index(of->keyspace_id);
    const bool is_drained = (self->drained >> index & 1) != 0;
    const bool buries = is_drained || of->timestamp < self->restored;
    struct filter filter = {{next, rewind_filter, NULL},
                            records,
                            self->superseded[index],
                            complete_until,
                            .buries_at = buries ? of->timestamp : 0,
                            .reason = is_drained
                                          ? "restored from the backup of a removed home"
                                          : "it may have been consumed before the restored time"};
    if (filter.after >= of->timestamp) { return STATUS_OK; }
    buf_init(&filter.dead_letter, TEXT_BUF_MAX);
    const enum status st = backup_home_import(self, of, &filter.source, err);
    buf_deinit(&filter.dead_letter);
    if (st != STATUS_OK || filter.messages == 0 || !self->replaces) { return st; }
    const struct backup_home from = backup_home_named(of->keyspace_id, of->keyspace);
    cli_warn(self->cli,
             "warning: saved messages of %s that may have been delivered since: %" PRIu64
             "; they are %s in region %s%s",
             of->keyspace, filter.messages, buries ? "dead letters" : "pending again",
             self->to->items[backup_home_records_index(self, from.region)].region,
             is_drained ? ", so retry them if that home was removed with --force"
             : buries   ? ", so retry those whose work the restored rows lack"
                        : "");
    return STATUS_OK;
}
