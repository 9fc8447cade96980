// SPDX-License-Identifier: Apache-2.0
#include "txn/command/command_topic.h"

#include "dataplane/base/units.h"
#include "txn/command/command_internal.h"

#include <stdio.h>

enum { REFUSALS_MAX = 1000, VISIBILITY_MS_MIN = 100, VISIBILITY_MS_MAX = 12 * 3600 * 1000 };
enum { DELIVERIES_MAX = 1000 };
enum { IS_PAUSED = 1, HAS_DELIVERIES_MAX = 2, IS_CLOSED = 4, FLAGS_END = 8 };
// What follows the tallies of a page: its end, or first the due time of a slot.
enum { TALLY_END = 0, TALLY_DUE = 2 };

enum status command_topic_check(const struct command_topic *self, struct err *err) {
    if (self->refusals_max > REFUSALS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "refusals_max is %u; expected 0 (unlimited) to %d", self->refusals_max,
                       REFUSALS_MAX);
    }
    if (self->deliveries_max > DELIVERIES_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "deliveries_max is %u; expected 0 (unlimited) to %d", self->deliveries_max,
                       DELIVERIES_MAX);
    }
    if (self->visibility_ms < VISIBILITY_MS_MIN || self->visibility_ms > VISIBILITY_MS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "visibility is %s; expected 100 ms to 12 h",
                       units_format(self->visibility_ms, UNITS_MS, (char[UNITS_TEXT_SIZE]){0}));
    }
    if (self->bytes_max == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "bytes_max must be at least 1");
    }
    return STATUS_OK;
}

bool command_topic_equal(const struct command_topic *a, const struct command_topic *b) {
    return a->paused == b->paused && a->refusals_max == b->refusals_max &&
           a->visibility_ms == b->visibility_ms && a->bytes_max == b->bytes_max &&
           a->deliveries_max == b->deliveries_max && a->closed == b->closed &&
           a->renewed == b->renewed;
}

void command_topic_encode(struct codec_writer *w, const struct command_topic *self) {
    const bool limited = self->deliveries_max != 0;
    codec_put_u8(w, (uint8_t)((self->paused ? IS_PAUSED : 0) | (limited ? HAS_DELIVERIES_MAX : 0) |
                              (self->closed != 0 ? IS_CLOSED : 0)));
    if (self->closed != 0) {
        codec_put_varint(w, self->closed);
        codec_put_varint(w, self->renewed);
    }
    if (limited) { codec_put_u32(w, self->deliveries_max); }
    codec_put_u32(w, self->refusals_max);
    codec_put_u32(w, self->visibility_ms);
    codec_put_varint(w, self->bytes_max);
}

struct command_topic command_topic_decode(struct codec_reader *r) {
    const uint8_t flags = command__get_enum(r, 0, FLAGS_END);
    struct command_topic self = {.paused = (flags & IS_PAUSED) != 0};
    if ((flags & IS_CLOSED) != 0) {
        self.closed = codec_get_varint(r);
        self.renewed = codec_get_varint(r);
        if (self.closed == 0) { codec_fail(r); }
    }
    if ((flags & HAS_DELIVERIES_MAX) != 0) {
        self.deliveries_max = codec_get_u32(r);
        if (self.deliveries_max == 0) { codec_fail(r); }
    }
    self.refusals_max = codec_get_u32(r);
    self.visibility_ms = codec_get_u32(r);
    self.bytes_max = codec_get_varint(r);
    if (command_topic_check(&self, NULL) != STATUS_OK) { codec_fail(r); }
    return self;
}

void command_tally_encode(struct codec_writer *w, const struct command_tally *tallies,
                          const struct command_effect *next) {
    for (const struct command_tally *it = tallies; it < tallies + COMMAND_TOPICS_MAX; it++) {
        for (uint32_t i = 0; i < COMMAND_SUM_COUNT; i++) {
            codec_put_varint(w, it->sums[i]);
        }
        codec_put_varint(w, it->oldest.v);
        codec_put_u32(w, it->consumers);
        codec_put_slice(w, slice_from_string(it->reason));
    }
    codec_put_u32(w, next->topic);
    for (uint8_t slot = 0; slot < COMMAND_TOPICS_MAX; slot++) {
        if (tallies[slot].due_us == 0) { continue; }
        codec_put_u8(w, TALLY_DUE);
        codec_put_u8(w, slot);
        codec_put_varint(w, tallies[slot].due_us);
    }
    command_outbox_end_encode(w, (struct command_outbox_place){next->key, next->position});
}

enum status command_tally_add(struct slice page, struct command_tally *tallies,
                              struct command_outbox *request) {
    struct codec_reader r;
    codec_reader_init(&r, page);
    for (struct command_tally *it = tallies; it < tallies + COMMAND_TOPICS_MAX; it++) {
        for (uint32_t i = 0; i < COMMAND_SUM_COUNT; i++) {
            it->sums[i] += codec_get_varint(&r);
        }
        const struct hlc_ts oldest = {codec_get_varint(&r)};
        const uint32_t consumers = codec_get_u32(&r);
        const struct slice reason = codec_get_slice(&r, COMMAND_REASON_SIZE_MAX);
        if (oldest.v != 0) {
            it->oldest = it->oldest.v == 0 ? oldest : hlc_smaller(it->oldest, oldest);
        }
        if (consumers > it->consumers) { it->consumers = consumers; }  // each is at every leader
        if (reason.size > 0) {
            (void)snprintf(it->reason, sizeof(it->reason), "%.*s", (int)reason.size, reason.data);
        }
    }
    request->topic = codec_get_u32(&r);
    uint8_t tag = codec_get_u8(&r);
    for (; tag == TALLY_DUE; tag = codec_get_u8(&r)) {
        struct command_tally *it = &tallies[command__get_enum(&r, 0, COMMAND_TOPICS_MAX)];
        const uint64_t due_us = codec_get_varint(&r);
        if (it->due_us == 0 || due_us < it->due_us) { it->due_us = due_us; }
    }
    if (tag != TALLY_END) { codec_fail(&r); }
    return command_outbox_end_decode(&r, &request->from);
}
