// SPDX-License-Identifier: Apache-2.0
// The two ways to find positions in the store. Both run in jobs, and report in no useful order.
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/changes/changes_internal.h"

#include <string.h>

enum { STEPS_BEFORE_SEEK = 8, STEP_SIZE = 512, STEPS_PER_SEEK = 4, CREDIT_DIVISOR = 64 };

void changes__scan_init(struct changes_scan *scan, struct changes *self, struct slice start,
                        struct slice end) {
    scan->task.changes = self;
    scan->store = apply_store(self->config.apply);
    scan->start = bytes_copy(start);
    scan->end = bytes_copy(end);
    buf_init(&scan->last, APPLY_INDEX_KEY_SIZE_MAX);
}

void changes__scan_deinit(struct changes_scan *scan) {
    bytes_unref(scan->start);
    bytes_unref(scan->end);
    buf_deinit(&scan->last);
}

// --- Versions ---

// `newer` is the timestamp of the key's next version.
static enum status visit(struct changes_scan *scan, struct engine_cursor *cursor,
                         struct hlc_ts newer, bool *out_full) {
    const struct slice encoded = engine_cursor_key(cursor);
    struct mvcc_version version = {.ts = mvcc_key_ts(encoded)};
    enum status st = STATUS_OK;
    if (scan->expiries) {
        st = mvcc_version_decode(engine_cursor_value(cursor), version.ts, &version);
    }
    const bool writes = scan->writes && !hlc_before(version.ts, scan->first);
    const bool expires = version.expires.v != 0 && !hlc_before(version.expires, scan->first) &&
                         hlc_before(version.expires, newer);
    if (st != STATUS_OK || (!writes && !expires)) { return st; }
    uint8_t key[SHARD_KEY_SIZE_MAX];
    struct command_place place = {.key.data = key};
    st = mvcc_key_decode(encoded, key, &place.key.size, &place.ts);
    if (st == STATUS_OK && writes) { *out_full |= !scan->add(scan, place, false); }
    place.ts = version.expires;
    if (st == STATUS_OK && expires) { *out_full |= !scan->add(scan, place, true); }
    return st;
}

static void seek_past_last(const struct changes_scan *scan, struct engine_cursor *cursor) {
    uint8_t key[MVCC_KEY_SIZE_MAX + 1];
    memcpy(key, scan->last.data, scan->last.size);
    key[scan->last.size] = 0;
    engine_cursor_seek(cursor, slice_make(key, scan->last.size + 1));
}

// Of the versions before `first`, only a key's newest can expire later. `skipped` counts the rest.
static enum status step(struct changes_scan *scan, struct engine_cursor *cursor, uint32_t *skipped,
                        bool *out_full) {
    const struct slice key = engine_cursor_key(cursor);
    if (key.size <= ENGINE_VERSION_SUFFIX_SIZE) { return STATUS_CORRUPT; }
    MARK("changes.visit");
    const size_t row_size = key.size - ENGINE_VERSION_SUFFIX_SIZE;
    const bool same =
        scan->last.size == key.size && memcmp(scan->last.data, key.data, row_size) == 0;
    const struct hlc_ts newer = same ? mvcc_key_ts(buf_slice(&scan->last)) : HLC_MAX;
    buf_reset(&scan->last);
    enum status st = buf_append(&scan->last, key);
    *skipped = hlc_before(newer, scan->first) ? *skipped + 1 : 0;
    if (st == STATUS_OK && *skipped == 0) { st = visit(scan, cursor, newer, out_full); }
    if (st != STATUS_OK || *skipped < STEPS_BEFORE_SEEK) {
        engine_cursor_next(cursor);
        return st;
    }
    memset(scan->last.data + row_size, UINT8_MAX, ENGINE_VERSION_SUFFIX_SIZE);
    seek_past_last(scan, cursor);
    return STATUS_OK;
}

enum status changes__scan_versions(struct changes_scan *scan, uint32_t steps) {
    uint8_t low[MVCC_KEY_SIZE_MAX];
    uint8_t high[MVCC_KEY_SIZE_MAX];
    const struct slice end =
        slice_make(high, mvcc_key_encode(bytes_slice(scan->end), HLC_MAX, high));
    struct engine_cursor *cursor = engine_cursor_create_below(scan->store, ENGINE_VERSION, end);
    engine_cursor_reach(cursor, ENGINE_REACH_BULK);
    if (scan->last.size > 0) {
        seek_past_last(scan, cursor);
    } else {
        engine_cursor_seek(
            cursor, slice_make(low, mvcc_key_encode(bytes_slice(scan->start), HLC_MAX, low)));
    }
    enum status st = STATUS_OK;
    uint32_t skipped = 0;
    bool full = false;
    for (size_t taken = 0; st == STATUS_OK && engine_cursor_valid(cursor) &&
                           slice_compare(engine_cursor_key(cursor), end) < 0;) {
        const bool pauses = full || taken >= steps;
        taken += 1 + engine_cursor_value(cursor).size / STEP_SIZE;
        st = pauses ? STATUS_NOT_CACHED : step(scan, cursor, &skipped, &full);
    }
    if (st == STATUS_OK) { st = engine_cursor_status(cursor); }
    engine_cursor_destroy(cursor);
    return st;
}

// --- The index ---

// Passes an entry of another range. Steps are cheaper than a seek while the buckets are small, so
// each bucket earns a few. Once the credit is spent, the rest of the job seeks.
static void skip(struct engine_cursor *cursor, struct slice target, uint32_t *credit) {
    if (*credit > 0) {
        (*credit)--;
        engine_cursor_next(cursor);
        return;
    }
    MARK("changes.index_seek");
    engine_cursor_seek(cursor, target);
}

enum status changes__scan_index(struct changes_scan *scan, uint32_t keyspace, uint32_t steps,
                                struct hlc_ts *last) {
    const struct slice start = bytes_slice(scan->start);
    const struct slice stop = bytes_slice(scan->end);
    uint8_t low[APPLY_INDEX_KEY_SIZE_MAX];
    uint8_t high[APPLY_INDEX_KEY_SIZE_MAX];
    uint8_t key[SHARD_KEY_SIZE_MAX];
    const struct slice end = apply_index_bound(keyspace, apply_index_bucket(*last), stop, high);
    struct engine_cursor *cursor = engine_cursor_create_below(scan->store, ENGINE_LOCAL, end);
    uint32_t bucket = apply_index_bucket(scan->first);
    const bool resumed = scan->last.size > 0;
    engine_cursor_seek(cursor, resumed ? buf_slice(&scan->last)
                                       : apply_index_bound(keyspace, bucket, start, low));
    enum status st = STATUS_OK;
    uint32_t credit = steps / CREDIT_DIVISOR;
    for (uint32_t taken = 0;
         engine_cursor_valid(cursor) && slice_compare(engine_cursor_key(cursor), end) < 0;
         taken++) {
        struct apply_index_entry entry;
        st = apply_index_decode(engine_cursor_key(cursor), key, &entry);
        if (st != STATUS_OK) { break; }
        MARK("changes.index_entry");
        const uint32_t reached = apply_index_bucket(entry.place.ts);
        if (reached > bucket && taken > 0 && (resumed || taken >= steps)) {
            last->v = ((uint64_t)reached << APPLY_INDEX_BUCKET_SHIFT) - 1;
            break;
        }
        if (taken >= steps) {
            buf_reset(&scan->last);
            st = buf_append(&scan->last, engine_cursor_key(cursor));
            if (st == STATUS_OK) { st = STATUS_NOT_CACHED; }
            break;
        }
        taken += (uint32_t)entry.place.key.size / STEP_SIZE;
        if (reached > bucket && credit > 0) {
            credit = (uint32_t)min_u64(credit + STEPS_PER_SEEK, steps / CREDIT_DIVISOR);
        }
        bucket = reached;
        const bool beyond = slice_compare(stop, entry.place.key) <= 0;
        if (beyond || slice_compare(entry.place.key, start) < 0) {
            skip(cursor, apply_index_bound(keyspace, bucket + beyond, start, low), &credit);
            continue;
        }
        if (entry.expires ? scan->expiries : scan->writes) {
            (void)scan->add(scan, entry.place, entry.expires);
        }
        engine_cursor_next(cursor);
    }
    if (st == STATUS_OK) { st = engine_cursor_status(cursor); }
    engine_cursor_destroy(cursor);
    return st;
}
