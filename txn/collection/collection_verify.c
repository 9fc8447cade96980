// SPDX-License-Identifier: Apache-2.0
// IndexVerify. Pass 0 looks for values that are not objects. Each ready index then has a pass,
// numbered by its ID, over the documents and then over its entries. One index at a time keeps a
// batch small, however many indexes and array elements a document has.
//
// The batches of a call share an attempt, with its snapshot and schema, until one commits a repair.
// The cursor is the pass, a dash, and the first key that is still to be checked.
#include "dataplane/base/minmax.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_audit.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_runner.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum {
    BATCH_ROWS_MAX = 500,
    BATCH_SIZE_MAX = 4 << 20,
    BATCH_DIVISOR = 4,  // after a conflict
    // A call ends with the batch that reaches one of these.
    PROBLEMS_MAX = 500,
    PROBLEMS_SIZE_MAX = 1 << 20,
    PASS_DIGITS_MAX = 19,
};

static const char *const FAULT_NAMES[] = {[COLLECTION_FAULT_EXPIRY] = "expiry",
                                          [COLLECTION_FAULT_MISSING] = "missing",
                                          [COLLECTION_FAULT_DUPLICATE] = "duplicate",
                                          [COLLECTION_FAULT_INVALID] = "invalid"};

struct verify {
    struct collection_audit audit;
    struct collection_keys keys;
    struct collection_schema *schema;
    uint64_t until_ns;
    bool is_pinned;
    uint64_t pass;
    struct buf start, end;
    uint32_t batch_count;
    bool is_committing;
    // The batch.
    const struct command_row *rows;
    uint32_t row_count;
    struct slice resume;
    uint32_t position;
    // Problems beyond `kept_count` belong to the batch, and are void if its commit fails.
    struct collection_problem problems[PROBLEMS_MAX + BATCH_ROWS_MAX];
    struct bytes *texts[PROBLEMS_MAX + BATCH_ROWS_MAX];
    uint32_t problem_count;
    uint32_t kept_count;
    size_t problems_size;
    struct buf cursor;
};

static void attempt(struct collection_op *op);
static void scan_batch(struct collection_op *op);

static void drop_problems(struct verify *self, uint32_t kept_count) {
    while (self->problem_count > kept_count) {
        struct bytes *text = self->texts[--self->problem_count];
        self->problems_size -= text->size;
        bytes_unref(text);
    }
}

static void release(void *state) {
    struct verify *self = state;
    drop_problems(self, 0);
    collection__audit_deinit(&self->audit);
    collection__keys_deinit(&self->keys);
    collection_schema_unref(self->schema);
    buf_deinit(&self->start);
    buf_deinit(&self->end);
    buf_deinit(&self->cursor);
}

static void add_problem(struct verify *self, const char *kind, struct slice primary,
                        bool is_repaired) {
    const struct slice name = self->pass == 0 ? SLICE_EMPTY : self->audit.index->name;
    const size_t size = min_u64(primary.size, SHARD_USER_KEY_SIZE_MAX);  // An entry may hold junk.
    struct bytes *text = bytes_create(name.size + size);
    if (name.size > 0) { memcpy(text->data, name.data, name.size); }
    if (size > 0) { memcpy(text->data + name.size, primary.data, size); }
    self->problems_size += text->size;
    self->texts[self->problem_count] = text;
    self->problems[self->problem_count++] =
        (struct collection_problem){.kind = kind,
                                    .index = slice_make(text->data, name.size),
                                    .primary = slice_make(text->data + name.size, size),
                                    .is_repaired = is_repaired};
}

// --- Cursors

static enum status encode_cursor(struct verify *self) {
    char pass[PASS_DIGITS_MAX + 3];
    (void)snprintf(pass, sizeof(pass), "%" PRIu64 "-", self->pass);
    const enum status st = buf_append(&self->cursor, slice_from_string(pass));
    return st == STATUS_OK ? collection_cursor_encode(&self->cursor, buf_slice(&self->start)) : st;
}

static bool is_on_documents(const struct verify *self) {
    const struct slice start = buf_slice(&self->start);
    return slice_compare(start, self->keys.documents) >= 0 &&
           slice_compare(start, self->keys.documents_end) < 0;
}

// Sets `end` to that of the entries of the pass.
static enum status find_entries_end(struct verify *self) {
    buf_reset(&self->end);
    const enum status st = collection_key_index(&self->end, self->keys.root, self->pass);
    return st == STATUS_OK ? collection_key_end(&self->end) : st;
}

static bool decode_cursor(struct verify *self, struct slice cursor) {
    size_t at = 0;
    for (; at < cursor.size && cursor.data[at] >= '0' && cursor.data[at] <= '9'; at++) {
        self->pass = (self->pass * 10) + (uint64_t)(cursor.data[at] - '0');
    }
    if (at == 0 || at > PASS_DIGITS_MAX || at == cursor.size || cursor.data[at] != '-') {
        return false;
    }
    const struct slice key = slice_make(cursor.data + at + 1, cursor.size - at - 1);
    if (collection_cursor_decode(&self->start, self->keys.root, key) != STATUS_OK) { return false; }
    if (is_on_documents(self)) { return true; }
    const struct slice start = buf_slice(&self->start);
    return self->pass != 0 && find_entries_end(self) == STATUS_OK &&
           slice_compare(start, slice_make(self->end.data, self->end.size - 1)) > 0 &&
           slice_compare(start, buf_slice(&self->end)) < 0;
}

// --- Passes

static void finish(struct collection_op *op, bool is_over) {
    struct verify *self = op->state;
    if (!is_over && encode_cursor(self) != STATUS_OK) {
        collection__fail_memory(op);
        return;
    }
    op->result.resume = buf_slice(&self->cursor);
    op->result.problems = self->problems;
    op->result.problem_count = self->problem_count;
    collection__finish(op);
}

// Moves to the first ready index from this ID on. Returns false if there is none.
static bool find_pass(struct verify *self, uint64_t first_id) {
    for (uint32_t i = 0; i < self->schema->index_count; i++) {
        const struct collection_index *index = &self->schema->indexes[i];
        if (index->id < first_id || !index->is_ready) { continue; }
        if (index->id != self->pass) { collection__set_key(&self->start, self->keys.documents); }
        self->pass = index->id;
        self->audit.index = index;
        return true;
    }
    return false;
}

// Returns false if the whole collection has been checked.
static bool advance(struct verify *self) {
    const bool is_cut = self->position < self->row_count;
    if (is_cut || self->resume.size > 0) {
        collection__set_key(&self->start, is_cut ? self->rows[self->position].key : self->resume);
        return true;
    }
    if (self->pass == 0 || !is_on_documents(self)) { return find_pass(self, self->pass + 1); }
    // The prefix itself is the key of a backfill's position.
    collection__set_key(&self->start, self->audit.index->prefix);
    return buf_append(&self->start, SLICE_LITERAL("\0")) == STATUS_OK;
}

static void on_batch_done(struct collection_op *op) {
    struct verify *self = op->state;
    const bool has_committed = self->is_committing;
    self->is_committing = false;
    self->kept_count = self->problem_count;
    const uint64_t done_count =
        self->position < self->row_count ? self->position : self->batch_count;
    self->batch_count = (uint32_t)min_u64(2 * done_count, BATCH_ROWS_MAX);
    if (!advance(self)) {
        finish(op, true);
    } else if (self->problem_count >= PROBLEMS_MAX || self->problems_size >= PROBLEMS_SIZE_MAX ||
               collection__now_ns(op) >= self->until_ns) {
        finish(op, false);
    } else if (has_committed) {
        collection__begin(op, true, attempt);
    } else {
        collection__forget(op);
        collection__yield(op, scan_batch);
    }
}

static void end_batch(struct collection_op *op) {
    struct verify *self = op->state;
    self->is_committing = op->buffer != NULL && interactive_mutations(op->buffer) > 0;
    if (self->is_committing) {
        collection__commit(op, on_batch_done);
    } else {
        on_batch_done(op);
    }
}

// --- Documents

static bool is_object(struct slice text) {
    return json_kind_of(json_scan_value(text)) == JSON_KIND_OBJECT;
}

static void check_values(struct collection_op *op) {
    struct verify *self = op->state;
    while (self->position < self->row_count) {
        const struct command_row *row = &self->rows[self->position++];
        if (!is_object(row->value)) {
            add_problem(self, "invalid", collection__primary_of(&self->keys, row->key), false);
        }
        if (collection__is_tired(op, row->value.size)) {
            collection__yield(op, check_values);
            return;
        }
    }
    end_batch(op);
}

static void take_findings(struct collection_op *op) {
    struct verify *self = op->state;
    const struct collection_audit *audit = &self->audit;
    while (self->position < audit->document_count) {
        const struct collection_finding *finding = &audit->findings[self->position];
        const struct command_row *row = &self->rows[self->position++];
        const bool is_invalid = finding->fault == COLLECTION_FAULT_INVALID;
        // Pass 0 has reported what is not an object.
        if (finding->fault != COLLECTION_FAULT_NONE && (!is_invalid || is_object(row->value))) {
            add_problem(self, FAULT_NAMES[finding->fault],
                        collection__primary_of(&self->keys, row->key),
                        audit->repairs && !finding->is_permanent);
        }
        if (is_invalid && collection__is_tired(op, row->value.size)) {
            collection__yield(op, take_findings);
            return;
        }
    }
    if (!audit->repairs || !audit->needs_raise ||
        collection__buffer_schema(op, collection_schema_raise(self->schema))) {
        end_batch(op);
    }
}

// --- Entries

// Returns false if the call has ended.
static bool check_entry(struct collection_op *op, const struct command_row *entry,
                        const struct command_row *document) {
    struct verify *self = op->state;
    const struct collection_source source = {self->schema, self->audit.index, entry->value,
                                             document->value};
    struct collection_rejection why;
    const enum status st =
        !document->found
            ? STATUS_NOT_FOUND
            : collection_entries_match(&self->audit.entries, &source, entry->key, entry->key, &why);
    if (st == STATUS_RESOURCE_EXHAUSTED) {
        collection__fail_memory(op);
        return false;
    }
    // An entry that rounds a number is not stale, and its document has been reported as invalid.
    const bool is_rounded =
        st == STATUS_INVALID_ARGUMENT && strcmp(why.reason, "INEXACT_NUMBER") == 0;
    if (st == STATUS_OK || is_rounded) { return true; }
    // An unreadable document keeps its entries, so that nobody takes its unique values.
    const bool repairs = op->call->verify.repairs && st == STATUS_NOT_FOUND;
    add_problem(self, "stale", entry->value, repairs);
    const struct command_mutation mutation = {COMMAND_DELETE, .key = entry->key};
    return !repairs ||
           (collection__depend_on(op, entry->key) && collection__depend_on(op, document->key) &&
            collection__buffer(op, &mutation));
}

// The documents are in op->rows.
static void check_entries(struct collection_op *op) {
    struct verify *self = op->state;
    while (self->position < op->row_count) {
        const struct command_row *document = &op->rows[self->position];
        if (!check_entry(op, &self->rows[self->position++], document)) { return; }
        if (op->buffer != NULL && op->buffer->bytes >= collection__batch_size_max(op)) { break; }
        if (collection__is_tired(op, document->value.size)) {
            collection__yield(op, check_entries);
            return;
        }
    }
    end_batch(op);
}

// --- Batches

static void take_rows(struct collection_op *op) {
    struct verify *self = op->state;
    self->rows = op->rows;
    self->row_count = op->row_count;
    self->resume = op->resume;
    self->position = 0;
    if (self->pass == 0 || self->row_count == 0) {
        check_values(op);
    } else if (is_on_documents(self)) {
        self->audit.schema = self->schema;
        self->audit.documents = self->rows;
        self->audit.document_count = self->row_count;
        collection__audit(op, take_findings);
    } else {
        struct slice *keys = collection__alloc(op, self->row_count * sizeof(*keys));
        collection__keys_of_entries(op, &self->keys, self->rows, self->row_count, keys);
        op->read_size_max = BATCH_SIZE_MAX;
        collection__read(op, keys, self->row_count, check_entries);
    }
}

static void scan_batch(struct collection_op *op) {
    struct verify *self = op->state;
    const bool on_documents = is_on_documents(self);
    if (!on_documents && find_entries_end(self) != STATUS_OK) {
        collection__fail_memory(op);
        return;
    }
    const struct collection_scan scan = {.start = buf_slice(&self->start),
                                         .end = on_documents ? self->keys.documents_end
                                                             : buf_slice(&self->end),
                                         .row_limit = self->batch_count};
    op->read_size_max = 0;
    collection__scan(op, &scan, take_rows);
}

static void take_schema(struct collection_op *op) {
    struct verify *self = op->state;
    struct collection_schema *schema = collection__schema_of(op, self->keys.root, &op->rows[0]);
    if (schema == NULL) { return; }
    collection_schema_unref(self->schema);
    self->schema = schema;
    // The pin has put this node's clock, and with it each snapshot, above all earlier writes.
    op->is_certain = true;
    op->is_peeking = true;
    if (self->pass != 0 && !find_pass(self, self->pass)) {
        finish(op, true);
        return;
    }
    // On a slow network, the reads so far would use up the time of a call.
    if (self->until_ns == 0) {
        self->until_ns = collection__share_of_time_ns(op, COLLECTION_MAINTENANCE_NS);
    }
    scan_batch(op);
}

static void read_schema(struct collection_op *op) {
    struct verify *self = op->state;
    self->is_pinned = true;
    collection__read(op, &self->keys.schema, 1, take_schema);
}

static void attempt(struct collection_op *op) {
    struct verify *self = op->state;
    if (self->is_committing) {
        self->batch_count = (uint32_t)max_u64(self->position / BATCH_DIVISOR, 1);
    }
    self->is_committing = false;
    drop_problems(self, self->kept_count);
    op->level =
        (struct command_snapshot){COMMAND_STRONG, .at_least = collection__clock(op->service)};
    if (self->is_pinned) {
        read_schema(op);
    } else {
        collection__pin(op, self->keys.root, self->keys.root_end, read_schema);
    }
}

// An index from release 0.5 may lie on shards whose leaders have missed the upgrade. Without a
// cutoff, they could damage it again after it has been checked.
static void first_attempt(struct collection_op *op) {
    const struct verify *self = op->state;
    if (self->is_pinned || op->call->verify.after.size > 0) {
        attempt(op);
    } else {
        collection__ensure_cutoffs(op, op->call->root, attempt);
    }
}

void collection__verify(struct collection_op *op) {
    const struct collection_verify *verify = &op->call->verify;
    struct verify *self = collection__state(op, sizeof(*self), release);
    collection__audit_init(&self->audit);
    collection__keys_init(&self->keys, op->call->root);
    self->audit.keys = &self->keys;
    self->audit.repairs = verify->repairs;
    buf_init(&self->start, SHARD_KEY_SIZE_MAX);
    buf_init(&self->end, SHARD_KEY_SIZE_MAX);
    buf_init(&self->cursor, (size_t)3 * SHARD_KEY_SIZE_MAX);
    self->batch_count = BATCH_ROWS_MAX;
    if (verify->after.size == 0) {
        collection__set_key(&self->start, self->keys.documents);
    } else if (!decode_cursor(self, verify->after)) {
        collection__fail(op, STATUS_INVALID_ARGUMENT,
                         "after is not the resume of a verification of this collection");
        return;
    }
    collection__begin(op, verify->repairs, first_attempt);
}
