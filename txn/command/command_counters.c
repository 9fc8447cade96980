// SPDX-License-Identifier: Apache-2.0
//   u8 count | per counter: u64 id | u64 value | u64 expiry
#include "txn/command/command_counters.h"

#include "dataplane/base/checksum.h"
#include "txn/command/command_internal.h"

uint64_t command_counter_id(struct slice key) {
    return hash64(shard_user_key(key), 0);
}

const struct command_counter *command_counters_find(const struct command_counters *self,
                                                    uint64_t id) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->items[i].id == id) { return &self->items[i]; }
    }
    return NULL;
}

bool command_counters_add(struct command_counters *self, struct command_counter counter) {
    if (self->count == COMMAND_COUNTERS_MAX || command_counters_find(self, counter.id) != NULL) {
        return false;
    }
    self->items[self->count++] = counter;
    return true;
}

void command_counters_add_all(struct command_counters *self, const struct command_counters *more) {
    for (uint32_t i = 0; i < more->count; i++) {
        (void)command_counters_add(self, more->items[i]);
    }
}

struct slice command_counters_store(const struct command_counters *self,
                                    uint8_t out[COMMAND_COUNTERS_SIZE_MAX]) {
    if (self->count == 0) { return SLICE_EMPTY; }
    size_t size = 0;
    out[size++] = (uint8_t)self->count;
    for (uint32_t i = 0; i < self->count; i++, size += 3 * sizeof(uint64_t)) {
        codec_store_u64(out + size, self->items[i].id);
        codec_store_u64(out + size + sizeof(uint64_t), (uint64_t)self->items[i].value);
        codec_store_u64(out + size + 2 * sizeof(uint64_t), self->items[i].expires.v);
    }
    return slice_make(out, size);
}

void command_counters_encode(struct codec_writer *w, const struct command_counters *self) {
    uint8_t bytes[COMMAND_COUNTERS_SIZE_MAX];
    if (self->count > 0) { codec_put_raw(w, command_counters_store(self, bytes)); }
}

void command_counters_decode(struct codec_reader *r, struct command_counters *out) {
    out->count = command__get_enum(r, 1, COMMAND_COUNTERS_MAX + 1);
    for (uint32_t i = 0; i < out->count; i++) {
        out->items[i].id = codec_get_u64(r);
        out->items[i].value = (int64_t)codec_get_u64(r);
        out->items[i].expires.v = codec_get_u64(r);
    }
}

void command__put_status(struct codec_writer *w, enum status status,
                         const struct command_counters *counters) {
    codec_put_u8(w, counters->count > 0 ? COMMAND_OK_WITH_COUNTERS : (uint8_t)status);
    command_counters_encode(w, counters);
}

enum status command__get_status(struct codec_reader *r, struct command_counters *out_counters) {
    const uint8_t status = codec_get_u8(r);
    if (status < STATUS_COUNT) { return (enum status)status; }
    if (status != COMMAND_OK_WITH_COUNTERS) { codec_fail(r); }
    command_counters_decode(r, out_counters);
    return STATUS_OK;
}
