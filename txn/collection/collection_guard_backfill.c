// SPDX-License-Identifier: Apache-2.0
// Raw steps of a backfill, as the clients of release 0.5 make them. A commit that moves the
// position or marks the index ready is completed with the entries of the documents that it passes.
// Those clients send the same entries, so their commits stay as they are.
#include "dataplane/base/array.h"
#include "txn/collection/collection_guard.h"
#include "txn/collection/collection_rows.h"

#include <string.h>

// Those clients pass 100 documents at a time.
enum { PASSED_COUNT_MAX = 2000, PASSED_SIZE_MAX = 1 << 20 };

static struct collection_passed *passed_of(const struct collection_op *op) {
    return &((struct collection_guard *)(void *)op->call)->passed;
}

static bool is_too_long(const struct collection_passed *self) {
    return self->count > PASSED_COUNT_MAX || self->size > PASSED_SIZE_MAX;
}

void collection__passed_deinit(struct collection_passed *self) {
    while (self->count > 0) {
        bytes_unref(self->keys[--self->count]);
    }
    mem_free((void *)self->keys);
    buf_deinit(&self->after);
    buf_deinit(&self->start);
    buf_deinit(&self->end);
    *self = (struct collection_passed){0};
}

// --- Listing

static void scan_page(struct collection_op *op);

static void take_page(struct collection_op *op) {
    struct collection_passed *self = passed_of(op);
    for (uint32_t i = 0; i < op->row_count && !is_too_long(self); i++) {
        const struct command_row *row = &op->rows[i];
        if (hlc_before(self->schema_version, row->version) ||
            slice_equal(row->key, buf_slice(&self->after))) {
            continue;
        }
        ARRAY_RESERVE(self->keys, self->count, self->capacity, 128);
        self->keys[self->count++] = bytes_copy(row->key);
        self->size += row->key.size;
    }
    if (op->resume.size == 0 || is_too_long(self)) {
        self->is_complete = true;
        collection__plan_start(op->state);
        return;
    }
    collection__set_key(&self->start, op->resume);
    collection__list_passed(op);
}

static void scan_page(struct collection_op *op) {
    const struct collection_passed *self = passed_of(op);
    op->level = (struct command_snapshot){.at = self->snapshot, .contact = COMMAND_CONTACT_EXACT};
    const struct collection_scan scan = {buf_slice(&self->start), buf_slice(&self->end),
                                         COMMAND_SCAN_ROWS_MAX, .is_keys_only = true};
    collection__scan(op, &scan, take_page);
}

// Each page is an attempt, which frees the one before.
void collection__list_passed(struct collection_op *op) {
    collection__begin(op, false, scan_page);
}

// --- Checking

static void set_bound(struct buf *out, struct slice key) {
    buf_init(out, SHARD_KEY_SIZE_MAX + 1);
    collection__set_key(out, key);
}

static bool is_list_of(const struct collection_passed *self, const struct collection_scope *scope,
                       struct slice after, struct slice end) {
    return self->is_complete && hlc_equal(self->schema_version, scope->content.version) &&
           slice_equal(buf_slice(&self->after), after) && slice_equal(buf_slice(&self->end), end);
}

static void prepare_list(struct collection_op *op, const struct collection_scope *scope,
                         struct command_span range, struct slice after) {
    struct collection_passed *self = passed_of(op);
    collection__passed_deinit(self);
    self->schema_version = scope->content.version;
    self->snapshot = op->snapshot;
    set_bound(&self->after, after);
    set_bound(&self->start, range.start);
    set_bound(&self->end, range.end);
}

// Returns the end of the documents that a step passes, which is empty for a malformed position.
static struct slice end_of(struct collection_op *op, const struct collection_keys *keys,
                           const struct slice *position) {
    if (position == NULL) { return keys->documents_end; }
    const struct slice last = collection__key_of_position(op, keys, *position);
    return last.size > 0 ? collection__key_after(op, last) : SLICE_EMPTY;
}

static bool refuse_step(struct collection_plan *plan, const char *text) {
    const struct collection_raw_change *change =
        &((struct collection_guarding *)plan->op->state)->change;
    plan->key = change->scope->key;  // the client may not be allowed to read the documents
    return collection__refuse_raw(plan, change->scope, change->index, text);
}

bool collection__check_backfill(struct collection_plan *plan, const struct collection_scope *scope,
                                uint64_t index_id, const struct slice *position) {
    struct collection_op *op = plan->op;
    struct collection_raw_change *change = &((struct collection_guarding *)op->state)->change;
    const struct collection_index *index = collection_schema_index(scope->content.schema, index_id);
    ASSERT(scope->cell != NULL && index != NULL);
    if (index->is_ready) { return true; }
    if (change->index != NULL) {
        return refuse_step(plan, "a commit can make only one step of one backfill; resume it with "
                                 "create_index");
    }
    change->scope = scope;
    change->index = index;
    const struct collection_holding *old =
        collection__stored(plan, collection__cell(plan, index->prefix), NULL);
    if (old == NULL) { return true; }

    struct collection_keys keys;
    collection__keys_init(&keys, scope->root);
    const struct slice after = collection__key_of_position(op, &keys, old->value);
    const struct command_span range = {after.size > 0 ? after : keys.documents,
                                       end_of(op, &keys, position)};
    const bool passes_any = slice_compare(range.start, range.end) < 0;
    const struct collection_passed *passed = passed_of(op);
    const bool is_listed = passes_any && is_list_of(passed, scope, after, range.end);
    change->needs_list = passes_any && !is_listed;
    if (change->needs_list) { prepare_list(op, scope, range, after); }
    collection__keys_deinit(&keys);
    if (!is_listed) { return true; }
    change->passed_count = is_too_long(passed) ? 0 : passed->count;
    return !is_too_long(passed) ||
           refuse_step(plan, "this write would skip part of its backfill; resume that with "
                             "create_index");
}

bool collection__take_passed(struct collection_plan *plan, uint32_t number) {
    const struct collection_raw_change *change =
        &((struct collection_guarding *)plan->op->state)->change;
    struct collection_cell *cell =
        collection__cell(plan, bytes_slice(passed_of(plan->op)->keys[number]));
    // A document that the commit writes has its entries already.
    const struct collection_holding *document =
        cell->requested == NULL ? collection__stored(plan, cell, NULL) : NULL;
    if (document == NULL || !document->is_found) { return true; }

    struct collection_entries *entries = &plan->op->service->new_entries;
    const struct collection_source source = {change->scope->content.schema, change->index,
                                             collection_key_classify(cell->key).rest,
                                             document->value};
    enum status st = collection_entries_of_new(entries, &source, &plan->why);
    // Release 0.5 indexes the rounded number.
    if (st == STATUS_INVALID_ARGUMENT && strcmp(plan->why.reason, "INEXACT_NUMBER") == 0) {
        st = collection_entries_of_stored(entries, &source);
    }
    (void)collection__is_tired(plan->op, entries->work);
    if (st != STATUS_OK || entries->needs_raise) {
        return refuse_step(plan, "this write would skip a document that does not fit it; resume "
                                 "its backfill with create_index");
    }
    plan->key = cell->key;
    const struct collection_holding holding = {true, source.primary, .expiry = document->expiry};
    for (uint32_t i = 0; i < entries->count; i++) {
        if (!collection__put_entry(plan, change->scope, &entries->items[i], holding, false)) {
            return false;
        }
    }
    return true;
}
