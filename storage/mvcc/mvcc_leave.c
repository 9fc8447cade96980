// SPDX-License-Identifier: Apache-2.0
// Passes a key's old versions. A step is several times cheaper than a seek, so a walk tries a few
// steps first. Neighboring keys tend to have similar histories: the more often those steps fail in
// a row, the more keys are left with a seek alone.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "storage/mvcc/mvcc_internal.h"

enum { DIRECT_SEEKS_MAX = 31 };

static bool is_at(const struct engine_cursor *cursor, struct slice prefix) {
    if (!engine_cursor_valid(cursor)) { return false; }
    const struct slice key = engine_cursor_key(cursor);
    return key.size == prefix.size + ENGINE_VERSION_SUFFIX_SIZE && slice_has_prefix(key, prefix);
}

// Returns whether steps were enough.
static bool try_steps(struct mvcc_stride *self, struct engine_cursor *cursor, struct slice prefix) {
    if (self->seeks_left > 0) {
        self->seeks_left--;
        return false;
    }
    for (int steps = 0; steps < MVCC_STEPS_MAX; steps++) {
        engine_cursor_next(cursor);
        if (!is_at(cursor, prefix)) {
            self->seeks_next = 0;
            return true;
        }
    }
    self->seeks_left = self->seeks_next;
    self->seeks_next = min_u64(2 * self->seeks_next + 1, DIRECT_SEEKS_MAX);
    return false;
}

void mvcc__leave_key(struct mvcc_reader *self, struct mvcc_stride *stride, size_t prefix_size) {
    ASSERT(prefix_size + ENGINE_VERSION_SUFFIX_SIZE <= sizeof(self->current));
    const struct slice prefix = slice_make(self->current, prefix_size);
    if (try_steps(stride, self->scan, prefix)) { return; }
    // Timestamp zero sorts last, and no other key continues after this one's terminator.
    mvcc__ts_encode(HLC_ZERO, self->current + prefix_size);
    engine_cursor_seek(self->scan,
                       slice_make(self->current, prefix_size + ENGINE_VERSION_SUFFIX_SIZE));
    if (is_at(self->scan, prefix)) { engine_cursor_next(self->scan); }
}
