// SPDX-License-Identifier: Apache-2.0
// Adds the effects and outcomes of a backup to a shard. Records of other shards are skipped, and an
// id that has an outcome keeps it.
#include "dataplane/base/assert.h"
#include "txn/apply/apply_backup.h"

#include <string.h>

static void import_effect(struct apply *self, const struct apply_shard *shard,
                          const struct command_fact *fact, struct slice value) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    ASSERT(shard->range_start != NULL);
    memcpy(key, shard->range_start->data, SHARD_KEYSPACE_PREFIX_SIZE);
    memcpy(key + SHARD_KEYSPACE_PREFIX_SIZE, fact->start.data, fact->start.size);
    struct command_effect effect = {slice_make(key, SHARD_KEYSPACE_PREFIX_SIZE + fact->start.size),
                                    fact->topic, fact->position};
    apply__set_effect(self, shard, &effect, SLICE_EMPTY, value);
}

// A backup has the ranges of its shards, not the keys of each request.
static void import_outcome(struct apply *self, struct apply_shard *shard,
                           const struct command_fact *fact, struct hlc_ts now) {
    struct command_outcome known;
    if (apply__is_old(self->kept_us, fact->created, now) ||
        apply__outcome_find(self, shard->id, fact->txn, now, &known) == STATUS_OK) {
        return;
    }
    const struct command_outcome outcome = {.status = STATUS_OK,
                                            .timestamp = fact->created,
                                            .request_hash = fact->request_hash,
                                            .counters = fact->counters,
                                            .origin = fact->origin};
    apply__outcome_put(self, shard, fact->txn, &outcome, SLICE_EMPTY);
    apply__journal_outcome(self, shard, fact->txn, &outcome, now);
}

static bool is_own(const struct apply_shard *shard, const struct command_fact *fact) {
    return command_fact_overlaps(fact, apply__user_bound(shard->range_start),
                                 apply__user_bound(shard->range_end));
}

static bool read_ahead(struct apply *self, const struct apply_shard *shard, struct slice records) {
    struct codec_reader r;
    codec_reader_init(&r, records);
    for (struct command_record record; command_record_next(&r, &record);) {
        struct command_fact fact;
        if (command_fact_decode(&record, &fact) == STATUS_OK && fact.topic == 0 &&
            is_own(shard, &fact)) {
            apply__id_read(self, shard, fact.txn);
        }
    }
    return apply__reads_end(self);
}

void apply__import(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                   struct apply_result *out) {
    struct command_import import;
    if (command_import_decode(entry->payload, &import) != STATUS_OK ||
        bytes_slice(shard->range_start).size < SHARD_KEYSPACE_PREFIX_SIZE) {
        out->status = STATUS_INVALID_ARGUMENT;
        return;
    }
    // Receivers would take new effects for old ones if their positions were lower.
    if (!hlc_before(import.at, entry->timestamp)) {
        out->status = STATUS_CLOCK_AHEAD;
        return;
    }
    if (!read_ahead(self, shard, import.records)) { return; }
    struct codec_reader r;
    codec_reader_init(&r, import.records);
    for (struct command_record record; command_record_next(&r, &record);) {
        struct command_fact fact;
        const enum status st = command_fact_decode(&record, &fact);
        ASSERT(st == STATUS_OK);
        if (!is_own(shard, &fact)) { continue; }
        if (fact.topic != 0) {
            import_effect(self, shard, &fact, record.value);
        } else {
            import_outcome(self, shard, &fact, entry->timestamp);
        }
        shard->held.journal.imported = entry->timestamp;
    }
    apply__held_put(self, shard);
    out->payload = apply__user_bound(shard->range_end);
}
