// SPDX-License-Identifier: Apache-2.0
#include "tests/lib/mvcc_checks.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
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

enum status mvcc_digest(struct engine *engine, struct slice start, struct slice end,
                        uint64_t *out_digest) {
    ASSERT(start.size <= SHARD_KEY_SIZE_MAX && end.size <= SHARD_KEY_SIZE_MAX);
    uint8_t low[MVCC_KEY_SIZE_MAX];
    uint8_t high[MVCC_KEY_SIZE_MAX];
    const struct slice from = slice_make(low, mvcc_key_encode(start, HLC_MAX, low));
    const struct slice to =
        end.size > 0 ? slice_make(high, mvcc_key_encode(end, HLC_MAX, high)) : SLICE_EMPTY;
    struct engine_cursor *cursor = engine_cursor_create(engine, ENGINE_VERSION);
    uint64_t digest = 0;
    for (engine_cursor_seek(cursor, from); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        if (to.size > 0 && slice_compare(key, to) >= 0) { break; }
        // The sizes keep (ab, c) and (a, bc) apart.
        digest = hash64_u64(hash64(key, digest) + key.size);
        digest = hash64(engine_cursor_value(cursor), digest);
    }
    const enum status st = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    if (st == STATUS_OK) { *out_digest = digest; }
    return st;
}
