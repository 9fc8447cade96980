// SPDX-License-Identifier: Apache-2.0
// Narrows the read set to the rows that the application has seen.
//
// The read set joins spans and absorbs the keys in them, so nothing can be taken out of it. From
// the first scan on, a second set therefore holds the reads that are certain, and a list holds the
// scans with their row keys. Narrowing adds the used part of each scan to the second set, which
// then replaces the first.
//
// The full set is always safe to validate. So whatever exceeds a bound here, or finds no memory,
// only narrows less: it never fails the transaction.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "txn/interactive/interactive_internal.h"

#include <string.h>

enum { SCANS_MAX = 1024, SCANS_SIZE_MAX = 1 << 20, OPERATION_OVERHEAD = 32 };

struct scan {
    uint32_t index;
    uint32_t used_rows;  // UINT32_MAX = all
    bool reverse;
    bool is_continued;  // a later scan starts where this one ends
    struct slice start;
    struct slice end;
    struct slice keys;  // of its first rows, each behind its size
    uint8_t bytes[];
};

struct interactive_uses {
    struct interactive certain;  // has only reads
    struct scan **scans;         // by index
    uint32_t count;
    uint32_t capacity;
    size_t size;      // of the scans
    struct buf rows;  // keys of the scan in progress
    bool rows_are_full;
};

static size_t scan_size(const struct scan *scan) {
    return sizeof(*scan) + scan->start.size + scan->end.size + scan->keys.size;
}

void interactive__uses_destroy(struct interactive *self) {
    struct interactive_uses *uses = self->uses;
    if (uses == NULL) { return; }
    for (uint32_t i = 0; i < uses->count; i++) {
        mem_free(uses->scans[i]);
    }
    mem_free((void *)uses->scans);
    interactive_deinit(&uses->certain);
    buf_deinit(&uses->rows);
    mem_free(uses);
    self->uses = NULL;
}

size_t interactive__uses_size(const struct interactive *self) {
    const struct interactive_uses *uses = self->uses;
    return uses == NULL ? 0
                        : interactive_memory_size(&uses->certain) + uses->size + uses->rows.size;
}

// --- Certain reads ---

// Returns false if the set is no longer complete.
static bool add_certain(struct interactive_uses *uses, struct command_span span) {
    struct interactive_refusal why;
    return interactive__add_read(&uses->certain, span, &why) == STATUS_OK &&
           uses->certain.exceeded_limit == 0;
}

void interactive__note_certain(struct interactive *self, struct command_span span) {
    if (self->uses == NULL || MUTANT(NARROWING_DROPS_GETS)) { return; }
    if (self->exceeded_limit != 0 || !add_certain(self->uses, span)) {
        interactive__uses_destroy(self);
    }
}

struct interactive *interactive__certain(struct interactive *self) {
    return self->uses != NULL ? &self->uses->certain : NULL;
}

// Only the first scan opens the list: later, the read set may have absorbed certain reads.
static void open_uses(struct interactive *self) {
    if (self->uses != NULL || self->has_scanned) { return; }
    self->has_scanned = true;
    self->uses = mem_alloc(sizeof(*self->uses));
    interactive_init(&self->uses->certain, self->bytes_max);
    buf_init(&self->uses->rows, SCANS_SIZE_MAX / 2);
    for (uint32_t i = 0; i < self->read_count; i++) {
        interactive__note_certain(self, self->reads[i]->span);
        if (self->reads[i]->is_quiet) { interactive_note_quiet(self, self->reads[i]->span.start); }
    }
}

// --- The list of scans ---

static struct slice keep(uint8_t **at, struct slice bytes) {
    if (bytes.size > 0) { memcpy(*at, bytes.data, bytes.size); }
    *at += bytes.size;
    return slice_make(*at - bytes.size, bytes.size);
}

// Returns NULL without memory.
static struct scan *scan_copy(const struct scan *scan) {
    struct scan *copy = mem_try_alloc(scan_size(scan));
    if (copy == NULL) { return NULL; }
    uint8_t *at = copy->bytes;
    *copy = *scan;
    copy->start = keep(&at, scan->start);
    copy->end = keep(&at, scan->end);
    copy->keys = keep(&at, scan->keys);
    return copy;
}

static bool next_key(struct codec_reader *r, struct slice *out) {
    if (codec_remaining(r) == 0) { return false; }
    *out = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    ASSERT(r->status == STATUS_OK);
    return true;
}

// Takes a scan off the list, as if all of it had been used.
static bool retire(struct interactive_uses *uses, uint32_t at) {
    struct scan *scan = uses->scans[at];
    const bool ok = add_certain(uses, (struct command_span){scan->start, scan->end});
    uses->size -= scan_size(scan);
    mem_free(scan);
    memmove((void *)&uses->scans[at], (void *)&uses->scans[at + 1],
            (--uses->count - at) * sizeof(struct scan *));
    return ok;
}

// Forgets the later half of a scan's keys.
static bool halve(struct interactive_uses *uses, uint32_t at) {
    struct scan half = *uses->scans[at];
    struct codec_reader r;
    size_t size = 0;
    codec_reader_init(&r, half.keys);
    for (struct slice key; next_key(&r, &key) && codec_remaining(&r) >= half.keys.size / 2;) {
        size = half.keys.size - codec_remaining(&r);
    }
    half.keys.size = size;
    struct scan *copy = scan_copy(&half);
    if (copy == NULL) { return false; }
    uses->size -= scan_size(uses->scans[at]) - scan_size(copy);
    mem_free(uses->scans[at]);
    uses->scans[at] = copy;
    return true;
}

// A page that another one continues was probably read to its end. In any other, the first rows are
// the most likely place to stop.
static bool shrink(struct interactive_uses *uses) {
    uint32_t largest = 0;
    for (uint32_t i = 0; i < uses->count; i++) {
        if (uses->scans[i]->is_continued) { return retire(uses, i); }
        if (uses->scans[i]->keys.size > uses->scans[largest]->keys.size) { largest = i; }
    }
    const bool has_keys = uses->scans[largest]->keys.size > 0;
    return has_keys && uses->count <= SCANS_MAX ? halve(uses, largest) : retire(uses, 0);
}

static bool continues(const struct scan *scan, const struct scan *earlier) {
    return scan->reverse == earlier->reverse &&
           (scan->reverse ? slice_equal(scan->end, earlier->start)
                          : slice_equal(scan->start, earlier->end));
}

static bool append(struct interactive_uses *uses, const struct scan *scan) {
    void *list = (void *)uses->scans;
    if (interactive__grow(&list, &uses->capacity, uses->count) != STATUS_OK) { return false; }
    uses->scans = list;
    struct scan *copy = scan_copy(scan);
    if (copy == NULL) { return false; }
    for (uint32_t i = 0; i < uses->count; i++) {
        uses->scans[i]->is_continued |= continues(scan, uses->scans[i]);
    }
    uses->scans[uses->count++] = copy;
    uses->size += scan_size(copy);
    buf_deinit(&uses->rows);
    buf_init(&uses->rows, SCANS_SIZE_MAX / 2);
    uses->rows_are_full = false;
    while (uses->count > SCANS_MAX || uses->size > SCANS_SIZE_MAX) {
        if (!shrink(uses)) { return false; }
    }
    return true;
}

void interactive_note_row(struct interactive *self, struct slice key) {
    open_uses(self);
    struct interactive_uses *uses = self->uses;
    if (uses == NULL || uses->rows_are_full) { return; }
    uses->rows_are_full = buf_reserve(&uses->rows, key.size + CODEC_VARINT_SIZE_MAX) != STATUS_OK;
    if (uses->rows_are_full) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &uses->rows);
    codec_put_slice(&w, key);
    ASSERT(w.status == STATUS_OK);
}

enum status interactive_note_scan(struct interactive *self, struct command_span span, bool reverse,
                                  struct interactive_refusal *out) {
    ASSERT(span.end.size > 0);
    open_uses(self);
    const enum status st = interactive__add_read(self, span, out);
    const uint32_t index = self->scan_count++;
    if (self->uses == NULL) { return st; }
    const struct scan scan = {.index = index,
                              .used_rows = UINT32_MAX,
                              .reverse = reverse,
                              .start = span.start,
                              .end = span.end,
                              .keys = buf_slice(&self->uses->rows)};
    if (self->exceeded_limit != 0 || !append(self->uses, &scan)) {
        interactive__uses_destroy(self);
    }
    return st;
}

// --- Narrowing ---

bool interactive_use(struct interactive *self, uint32_t index, uint32_t rows) {
    if (index >= self->scan_count) { return false; }
    if (self->uses == NULL) { return true; }
    struct scan **scans = self->uses->scans;
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->uses->count, scans[at]->index < index);
    if (at == self->uses->count || scans[at]->index != index) { return true; }
    if (rows == UINT32_MAX) { rows--; }
    if (scans[at]->used_rows == UINT32_MAX || rows > scans[at]->used_rows) {
        scans[at]->used_rows = rows;
    }
    return true;
}

static bool add_used(struct interactive_uses *uses, const struct scan *scan) {
    if (scan->used_rows == 0) { return true; }
    uint8_t space[SHARD_KEY_SIZE_MAX];
    struct command_span span = {scan->start, scan->end};
    struct codec_reader r;
    struct slice last;
    uint32_t rows = 0;
    codec_reader_init(&r, scan->keys);
    while (rows < scan->used_rows && next_key(&r, &last)) {
        rows++;
    }
    if (rows == scan->used_rows && scan->reverse) {
        span.start = last;
    } else if (rows == scan->used_rows) {
        span.end = MUTANT(NARROWING_DROPS_LAST_ROW) ? last : interactive__successor(last, space);
    }
    return slice_equal(span.start, span.end) || add_certain(uses, span);
}

// Keys that a span had absorbed can make the narrow set the larger one.
static bool has_room(const struct interactive *self, size_t read_bytes, uint32_t spare_count,
                     size_t spare_bytes) {
    const struct interactive *narrow = &self->uses->certain;
    if (narrow->read_count <= self->read_count && narrow->bytes <= read_bytes) { return true; }
    const size_t count = (size_t)interactive_mutations(self) + narrow->read_count + spare_count;
    const size_t bytes = self->bytes - read_bytes + narrow->bytes + spare_bytes;
    return count <= COMMAND_OPS_MAX && bytes + (count + 1) * OPERATION_OVERHEAD <= self->bytes_max;
}

void interactive_narrow(struct interactive *self, uint32_t spare_count, size_t spare_bytes) {
    struct interactive_uses *uses = self->uses;
    if (uses == NULL) { return; }
    size_t read_bytes = 0;
    for (uint32_t i = 0; i < self->read_count; i++) {
        read_bytes += self->reads[i]->span.start.size + self->reads[i]->span.end.size;
    }
    for (uint32_t i = 0; i < uses->count; i++) {
        if (!add_used(uses, uses->scans[i])) { return; }
    }
    if (!has_room(self, read_bytes, spare_count, spare_bytes)) { return; }
    const struct interactive wide = *self;
    self->reads = uses->certain.reads;
    self->read_count = uses->certain.read_count;
    self->read_capacity = uses->certain.read_capacity;
    self->bytes = self->bytes - read_bytes + uses->certain.bytes;
    uses->certain.reads = wide.reads;
    uses->certain.read_count = wide.read_count;
    uses->certain.read_capacity = wide.read_capacity;
    uses->certain.bytes = read_bytes;
}

// --- Keys ---

static bool visit_keys(const struct interactive *self, const struct interactive *set,
                       bool spares_quiet, interactive_key_fn visit, void *ctx) {
    for (uint32_t i = 0; i < set->read_count; i++) {
        const struct command_span *span = &set->reads[i]->span;
        const bool is_spared = spares_quiet && set->reads[i]->is_quiet &&
                               interactive__entry_of(self, span->start) == NULL;
        if (span->end.size == 0 && !is_spared && !visit(ctx, span->start)) { return false; }
    }
    return true;
}

void interactive__each_key(const struct interactive *self, bool spares_quiet,
                           interactive_key_fn visit, void *ctx) {
    const struct interactive_uses *uses = self->uses;
    if (!visit_keys(self, self, spares_quiet, visit, ctx) || uses == NULL) { return; }
    if (!visit_keys(self, &uses->certain, spares_quiet, visit, ctx)) { return; }
    for (uint32_t i = 0; i < uses->count; i++) {
        struct codec_reader r;
        struct slice key;
        codec_reader_init(&r, uses->scans[i]->keys);
        for (uint32_t row = 0; row < uses->scans[i]->used_rows && next_key(&r, &key); row++) {
            if (!visit(ctx, key)) { return; }
        }
    }
}
