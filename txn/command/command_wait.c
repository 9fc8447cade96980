// SPDX-License-Identifier: Apache-2.0
// waits: varint with a bit for each cause that took time | varint microseconds of each |
//        16 bytes holder, with a lock
#include "txn/command/command_wait.h"

#include "dataplane/base/assert.h"

#include <string.h>

const char *command_wait_name(enum command_wait cause) {
    static const char *const names[COMMAND_WAIT_COUNT] = {
        [COMMAND_WAIT_NODE] = "node",
        [COMMAND_WAIT_PEER] = "peer",
        [COMMAND_WAIT_LEADER] = "leader",
        [COMMAND_WAIT_LOCK] = "lock",
        [COMMAND_WAIT_REPLICATION] = "replication",
        [COMMAND_WAIT_DISK] = "disk",
        [COMMAND_WAIT_CLOCK] = "clock",
        [COMMAND_WAIT_OVERLOAD] = "overload",
        [COMMAND_WAIT_RESOLVE] = "resolve",
        [COMMAND_WAIT_LIMIT] = "limit",
    };
    ASSERT((unsigned)cause < COMMAND_WAIT_COUNT);
    return names[cause];
}

void command_waits_add(struct command_waits *self, enum command_wait cause, uint64_t us) {
    const uint32_t room = UINT32_MAX - self->us[cause];
    self->us[cause] += us < room ? (uint32_t)us : room;
}

uint64_t command_waits_us(const struct command_waits *self) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < COMMAND_WAIT_COUNT; i++) {
        sum += self->us[i];
    }
    return sum;
}

enum command_wait command_waits_longest(const struct command_waits *self) {
    uint32_t longest = 0;
    for (uint32_t i = 1; i < COMMAND_WAIT_COUNT; i++) {
        if (self->us[i] > self->us[longest]) { longest = i; }
    }
    return (enum command_wait)longest;
}

void command_waits_encode(struct codec_writer *w, const struct command_waits *self) {
    uint64_t causes = 0;
    for (uint32_t i = 0; i < COMMAND_WAIT_COUNT; i++) {
        causes |= (uint64_t)(self->us[i] > 0) << i;
    }
    ASSERT(causes != 0);
    codec_put_varint(w, causes);
    for (uint32_t i = 0; i < COMMAND_WAIT_COUNT; i++) {
        if (self->us[i] > 0) { codec_put_varint(w, self->us[i]); }
    }
    if (self->us[COMMAND_WAIT_LOCK] > 0) {
        codec_put_raw(w, slice_make(self->holder.v, sizeof(self->holder.v)));
    }
}

void command_waits_decode(struct codec_reader *r, struct command_waits *out) {
    *out = (struct command_waits){0};
    const uint64_t causes = codec_get_varint(r);
    if (causes == 0 || causes >> COMMAND_WAIT_LIMIT != 0) { codec_fail(r); }
    for (uint32_t i = 0; i < COMMAND_WAIT_COUNT; i++) {
        if ((causes >> i & 1) == 0) { continue; }
        const uint64_t us = codec_get_varint(r);
        if (us == 0 || us > UINT32_MAX) { codec_fail(r); }
        out->us[i] = (uint32_t)us;
    }
    if (out->us[COMMAND_WAIT_LOCK] == 0) { return; }
    const struct slice holder = codec_get_raw(r, sizeof(out->holder.v));
    if (r->status == STATUS_OK) { memcpy(out->holder.v, holder.data, holder.size); }
}
