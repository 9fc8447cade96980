// SPDX-License-Identifier: Apache-2.0
// One scan finds the fields of all indexes. For each index, the `key` buffer then gets the head
// (the prefix and the fields before any array field), the tail (those after it), and the array's
// distinct elements. Each entry joins the head, an element, the tail and perhaps the primary.
#include "txn/collection/collection_entries.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_key.h"

#include <stdlib.h>
#include <string.h>

// Arrays along a path are scanned once per level, and each small element has a cost of its own.
enum { VISITED_SIZE_MAX = 4 * SHARD_VALUE_SIZE_MAX, VISIT_WORK = 32 };

// Packed values in the `key` buffer.
struct part {
    uint32_t offset, size;
    bool has_null, is_rounded;
};

struct derivation {
    struct collection_entries *entries;
    const struct collection_source *source;
    struct collection_rejection *why;
    bool allows_rounding;
    struct json_scan scan;
    // The current index.
    const struct collection_index *index;
    bool has_loose_time;
    struct part head, tail;
    struct part *elements;  // sorted; has room for COLLECTION_ELEMENTS_MAX
    uint32_t element_count;
    uint32_t visit_count;
    size_t visited_size;
};

enum status collection_document_check(struct slice text, struct slice *out_value,
                                      struct collection_rejection *why) {
    struct json_scan scan = {.depth_max = COLLECTION_DEPTH_MAX};
    const enum status st = json_scan(&scan, text);
    if (scan.cause == JSON_CAUSE_TOO_DEEP) {
        return collection_reject(why, "TOO_DEEP", SLICE_EMPTY,
                                 "the JSON is nested more than %d levels deep",
                                 COLLECTION_DEPTH_MAX);
    }
    if (st != STATUS_OK) {
        return collection_reject(why, "INVALID_JSON", SLICE_EMPTY, "invalid JSON at offset %zu: %s",
                                 scan.offset, json_cause_text(scan.cause));
    }
    if (json_kind_of(scan.value) != JSON_KIND_OBJECT) {
        return collection_reject(why, "INVALID_JSON", SLICE_EMPTY, "expected a JSON object, not %s",
                                 collection_show(scan.value).text);
    }
    if (out_value != NULL) { *out_value = scan.value; }
    return STATUS_OK;
}

void collection_entries_init(struct collection_entries *self) {
    *self = (struct collection_entries){0};
    buf_init(&self->keys, COLLECTION_ENTRIES_SIZE_MAX);
    buf_init(&self->key, BYTES_SIZE_MAX);
    buf_init(&self->scratch, BYTES_SIZE_MAX);
    buf_init(&self->lookups, BYTES_SIZE_MAX);
}

void collection_entries_deinit(struct collection_entries *self) {
    mem_free(self->items);
    buf_deinit(&self->keys);
    buf_deinit(&self->key);
    buf_deinit(&self->scratch);
    buf_deinit(&self->lookups);
}

void collection_entries_trim(struct collection_entries *self) {
    enum { KEPT_SIZE_MAX = 64 << 10 };
    const size_t size = (self->capacity * sizeof(self->items[0])) + self->keys.capacity +
                        self->key.capacity + self->scratch.capacity + self->lookups.capacity;
    if (size <= KEPT_SIZE_MAX) { return; }
    collection_entries_deinit(self);
    collection_entries_init(self);
}

// --- One index

static struct slice bytes_of(const struct derivation *self, struct part part) {
    return slice_make(self->entries->key.data + part.offset, part.size);
}

static struct part part_begin(const struct derivation *self) {
    return (struct part){.offset = (uint32_t)self->entries->key.size};
}

static enum status reject_long(const struct derivation *self) {
    return collection_index_reject(
        self->why, self->index, "TOO_LONG", "the entry of document %s would exceed %d bytes",
        collection_show_tuple(self->source->primary).text, SHARD_USER_KEY_SIZE_MAX - 1);
}

// Appends a value to the part, which must be the last one.
static enum status pack(struct derivation *self, const struct collection_field *field,
                        struct slice json, struct part *part) {
    struct collection_entries *entries = self->entries;
    struct collection_value value = {0};
    entries->scratch.size = 0;
    enum status st = buf_reserve(&entries->scratch, json.size);
    if (st != STATUS_OK) { return st; }
    const enum collection_fit fit =
        collection_value_convert(field->type, json, &entries->scratch, &value);
    if (fit == COLLECTION_FIT_NONE || (fit == COLLECTION_FIT_ROUNDED && !self->allows_rounding) ||
        (fit == COLLECTION_FIT_LOOSE_TIME && !self->index->allows_loose_times)) {
        const struct collection_misfit misfit = {field, json, fit, &self->source->primary};
        return collection_index_reject_misfit(self->why, self->index, &misfit);
    }
    if (part->size + value.text.size >= SHARD_KEY_SIZE_MAX) { return reject_long(self); }
    self->has_loose_time |= fit == COLLECTION_FIT_LOOSE_TIME;
    part->is_rounded |= fit == COLLECTION_FIT_ROUNDED;
    part->has_null |= value.is_null;
    st = collection_value_pack(&entries->key, &value);
    part->size = (uint32_t)entries->key.size - part->offset;
    return st;
}

static enum status add_element(struct derivation *self, const struct collection_field *field,
                               struct slice json) {
    struct part element = part_begin(self);
    const enum status st = pack(self, field, json, &element);
    if (st != STATUS_OK) { return st; }
    const struct slice packed = bytes_of(self, element);
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->element_count,
                      slice_compare(bytes_of(self, self->elements[at]), packed) < 0);
    if (at < self->element_count && slice_equal(bytes_of(self, self->elements[at]), packed)) {
        self->entries->key.size = element.offset;
        return STATUS_OK;
    }
    if (self->element_count == COLLECTION_ELEMENTS_MAX) {
        return collection_index_reject(self->why, self->index, "TOO_LONG",
                                       "\"%s\" of document %s has more than %d distinct elements",
                                       collection_show(field->path).text,
                                       collection_show_tuple(self->source->primary).text,
                                       COLLECTION_ELEMENTS_MAX);
    }
    memmove(&self->elements[at + 1], &self->elements[at],
            (self->element_count++ - at) * sizeof(element));
    self->elements[at] = element;
    return STATUS_OK;
}

// The limits are per index, so that a document fits an index regardless of the others.
static enum status visit(struct derivation *self, const struct collection_field *field,
                         struct slice element) {
    self->entries->work += VISIT_WORK + element.size;
    self->visited_size += element.size;
    if (++self->visit_count <= COLLECTION_VISITS_MAX && self->visited_size <= VISITED_SIZE_MAX) {
        return STATUS_OK;
    }
    return collection_index_reject(
        self->why, self->index, "TOO_LONG",
        "the arrays along \"%s\" of document %s have more than %d elements or %d MiB in total",
        collection_show(field->path).text, collection_show_tuple(self->source->primary).text,
        COLLECTION_VISITS_MAX, VISITED_SIZE_MAX >> 20);
}

// Each level of recursion consumes a part of the path, whose size is limited.
static enum status add_elements(struct derivation *self, const struct collection_field *field,
                                const struct json_lookup *found) {
    if (json_kind_of(found->value) != JSON_KIND_ARRAY) {
        return add_element(self, field, found->value);
    }
    enum status st = STATUS_OK;
    bool is_empty = true;
    for (struct slice it, rest = found->value; st == STATUS_OK && json_next_element(&rest, &it);) {
        is_empty = false;
        st = visit(self, field, it);
        if (st != STATUS_OK) { return st; }
        if (found->rest.size == 0 || json_kind_of(it) == JSON_KIND_ARRAY) {
            st = add_element(self, field, it);
            continue;
        }
        struct json_lookup inner = {.path = found->rest};
        st = json_scan(&(struct json_scan){.lookups = &inner, .lookup_count = 1}, it);
        if (st == STATUS_OK) { st = add_elements(self, field, &inner); }
    }
    return is_empty ? add_element(self, field, SLICE_EMPTY) : st;
}

static enum status add_entry(struct derivation *self, struct part element) {
    struct collection_entries *entries = self->entries;
    struct collection_entry entry = {.index = self->index,
                                     .is_unique = self->index->is_unique && !self->head.has_null &&
                                                  !element.has_null && !self->tail.has_null,
                                     .is_rounded = self->head.is_rounded || element.is_rounded ||
                                                   self->tail.is_rounded};
    const struct slice pieces[] = {self->index->prefix, bytes_of(self, self->head),
                                   bytes_of(self, element), bytes_of(self, self->tail),
                                   entry.is_unique ? SLICE_EMPTY : self->source->primary};
    const size_t count = sizeof(pieces) / sizeof(*pieces);
    for (size_t i = 0; i < count; i++) {
        entry.key.size += pieces[i].size;
    }
    if (entry.key.size >= SHARD_KEY_SIZE_MAX) { return reject_long(self); }
    enum status st = STATUS_OK;
    for (size_t i = 0; st == STATUS_OK && i < count; i++) {
        if (pieces[i].size > 0) { st = buf_append(&entries->keys, pieces[i]); }
    }
    ARRAY_RESERVE(entries->items, entries->count, entries->capacity, 8);
    entries->items[entries->count++] = entry;  // Its address is set once the buffer stops moving.
    return st;
}

static enum status derive_index(struct derivation *self, const struct json_lookup *found) {
    const struct collection_index *index = self->index;
    buf_reset(&self->entries->key);
    self->has_loose_time = false;
    self->element_count = self->visit_count = 0;
    self->visited_size = 0;
    self->head = self->tail = part_begin(self);
    struct part *part = &self->head;
    enum status st = STATUS_OK;
    for (uint32_t i = 0; st == STATUS_OK && i < index->field_count; i++) {
        if (index->fields[i].is_array) {
            st = add_elements(self, &index->fields[i], &found[i]);
            self->tail = part_begin(self);
            part = &self->tail;
        } else {
            st = pack(self, &index->fields[i], found[i].value, part);
        }
    }
    if (st == STATUS_OK && !index->has_array) { return add_entry(self, (struct part){0}); }
    for (uint32_t i = 0; st == STATUS_OK && i < self->element_count; i++) {
        st = add_entry(self, self->elements[i]);
    }
    return st;
}

// --- All indexes

// Fails only for lack of memory. Invalid text is left in the scan's `cause`.
static enum status find_fields(struct derivation *self, const struct collection_index *indexes,
                               uint32_t index_count) {
    size_t count = 0;
    for (uint32_t i = 0; i < index_count; i++) {
        count += indexes[i].field_count;
    }
    const enum status st = buf_reserve(&self->entries->lookups, count * sizeof(struct json_lookup));
    if (st != STATUS_OK) { return st; }
    struct json_scan *scan = &self->scan;
    scan->lookups = (void *)self->entries->lookups.data;
    for (uint32_t i = 0; i < index_count; i++) {
        for (uint32_t field = 0; field < indexes[i].field_count; field++) {
            scan->lookups[scan->lookup_count++].path = indexes[i].fields[field].path;
        }
    }
    self->entries->is_object = json_scan(scan, self->source->text) == STATUS_OK &&
                               json_kind_of(scan->value) == JSON_KIND_OBJECT;
    return STATUS_OK;
}

static enum status reject_text(const struct derivation *self, const struct collection_index *index,
                               const char *reason) {
    const struct collection_shown document = collection_show_tuple(self->source->primary);
    if (self->scan.cause == JSON_CAUSE_NONE) {
        return collection_index_reject(self->why, index, reason, "document %s is not a JSON object",
                                       document.text);
    }
    return collection_index_reject(
        self->why, index, reason, "document %s is not a JSON object: %s at offset %zu",
        document.text, json_cause_text(self->scan.cause), self->scan.offset);
}

static int by_key(const void *a, const void *b) {
    return slice_compare(((const struct collection_entry *)a)->key,
                         ((const struct collection_entry *)b)->key);
}

static void finish(struct collection_entries *self) {
    bool is_sorted = true;  // unless the primary is not a tuple
    size_t offset = 0;
    for (uint32_t i = 0; i < self->count; offset += self->items[i++].key.size) {
        self->items[i].key.data = self->keys.data + offset;
        is_sorted = is_sorted && (i == 0 || by_key(&self->items[i - 1], &self->items[i]) < 0);
    }
    if (!is_sorted) { qsort(self->items, self->count, sizeof(*self->items), by_key); }
}

// Where rounding is allowed, the document is a stored one, and skips the indexes that reject it.
static enum status derive(struct derivation *self) {
    struct collection_entries *entries = self->entries;
    const struct collection_source *source = self->source;
    const struct collection_index *indexes =
        source->index != NULL ? source->index : source->schema->indexes;
    const uint32_t count = source->index != NULL ? 1 : source->schema->index_count;
    entries->count = 0;
    entries->work = source->text.size;
    entries->needs_raise = entries->is_object = false;
    buf_reset(&entries->keys);
    enum status st = find_fields(self, indexes, count);
    if (st != STATUS_OK || count == 0) { return st; }
    if (!entries->is_object) {
        return self->allows_rounding ? STATUS_OK : reject_text(self, indexes, "WRONG_TYPE");
    }
    struct part elements[COLLECTION_ELEMENTS_MAX];
    self->elements = elements;
    const struct json_lookup *found = self->scan.lookups;
    bool has_loose_time = false;
    for (uint32_t i = 0; st == STATUS_OK && i < count; found += indexes[i++].field_count) {
        const uint32_t count_before = entries->count;
        const size_t size_before = entries->keys.size;
        self->index = &indexes[i];
        st = derive_index(self, found);
        has_loose_time |= st == STATUS_OK && self->has_loose_time;
        if (st == STATUS_INVALID_ARGUMENT && self->allows_rounding) {
            entries->count = count_before;
            entries->keys.size = size_before;
            st = STATUS_OK;
        }
    }
    self->elements = NULL;
    if (st != STATUS_OK) {
        entries->count = 0;
        return st;
    }
    entries->needs_raise = has_loose_time && source->schema->format == COLLECTION_FORMAT_BASIC;
    finish(entries);
    return STATUS_OK;
}

enum status collection_entries_of_new(struct collection_entries *self,
                                      const struct collection_source *source,
                                      struct collection_rejection *why) {
    struct derivation derivation = {.entries = self, .source = source, .why = why};
    const enum status st = derive(&derivation);
    if (st == STATUS_RESOURCE_EXHAUSTED &&
        self->keys.size + SHARD_KEY_SIZE_MAX > COLLECTION_ENTRIES_SIZE_MAX) {
        return collection_index_reject(
            why, derivation.index, "TOO_LONG", "the entries of document %s would exceed %d MiB",
            collection_show_tuple(source->primary).text, COLLECTION_ENTRIES_SIZE_MAX >> 20);
    }
    return st;
}

enum status collection_entries_of_stored(struct collection_entries *self,
                                         const struct collection_source *source) {
    return derive(&(struct derivation){.entries = self, .source = source, .allows_rounding = true});
}

const struct collection_entry *collection_entries_find(const struct collection_entries *self,
                                                       struct slice key) {
    const struct collection_entry wanted = {.key = key};
    return self->count == 0 ? NULL
                            : bsearch(&wanted, self->items, self->count, sizeof(wanted), by_key);
}

enum status collection_entries_match(struct collection_entries *scratch,
                                     const struct collection_source *source, struct slice low,
                                     struct slice key, struct collection_rejection *why) {
    ASSERT(source->index != NULL);
    struct derivation derivation = {.entries = scratch, .source = source, .allows_rounding = true};
    const enum status st = derive(&derivation);
    if (st != STATUS_OK) { return st; }
    if (derivation.scan.cause != JSON_CAUSE_NONE) {
        derivation.why = why;
        return reject_text(&derivation, source->index, "UNREADABLE_DOCUMENT");
    }
    const struct collection_entry *entry = collection_entries_find(scratch, key);
    if (entry == NULL || (entry > scratch->items && slice_compare(entry[-1].key, low) >= 0)) {
        return STATUS_NOT_FOUND;
    }
    // Deriving it again, without rounding, names the number.
    return entry->is_rounded ? collection_entries_of_new(scratch, source, why) : STATUS_OK;
}

enum status collection_entry_reject_duplicate(const struct collection_entry *entry,
                                              struct slice holder, struct slice primary,
                                              struct collection_rejection *why) {
    const size_t skipped = entry->index->prefix.size;
    const struct slice values = slice_make(entry->key.data + skipped, entry->key.size - skipped);
    return collection_index_reject(
        why, entry->index, "DUPLICATE", "documents %s and %s cannot both have %s",
        collection_show_tuple(holder).text, collection_show_tuple(primary).text,
        collection_show_tuple(values).text);
}
