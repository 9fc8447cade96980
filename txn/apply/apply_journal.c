// SPDX-License-Identifier: Apache-2.0
//   0x1C | be64 shard | be64 timestamp | key of the record -> u64 removed | value of the record
//
// Entries are ordered by time, so an interval is read or trimmed without touching the rest. A split
// leaves them all with the left half: exports visit every shard, and promise no order.
#include "dataplane/base/assert.h"
#include "txn/apply/apply_backup.h"
#include "txn/outbox/outbox.h"

#include <string.h>

static struct slice prefix_of(struct shard_id shard, struct hlc_ts ts, uint8_t *out) {
    (void)apply__shard_key(APPLY_LOCAL_JOURNAL, shard, out);
    codec_store_u64(out + APPLY_SHARD_KEY_SIZE, __builtin_bswap64(ts.v));
    return slice_make(out, APPLY_JOURNAL_BOUND_SIZE);
}

struct slice apply__journal_bound(struct shard_id shard, struct hlc_ts ts,
                                  uint8_t out[APPLY_JOURNAL_BOUND_SIZE]) {
    return prefix_of(shard, (struct hlc_ts){ts.v + (ts.v != UINT64_MAX)}, out);
}

enum status apply__journal_decode(struct slice key, struct slice value,
                                  struct apply__journal_entry *out) {
    if (key.size < APPLY_JOURNAL_BOUND_SIZE || value.size < sizeof(uint64_t)) {
        return STATUS_CORRUPT;
    }
    out->removed.v = codec_load_u64(value.data);
    out->record = (struct command_record){
        slice_make(key.data + APPLY_JOURNAL_BOUND_SIZE, key.size - APPLY_JOURNAL_BOUND_SIZE),
        slice_make(value.data + sizeof(uint64_t), value.size - sizeof(uint64_t)),
        {__builtin_bswap64(codec_load_u64(key.data + APPLY_SHARD_KEY_SIZE))}};
    return command_fact_decode(&out->record, &out->fact);
}

// --- Changes

static void put(struct apply *self, const struct apply_shard *shard,
                const struct command_record *record, struct hlc_ts removed) {
    if (!hlc_before(shard->held.journal.after, record->version)) { return; }
    uint8_t key[APPLY_JOURNAL_BOUND_SIZE + COMMAND_RECORD_KEY_SIZE_MAX];
    uint8_t head[sizeof(removed.v)];
    const size_t size = prefix_of(shard->id, record->version, key).size;
    memcpy(key + size, record->key.data, record->key.size);
    codec_store_u64(head, removed.v);
    engine_put_parts(self->batch, ENGINE_LOCAL, slice_make(key, size + record->key.size),
                     slice_make(head, sizeof(head)), record->value);
}

// An acknowledgement may remove an effect whose consume is prepared. If that then commits at an
// earlier timestamp, the effect has been gone since that one.
static void backdate_removal(struct apply *self, const struct apply_shard *shard,
                             struct command_record record) {
    const struct apply_walk *walk = apply__walk(
        self, (struct apply_query){APPLY_WALK_JOURNAL, record.key, .ts = record.version});
    if (walk->count == 0) { return; }
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&walk->rows));
    const struct slice key = codec_get_slice(&r, walk->rows.size);
    struct apply__journal_entry later;
    const enum status st = apply__journal_decode(key, codec_get_slice(&r, walk->rows.size), &later);
    ASSERT(st == STATUS_OK);
    record.value = later.record.value;
    put(self, shard, &later.record, record.version);
    put(self, shard, &record, record.version);
}

void apply__journal_read_ahead(struct apply *self, const struct apply_shard *shard,
                               const struct command_mutation *mutation, struct hlc_ts ts) {
    if (!apply__has_journal(shard) || apply__has_effect(self, shard, mutation) ||
        !hlc_before(ts, shard->timestamp)) {
        return;
    }
    struct command_consume consume;
    const enum status st = command_consume_decode(mutation->value, &consume);
    ASSERT(st == STATUS_OK);
    uint8_t key[COMMAND_RECORD_KEY_SIZE_MAX];
    const struct command_fact fact = {shard_user_key(mutation->key), .topic = consume.topic,
                                      .position = consume.position};
    (void)apply__walk(
        self, (struct apply_query){APPLY_WALK_JOURNAL, command_fact_key(&fact, key), .ts = ts});
}

void apply__journal_effect(struct apply *self, const struct apply_shard *shard,
                           const struct command_effect *effect, struct slice head,
                           struct slice tail) {
    const bool removes = tail.size == 0;
    if (!apply__has_journal(shard)) { return; }
    uint8_t key[OUTBOX_KEY_SIZE_MAX];
    struct buf value;
    buf_init(&value, COMMAND_RECORDS_SIZE);
    const struct apply_walk *stored = removes ? apply__read_effect(self, effect, 0) : NULL;
    enum status st = removes && stored->count == 0
                         ? STATUS_NOT_FOUND
                         : buf_append(&value, removes ? buf_slice(&stored->rows) : head);
    if (st == STATUS_OK) { st = buf_append(&value, tail); }
    const struct command_fact fact = {shard_user_key(effect->key), .topic = effect->topic,
                                      .position = effect->position};
    const struct command_record record = {command_fact_key(&fact, key), buf_slice(&value),
                                          self->effects_at};
    if (st == STATUS_OK) {
        put(self, shard, &record, removes ? record.version : HLC_ZERO);
    } else if (st != STATUS_NOT_FOUND) {
        FATAL("cannot retain an outbox message for a backup: %s", status_text(st));
    } else if (hlc_before(record.version, shard->timestamp)) {
        backdate_removal(self, shard, record);
    }
    buf_deinit(&value);
}

struct command_fact apply__outcome_fact(const struct apply_shard *shard, struct txn_id txn,
                                        const struct command_outcome *outcome) {
    return (struct command_fact){.start = apply__user_bound(shard->range_start),
                                 .end = apply__user_bound(shard->range_end),
                                 .created = outcome->timestamp,
                                 .txn = txn,
                                 .request_hash = outcome->request_hash,
                                 .counters = outcome->counters,
                                 .origin = outcome->origin};
}

void apply__journal_outcome(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                            const struct command_outcome *outcome, struct hlc_ts ts) {
    if (!apply__has_journal(shard) || outcome->status != STATUS_OK) { return; }
    uint8_t key[COMMAND_RECORD_KEY_SIZE_MAX];
    uint8_t value[COMMAND_FACT_VALUE_SIZE_MAX];
    const struct command_fact fact = apply__outcome_fact(shard, txn, outcome);
    const struct command_record record = {command_fact_key(&fact, key),
                                          command_fact_value(&fact, value), ts};
    put(self, shard, &record, HLC_ZERO);
}

// --- Pins

// Returns the time after which the pins and the hold need changes; HLC_MAX = they need none.
static struct hlc_ts needed_after(const struct command_held *held, struct hlc_ts now) {
    struct hlc_ts after = command_hold_journal(&held->hold);
    if (hlc_before(after, HLC_MAX)) { after = hlc_smaller(after, now); }
    for (uint32_t i = 0; i < held->pin_count; i++) {
        const struct command_pin *pin = &held->pins[i];
        if (pin->effects && !hlc_before(pin->until, now)) {
            after = hlc_smaller(after, hlc_smaller(pin->at, now));
        }
    }
    return after;
}

void apply__journal_follow_pins(struct apply *self, struct apply_shard *shard, struct hlc_ts now) {
    struct hlc_ts *after = &shard->held.journal.after;
    const struct hlc_ts needed = needed_after(&shard->held, now);
    const bool pinned = !hlc_equal(needed, HLC_MAX);
    if (!apply__has_journal(shard)) {
        if (pinned) { *after = now; }
        return;
    }
    if (!hlc_before(*after, needed)) { return; }
    uint8_t low[APPLY_JOURNAL_BOUND_SIZE];
    uint8_t high[APPLY_JOURNAL_BOUND_SIZE];
    engine_clear(self->engine, self->batch, ENGINE_LOCAL,
                 apply__journal_bound(shard->id, *after, low),
                 apply__journal_bound(shard->id, needed, high));
    *after = pinned ? needed : HLC_ZERO;
}

void apply__journal_expire(struct apply *self, struct apply_shard *shard) {
    if (!apply__has_journal(shard) ||
        !hlc_equal(needed_after(&shard->held, shard->timestamp), HLC_MAX)) {
        return;
    }
    uint8_t low[APPLY_JOURNAL_BOUND_SIZE];
    uint8_t high[APPLY_JOURNAL_BOUND_SIZE];
    // Unlike engine_clear, this also covers what is still in the batch.
    engine_remove_range(self->batch, ENGINE_LOCAL, apply__journal_bound(shard->id, HLC_ZERO, low),
                        apply__journal_bound(shard->id, HLC_MAX, high));
    shard->held.journal.after = HLC_ZERO;
    apply__held_put(self, shard);
}

// --- Shard merges

// Copies the journal to `to`, unless that is NULL. Returns false once it exceeds the limit.
static bool copy(struct apply *self, const struct apply_shard *from, const struct apply_shard *to) {
    enum { COPY_SIZE_MAX = 4 << 20 };
    ENGINE_MAY_BLOCK("twice per shard merge during a backup");
    uint8_t low[APPLY_JOURNAL_BOUND_SIZE];
    uint8_t high[APPLY_JOURNAL_BOUND_SIZE];
    const struct slice end = apply__journal_bound(from->id, HLC_MAX, high);
    struct engine_cursor *cursor = engine_cursor_create_below(self->engine, ENGINE_LOCAL, end);
    size_t size = 0;
    enum status st = STATUS_OK;
    for (engine_cursor_seek(cursor, apply__journal_bound(from->id, from->held.journal.after, low));
         st == STATUS_OK && size <= COPY_SIZE_MAX && engine_cursor_valid(cursor) &&
         slice_compare(engine_cursor_key(cursor), end) < 0;
         engine_cursor_next(cursor)) {
        struct apply__journal_entry entry;
        size += engine_cursor_key(cursor).size + engine_cursor_value(cursor).size;
        st = apply__journal_decode(engine_cursor_key(cursor), engine_cursor_value(cursor), &entry);
        if (st == STATUS_OK && to != NULL) { put(self, to, &entry.record, entry.removed); }
    }
    if (st == STATUS_OK) { st = engine_cursor_status(cursor); }
    if (st != STATUS_OK) { FATAL("cannot read the data store: %s", status_text(st)); }
    engine_cursor_destroy(cursor);
    return size <= COPY_SIZE_MAX;
}

bool apply__journal_is_small(struct apply *self, const struct apply_shard *shard) {
    return !apply__has_journal(shard) || copy(self, shard, NULL);
}

void apply__journal_absorb(struct apply *self, struct apply_shard *left,
                           const struct apply_shard *right, struct hlc_ts now) {
    struct command_journal *journal = &left->held.journal;
    journal->imported = hlc_larger(journal->imported, right->held.journal.imported);
    if (!apply__has_journal(left) && !apply__has_journal(right)) { return; }
    if (apply__has_journal(left) && apply__has_journal(right)) {
        journal->after = hlc_larger(journal->after, right->held.journal.after);
    } else {
        journal->after = now;
    }
    uint8_t low[APPLY_JOURNAL_BOUND_SIZE];
    uint8_t high[APPLY_JOURNAL_BOUND_SIZE];
    engine_remove_range(self->batch, ENGINE_LOCAL, apply__journal_bound(left->id, HLC_ZERO, low),
                        apply__journal_bound(left->id, journal->after, high));
    const bool copied = !apply__has_journal(right) || copy(self, right, left);
    ASSERT(copied);  // the CEDE has checked the size
}
