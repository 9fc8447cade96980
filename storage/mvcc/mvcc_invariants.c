// SPDX-License-Identifier: Apache-2.0
// Checks the span cache against the stored versions, without the code that walks them for readers.
#include "storage/mvcc/mvcc_skip.h"

static const char *row_violation(const struct engine_cursor *cursor, struct span_deaths deaths) {
    struct mvcc_version newest;
    const struct hlc_ts ts = mvcc_key_ts(engine_cursor_key(cursor));
    if (hlc_before(deaths.last, ts)) { return "a span hides a newer version"; }
    if (mvcc_version_decode(engine_cursor_value(cursor), ts, &newest) != STATUS_OK) {
        return "a span hides a corrupt version";
    }
    mvcc_expire(&newest, deaths.last);
    if (newest.kind != MVCC_DELETE) { return "a span hides a live row"; }
    return newest.retained && !deaths.retained ? "a span hides a retained delete" : NULL;
}

static const char *span_violation(struct engine_cursor *cursor, const struct span *span) {
    const char *found = NULL;
    engine_cursor_seek(cursor, bytes_slice(span->start));
    while (found == NULL && engine_cursor_valid(cursor) &&
           slice_compare(engine_cursor_key(cursor), bytes_slice(span->end)) < 0) {
        found = row_violation(cursor, span->deaths);
        const struct slice key = engine_cursor_key(cursor);
        struct bytes *next =
            span_edge_after(slice_make(key.data, key.size - ENGINE_VERSION_SUFFIX_SIZE));
        engine_cursor_seek(cursor, bytes_slice(next));
        bytes_unref(next);
    }
    return found;
}

const char *mvcc_spans_violation(struct engine *cache) {
    const struct span_set *set = spans_peek(cache);
    if (set->size > spans_limits(cache).size_max) { return "the spans exceed their memory"; }
    if (set->count == 0) { return NULL; }
    struct engine_cursor *cursor = engine_cursor_create(cache, ENGINE_VERSION);
    const char *found = NULL;
    for (uint32_t i = 0; i < set->count && found == NULL; i++) {
        found = span_violation(cursor, set->items[i]);
    }
    engine_cursor_destroy(cursor);
    return found;
}
