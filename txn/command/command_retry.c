// SPDX-License-Identifier: Apache-2.0
#include "txn/command/command_retry.h"

enum { SUSPECT_AFTER = 2 };  // one disconnect is routine, and must not cost concurrency

static uint16_t saturate(uint64_t count) {
    return count < COMMAND_RETRY_COUNT_MAX ? (uint16_t)count : COMMAND_RETRY_COUNT_MAX;
}

void command_retry_encode(struct codec_writer *w, const struct command_retry *self) {
    codec_put_varint(w, self->counts.last);
    codec_put_varint(w, self->counts.failures);
    codec_put_varint(w, self->counts.abandoned);
    codec_put_varint(w, self->counts.excused);
    codec_put_varint(w, saturate(self->refusals));
    codec_put_u32(w, self->delay_ms);
    codec_put_u64(w, self->due_us);
}

static uint16_t get_count(struct codec_reader *r) {
    const uint64_t count = codec_get_varint(r);
    if (count > COMMAND_RETRY_COUNT_MAX) { codec_fail(r); }
    return (uint16_t)count;
}

struct command_retry command_retry_decode(struct codec_reader *r) {
    struct command_retry self;
    self.counts.last = get_count(r);
    self.counts.failures = get_count(r);
    self.counts.abandoned = get_count(r);
    self.counts.excused = get_count(r);
    self.refusals = get_count(r);
    self.delay_ms = codec_get_u32(r);
    self.due_us = codec_get_u64(r);
    return self;
}

bool command_retry_is_open(const struct command_retry_counts *self, uint32_t delivery) {
    return delivery > self->last || (delivery == self->last && self->abandoned > 0);
}

// An answer shows that the message does not crash its consumer, so excused deliveries are dropped.
bool command_retry_count_answer(struct command_retry_counts *self, uint32_t delivery) {
    if (!command_retry_is_open(self, delivery)) { return false; }
    const bool counted = delivery == self->last && self->excused == 0;
    *self = (struct command_retry_counts){
        .last = saturate(delivery), .failures = saturate(self->failures + (counted ? 0U : 1U))};
    return true;
}

bool command_retry_count_abandoned(struct command_retry_counts *self, uint32_t delivery,
                                   bool alone) {
    if (delivery <= self->last) { return false; }
    self->last = saturate(delivery);
    self->abandoned = saturate(self->abandoned + 1U);
    self->excused = saturate(self->excused + 1U);
    if (alone) {
        self->failures = saturate((uint64_t)self->failures + self->excused);
        self->excused = 0;
    }
    return true;
}

bool command_retry_is_suspect(const struct command_retry_counts *self) {
    return self->abandoned >= SUSPECT_AFTER;
}

bool command_retry_is_exclusive(const struct command_retry_counts *self, uint32_t deliveries_max) {
    return deliveries_max != 0 && self->abandoned > 0 &&
           1U + self->failures + self->excused >= deliveries_max;
}
