// SPDX-License-Identifier: Apache-2.0
// Checks the index against the segments.
#include "storage/seglog/seglog_internal.h"

static const char *find_violation(const struct seglog *self) {
    uint64_t live_size = 0;
    for (uint32_t i = 0; i < self->segment_count; i++) {
        if (i + 1 < self->segment_count && self->segments[i].summary == 0) {
            return "an older segment is not sealed";
        }
        live_size += self->segments[i].live_size;
    }
    for (struct seglog_key key = {0};; key = seglog_key_next(key)) {
        const struct seglog_slot *slot = seglog_index_seek(&self->index, &key, UINT32_MAX);
        if (slot == NULL) { break; }
        const uint32_t at = slot->segment - self->first_sequence;
        if (at >= self->segment_count) { return "a record is in a retired segment"; }
        if ((uint64_t)slot->offset + slot->size >
            (uint64_t)self->segments[at].end * SEGLOG_PAYLOAD_SIZE) {
            return "a record ends after its segment";
        }
        live_size -= slot->size + SEGLOG_RECORD_OVERHEAD;
    }
    return live_size == 0 ? NULL : "the live sizes do not match the index";
}

const char *seglog_violation(struct seglog *self) {
    seglog__lock(self);
    const char *found = find_violation(self);
    seglog__unlock(self);
    return found;
}
