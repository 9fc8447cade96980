// SPDX-License-Identifier: Apache-2.0
// What can be said of every engine in terms of its interface.
#include "storage/engine/engine.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

// Only a range deletion has its files compacted soon, so few large rows go by range too.
enum { CLEAR_KEYS_MAX = 1000, CLEAR_SIZE_MAX = 4 << 20 };

static _Thread_local bool blocking_is_forbidden;

bool engine_forbid_blocking(bool forbids) {
    const bool before = blocking_is_forbidden;
    blocking_is_forbidden = forbids;
    return before;
}

void engine_restore_blocking(const bool *forbids) {
    blocking_is_forbidden = *forbids;
}

void engine_assert_may_block(void) {
    ASSERT(!blocking_is_forbidden);
}

struct engine_cursor *engine_cursor_create_limited(struct engine *engine, enum engine_family family,
                                                   struct slice end, uint64_t *steps) {
    struct engine_cursor *cursor = engine_cursor_create(engine, family);
    engine_cursor_limit(cursor, (uint32_t)min_u64(max_u64(*steps, 1), ENGINE_SKIPS_MAX), steps);
    if (cursor->ops->bound != NULL) { cursor->ops->bound(cursor, end); }
    return cursor;
}

uint32_t engine_compaction_pause_s(const struct engine_pressure *before,
                                   const struct engine_pressure *after) {
    enum { TABLE_SIZE = 64 << 20, FACTOR = 16, BYTES_PER_S = 4 << 20, PAUSE_S_MAX = 120 };
    const uint64_t freed = before->files_size - min_u64(before->files_size, after->files_size);
    const uint64_t rewritten = after->requested_size - before->requested_size;
    const uint64_t allowed = min_u64(rewritten, TABLE_SIZE + FACTOR * freed);
    return (uint32_t)min_u64((rewritten - allowed) / BYTES_PER_S, PAUSE_S_MAX);
}

void engine_clear(struct engine *engine, struct engine_batch *batch, enum engine_family family,
                  struct slice start, struct slice end) {
    ENGINE_MAY_BLOCK("a range deletion after each miss would turn all reads into jobs");
    uint64_t steps = ENGINE_SKIPS_MAX;
    struct engine_cursor *cursor = engine_cursor_create_limited(engine, family, end, &steps);
    engine_cursor_seek(cursor, start);
    uint32_t keys = 0;
    size_t size = 0;
    while (engine_cursor_valid(cursor) && keys < CLEAR_KEYS_MAX && size < CLEAR_SIZE_MAX &&
           slice_compare(engine_cursor_key(cursor), end) < 0) {
        engine_remove(batch, family, engine_cursor_key(cursor));
        keys++;
        size += engine_cursor_value(cursor).size;
        engine_cursor_next(cursor);
    }
    // What cannot be read has to go as well.
    const bool whole =
        keys < CLEAR_KEYS_MAX && size < CLEAR_SIZE_MAX && engine_cursor_status(cursor) == STATUS_OK;
    engine_cursor_destroy(cursor);
    if (!whole) { engine_remove_range(batch, family, start, end); }
}
