// SPDX-License-Identifier: Apache-2.0
// Versions are stored by key, so a scan visits the whole range. A full index keeps the earliest
// wanted positions, so each scan makes progress however many there are. Its zone map lets the next
// scan skip the parts of the range that were written at other times.
#include "txn/changes/changes_index.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/codec.h"
#include "storage/mvcc/mvcc.h"

#include <string.h>

enum { STEPS_BEFORE_SEEK = 8, STEP_SIZE_MAX = 4 << 20, SLACK_US = 10000000, ZONE_SHARE = 2 };

// --- Zone maps ---
// zone: u64 earliest | u64 latest | slice end

enum { ENCODED_SIZE_MAX = 4 << 20 };

static void changes_zones_init(struct changes_zones *self, struct hlc_ts until, size_t *total) {
    *self = (struct changes_zones){.until = until};
    self->total = total;
    buf_init(&self->encoded, ENCODED_SIZE_MAX);
}

static void changes_zones_clear(struct changes_zones *self) {
    if (self->total == NULL) { return; }
    *self->total -= self->encoded.size;
    buf_deinit(&self->encoded);
    *self = (struct changes_zones){0};
}

// Appends the zone that ends before an encoded key. Does nothing to a complete or cleared map.
static void changes_zones_add(struct changes_zones *self, struct changes_zone zone,
                              struct slice end) {
    if (self->until.v == 0 || self->is_complete) { return; }
    const size_t before = self->encoded.size;
    struct codec_writer w;
    codec_writer_init(&w, &self->encoded);
    codec_put_u64(&w, zone.earliest.v);
    codec_put_u64(&w, zone.latest.v);
    codec_put_slice(&w, end);
    *self->total += self->encoded.size - before;
    if (w.status != STATUS_OK) { changes_zones_clear(self); }
}

// Returns the first encoded key from `at` on that may have a version in the window.
static struct slice changes_zones_skip(struct changes_zones *self, struct changes_zone window,
                                       struct slice at) {
    while (self->is_complete && self->offset < self->encoded.size) {
        ASSERT(!hlc_before(self->until, window.latest));
        struct codec_reader r;
        codec_reader_init(
            &r, slice_make(self->encoded.data + self->offset, self->encoded.size - self->offset));
        const uint64_t earliest = codec_get_u64(&r);
        const uint64_t latest = codec_get_u64(&r);
        const struct slice end = codec_get_slice(&r, ENCODED_SIZE_MAX);
        ASSERT(r.status == STATUS_OK);
        if (slice_compare(at, end) < 0) {
            if (earliest <= window.latest.v && window.earliest.v <= latest) { break; }
            at = end;
        }
        self->offset = self->encoded.size - codec_remaining(&r);
    }
    return at;
}

// --- The window ---

static void assign(struct command_place **field, struct command_place place) {
    struct command_place *copy = changes_place_copy(place);
    mem_free(*field);
    *field = copy;
}

void changes_index_init(struct changes_index *self, const struct changes_query *query,
                        struct hlc_ts to, size_t *total_size) {
    *self = (struct changes_index){.kind = query->kind,
                                   .start = bytes_copy(query->start),
                                   .end = bytes_copy(query->end),
                                   .wanted = changes_place_copy(query->after)};
    self->positions.total = total_size;
    changes_index_widen(self, query->after, to);
}

void changes_index_deinit(struct changes_index *self) {
    changes_set_clear(&self->positions);
    changes_zones_clear(&self->zones);
    bytes_unref(self->start);
    bytes_unref(self->end);
    bytes_unref(self->resume);
    mem_free(self->from);
    mem_free(self->to);
    mem_free(self->wanted);
}

void changes_index_skip_scan(struct changes_index *self, struct hlc_ts last) {
    ASSERT(self->state == CHANGES_QUEUED);
    assign(&self->from, (struct command_place){.ts = last});
    self->state = CHANGES_LOADED;
}

void changes_index_want(struct changes_index *self, struct command_place after) {
    if (command_place_compare(after, *self->wanted) < 0) { assign(&self->wanted, after); }
}

void changes_index_widen(struct changes_index *self, struct command_place after, struct hlc_ts to) {
    ASSERT(self->state == CHANGES_QUEUED);
    changes_index_want(self, after);
    if (self->zones.is_complete && command_place_compare(after, *self->to) < 0) {
        assign(&self->from, *self->wanted);
        return;
    }
    const uint64_t slack = hlc_smaller(self->wanted->ts, hlc_from_wall(SLACK_US)).v;
    assign(&self->from, (struct command_place){.ts = {self->wanted->ts.v - slack}});
    assign(&self->to, (struct command_place){.ts = to});
    changes_zones_clear(&self->zones);
    if (self->kind == CHANGES_WRITES) {
        changes_zones_init(&self->zones, to, self->positions.total);
    }
}

void changes_index_inherit(struct changes_index *self, struct changes_index *previous) {
    ASSERT(self->state == CHANGES_QUEUED);
    const struct command_place until = {.ts = hlc_smaller(previous->zones.until, self->to->ts)};
    if (previous->state != CHANGES_LOADED || previous->kind != self->kind ||
        self->zones.is_complete || until.ts.v == 0 ||
        command_place_compare(until, *self->wanted) <= 0 ||
        !slice_equal(bytes_slice(previous->start), bytes_slice(self->start)) ||
        !slice_equal(bytes_slice(previous->end), bytes_slice(self->end))) {
        return;
    }
    changes_zones_clear(&self->zones);
    self->zones = previous->zones;
    self->zones.is_complete = true;
    self->zones.offset = 0;
    previous->zones = (struct changes_zones){0};
    assign(&self->from, *self->wanted);  // the slack alone could span many zones
    assign(&self->to, until);
}

bool changes_index_covers(const struct changes_index *self, const struct changes_query *query) {
    return self->kind == query->kind && command_place_compare(*self->from, query->after) <= 0 &&
           command_place_compare(query->after, *self->to) < 0 &&
           slice_compare(bytes_slice(self->start), query->start) <= 0 &&
           slice_compare(query->end, bytes_slice(self->end)) <= 0;
}

bool changes_index_add(struct changes_index *self, struct command_place place) {
    const bool inside = command_place_compare(*self->from, place) < 0 &&
                        command_place_compare(place, *self->to) <= 0 &&
                        slice_compare(bytes_slice(self->start), place.key) <= 0 &&
                        slice_compare(place.key, bytes_slice(self->end)) < 0;
    if (inside) { changes_set_add(&self->positions, place); }
    return inside;
}

static void evict_first(struct changes_index *self) {
    assign(&self->from, changes_set_first(&self->positions));
    changes_set_drop_first(&self->positions);
}

void changes_index_shrink(struct changes_index *self, size_t size_max) {
    struct changes_set *positions = &self->positions;
    if (self->zones.encoded.size > size_max / ZONE_SHARE) { changes_zones_clear(&self->zones); }
    while (positions->size > size_max && positions->count > 1) {
        if (command_place_compare(changes_set_first(positions), *self->wanted) <= 0) {
            evict_first(self);
        } else {
            changes_set_drop_last(positions);
            assign(&self->to, changes_set_last(positions));
        }
    }
}

void changes_index_trim(struct changes_index *self, struct hlc_ts up_to) {
    while (self->positions.count > 0 &&
           !hlc_before(up_to, changes_set_first(&self->positions).ts)) {
        evict_first(self);
    }
}

void changes_index_split(struct changes_index *self, struct slice key,
                         struct changes_index *right) {
    ASSERT(self->state == CHANGES_LOADED);
    *right = (struct changes_index){.kind = self->kind,
                                    .state = CHANGES_LOADED,
                                    .start = bytes_copy(key),
                                    .end = self->end,
                                    .from = changes_place_copy(*self->from),
                                    .to = changes_place_copy(*self->to),
                                    .wanted = changes_place_copy(*self->wanted),
                                    .positions = {.total = self->positions.total}};
    self->end = bytes_ref(right->start);
    changes_zones_clear(&self->zones);
    changes_set_split(&self->positions, key, &right->positions);
}

// --- The scan ---

struct scan {
    struct engine_cursor *cursor;
    uint32_t steps;       // within the current key
    struct hlc_ts newer;  // a newer version of that key; HLC_MAX = none was seen
    struct changes_zone zone;
};

static enum status add_expiry(struct changes_index *self, const struct scan *scan,
                              struct command_place place) {
    struct mvcc_version version;
    const enum status st =
        mvcc_version_decode(engine_cursor_value(scan->cursor), place.ts, &version);
    if (st == STATUS_OK && version.expires.v != 0 && hlc_before(version.expires, scan->newer)) {
        (void)changes_index_add(self, (struct command_place){version.expires, place.key});
    }
    return st;
}

static void widen_zone(struct changes_zone *zone, struct hlc_ts earliest, struct hlc_ts latest) {
    zone->earliest = hlc_smaller(zone->earliest, earliest);
    zone->latest = hlc_larger(zone->latest, latest);
}

// Moves on from the version at `encoded`, which is a copy. `target` is the newest version of its
// key that could still matter; zero = none. A few steps cost less than a seek.
static void advance(struct scan *scan, struct slice encoded, struct command_place target) {
    const struct hlc_ts ts = mvcc_key_ts(encoded);
    if (scan->steps >= STEPS_BEFORE_SEEK && hlc_before(target.ts, ts)) {
        uint8_t sought[MVCC_KEY_SIZE_MAX];
        const size_t size = mvcc_key_encode(target.key, target.ts, sought);
        engine_cursor_seek(scan->cursor, slice_make(sought, size));
        widen_zone(&scan->zone, target.ts, ts);
    } else {
        engine_cursor_next(scan->cursor);
    }
    encoded.size -= ENGINE_VERSION_SUFFIX_SIZE;
    const bool same_key = engine_cursor_valid(scan->cursor) &&
                          slice_has_prefix(engine_cursor_key(scan->cursor), encoded);
    scan->steps = same_key ? scan->steps + 1 : 0;
    scan->newer = same_key ? ts : HLC_MAX;
}

static enum status visit(struct changes_index *self, struct scan *scan, struct slice encoded) {
    if (encoded.size <= ENGINE_VERSION_SUFFIX_SIZE) { return STATUS_CORRUPT; }
    MARK("changes.visit");
    uint8_t key[SHARD_KEY_SIZE_MAX];
    struct command_place place = {mvcc_key_ts(encoded), {key, 0}};
    if (!hlc_before(self->zones.until, place.ts)) { widen_zone(&scan->zone, place.ts, place.ts); }
    // Most writes lie outside the window, and stepping over them needs no decoded key.
    if (self->kind == CHANGES_WRITES && scan->steps < STEPS_BEFORE_SEEK &&
        (hlc_before(place.ts, self->from->ts) || hlc_before(self->to->ts, place.ts))) {
        advance(scan, encoded, place);
        return STATUS_OK;
    }
    enum status st = mvcc_key_decode(encoded, key, &place.key.size, &place.ts);
    if (st != STATUS_OK) { return st; }
    if (self->kind == CHANGES_WRITES) {
        (void)changes_index_add(self, place);
    } else {
        st = add_expiry(self, scan, place);
    }
    // Of the versions before the window, only a key's newest can expire inside it.
    const bool early = command_place_compare(place, *self->from) <= 0;
    advance(scan, encoded, (struct command_place){early ? HLC_ZERO : self->to->ts, place.key});
    return st;
}

static struct slice encode_bound(const struct bytes *key, uint8_t out[MVCC_KEY_SIZE_MAX]) {
    return slice_make(out, mvcc_key_encode(bytes_slice(key), HLC_MAX, out));
}

static void resume_at(struct changes_index *self, struct slice encoded) {
    struct bytes *copy = bytes_copy(encoded);
    bytes_unref(self->resume);
    self->resume = copy;
}

uint32_t changes_index_scan(struct changes_index *self, struct engine *engine, uint32_t count) {
    ASSERT(self->state < CHANGES_LOADED);
    uint8_t bound[MVCC_KEY_SIZE_MAX];
    const struct changes_zone window = {self->from->ts, self->to->ts};
    if (self->resume == NULL) { resume_at(self, encode_bound(self->start, bound)); }
    resume_at(self, changes_zones_skip(&self->zones, window, bytes_slice(self->resume)));
    const struct slice end = encode_bound(self->end, bound);
    struct scan scan = {engine_cursor_create_below(engine, ENGINE_VERSION, end), .newer = HLC_MAX,
                        .zone.earliest = HLC_MAX};
    // Pages will soon read the values of writes, but few values that expire.
    if (self->kind == CHANGES_EXPIRIES) { engine_cursor_reach(scan.cursor, ENGINE_REACH_BULK); }
    engine_cursor_seek(scan.cursor, bytes_slice(self->resume));
    uint8_t last[MVCC_KEY_SIZE_MAX];
    size_t last_size = 0;
    enum status st = STATUS_OK;
    uint32_t visited = 0;
    size_t size = 0;
    while (st == STATUS_OK && engine_cursor_valid(scan.cursor) &&
           slice_compare(engine_cursor_key(scan.cursor), end) < 0) {
        const struct slice key = engine_cursor_key(scan.cursor);
        last_size = key.size < sizeof(last) ? key.size : sizeof(last);
        memcpy(last, key.data, last_size);
        if (visited == count || size > STEP_SIZE_MAX) {
            st = STATUS_NOT_CACHED;
            break;
        }
        visited++;
        size += engine_cursor_value(scan.cursor).size;
        st = visit(self, &scan, slice_make(last, last_size));
    }
    if (st == STATUS_OK) { st = engine_cursor_status(scan.cursor); }
    engine_cursor_destroy(scan.cursor);
    // After a run of tombstones the last version is visited again, which adds nothing new.
    const struct slice next = st == STATUS_OK ? end : slice_make(last, last_size);
    if (slice_compare(bytes_slice(self->resume), next) < 0) {
        changes_zones_add(&self->zones, scan.zone, next);
        resume_at(self, next);
    }
    self->state = st == STATUS_OK ? CHANGES_LOADED : CHANGES_FAILED;
    if (st == STATUS_NOT_CACHED) { self->state = CHANGES_SCANNING; }
    return visited;
}
