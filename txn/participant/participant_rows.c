// SPDX-License-Identifier: Apache-2.0
// Reads and scans evaluated at a snapshot, rows encoded as they come.
//
// A page of a scan ends at the border of the shard: the answer then says "more" and where to go on,
// and the next page is routed by itself. So the caller of a scan needs no map. Each
// page has its own snapshot.
// LIMIT: a page passes over deleted keys without counting them; a range full of deletes is one long
// walk, after which the span cache lets scans skip it.
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "storage/mvcc/mvcc_gc.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_reach.h"
#include "txn/participant/participant_internal.h"

#include <string.h>

enum { ROW_OVERHEAD = 36 };           // of a row of a scan, encoded here or for a client, at most
enum { PASSED_SIZE_MAX = 32 << 20 };  // of the values that a page reads without returning them

// --- What a snapshot may miss ---

// A version above the snapshot that was prepared here by the time of first contact may have been
// acknowledged before the read began.
static bool uncertain_visit(void *ctx, const struct mvcc_version *version) {
    struct participant_walk *self = ctx;
    const struct hlc_ts limit = hlc_larger(self->contact, self->timestamp);
    const struct hlc_ts known = MUTANT(UNCERTAIN_BY_COMMIT) ? version->ts : version->prepared;
    if (!hlc_before(limit, known)) { self->uncertain = hlc_larger(self->uncertain, version->ts); }
    return true;
}

// A row that has expired by the time of first contact may have been shown as gone before the read
// began.
static void note_expiry(struct participant_walk *self, struct hlc_ts expires) {
    self->soonest = mvcc_sooner(self->soonest, expires);
    if (!hlc_before(self->contact, expires)) {
        self->uncertain = hlc_larger(self->uncertain, expires);
    }
}

// Over [start, end), or start alone, of a read over several shards (which has a first contact).
static enum status note_uncertain(struct participant_walk *self, struct slice start,
                                  struct slice end, bool alone) {
    if (self->contact.v == 0 || hlc_equal(self->contact, COMMAND_CONTACT_EXACT)) {
        return STATUS_OK;
    }
    const struct mvcc_above above = {.start = start,
                                     .end = end,
                                     .alone = alone,
                                     .ts = self->timestamp,
                                     .visit = uncertain_visit,
                                     .ctx = self};
    return mvcc_above(self->reader, &above);
}

// --- Keys ---

static bool row_fits(const struct codec_writer *w) {
    return w->status == STATUS_OK && w->buf->size <= COMMAND_READ_SIZE_MAX;
}

// The version at the snapshot, and what above it makes the snapshot uncertain. Most keys have
// nothing above it: then the newest is the answer to both, for one search.
static enum status read_version(struct participant_walk *self, struct slice key,
                                struct mvcc_version *out, bool *out_newest) {
    struct mvcc_reader *reader = self->reader;
    const struct hlc_ts snapshot = self->timestamp;
    if (self->contact.v != 0) {
        const enum status st = mvcc_read_newest(reader, key, snapshot, out);
        *out_newest = !hlc_before(snapshot, out->ts);
        if (*out_newest || (st != STATUS_OK && st != STATUS_NOT_FOUND)) { return st; }
    }
    return mvcc_read(reader, key, snapshot, out);
}

static uint8_t type_of(const struct mvcc_version *version) {
    return version->kind >= MVCC_TYPED
               ? (uint8_t)(version->kind - MVCC_TYPED + COMMAND_MERGE_COUNTER)
               : 0;
}

static enum status read_one(struct participant_walk *self, struct slice key, bool types,
                            struct codec_writer *w, const char **out_detail) {
    struct mvcc_version version;
    bool newest = false;
    const enum status st = read_version(self, key, &version, &newest);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        *out_detail = "cannot read the store";
        return st;
    }
    mvcc_forget_delete(&version, self->gc);
    note_expiry(self, version.expires);
    const struct command_row row = {.found = st == STATUS_OK,
                                    .type = types && st == STATUS_OK ? type_of(&version) : 0,
                                    .value = version.value,
                                    .version = version.ts,
                                    .expires = version.expires,
                                    .meta = version.meta};
    command_read_row_encode(w, &row);
    if (!row_fits(w)) {
        *out_detail = "the values read exceed 16 MiB in total; read fewer keys";
        return STATUS_RESOURCE_EXHAUSTED;
    }
    *out_detail = "cannot read the store";
    return newest ? STATUS_OK : note_uncertain(self, key, SLICE_EMPTY, true);
}

static enum status read_rows(struct participant_walk *self, const char **out_detail) {
    struct command_read_reader reader;
    struct codec_writer w;
    codec_writer_init(&w, &self->rows);
    *out_detail = "cannot decode the read";
    if (command_read_open(&reader, self->payload) != STATUS_OK) { return STATUS_INVALID_ARGUMENT; }
    for (uint32_t i = 0; i < reader.key_count; i++) {
        struct slice key;
        if (command_read_next(&reader, &key) != STATUS_OK) { return STATUS_INVALID_ARGUMENT; }
        if (!participant__in_range(self->range, key)) {
            *out_detail = "a key of the read is outside the shard";
            return STATUS_INVALID_ARGUMENT;
        }
        const enum status st = read_one(self, key, reader.snapshot.ignores_fence, &w, out_detail);
        if (st != STATUS_OK) { return st; }
    }
    return STATUS_OK;
}

// --- Spans ---

// One page under way.
struct page {
    struct participant_walk *walk;
    const struct command_scan *scan;
    struct codec_writer w;
    uint32_t rows;
    size_t passed_size;
    bool counts;  // the number of the rows stands for them
    bool full;    // stopped with a row left over
    bool omits_meta;
    struct slice resume;
    uint8_t resume_key[SHARD_KEY_SIZE_MAX];
};

static void set_resume(struct page *self, struct slice key) {
    ASSERT(key.size <= sizeof(self->resume_key));
    memcpy(self->resume_key, key.data, key.size);
    self->resume = slice_make(self->resume_key, key.size);
}

static bool page_visit(void *ctx, struct slice key, const struct mvcc_version *version) {
    struct page *self = ctx;
    const struct slice value = self->scan->keys_only ? SLICE_EMPTY : version->value;
    const struct slice meta = self->omits_meta ? SLICE_EMPTY : version->meta;
    const struct slice writers = self->scan->writers ? version->writers : SLICE_EMPTY;
    const size_t size =
        self->w.buf->size + key.size + value.size + meta.size + writers.size + ROW_OVERHEAD;
    if (self->rows == self->scan->row_limit || self->passed_size >= PASSED_SIZE_MAX ||
        (self->rows > 0 && size > COMMAND_SCAN_BYTES_MAX)) {
        // Forward the next page begins with this row; backwards it ends before the last one given.
        self->full = true;
        if (!self->scan->reverse) { set_resume(self, key); }
        return false;
    }
    note_expiry(self->walk, version->expires);
    struct command_row row = {.found = true,
                              .key = key,
                              .value = value,
                              .version = version->ts,
                              .expires = version->expires,
                              .meta = meta,
                              .writers = writers};
    if (self->scan->types) { row.type = type_of(version); }
    if (!self->counts) { command_scan_row_encode(&self->w, &row); }
    self->rows++;
    self->passed_size += version->value.size - value.size;
    if (self->scan->reverse) { set_resume(self, key); }
    return self->w.status == STATUS_OK;
}

// The part of the scan that lies in the shard. False when there is none.
static bool clamp(const struct command_scan *scan, struct participant_range range,
                  struct mvcc_scan *out) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    if (!participant__in_range(range, command_scan_key(scan, key))) { return false; }
    const struct slice start = bytes_slice(range.start);
    const struct slice end = bytes_slice(range.end);
    out->start = slice_compare(scan->start, start) < 0 ? start : scan->start;
    out->end = scan->end;
    if (end.size > 0 && (out->end.size == 0 || slice_compare(end, out->end) < 0)) {
        out->end = end;
    }
    return true;
}

static void page_end(struct page *self, const struct mvcc_scan *part) {
    const struct command_scan *scan = self->scan;
    if (!self->full) {
        // The shard's part is done. Is there more of the scan beyond its border?
        const struct slice border = scan->reverse ? part->start : part->end;
        const bool beyond = !slice_equal(border, scan->reverse ? scan->start : scan->end);
        self->resume = beyond ? border : SLICE_EMPTY;
    }
    if (self->counts) { codec_put_varint(&self->w, self->rows); }
    command_scan_end_encode(&self->w, self->resume.size > 0, self->resume);
}

// What the page covers: up to where the next one begins.
static enum status scan_uncertain(struct participant_walk *self, const struct page *page,
                                  const struct mvcc_scan *part) {
    const bool reverse = page->scan->reverse;
    const struct slice start = page->full && reverse ? page->resume : part->start;
    const struct slice end = page->full && !reverse ? page->resume : part->end;
    return note_uncertain(self, start, end, false);
}

// The end of a scan's keyspace, where none is given.
static void scan_bound(struct command_scan *scan, uint8_t next[SHARD_KEYSPACE_PREFIX_SIZE]) {
    if (scan->end.size == 0) { scan->end = command_keyspace_end(scan->start, next); }
}

static enum status scan_rows(struct participant_walk *self, const char **out_detail) {
    struct command_scan scan;
    *out_detail = "cannot decode the scan";
    if (command_scan_decode(self->payload, &scan) != STATUS_OK) { return STATUS_INVALID_ARGUMENT; }
    uint8_t next[SHARD_KEYSPACE_PREFIX_SIZE];
    scan_bound(&scan, next);
    struct page page = {.walk = self, .scan = &scan, .counts = self->kind == COMMAND_COUNT_ROWS};
    page.omits_meta = scan.keys_only && !shard_key_has_record(scan.start);
    codec_writer_init(&page.w, &self->rows);
    struct mvcc_scan part = {.ts = self->timestamp,
                             .reverse = scan.reverse,
                             .visit = page_visit,
                             .ctx = &page,
                             .tombstones = scan.tombstones};
    if (!clamp(&scan, self->range, &part)) {
        *out_detail = "the scan begins outside the shard";
        return STATUS_INVALID_ARGUMENT;
    }
    enum status st = mvcc_scan(self->reader, &part);
    if (st != STATUS_OK) {
        *out_detail = "cannot read the store";
        return st;
    }
    st = scan_uncertain(self, &page, &part);
    if (st != STATUS_OK) {
        *out_detail = "cannot read the store";
        return st;
    }
    page_end(&page, &part);
    self->resume = page.resume.size > 0 ? participant__place(page.resume) : 0;
    // A page is bounded far below what the rows may hold.
    ASSERT(page.w.status == STATUS_OK || page.w.status == STATUS_RESOURCE_EXHAUSTED);
    *out_detail = "out of memory for the rows";
    return page.w.status;
}

void participant__walk(struct participant_walk *self) {
    const enum command_subject subject = command_traits(self->kind).subject;
    buf_reset(&self->rows);
    self->uncertain = HLC_ZERO;
    self->soonest = HLC_ZERO;
    if (subject == COMMAND_OF_KEYS) {
        self->status = read_rows(self, &self->detail);
    } else if (subject == COMMAND_OF_RANGE) {
        self->status = scan_rows(self, &self->detail);
    } else {
        ASSERT(subject == COMMAND_OF_HISTORY);
        self->status = participant__version_rows(self, &self->detail);
    }
}

// --- What has to be waited for ---

static bool keys_blocked(const struct participant_exec *self, const struct lock_table *locks,
                         struct hlc_ts limit, struct lock_conflict *out) {
    struct command_read_reader reader;
    enum status st = command_read_open(&reader, self->payload);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.key_count; i++) {
        struct slice key;
        st = command_read_next(&reader, &key);
        if (st == STATUS_OK && lock_table_blocks_read(locks, key, limit, out)) { return true; }
    }
    return false;
}

static bool range_blocked(const struct participant_exec *self,
                          const struct shard_descriptor *descriptor, const struct lock_table *locks,
                          struct hlc_ts limit, struct lock_conflict *out) {
    struct command_scan scan;
    struct mvcc_scan part;
    uint8_t next[SHARD_KEYSPACE_PREFIX_SIZE];
    if (command_scan_decode(self->payload, &scan) != STATUS_OK) { return false; }
    scan_bound(&scan, next);
    // LIMIT: a lock anywhere in the shard's part of the scan is waited for, also where this page
    // would have ended before it.
    return clamp(&scan, participant__range(descriptor), &part) &&
           lock_table_blocks_scan(locks, part.start, part.end, limit, out);
}

bool participant__read_blocked(struct participant_exec *self,
                               const struct shard_descriptor *descriptor, struct hlc_ts limit,
                               struct lock_conflict *out) {
    const struct lock_table *locks = participant__locks(self);
    if (locks == NULL || hlc_before(limit, lock_table_min_prepared(locks))) { return false; }
    switch (command_traits(self->kind).subject) {
    case COMMAND_OF_KEYS:
        return keys_blocked(self, locks, limit, out);
    case COMMAND_OF_RANGE:
        return range_blocked(self, descriptor, locks, limit, out);
    case COMMAND_OF_HISTORY:
        return participant__versions_blocked(self, locks, limit, out);
    case COMMAND_OF_EFFECTS:
        return participant__effects_blocked(self, locks, limit, out);
    case COMMAND_OF_OUTCOME:
    case COMMAND_NO_READ:
        break;
    }
    return false;
}
