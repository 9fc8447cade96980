// SPDX-License-Identifier: Apache-2.0
// Turns a change to a document into changes to its index entries.
// A unique entry belongs to the document that it names, as long as that has the value. Another
// document may have the value too, before a backfill or after damage, and must leave it alone.
#include "txn/collection/collection_plan.h"

static bool is_same_expiry(struct command_expiry a, struct command_expiry b) {
    return a.kind == b.kind && (a.kind == COMMAND_EXPIRES_NEVER || a.ttl_ms == b.ttl_ms);
}

// --- Unique entries

enum collection_claim collection__claim_of(struct collection_plan *self,
                                           const struct collection_scope *scope,
                                           struct slice primary, struct collection_entry *entry,
                                           struct command_expiry *out_expiry) {
    struct buf *key = &self->op->service->key;
    buf_reset(key);
    if (primary.size == 0 || collection_key_document(key, scope->root, primary) != STATUS_OK) {
        return COLLECTION_CLAIM_NONE;
    }
    const struct collection_holding *document =
        collection__current(self, collection__cell(self, buf_slice(key)), NULL);
    if (document == NULL) { return COLLECTION_CLAIM_PENDING; }
    if (!document->is_found) { return COLLECTION_CLAIM_NONE; }

    const struct collection_source source = {scope->content.schema, entry->index, primary,
                                             document->value};
    struct collection_entries *entries = &self->op->service->other_entries;
    const enum status st = collection_entries_of_stored(entries, &source);
    (void)collection__is_tired(self->op, entries->work);
    if (st != STATUS_OK || !entries->is_object) { return COLLECTION_CLAIM_UNREADABLE; }
    const struct collection_entry *found = collection_entries_find(entries, entry->key);
    if (found == NULL) { return COLLECTION_CLAIM_NONE; }
    entry->is_unique = found->is_unique;
    if (out_expiry != NULL) { *out_expiry = document->expiry; }
    return COLLECTION_CLAIM_VALID;
}

static bool may_take(struct collection_plan *self, const struct collection_scope *scope,
                     struct collection_entry entry, struct slice holder, struct slice primary) {
    const enum collection_claim claim = collection__claim_of(self, scope, holder, &entry, NULL);
    if (claim == COLLECTION_CLAIM_PENDING || claim == COLLECTION_CLAIM_NONE) { return true; }
    self->index_id = entry.index->id;
    if (claim == COLLECTION_CLAIM_VALID) {
        (void)collection_entry_reject_duplicate(&entry, holder, primary, &self->why);
        return false;
    }
    (void)collection_index_reject(&self->why, entry.index, "UNREADABLE_DOCUMENT",
                                  "the value of document %s belongs to document %s, which is not a "
                                  "JSON object; replace or delete that document first",
                                  collection_show_tuple(primary).text,
                                  collection_show_tuple(holder).text);
    return false;
}

bool collection__put_entry(struct collection_plan *self, const struct collection_scope *scope,
                           const struct collection_entry *entry, struct collection_holding holding,
                           bool is_likely_held) {
    struct collection_cell *cell = collection__cell(self, entry->key);
    if (entry->is_unique) {
        const struct collection_holding guess = {is_likely_held, .value = holding.value};
        const struct collection_holding *held = collection__current(self, cell, &guess);
        if (held != NULL && held->is_found && !slice_equal(held->value, holding.value) &&
            !may_take(self, scope, *entry, held->value, holding.value)) {
            return false;
        }
    }
    collection__set(cell, holding);
    return true;
}

static void delete_entry(struct collection_plan *self, const struct collection_entry *entry,
                         struct slice primary) {
    struct collection_cell *cell = collection__cell(self, entry->key);
    if (entry->is_unique) {
        const struct collection_holding guess = {true, .value = primary};
        const struct collection_holding *held = collection__current(self, cell, &guess);
        if (held != NULL && !(held->is_found && slice_equal(held->value, primary))) { return; }
    }
    collection__set(cell, (struct collection_holding){0});
}

// --- Documents

// The format rises in the same commit, so no client of release 0.5 sees the entries before it.
static bool raise_format(struct collection_plan *self, struct collection_scope *scope) {
    // A transaction's commit is completed again, and raises it then.
    if (self->op->call->txn != NULL) { return true; }
    struct collection_cell *cell = collection__cell(self, scope->key);
    if (cell->requested != NULL) {
        (void)collection_reject(&self->why, "WRONG_TYPE", SLICE_EMPTY,
                                "a time in this spelling cannot be stored together with a change "
                                "to the schema; write the document in a commit of its own");
        return false;
    }
    if (cell->is_written) { return true; }
    struct collection_schema *raised = collection_schema_raise(scope->content.schema);
    collection__set(
        cell, (struct collection_holding){true, .value = collection__copy(self->op, raised->text)});
    collection_schema_unref(raised);
    scope->must_check = true;
    return true;
}

static bool find_new_entries(struct collection_plan *self, struct collection_scope *scope,
                             const struct collection_source *source) {
    struct collection_entries *entries = &self->op->service->new_entries;
    const enum status st = collection_entries_of_new(entries, source, &self->why);
    (void)collection__is_tired(self->op, entries->work);
    if (st == STATUS_RESOURCE_EXHAUSTED) {
        return collection__plan_exceed(self, COLLECTION_ENTRIES_SIZE_MAX, "bytes");
    }
    if (st == STATUS_OK) { return !entries->needs_raise || raise_format(self, scope); }
    const struct collection_index *index =
        collection_schema_named(source->schema, slice_from_string(self->why.index));
    self->index_id = index != NULL ? index->id : 0;
    return false;
}

// An incomplete index may lack the entry. A raw commit may have its own copy, to be replaced.
static bool may_keep(const struct collection_plan *self, const struct collection_edit *edit,
                     const struct collection_entry *entry) {
    const struct collection_cell *cell = collection__find_cell(self, entry->key);
    return !edit->rewrites_all && entry->index->is_ready &&
           is_same_expiry(edit->before.expiry, edit->after.expiry) &&
           (cell == NULL || cell->requested == NULL);
}

bool collection__derive(struct collection_plan *self, struct collection_scope *scope,
                        const struct collection_edit *edit) {
    const struct slice primary = collection_key_classify(edit->key).rest;
    struct collection_entries *old = &self->op->service->old_entries;
    const struct collection_entries *new = &self->op->service->new_entries;
    const bool has_old = edit->before.is_found;
    const bool has_new = edit->after.is_found;
    struct collection_source source = {scope->content.schema, NULL, primary, edit->after.value};
    self->key = edit->key;
    if (has_new && !find_new_entries(self, scope, &source)) { return false; }
    source.text = edit->before.value;
    if (has_old && collection_entries_of_stored(old, &source) != STATUS_OK) {
        return collection__plan_exceed(self, COLLECTION_ENTRIES_SIZE_MAX, "bytes");
    }
    (void)collection__is_tired(self->op, has_old ? old->work : 0);

    for (uint32_t i = 0; has_old && i < old->count; i++) {
        if (!has_new || collection_entries_find(new, old->items[i].key) == NULL) {
            delete_entry(self, &old->items[i], primary);
        }
    }
    const struct collection_holding holding = {true, primary, .expiry = edit->after.expiry};
    for (uint32_t i = 0; has_new && i < new->count; i++) {
        const struct collection_entry *entry = &new->items[i];
        const bool is_old = has_old && collection_entries_find(old, entry->key) != NULL;
        if (is_old && may_keep(self, edit, entry)) { continue; }
        if (!collection__put_entry(self, scope, entry, holding, is_old)) { return false; }
    }
    return true;
}
