// SPDX-License-Identifier: Apache-2.0
// DocWrite. A result comes from the stored outcome, which may be that of an earlier copy of the
// request. So a rejection is stored as a code, and unless this attempt is known to have committed,
// the documents to return are computed again from the state just before the commit.
#include "dataplane/codec/json_edit.h"
#include "txn/collection/collection_plan.h"
#include "txn/command/command_collection.h"
#include "txn/command/command_completion.h"

#include <assert.h>
#include <string.h>

// The code of a rejection is stored in outcomes: position | reason | the low bits of the index ID.
enum { POSITION_BITS = 10, REASON_BITS = 4, INDEX_BITS = 17 };
static_assert(COLLECTION_WRITES_MAX <= 1 << POSITION_BITS, "a position fits in a code");

enum { WRITE_WORK_MAX = 32 << 20 };

// Stored by position: append only.
static const struct {
    const char *name;
    const char *text;
} reasons[] = {
    {"CONDITION_FAILED", "does not meet a condition"},
    {"ALREADY_EXISTS", "already exists"},
    {"NOT_FOUND", "does not exist"},
    {"DUPLICATE", "has the unique value of another document"},
    {"WRONG_TYPE", "has a field of the wrong type"},
    {"INEXACT_NUMBER", "has a number that would be rounded"},
    {"OVERFLOW", "has a number that would overflow"},
    {"TOO_LONG", "would be too long, or have too long an index entry"},
    {"TOO_DEEP", "would be nested too deeply"},
    {"UNREADABLE_DOCUMENT", "is not a JSON object, or has the unique value of one that is not"},
};
enum { REASON_COUNT = sizeof(reasons) / sizeof(reasons[0]) };

struct writing {
    struct collection_plan plan;
    struct collection_holding *results;  // by position, as the last pass left them
    bool is_accepted;                    // by that pass
    struct slice foreign_root;           // its schema key holds something else; empty = none
    uint32_t code;                       // of the plan's rejection; 0 = none
    // Once there is an outcome.
    struct command_certificate certificate;
    struct command_outcome outcome;
    bool is_replaying;
    struct slice schema_key;
};

static const struct collection_writes *writes_of(const struct collection_plan *plan) {
    return &plan->op->call->writes;
}

// --- One write

static bool reject(struct collection_plan *plan, const struct collection_write *write,
                   const char *reason, const char *text, struct slice path) {
    const struct collection_key key = collection_key_classify(write->key);
    const bool has_path = path.size > 0;
    (void)collection_reject(
        &plan->why, reason, SLICE_EMPTY, "%s%s%sdocument %s of collection %s %s",
        has_path ? "\"" : "", collection_show(path).text, has_path ? "\" of " : "",
        collection_show_tuple(key.rest).text, collection_show_root(key.root).text, text);
    return false;
}

// Sets `out_object` if the write needs the document's fields.
static bool check_conditions(struct collection_plan *plan, const struct collection_write *write,
                             const struct collection_holding *old, struct slice *out_object) {
    const bool has_conditions = write->if_version.v != 0 || write->if_field_count > 0;
    if (write->action == COLLECTION_INSERT && old->is_found) {
        return reject(plan, write, "ALREADY_EXISTS", "already exists", SLICE_EMPTY);
    }
    if (!old->is_found) {
        const bool is_needed = write->action == COLLECTION_UPDATE ||
                               (write->action == COLLECTION_DELETE && !write->is_missing_ok);
        return !(is_needed || has_conditions) ||
               reject(plan, write, is_needed ? "NOT_FOUND" : "CONDITION_FAILED", "does not exist",
                      SLICE_EMPTY);
    }
    if (write->if_version.v != 0 && !hlc_equal(write->if_version, old->version)) {
        return reject(plan, write, "CONDITION_FAILED", "has another version", SLICE_EMPTY);
    }
    if (write->action != COLLECTION_UPDATE && write->if_field_count == 0) { return true; }
    // Each field takes a pass over the text, and one write cannot yield.
    const size_t work = (old->value.size + write->json.size) *
                        (1 + (size_t)write->if_field_count + write->add_count);
    if (work > WRITE_WORK_MAX) {
        return reject(plan, write, "TOO_LONG",
                      "is too large for so many conditions and additions; use fewer in one write",
                      SLICE_EMPTY);
    }
    (void)collection__is_tired(plan->op, work);
    *out_object = json_scan_value(old->value);
    if (json_kind_of(*out_object) != JSON_KIND_OBJECT) {
        return reject(plan, write, "UNREADABLE_DOCUMENT",
                      "is not a JSON object; replace it with a put, or delete it", SLICE_EMPTY);
    }
    for (uint32_t i = 0; i < write->if_field_count; i++) {
        const struct collection_operand *field = &write->if_fields[i];
        if (!json_same_value(json_find(*out_object, field->path), field->json)) {
            return reject(plan, write, "CONDITION_FAILED", "has another value", field->path);
        }
    }
    return true;
}

static bool reject_addition(struct collection_plan *plan, const struct collection_write *write,
                            struct slice path, enum json_add_failure failure) {
    static const char *const causes[][2] = {
        [JSON_ADD_NOT_NUMBER] = {"WRONG_TYPE", "is not a number, so nothing can be added to it"},
        [JSON_ADD_NOT_OBJECT] = {"WRONG_TYPE", "lies within a value that is not an object"},
        [JSON_ADD_OVERFLOW] = {"OVERFLOW", "would overflow"},
        [JSON_ADD_INEXACT] = {"INEXACT_NUMBER",
                              "would be rounded, because the sum mixes a large integer with a "
                              "fraction"},
        [JSON_ADD_TOO_DEEP] = {"TOO_DEEP", "would be nested more than 256 levels deep"}};
    return reject(plan, write, causes[failure][0], causes[failure][1], path);
}

// Replaces `text` with its update.
static bool apply_update(struct collection_plan *plan, const struct collection_write *write,
                         struct slice *text) {
    struct buf buffers[2];
    buf_init(&buffers[0], SHARD_VALUE_SIZE_MAX);
    buf_init(&buffers[1], SHARD_VALUE_SIZE_MAX);
    enum status st = STATUS_OK;
    if (write->json.size > 0) {
        st = json_merge_patch(&buffers[1], *text, write->json);
        *text = buf_slice(&buffers[1]);
    }
    enum json_add_failure failure = JSON_ADD_TOO_DEEP;
    struct slice path = SLICE_EMPTY;
    for (uint32_t i = 0; st == STATUS_OK && i < write->add_count; i++) {
        path = write->adds[i].path;
        buf_reset(&buffers[i % 2]);
        st = json_add(&buffers[i % 2], *text, path, write->adds[i].json, &failure);
        *text = buf_slice(&buffers[i % 2]);
    }
    (void)collection__is_tired(plan->op, text->size);
    *text = collection__copy(plan->op, *text);
    buf_deinit(&buffers[0]);
    buf_deinit(&buffers[1]);
    if (st == STATUS_RESOURCE_EXHAUSTED) {
        return reject(plan, write, "TOO_LONG", "would exceed 1 MiB", SLICE_EMPTY);
    }
    return st == STATUS_OK || reject_addition(plan, write, path, failure);
}

static struct command_expiry expiry_of(const struct collection_plan *plan,
                                       const struct collection_write *write,
                                       const struct collection_holding *old) {
    const uint64_t ttl_ms = writes_of(plan)->default_ttl_ms;
    if (write->has_expiry) { return write->expiry; }
    if (write->action == COLLECTION_UPDATE) { return old->expiry; }
    return (struct command_expiry){ttl_ms != 0 ? COMMAND_EXPIRES_BY_DEFAULT : COMMAND_EXPIRES_NEVER,
                                   .ttl_ms = ttl_ms};
}

static bool needs_old(const struct collection_write *write) {
    return write->if_version.v != 0 || write->if_field_count > 0 ||
           !(write->action == COLLECTION_PUT ||
             (write->action == COLLECTION_DELETE && write->is_missing_ok));
}

// Returns what the document holds before the write, or NULL if it must be read first. That is
// nothing if the write does not depend on it.
static const struct collection_holding *find_old(struct writing *self,
                                                 const struct collection_write *write,
                                                 struct collection_cell *cell) {
    static const struct collection_holding absent;
    struct collection_plan *plan = &self->plan;
    if (self->is_replaying && write->action != COLLECTION_UPDATE) { return &absent; }
    if (!needs_old(write)) {
        const struct collection_scope *scope =
            collection__scope(plan, collection_key_classify(write->key).root);
        if (scope->is_known && !collection__has_indexes(scope)) { return &absent; }
    }
    return collection__current(plan, cell, write->action == COLLECTION_INSERT ? &absent : NULL);
}

static bool take_write(struct collection_plan *plan, uint32_t position) {
    struct writing *self = plan->op->state;
    const struct collection_write *write = &writes_of(plan)->items[position];
    const struct collection_key key = collection_key_classify(write->key);
    struct collection_cell *cell = collection__cell(plan, write->key);
    const struct collection_holding *old = find_old(self, write, cell);
    self->foreign_root = SLICE_EMPTY;
    if (old == NULL) {
        if (!self->is_replaying) { (void)collection__scope(plan, key.root); }
        return true;
    }
    struct collection_edit edit = {write->key, *old,
                                   .rewrites_all = write->action != COLLECTION_UPDATE};
    struct slice text = SLICE_EMPTY;
    if (self->is_replaying && write->action == COLLECTION_UPDATE) {
        text = json_scan_value(old->value);
        if (json_kind_of(text) != JSON_KIND_OBJECT) { return false; }
    }
    if (!self->is_replaying && !check_conditions(plan, write, old, &text)) { return false; }
    if (write->action == COLLECTION_UPDATE && !apply_update(plan, write, &text)) { return false; }
    if (write->action != COLLECTION_DELETE) {
        edit.after = (struct collection_holding){
            true, write->action == COLLECTION_UPDATE ? text : write->json,
            .expiry = expiry_of(plan, write, old)};
    }
    collection__set(cell, edit.after);
    self->results[position] = edit.after;
    if (self->is_replaying) { return true; }

    struct collection_scope *scope = collection__scope(plan, key.root);
    if (scope->content.is_found && scope->content.schema == NULL) {
        self->foreign_root = key.root;
        return false;
    }
    return !collection__has_indexes(scope) || collection__derive(plan, scope, &edit);
}

static void begin(struct collection_plan *plan) {
    struct collection_op *op = plan->op;
    struct writing *self = op->state;
    plan->item_count = writes_of(plan)->count;
    self->results = collection__alloc(op, plan->item_count * sizeof(self->results[0]));
    self->code = 0;
    self->is_accepted = false;
    if (self->is_replaying) {
        op->level = (struct command_snapshot){.at = {self->outcome.timestamp.v - 1},
                                              .contact = COMMAND_CONTACT_EXACT};
        op->tolerated = STATUS_SNAPSHOT_TOO_OLD;
    }
}

// --- Results

// `at` is the commit timestamp, or in a transaction a lower bound on it.
static void list_documents(struct writing *self, struct hlc_ts at) {
    struct collection_op *op = self->plan.op;
    const struct collection_writes *writes = writes_of(&self->plan);
    struct collection_document *documents = NULL;
    for (uint32_t i = 0; i < writes->count; i++) {
        if (!writes->items[i].returns_document) { continue; }
        if (documents == NULL) {
            documents = collection__alloc(op, (writes->count - i) * sizeof(documents[0]));
        }
        const struct collection_holding *result = &self->results[i];
        documents[op->result.document_count++] = (struct collection_document){
            collection_key_classify(writes->items[i].key).rest, result->value,
            .version = result->is_found ? op->result.timestamp : HLC_ZERO,
            .expires = command_expiry_time(result->expiry, at)};
    }
    op->result.documents = documents;
}

static void finish_with_outcome(struct collection_op *op) {
    struct writing *self = op->state;
    struct collection_run *run = collection__run_of(op);
    struct codec_writer w = codec_rewrite(&run->payload);
    command_outcome_encode(&w, &self->outcome);
    if (w.status != STATUS_OK) {
        collection__fail_memory(op);
        return;
    }
    op->result.base = (struct router_result){self->outcome.status, self->certificate,
                                             .payload = buf_slice(&run->payload)};
    op->result.timestamp = self->outcome.timestamp;
    if (self->outcome.status == STATUS_CONDITION_FAILED) {
        op->result.position = self->outcome.failed_condition % (1U << POSITION_BITS);
        op->result.rejection = &self->plan.why;
    } else {
        list_documents(self, self->outcome.timestamp);
    }
    collection__finish(op);
}

static uint64_t index_bits_of(uint32_t code) {
    return (code >> (POSITION_BITS + REASON_BITS)) % (1U << INDEX_BITS);
}

static void name_index(struct collection_op *op) {
    struct writing *self = op->state;
    const struct slice root = collection_key_classify(self->schema_key).root;
    struct collection_schema *schema =
        collection__cache_put(&op->service->cache, root, &op->rows[0], op->snapshot).schema;
    for (uint32_t i = 0; schema != NULL && i < schema->index_count; i++) {
        const struct collection_index *index = &schema->indexes[i];
        if (index->id % (1U << INDEX_BITS) != index_bits_of(self->outcome.failed_condition)) {
            continue;
        }
        const struct collection_rejection plain = self->plan.why;
        (void)collection_index_reject(&self->plan.why, index, plain.reason, "%s", plain.message);
        break;
    }
    collection_schema_unref(schema);
    finish_with_outcome(op);
}

static void explain_code(struct collection_op *op) {
    struct writing *self = op->state;
    const struct collection_writes *writes = writes_of(&self->plan);
    const uint32_t code = self->outcome.failed_condition;
    const uint32_t position = code % (1U << POSITION_BITS);
    const uint32_t reason = (code >> POSITION_BITS) % (1U << REASON_BITS);
    if ((code & COMMAND_REJECTION_CODE) == 0 || position >= writes->count ||
        reason >= REASON_COUNT) {
        collection__fail(op, STATUS_CORRUPT, "cannot decode the stored rejection");
        return;
    }
    const struct collection_write *write = &writes->items[position];
    (void)reject(&self->plan, write, reasons[reason].name, reasons[reason].text, SLICE_EMPTY);
    if (index_bits_of(code) == 0) {
        finish_with_outcome(op);
        return;
    }
    self->schema_key =
        collection__key(op, collection_key_classify(write->key).root, collection_key_schema);
    collection__read(op, &self->schema_key, 1, name_index);
}

static bool returns(const struct collection_writes *writes, bool only_updates) {
    for (uint32_t i = 0; i < writes->count; i++) {
        const struct collection_write *write = &writes->items[i];
        if (write->returns_document && (!only_updates || write->action == COLLECTION_UPDATE)) {
            return true;
        }
    }
    return false;
}

static void on_ended(struct collection_op *op, const struct router_result *result) {
    struct writing *self = op->state;
    const struct collection_writes *writes = writes_of(&self->plan);
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    if ((result->status != STATUS_OK && result->status != STATUS_CONDITION_FAILED) ||
        command_outcome_decode(&r, &self->outcome) != STATUS_OK ||
        self->outcome.status != result->status) {
        collection__run_of(op)->is_in_doubt =
            result->status == STATUS_OK || result->status == STATUS_CONDITION_FAILED;
        collection__end(op, result);
        return;
    }
    self->certificate = result->certificate;
    self->plan.request = SLICE_EMPTY;
    collection__run_of(op)->is_in_doubt = true;
    collection__leave_line(op);
    if (self->outcome.status == STATUS_CONDITION_FAILED) {
        if (self->code != 0 && self->outcome.failed_condition == self->code) {
            finish_with_outcome(op);
        } else {
            collection__begin(op, false, explain_code);
        }
        return;
    }
    const bool is_own =
        writes->is_only_copy || hlc_equal(result->bounds.unchanged_until, self->outcome.timestamp);
    const bool has_results = self->is_accepted && (is_own || !returns(writes, true));
    if (has_results || !returns(writes, false)) {
        finish_with_outcome(op);
        return;
    }
    self->is_replaying = true;
    self->plan.guesses = false;
    collection__plan_start(&self->plan);
}

// --- In a transaction

// An accepted write need not validate the schema, because the commit's guard does.
static bool note_reads(struct collection_plan *plan, bool with_schemas) {
    struct collection_op *op = plan->op;
    for (const struct collection_cell *cell = plan->cells; cell != NULL; cell = cell->hh.next) {
        struct slice value;
        struct interactive_refusal why;
        if (!cell->is_used || (!with_schemas && command_is_schema_key(cell->key)) ||
            interactive_find(op->buffer, cell->key, &value) != INTERACTIVE_UNTOUCHED) {
            continue;
        }
        const enum status st = interactive_note_key(op->buffer, cell->key, &why);
        if (st != STATUS_OK) {
            collection__fail_buffer(op, st, &why);
            return false;
        }
    }
    return true;
}

static void buffer_writes(struct writing *self) {
    struct collection_op *op = self->plan.op;
    if (!note_reads(&self->plan, false)) { return; }
    // A commit without reads has no snapshot, at which the guard could notice a dropped index.
    if (op->buffer->read_count == 0 && !note_reads(&self->plan, true)) { return; }
    for (const struct collection_cell *cell = self->plan.cells; cell != NULL;
         cell = cell->hh.next) {
        const struct command_mutation mutation = collection__mutation_of(cell);
        if (cell->is_written && !collection__buffer(op, &mutation)) { return; }
    }
    list_documents(self, op->buffer->now);
    collection__finish(op);
}

// --- Verdicts

static size_t returned_size(const struct writing *self) {
    const struct collection_writes *writes = writes_of(&self->plan);
    size_t size = 0;
    for (uint32_t i = 0; i < writes->count; i++) {
        size += writes->items[i].returns_document ? self->results[i].value.size : 0;
    }
    return size;
}

static void on_accepted(struct collection_op *op) {
    struct writing *self = op->state;
    self->is_accepted = returned_size(self) <= COMMAND_READ_SIZE_MAX;
    if (!self->is_accepted) {
        self->plan.status = collection_reject(&self->plan.why, "", SLICE_EMPTY,
                                              "the documents to return exceed 16 MiB in total; "
                                              "set `returns_document` on fewer writes");
        self->plan.limit = COMMAND_READ_SIZE_MAX;
        collection__submit_refusal(op);
    } else if (self->is_replaying) {
        finish_with_outcome(op);
    } else if (op->call->txn != NULL) {
        buffer_writes(self);
    } else {
        collection__submit(op);
    }
}

static uint32_t code_of(const struct collection_plan *plan) {
    uint32_t reason = 0;
    while (reason < REASON_COUNT && strcmp(reasons[reason].name, plan->why.reason) != 0) {
        reason++;
    }
    if (reason == REASON_COUNT) { return 0; }
    return COMMAND_REJECTION_CODE | plan->item | reason << POSITION_BITS |
           (uint32_t)(plan->index_id % (1U << INDEX_BITS)) << (POSITION_BITS + REASON_BITS);
}

static void on_rejected(struct collection_op *op) {
    struct writing *self = op->state;
    struct collection_plan *plan = &self->plan;
    if (self->is_replaying) {
        // Any other error would tell the client that nothing was written.
        collection__run_of(op)->is_in_doubt = false;
        collection__end(op, &(struct router_result){
                                STATUS_UNKNOWN_OUTCOME,
                                .detail = SLICE_LITERAL("the writes have committed, but too long "
                                                        "ago to return their documents; read "
                                                        "them instead"),
                                .reason = "OUTCOME_EXPIRED"});
        return;
    }
    if (self->foreign_root.size > 0) {
        collection__fail_schema(op, self->foreign_root);
        return;
    }
    self->code = code_of(plan);
    if (self->code == 0) {
        collection__submit_refusal(op);
    } else if (op->call->txn == NULL) {
        collection__submit_rejection(plan, self->code);
    } else if (note_reads(plan, true)) {
        op->result.base.status = STATUS_CONDITION_FAILED;
        op->result.position = plan->item;
        op->result.rejection = &plan->why;
        collection__finish(op);
    }
}

void collection__write(struct collection_op *op) {
    static const struct collection_planner planner = {begin, take_write, on_accepted, on_rejected,
                                                      on_ended};
    const struct collection_writes *writes = &op->call->writes;
    ASSERT(writes->count > 0 && writes->count <= COLLECTION_WRITES_MAX);
    struct collection_plan *plan = collection__plan_create(op, sizeof(struct writing), &planner);
    plan->request = op->call->txn == NULL ? writes->envelope : SLICE_EMPTY;
    if (writes->settled != NULL) {
        on_ended(op, writes->settled);
    } else {
        collection__plan_start(plan);
    }
}
