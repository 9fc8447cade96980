// SPDX-License-Identifier: Apache-2.0
//   effect:  'e' | u32 topic | position | key  -> its record in the outbox
//   outcome: 'o' | transaction id | start      -> u64 commit | u64 request hash | end
//            'v' | transaction id | start      -> counter values | the same
//            'O' and 'V' are 'o' and 'v' with an origin before the value
#include "txn/command/command_records.h"

#include "dataplane/base/assert.h"
#include "txn/command/command_internal.h"

#include <string.h>

enum {
    IMPORT_FORMAT = 0x2C,
    EFFECT = 'e',
    OUTCOME = 'o',
    OUTCOME_WITH_VALUES = 'v',
    RESTORED = 'O',
    RESTORED_WITH_VALUES = 'V',
    FROM_SIZE_MAX = 3 * SHARD_KEY_SIZE_MAX
};

static struct slice get_rest(struct codec_reader *r) {
    return codec_get_raw(r, codec_remaining(r));
}

void command_record_encode(struct codec_writer *w, const struct command_record *self) {
    codec_put_slice(w, self->key);
    codec_put_slice(w, self->value);
    codec_put_varint(w, self->version.v);
}

bool command_record_next(struct codec_reader *r, struct command_record *out) {
    if (codec_remaining(r) == 0) { return false; }
    out->key = codec_get_slice(r, COMMAND_RECORD_KEY_SIZE_MAX);
    out->value = codec_get_slice(r, COMMAND_RECORDS_SIZE);
    out->version.v = codec_get_varint(r);
    if (out->key.size == 0) { codec_fail(r); }
    return r->status == STATUS_OK;
}

// --- Facts

static void get_effect(struct codec_reader *key, struct slice value, struct command_fact *out) {
    struct command_outbox_row row;
    out->topic = codec_get_u32(key);
    out->position = command_position_decode(key);
    out->start = get_rest(key);
    const uint32_t topic = out->topic & ~COMMAND_TOPIC_DEAD;
    if (topic == 0 || out->start.size == 0 || out->position.commit.v == 0 ||
        command_outbox_record_decode(value, topic != out->topic, &row) != STATUS_OK) {
        codec_fail(key);
        return;
    }
    out->txn = row.txn;
    out->periods = slice_make(row.tail.data, row.tail.size - row.encoded_emit.size);
    out->created = hlc_larger(out->position.commit, row.buried);
}

static void get_outcome(struct codec_reader *key, uint8_t kind, struct slice value,
                        struct command_fact *out) {
    const struct slice id = codec_get_raw(key, sizeof(out->txn.v));
    if (key->status != STATUS_OK) { return; }
    struct codec_reader r;
    codec_reader_init(&r, value);
    memcpy(out->txn.v, id.data, id.size);
    out->start = get_rest(key);
    if (kind == RESTORED || kind == RESTORED_WITH_VALUES) {
        command_origin_decode(&r, &out->origin);
    }
    if (kind == OUTCOME_WITH_VALUES || kind == RESTORED_WITH_VALUES) {
        command_counters_decode(&r, &out->counters);
    }
    out->created.v = codec_get_u64(&r);
    out->request_hash = codec_get_u64(&r);
    out->end = get_rest(&r);
    if (r.status != STATUS_OK || out->end.size > SHARD_USER_KEY_SIZE_MAX) { codec_fail(key); }
}

enum status command_fact_decode(const struct command_record *record, struct command_fact *out) {
    struct codec_reader r;
    codec_reader_init(&r, record->key);
    *out = (struct command_fact){0};
    const uint8_t kind = codec_get_u8(&r);
    if (kind == EFFECT) { get_effect(&r, record->value, out); }
    if (kind == OUTCOME || kind == OUTCOME_WITH_VALUES || kind == RESTORED ||
        kind == RESTORED_WITH_VALUES) {
        get_outcome(&r, kind, record->value, out);
    }
    if (out->created.v == 0 || out->start.size > SHARD_USER_KEY_SIZE_MAX) { codec_fail(&r); }
    return codec_finish(&r);
}

void command_record_encode_without_periods(struct codec_writer *w,
                                           const struct command_record *self,
                                           const struct command_fact *fact) {
    if (fact->periods.size == 0) {
        command_record_encode(w, self);
        return;
    }
    const size_t before = (size_t)(fact->periods.data - self->value.data);
    const size_t after = self->value.size - before - fact->periods.size;
    codec_put_slice(w, self->key);
    codec_put_varint(w, before + after);
    codec_put_raw(w, slice_make(self->value.data, before));
    codec_put_raw(w, slice_make(fact->periods.data + fact->periods.size, after));
    codec_put_varint(w, self->version.v);
}

static struct slice end_with(uint8_t *out, size_t size, struct slice key) {
    ASSERT(size + key.size <= COMMAND_RECORD_KEY_SIZE_MAX);
    if (key.size > 0) { memcpy(out + size, key.data, key.size); }
    return slice_make(out, size + key.size);
}

struct slice command_fact_key(const struct command_fact *self,
                              uint8_t out[COMMAND_RECORD_KEY_SIZE_MAX]) {
    if (self->topic == 0) {
        static const uint8_t kinds[2][2] = {{OUTCOME, OUTCOME_WITH_VALUES},
                                            {RESTORED, RESTORED_WITH_VALUES}};
        out[0] = kinds[self->origin.keyspace != 0][self->counters.count > 0];
        memcpy(out + 1, self->txn.v, sizeof(self->txn.v));
        return end_with(out, 1 + sizeof(self->txn.v), self->start);
    }
    out[0] = EFFECT;
    codec_store_u32(out + 1, self->topic);
    command_position_store(self->position, out + 1 + sizeof(self->topic));
    return end_with(out, 1 + sizeof(self->topic) + COMMAND_POSITION_SIZE, self->start);
}

struct slice command_fact_value(const struct command_fact *self,
                                uint8_t out[COMMAND_FACT_VALUE_SIZE_MAX]) {
    ASSERT(self->topic == 0);
    size_t at = command_origin_store(&self->origin, out).size;
    at += command_counters_store(&self->counters, out + at).size;
    codec_store_u64(out + at, self->created.v);
    codec_store_u64(out + at + sizeof(uint64_t), self->request_hash);
    return slice_make(out, at + end_with(out + at, 2 * sizeof(uint64_t), self->end).size);
}

bool command_fact_overlaps(const struct command_fact *self, struct slice start, struct slice end) {
    if (end.size > 0 && slice_compare(self->start, end) >= 0) { return false; }
    if (self->topic != 0) { return slice_compare(self->start, start) >= 0; }
    return self->end.size == 0 || slice_compare(self->end, start) > 0;
}

// --- Export

void command_export_place_encode(struct codec_writer *w, const struct command_export_place *self) {
    codec_put_u8(w, (uint8_t)self->pass);
    codec_put_slice(w, self->shard);
    codec_put_slice(w, self->from);
    codec_put_varint(w, self->merged.v);
    codec_put_varint(w, self->restarted.v);
}

enum status command_export_place_decode(struct slice encoded, struct command_export_place *out) {
    *out = (struct command_export_place){0};
    if (encoded.size == 0) { return STATUS_OK; }
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->pass = command__get_enum(&r, COMMAND_PASS_EFFECTS, COMMAND_PASS_COUNT);
    out->shard = codec_get_slice(&r, SHARD_USER_KEY_SIZE_MAX);
    out->from = codec_get_slice(&r, FROM_SIZE_MAX);
    out->merged.v = codec_get_varint(&r);
    out->restarted.v = codec_get_varint(&r);
    return codec_finish(&r);
}

void command_export_encode(struct codec_writer *w, const struct command_export *self) {
    command__snapshot_encode(
        w, &(struct command_snapshot){.consistency = COMMAND_STRONG,
                                      .at_least = command_export_min_snapshot(self)});
    codec_put_varint(w, self->at.v);
    codec_put_varint(w, self->after.v);
    codec_put_varint(w, self->outcomes_after.v);
    command_export_place_encode(w, &self->place);
}

enum status command_export_decode(struct slice encoded, struct command_export *out) {
    struct codec_reader r;
    struct command_snapshot snapshot = {0};
    codec_reader_init(&r, encoded);
    command__snapshot_decode(&r, &snapshot);
    out->at.v = codec_get_varint(&r);
    out->after.v = codec_get_varint(&r);
    out->outcomes_after.v = codec_get_varint(&r);
    if (command_export_place_decode(get_rest(&r), &out->place) != STATUS_OK ||
        snapshot.consistency != COMMAND_STRONG || snapshot.at.v != 0 || out->at.v == 0 ||
        hlc_before(out->at, out->after) ||
        !hlc_equal(snapshot.at_least, command_export_min_snapshot(out))) {
        codec_fail(&r);
    }
    return codec_finish(&r);
}

void command_export_page_encode(struct codec_writer *w, const struct command_export_page *self) {
    codec_put_u8(w, self->inexact);
    codec_put_slice(w, self->next);
    codec_put_raw(w, self->records);
}

enum status command_export_page_decode(struct slice encoded, struct command_export_page *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    out->inexact = command__get_bool(&r);
    out->next = codec_get_slice(&r, COMMAND_RECORDS_SIZE);
    out->records = get_rest(&r);
    return codec_finish(&r);
}

// --- Import

bool command_is_import(struct slice encoded) {
    return encoded.size > 0 && encoded.data[0] == IMPORT_FORMAT;
}

void command_import_encode(struct codec_writer *w, const struct command_import *self) {
    codec_put_u8(w, IMPORT_FORMAT);
    codec_put_u64(w, self->at.v);
    codec_put_raw(w, self->records);
}

enum status command_import_decode(struct slice encoded, struct command_import *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    if (codec_get_u8(&r) != IMPORT_FORMAT) { return STATUS_CORRUPT; }
    *out = (struct command_import){.at = {codec_get_u64(&r)}};
    out->records = get_rest(&r);
    if (r.status != STATUS_OK) { return r.status; }
    codec_reader_init(&r, out->records);
    uint32_t count = 0;
    for (struct command_record record; command_record_next(&r, &record);) {
        struct command_fact fact;
        if (++count > COMMAND_RECORDS_MAX || command_fact_decode(&record, &fact) != STATUS_OK ||
            hlc_before(out->at, fact.created)) {
            return STATUS_CORRUPT;
        }
    }
    return codec_finish(&r);
}
