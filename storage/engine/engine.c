// SPDX-License-Identifier: Apache-2.0
// What can be said of every engine in terms of its interface.
#include "storage/engine/engine.h"

// Only a range deletion has its files compacted soon, so few large rows go by range too.
enum { CLEAR_KEYS_MAX = 1000, CLEAR_SIZE_MAX = 4 << 20 };

void engine_clear(struct engine *engine, struct engine_batch *batch, enum engine_family family,
                  struct slice start, struct slice end) {
    struct engine_cursor *cursor = engine_cursor_create_below(engine, family, end);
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
