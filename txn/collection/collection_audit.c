// SPDX-License-Identifier: Apache-2.0
//   derive the entries --> read them --> read the other holders of unique entries --> compare
#include "txn/collection/collection_audit.h"

#include "dataplane/base/assert.h"
#include "txn/collection/collection_runner.h"

enum {
    // A batch ends with the document that reaches one of these, or the size of a batch.
    ENTRIES_MAX = 2000,
    HOLDERS_MAX = 16,
    ENTRIES_CAPACITY = ENTRIES_MAX + COLLECTION_ELEMENTS_MAX,
};

// An entry that a document should have.
struct collection_expected {
    uint32_t document;
    bool is_unique;
};

void collection__audit_init(struct collection_audit *self) {
    collection_entries_init(&self->entries);
}

void collection__audit_deinit(struct collection_audit *self) {
    collection_entries_deinit(&self->entries);
}

bool collection__depend_on(struct collection_op *op, struct slice key) {
    struct interactive_refusal refusal = {0};
    const enum status st = interactive_note_key(op->buffer, key, &refusal);
    if (st != STATUS_OK) { collection__fail_buffer(op, st, &refusal); }
    return st == STATUS_OK;
}

bool collection__buffer_schema(struct collection_op *op, struct collection_schema *schema) {
    const struct command_mutation put = {COMMAND_PUT, schema->key, .value = schema->text};
    const bool ok = collection__buffer(op, &put);
    collection_schema_unref(schema);
    return ok;
}

size_t collection__batch_size_max(const struct collection_op *op) {
    enum { DIVISOR = 8 };
    return op->service->config.commit_size_max / DIVISOR;
}

static struct slice primary_of(const struct collection_audit *self, uint32_t document) {
    return collection__primary_of(self->keys, self->documents[document].key);
}

// `why` is NULL for a fault that can be repaired.
static void note_fault(struct collection_audit *self, uint32_t document,
                       enum collection_fault fault, const struct collection_rejection *why) {
    struct collection_finding *finding = &self->findings[document];
    if (fault > finding->fault) { finding->fault = fault; }
    if (why == NULL) { return; }
    finding->is_permanent = true;
    if (!self->has_permanent_fault) { self->why = *why; }
    self->has_permanent_fault = true;
}

// --- Comparing

static bool has_other_holder(const struct collection_audit *self, uint32_t i) {
    const struct collection_expected *expected = &self->expected[i];
    return expected->is_unique && self->stored[i].found &&
           !slice_equal(self->stored[i].value, primary_of(self, expected->document));
}

// Returns INVALID_ARGUMENT if the entry belongs to another document. `holder` is the row of the one
// that the stored entry names, or NULL.
static enum status check_claim(struct collection_op *op, uint32_t i,
                               const struct command_row *holder, struct collection_rejection *why) {
    struct collection_audit *self = op->state;
    const struct collection_entry entry = {self->expected_keys[i], self->index, .is_unique = true};
    struct slice owner = self->stored[i].value;
    bool is_taken = false;
    if (holder != NULL && holder->found) {
        const struct collection_source source = {self->schema, self->index, owner, holder->value};
        const enum status st =
            collection_entries_match(&self->entries, &source, entry.key, entry.key, why);
        if (st != STATUS_OK && st != STATUS_NOT_FOUND) { return st; }
        is_taken = st == STATUS_OK;
    }
    if (!is_taken && self->repairs) {
        is_taken = interactive_find(op->buffer, entry.key, &owner) == INTERACTIVE_PUT;
    }
    const struct slice primary = primary_of(self, self->expected[i].document);
    return is_taken ? collection_entry_reject_duplicate(&entry, owner, primary, why) : STATUS_OK;
}

// Only its own document's writers touch an entry that is not unique.
static bool write_entry(struct collection_op *op, uint32_t i, const struct command_row *holder) {
    const struct collection_audit *self = op->state;
    const struct collection_expected *expected = &self->expected[i];
    const struct command_row *document = &self->documents[expected->document];
    struct command_mutation put = {COMMAND_PUT, self->expected_keys[i],
                                   .value = primary_of(self, expected->document)};
    if (document->expires.v != 0) {
        put.expiry = (struct command_expiry){COMMAND_EXPIRES_AT, .at = document->expires};
    }
    return collection__depend_on(op, document->key) &&
           (!expected->is_unique || collection__depend_on(op, put.key)) &&
           (holder == NULL || collection__depend_on(op, holder->key)) &&
           collection__buffer(op, &put);
}

static enum collection_fault fault_of(const struct collection_audit *self, uint32_t i) {
    const struct command_row *stored = &self->stored[i];
    const uint32_t document = self->expected[i].document;
    if (!stored->found) { return COLLECTION_FAULT_MISSING; }
    if (!slice_equal(stored->value, primary_of(self, document))) {
        return COLLECTION_FAULT_DUPLICATE;
    }
    return hlc_equal(stored->expires, self->documents[document].expires) ? COLLECTION_FAULT_NONE
                                                                         : COLLECTION_FAULT_EXPIRY;
}

// Returns false if the call has ended.
static bool compare_entry(struct collection_op *op, uint32_t i, const struct command_row *holder) {
    struct collection_audit *self = op->state;
    const struct collection_expected *expected = &self->expected[i];
    const enum collection_fault fault = fault_of(self, i);
    if (fault == COLLECTION_FAULT_NONE) { return true; }
    struct collection_rejection why;
    const enum status st = expected->is_unique ? check_claim(op, i, holder, &why) : STATUS_OK;
    if (st == STATUS_INVALID_ARGUMENT) {
        note_fault(self, expected->document, COLLECTION_FAULT_DUPLICATE, &why);
        return true;
    }
    if (st != STATUS_OK) {
        collection__refuse_or_fail(op, st, &why);
        return false;
    }
    note_fault(self, expected->document, fault, NULL);
    return !self->repairs || write_entry(op, i, holder);
}

// The holders are in op->rows, in the order of their entries.
static void compare(struct collection_op *op) {
    struct collection_audit *self = op->state;
    while (self->position < self->expected_count) {
        const uint32_t i = self->position++;
        const struct command_row *holder =
            has_other_holder(self, i) ? &op->rows[self->holder_position++] : NULL;
        if (!compare_entry(op, i, holder)) { return; }
        if (holder != NULL && collection__is_tired(op, holder->value.size)) {
            collection__yield(op, compare);
            return;
        }
    }
    collection__yield(op, self->next);
}

static void read_holders(struct collection_op *op) {
    struct collection_audit *self = op->state;
    self->stored = op->rows;
    self->position = self->holder_position = 0;
    struct slice *keys = NULL;
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->expected_count; i++) {
        const uint32_t document = self->expected[i].document;
        if (count >= HOLDERS_MAX && document != self->expected[i - 1].document) {
            self->expected_count = i;
            self->document_count = document;
            break;
        }
        if (!has_other_holder(self, i)) { continue; }
        if (keys == NULL) { keys = collection__alloc(op, self->expected_count * sizeof(*keys)); }
        collection__keys_of_entries(op, self->keys, &self->stored[i], 1, &keys[count++]);
    }
    if (count == 0) {
        compare(op);
    } else {
        collection__read(op, keys, count, compare);
    }
}

// --- Deriving

// Returns false if the call has ended.
static bool derive_document(struct collection_op *op, uint32_t document) {
    struct collection_audit *self = op->state;
    const struct collection_source source = {self->schema, self->index, primary_of(self, document),
                                             self->documents[document].value};
    struct collection_rejection why;
    const enum status st = collection_entries_of_new(&self->entries, &source, &why);
    if (st == STATUS_INVALID_ARGUMENT) {
        note_fault(self, document, COLLECTION_FAULT_INVALID, &why);
        return true;
    }
    if (st != STATUS_OK) {
        collection__refuse_or_fail(op, st, &why);
        return false;
    }
    ASSERT(self->entries.count <= COLLECTION_ELEMENTS_MAX + 1);
    self->needs_raise = self->needs_raise || self->entries.needs_raise;
    for (uint32_t i = 0; i < self->entries.count; i++) {
        const struct collection_entry *entry = &self->entries.items[i];
        self->expected[self->expected_count] =
            (struct collection_expected){document, entry->is_unique};
        self->expected_keys[self->expected_count++] = collection__copy(op, entry->key);
        // A commit has at most the entry and its document as reads, and the entry with its primary.
        self->expected_size += 2 * (entry->key.size + self->documents[document].key.size);
    }
    return true;
}

static void derive(struct collection_op *op) {
    struct collection_audit *self = op->state;
    while (self->position < self->document_count) {
        const uint32_t document = self->position++;
        if (!self->documents[document].found) { continue; }
        if (!derive_document(op, document)) { return; }
        if (self->expected_count >= ENTRIES_MAX ||
            self->expected_size >= collection__batch_size_max(op)) {
            self->document_count = self->position;
        }
        if (collection__is_tired(op, self->documents[document].value.size)) {
            collection__yield(op, derive);
            return;
        }
    }
    if (self->expected_count == 0) {
        collection__yield(op, self->next);
        return;
    }
    op->read_size_max = 0;
    collection__read(op, self->expected_keys, self->expected_count, read_holders);
}

void collection__audit(struct collection_op *op, collection_step_fn next) {
    struct collection_audit *self = op->state;
    ASSERT(self->document_count > 0);
    ASSERT_IF(self->repairs, op->is_peeking);
    self->next = next;
    self->findings = collection__alloc(op, self->document_count * sizeof(*self->findings));
    self->expected = collection__alloc(op, ENTRIES_CAPACITY * sizeof(*self->expected));
    self->expected_keys = collection__alloc(op, ENTRIES_CAPACITY * sizeof(*self->expected_keys));
    self->has_permanent_fault = self->needs_raise = false;
    self->expected_count = self->position = 0;
    self->expected_size = 0;
    derive(op);
}
