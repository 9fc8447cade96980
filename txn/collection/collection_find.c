// SPDX-License-Identifier: Apache-2.0
// DocFind. It plans with the cached schema, and reads the schema key beside other keys to confirm
// that plan, so a find usually takes two reads:
//
//   unique lookup   the entry and the schema, then the document
//   range           a scan of the entries, then their documents and the schema
//   key order       a scan of the documents, without the schema
//
// A strong find begins without a pin, which would ask every shard of the collection twice. It
// begins again with one after an uncertain read, and before it returns a `resume`, because the
// caller may then read the rest of the range at this snapshot without uncertainty checks.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_home.h"
#include "txn/collection/collection_entries.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_pending.h"
#include "txn/collection/collection_runner.h"

enum {
    PAGE_DOCUMENTS_MAX = 1000,
    PAGE_SIZE_MAX = COMMAND_SCAN_BYTES_MAX,
    DOCUMENT_OVERHEAD = 64,  // in a response, at most
    // The rows that one call examines, whether or not they match.
    EXAMINED_MAX = 10000,
    EXAMINED_KEYS_MAX = 100000,  // for a count in key order, which reads no values
    EXAMINED_SIZE_MAX = 8 << 20,
    COUNTED_SIZE_MAX = 32 << 20,  // a count frees its rows as it goes
    SNAPSHOT_LAG_US = 20000,      // lets a busy shard read below its writes in flight
};

// What an attempt has found so far.
struct page {
    bool is_confirmed;  // the schema is that of the snapshot
    bool is_full;
    bool has_more;  // the range goes on after `rows`
    // Entries, or documents in key order. Those before `position` have been examined.
    const struct command_row *rows;
    uint32_t row_count;
    uint32_t position;
    // The documents of the entries from `position` on, as far as they have been read.
    const struct command_row *loaded;
    uint32_t loaded_count;
    struct collection_document *documents;
    uint32_t capacity;
    uint32_t count;
    size_t size;
    uint32_t examined_count;
    size_t examined_size;
};

struct find {
    struct collection_pending pending;
    struct collection_keys keys;
    struct collection_schema *schema;
    const struct collection_index *index;  // NULL in key order
    struct collection_range range;         // shrinks with each scan
    struct slice lookup[2];
    struct buf resume;
    uint32_t limit;
    bool is_counting;
    bool pins;  // the next attempt does
    bool is_pinned;
    bool has_replanned;
    struct page page;
};

static void attempt(struct collection_op *op);
static void plan(struct collection_op *op);
static void scan_range(struct collection_op *op);
static void load_documents(struct collection_op *op);

static void release(void *state) {
    struct find *self = state;
    collection__pending_deinit(&self->pending);
    collection__keys_deinit(&self->keys);
    collection_schema_unref(self->schema);
    collection_range_deinit(&self->range);
    buf_deinit(&self->resume);
}

// --- The snapshot

// Whether another attempt would read at the same snapshot, or at one that is no better.
static bool is_snapshot_final(const struct collection_op *op) {
    const struct find *self = op->state;
    return op->call->txn != NULL || op->level.at.v != 0 || self->is_pinned;
}

// Begins again with a pin, unless the snapshot already suits later pages. Returns whether it does.
static bool restarts_for_later_pages(struct collection_op *op) {
    if (is_snapshot_final(op) || op->is_certain ||
        !command_consistency_is_strong(op->level.consistency)) {
        return false;
    }
    collection__begin(op, false, attempt);
    return true;
}

// An idle shard chooses an old snapshot, which other shards may have dropped or long overwritten. A
// replica may also choose one that the others have yet to close.
static void prepare_for_shards(struct collection_op *op) {
    struct find *self = op->state;
    if (!command_consistency_is_strong(op->level.consistency)) {
        self->is_pinned = true;
        return;
    }
    const uint64_t wall_us = env_wall_us(op->service->config.env);
    const struct hlc_ts recent = hlc_from_wall(wall_us - min_u64(wall_us, SNAPSHOT_LAG_US));
    op->level.at_least = hlc_larger(op->level.at_least, recent);
}

// --- The page

static bool is_in_key_order(const struct collection_op *op) {
    return op->call->find.index.size == 0;
}

static uint32_t examined_max(const struct collection_op *op) {
    const struct find *self = op->state;
    return self->is_counting && is_in_key_order(op) ? EXAMINED_KEYS_MAX : EXAMINED_MAX;
}

static void finish(struct collection_op *op) {
    struct find *self = op->state;
    const struct page *page = &self->page;
    if (page->position < page->row_count || page->has_more) {
        if (restarts_for_later_pages(op)) { return; }
        ASSERT(self->resume.size > 0);
        op->result.resume = buf_slice(&self->resume);
    }
    op->result.count = page->count;
    op->result.documents = page->documents;
    op->result.document_count = self->is_counting ? 0 : page->count;
    collection__finish(op);
}

static void make_room(struct collection_op *op) {
    struct find *self = op->state;
    struct page *page = &self->page;
    if (page->count < page->capacity) { return; }
    const uint32_t wanted = (2 * page->count) + (page->row_count - page->position);
    page->capacity = (uint32_t)min_u64(wanted, self->limit);
    struct collection_document *grown = collection__alloc(op, page->capacity * sizeof(*grown));
    for (uint32_t i = 0; i < page->count; i++) {
        grown[i] = page->documents[i];
    }
    page->documents = grown;
}

// Adds the document of the current row. Returns false if that would make the page too large.
static bool add_document(struct collection_op *op, const struct command_row *document) {
    struct find *self = op->state;
    struct page *page = &self->page;
    if (self->is_counting) {
        page->count++;
        return true;
    }
    const struct slice entry = page->rows[page->position].key;
    const struct slice primary = collection__primary_of(&self->keys, document->key);
    const size_t size = document->value.size + primary.size + (2 * entry.size) + DOCUMENT_OVERHEAD;
    if (page->count > 0 && page->size + size > PAGE_SIZE_MAX) {
        page->is_full = true;
        return false;
    }
    make_room(op);
    page->size += size;
    page->documents[page->count++] = (struct collection_document){.primary = primary,
                                                                  .json = document->value,
                                                                  .version = document->version,
                                                                  .expires = document->expires,
                                                                  .entry = entry};
    return true;
}

static void pass_row(struct collection_op *op, const struct command_row *document) {
    struct find *self = op->state;
    struct page *page = &self->page;
    const size_t size_max = self->is_counting ? COUNTED_SIZE_MAX : EXAMINED_SIZE_MAX;
    page->examined_size += page->rows[page->position++].key.size + document->value.size;
    page->is_full = ++page->examined_count == examined_max(op) || page->count == self->limit ||
                    page->examined_size >= size_max;
}

// Goes on once the page is full, or all the rows of a scan have been examined.
static void end_rows(struct collection_op *op) {
    struct find *self = op->state;
    struct page *page = &self->page;
    const bool goes_on = page->position < page->row_count || page->has_more;
    if (goes_on && page->position > 0) {
        buf_reset(&self->resume);
        if (collection_cursor_encode(&self->resume, page->rows[page->position - 1].key) !=
            STATUS_OK) {
            collection__fail_memory(op);
            return;
        }
    }
    if (page->is_full || !page->has_more) {
        finish(op);
        return;
    }
    if (self->is_counting) { collection__forget(op); }
    scan_range(op);
}

// --- Key order

static void examine_documents(struct collection_op *op) {
    struct find *self = op->state;
    struct page *page = &self->page;
    while (page->position < page->row_count && !page->is_full) {
        const struct command_row *row = &page->rows[page->position];
        if (!self->is_counting && !collection__check_readable(op, &self->keys, row)) { return; }
        if (!add_document(op, row)) { break; }
        pass_row(op, row);
        if (collection__is_tired(op, row->value.size)) {
            collection__yield(op, examine_documents);
            return;
        }
    }
    end_rows(op);
}

// --- The schema

// Takes the schema of the snapshot. Returns true if it is the one that the plan rests on. Otherwise
// the call has ended, or goes on with a new plan.
static bool confirm_schema(struct collection_op *op, const struct command_row *row) {
    struct find *self = op->state;
    const bool is_same = self->schema != NULL && row->found == (self->schema->text.size > 0) &&
                         slice_equal(row->value, self->schema->text);
    self->page.is_confirmed = true;
    if (is_same) { return true; }
    struct collection_schema *schema = collection__schema_of(op, self->keys.root, row);
    if (schema == NULL) { return false; }
    collection_schema_unref(self->schema);
    self->schema = schema;
    if (is_snapshot_final(op)) {
        self->page = (struct page){.is_confirmed = true};
        plan(op);
        return false;
    }
    // An idle shard may have chosen a snapshot from before some entries expired. It corrects that
    // only if the read that chooses the snapshot meets those entries.
    self->pins = self->has_replanned;
    self->has_replanned = true;
    collection__begin(op, false, attempt);
    return false;
}

static void take_schema(struct collection_op *op) {
    if (confirm_schema(op, &op->rows[0])) { plan(op); }
}

static void read_schema(struct collection_op *op) {
    const struct find *self = op->state;
    collection__read(op, &self->keys.schema, 1, take_schema);
}

// --- Indexes

static void examine_entries(struct collection_op *op) {
    struct find *self = op->state;
    struct page *page = &self->page;
    while (page->loaded_count > 0 && !page->is_full) {
        const struct command_row *entry = &page->rows[page->position];
        const struct command_row *document = page->loaded;
        const struct collection_source source = {self->schema, self->index, entry->value,
                                                 document->value};
        struct collection_rejection why;
        const enum status st =
            !document->found
                ? STATUS_NOT_FOUND
                : collection_entries_match(&op->service->old_entries, &source,
                                           buf_slice(&self->range.low), entry->key, &why);
        if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
            collection__refuse_or_fail(op, st, &why);
            return;
        }
        if (st == STATUS_OK && !add_document(op, document)) { break; }
        page->loaded++;
        page->loaded_count--;
        pass_row(op, document);
        if (collection__is_tired(op, document->value.size)) {
            collection__yield(op, examine_entries);
            return;
        }
    }
    if (page->is_full || page->position == page->row_count) {
        end_rows(op);
    } else {
        load_documents(op);
    }
}

static void take_documents(struct collection_op *op) {
    struct find *self = op->state;
    const uint32_t skipped = self->page.is_confirmed ? 0 : 1;
    if (skipped > 0 && !confirm_schema(op, &op->rows[0])) { return; }
    self->page.loaded = op->rows + skipped;
    self->page.loaded_count = op->row_count - skipped;
    examine_entries(op);
}

static void load_documents(struct collection_op *op) {
    struct find *self = op->state;
    const struct page *page = &self->page;
    const uint32_t count = page->row_count - page->position;
    const uint32_t extra = page->is_confirmed ? 0 : 1;
    if (count + extra == 0) {
        end_rows(op);
        return;
    }
    struct slice *keys = collection__alloc(op, (count + extra) * sizeof(*keys));
    keys[0] = self->keys.schema;
    if (count > 0) {
        collection__keys_of_entries(op, &self->keys, page->rows + page->position, count,
                                    keys + extra);
    }
    op->read_size_max = PAGE_SIZE_MAX - min_u64(page->size, PAGE_SIZE_MAX - 1);
    collection__read(op, keys, count + extra, take_documents);
}

static struct command_span unread_span(const struct find *self) {
    return (struct command_span){buf_slice(&self->range.start), buf_slice(&self->range.end)};
}

static void take_entry(struct collection_op *op) {
    struct find *self = op->state;
    if (!self->page.is_confirmed && !confirm_schema(op, &op->rows[1])) { return; }
    op->row_count = op->rows[0].found ? 1 : 0;
    collection__pending_merge(op, unread_span(self), false);
    self->page.rows = op->rows;
    self->page.row_count = op->row_count;
    load_documents(op);
}

static void look_up(struct collection_op *op) {
    struct find *self = op->state;
    self->lookup[0] = buf_slice(&self->range.start);
    self->lookup[1] = self->keys.schema;
    op->read_size_max = 0;
    collection__read(op, self->lookup, self->page.is_confirmed ? 1 : 2, take_entry);
}

// --- Ranges

static void take_scan(struct collection_op *op) {
    struct find *self = op->state;
    struct page *page = &self->page;
    const bool is_reverse = op->call->find.query.is_reverse;
    struct command_span covered = unread_span(self);
    page->has_more = op->resume.size > 0;
    if (page->has_more) { *(is_reverse ? &covered.start : &covered.end) = op->resume; }
    collection__pending_merge(op, covered, is_reverse);
    page->rows = op->rows;
    page->row_count = op->row_count;
    page->position = 0;
    if (page->has_more) {
        // This saves reading the documents twice.
        if (op->row_count >= self->limit - page->count && restarts_for_later_pages(op)) { return; }
        collection__set_key(is_reverse ? &self->range.end : &self->range.start, op->resume);
    }
    if (is_in_key_order(op)) {
        examine_documents(op);
    } else {
        load_documents(op);
    }
}

// Asks for no more rows than the page needs, which keeps a transaction's read set narrow. Only
// entries that did not match make it ask for more.
static void scan_range(struct collection_op *op) {
    const struct find *self = op->state;
    const struct page *page = &self->page;
    const uint32_t batch_max = is_in_key_order(op) ? COMMAND_SCAN_ROWS_MAX : COMMAND_READ_KEYS_MAX;
    const uint64_t wanted = max_u64(self->limit - page->count, page->examined_count - page->count);
    const uint64_t allowed = min_u64(batch_max, examined_max(op) - page->examined_count);
    const struct collection_scan scan = {.start = buf_slice(&self->range.start),
                                         .end = buf_slice(&self->range.end),
                                         .row_limit = (uint32_t)min_u64(wanted, allowed),
                                         .is_reverse = op->call->find.query.is_reverse,
                                         .is_keys_only = self->is_counting && is_in_key_order(op)};
    collection__scan(op, &scan, take_scan);
}

// --- Plans

static enum status plan_index(struct find *self, const struct collection_find *find,
                              struct collection_rejection *why) {
    self->index = collection_schema_named(self->schema, find->index);
    if (self->index == NULL) {
        (void)collection_reject(
            why, "", SLICE_EMPTY, "collection %s has no index \"%s\"; create it with create_index",
            collection_show_root(self->keys.root).text, collection_show(find->index).text);
        return STATUS_NOT_FOUND;
    }
    // Only a raw write or a restore by release 0.5 can have put it there.
    if (shard_key_is_in_home(self->keys.root)) {
        (void)collection_index_reject(why, self->index, "",
                                      "an active-active keyspace cannot have indexes; drop it");
        return STATUS_NOT_SUPPORTED;
    }
    if (!self->index->is_ready) {
        (void)collection_index_reject(
            why, self->index, "INDEX_INCOMPLETE",
            "it is still being built; create_index waits for that, or resumes it");
        return STATUS_FAILED_PRECONDITION;
    }
    return collection_range_of_index(&self->range, self->index, &find->query, why);
}

static void read_range(struct collection_op *op) {
    struct find *self = op->state;
    const collection_step_fn first = self->range.is_point ? look_up : scan_range;
    if (op->call->txn == NULL || !op->call->txn->has_raw_writes || is_in_key_order(op)) {
        first(op);
        return;
    }
    self->pending.keys = &self->keys;
    self->pending.schema = self->schema;
    self->pending.index = self->index;
    self->pending.scratch = &op->service->old_entries;
    collection__pending_derive(op, first);
}

static void plan(struct collection_op *op) {
    struct find *self = op->state;
    const struct collection_find *find = &op->call->find;
    if (!is_in_key_order(op) && self->schema == NULL) {
        read_schema(op);
        return;
    }
    struct collection_rejection why;
    const enum status st =
        is_in_key_order(op)
            ? collection_range_of_documents(&self->range, self->keys.root, &find->query, &why)
            : plan_index(self, find, &why);
    if (st == STATUS_OK && !collection_range_is_empty(&self->range)) {
        read_range(op);
    } else if (!self->page.is_confirmed && !is_in_key_order(op)) {
        read_schema(op);  // The cached one may be the cause.
    } else if (st != STATUS_OK) {
        collection__refuse_or_fail(op, st, &why);
    } else if (op->snapshot.v == 0) {
        collection__read(op, &self->keys.documents, 1, finish);  // The response needs a snapshot.
    } else {
        finish(op);
    }
}

static void attempt(struct collection_op *op) {
    struct find *self = op->state;
    self->page = (struct page){0};
    buf_reset(&self->resume);
    // As for a scan, this level adds nothing to a strong snapshot.
    if (op->level.consistency == COMMAND_STRICT) { op->level.consistency = COMMAND_STRONG; }
    self->is_pinned = self->pins;
    self->pins = true;
    if (!is_snapshot_final(op) && !collection__is_in_one_shard(op, &self->keys)) {
        prepare_for_shards(op);
    }
    if (self->is_pinned) {
        collection__pin(op, self->keys.root, self->keys.root_end, plan);
    } else {
        plan(op);
    }
}

void collection__find(struct collection_op *op) {
    const struct collection_find *find = &op->call->find;
    struct find *self = collection__state(op, sizeof(*self), release);
    collection__keys_init(&self->keys, op->call->root);
    collection_range_init(&self->range);
    buf_init(&self->resume, (size_t)2 * SHARD_KEY_SIZE_MAX);
    self->is_counting = find->is_count_only;
    const uint32_t limit_max = find->is_count_only ? EXAMINED_KEYS_MAX : PAGE_DOCUMENTS_MAX;
    self->limit = find->limit > 0 && find->limit < limit_max ? find->limit : limit_max;
    if (!is_in_key_order(op)) { self->schema = collection__cached(op, op->call->root); }
    collection__begin(op, false, attempt);
}
