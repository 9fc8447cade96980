// SPDX-License-Identifier: Apache-2.0
// The definitions and steps of collection_schema.h. Each step edits a shallow copy of the schema.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/utf8.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_schema.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct draft {
    struct collection_schema schema;
    struct collection_index indexes[COLLECTION_INDEXES_MAX];
    uint64_t *dropped;  // has room for one more
};

static void draft_init(struct draft *self, const struct collection_schema *from) {
    self->schema = *from;
    self->schema.indexes = self->indexes;
    self->schema.dropped = self->dropped =
        mem_alloc_array(from->dropped_count + 1, sizeof(*self->dropped));
    memcpy(self->indexes, from->indexes, from->index_count * sizeof(*self->indexes));
    memcpy(self->dropped, from->dropped, from->dropped_count * sizeof(*self->dropped));
}

static uint32_t position_of(const struct collection_schema *schema, uint64_t id) {
    const struct collection_index *index = collection_schema_index(schema, id);
    ASSERT(index != NULL);
    return (uint32_t)(index - schema->indexes);
}

// --- Printing, with the members in the order of release 0.5

static void print(struct buf *out, const char *text) {
    if (buf_append(out, slice_from_string(text)) != STATUS_OK) { FATAL("out of memory"); }
}

static void print_number(struct buf *out, const char *before, uint64_t number) {
    char text[sizeof("18446744073709551615")];
    (void)snprintf(text, sizeof(text), "%" PRIu64, number);
    print(out, before);
    print(out, text);
}

static void print_string(struct buf *out, const char *before, struct slice text) {
    print(out, before);
    if (json_quote(out, text) != STATUS_OK) { FATAL("out of memory"); }
}

static void print_index(struct buf *out, const struct collection_index *index) {
    print_number(out, "{\"id\":", index->id);
    print_string(out, ",\"name\":", index->name);
    print(out, ",\"fields\":[");
    for (uint32_t i = 0; i < index->field_count; i++) {
        const struct collection_field *field = &index->fields[i];
        print_string(out, i > 0 ? ",[" : "[", field->path);
        print_string(out, ",",
                     slice_from_string(collection_type_name(field->type, field->is_array)));
        print(out, "]");
    }
    print(out, index->is_unique ? "],\"unique\":true" : "],\"unique\":false");
    print(out, index->is_ready ? ",\"ready\":true" : ",\"ready\":false");
    print(out, index->allows_loose_times ? ",\"loose_times\":true}" : "}");
}

// Consumes the draft.
static struct collection_schema *draft_finish(struct draft *self) {
    const struct collection_schema *schema = &self->schema;
    struct buf text;
    buf_init(&text, BYTES_SIZE_MAX);
    print_number(&text, "{\"format\":", schema->format);
    print_number(&text, ",\"next\":", schema->next_id);
    print(&text, ",\"indexes\":[");
    for (uint32_t i = 0; i < schema->index_count; i++) {
        print(&text, i > 0 ? "," : "");
        print_index(&text, &schema->indexes[i]);
    }
    print(&text, "],\"dropped\":[");
    for (uint32_t i = 0; i < schema->dropped_count; i++) {
        print_number(&text, i > 0 ? "," : "", schema->dropped[i]);
    }
    print(&text, "]}");
    struct collection_schema *result = NULL;
    const enum status st = collection_schema_parse(schema->root, buf_slice(&text), &result);
    ASSERT(st == STATUS_OK);
    buf_deinit(&text);
    mem_free(self->dropped);
    return result;
}

// --- Definitions

static enum status check_field(const struct collection_definition *definition,
                               struct collection_field_text field, bool *has_array,
                               struct collection_rejection *why) {
    if (field.path.size > COLLECTION_PATH_SIZE_MAX || !utf8_is_valid(field.path) ||
        !collection_path_is_valid(field.path)) {
        return collection_reject(why, "", definition->name,
                                 "\"%s\" is not a path: use member names separated by dots, such "
                                 "as address.city, in at most %d bytes",
                                 collection_show(field.path).text, COLLECTION_PATH_SIZE_MAX);
    }
    enum collection_type type = COLLECTION_TYPE_STRING;
    bool is_array = false;
    if (!collection_type_parse(field.type, &type, &is_array)) {
        return collection_reject(why, "", definition->name,
                                 "field \"%s\" has the unknown type \"%s\"; use string, integer, "
                                 "int64, number, boolean or time, or an array such as string[]",
                                 collection_show(field.path).text,
                                 collection_show(field.type).text);
    }
    if (is_array && *has_array) {
        return collection_reject(why, "", definition->name,
                                 "an index can have only one array field, and \"%s\" is its second",
                                 collection_show(field.path).text);
    }
    *has_array |= is_array;
    return STATUS_OK;
}

enum status collection_definition_check(const struct collection_definition *definition,
                                        struct collection_rejection *why) {
    const struct slice name = definition->name;
    if (name.size == 0 || name.size > COLLECTION_INDEX_NAME_SIZE_MAX || !utf8_is_valid(name)) {
        return collection_reject(why, "", SLICE_EMPTY,
                                 "the name of an index must be 1 to %d bytes of UTF-8",
                                 COLLECTION_INDEX_NAME_SIZE_MAX);
    }
    if (definition->field_count == 0 || definition->field_count > COLLECTION_FIELDS_MAX) {
        return collection_reject(why, "", name, "an index needs 1 to %d fields",
                                 COLLECTION_FIELDS_MAX);
    }
    bool has_array = false;
    enum status st = STATUS_OK;
    for (uint32_t i = 0; st == STATUS_OK && i < definition->field_count; i++) {
        st = check_field(definition, definition->fields[i], &has_array, why);
    }
    return st;
}

bool collection_definition_matches(const struct collection_definition *definition,
                                   const struct collection_index *index) {
    bool matches =
        definition->is_unique == index->is_unique && definition->field_count == index->field_count;
    for (uint32_t i = 0; matches && i < index->field_count; i++) {
        const struct collection_field *field = &index->fields[i];
        const char *type = collection_type_name(field->type, field->is_array);
        matches = slice_equal(definition->fields[i].path, field->path) &&
                  slice_equal(definition->fields[i].type, slice_from_string(type));
    }
    return matches;
}

// --- Steps

enum status collection_schema_add(const struct collection_schema *self,
                                  const struct collection_definition *definition,
                                  struct collection_schema **out,
                                  struct collection_rejection *why) {
    const enum status st = collection_definition_check(definition, why);
    if (st != STATUS_OK) { return st; }
    const struct collection_index *existing = collection_schema_named(self, definition->name);
    if (existing != NULL) {
        (void)collection_index_reject(why, existing, "", "it already exists");
        return STATUS_ALREADY_EXISTS;
    }
    if (self->index_count == COLLECTION_INDEXES_MAX) {
        (void)collection_reject(why, "", definition->name,
                                "collection %s already has %d indexes; drop one first",
                                collection_show_root(self->root).text, COLLECTION_INDEXES_MAX);
        return STATUS_FAILED_PRECONDITION;
    }
    if (self->next_id + 1 == INT64_MAX) {
        (void)collection_reject(why, "", definition->name, "collection %s has no index IDs left",
                                collection_show_root(self->root).text);
        return STATUS_FAILED_PRECONDITION;
    }
    struct draft draft;
    draft_init(&draft, self);
    struct collection_field fields[COLLECTION_FIELDS_MAX] = {0};
    struct collection_index index = {.id = draft.schema.next_id++,
                                     .name = definition->name,
                                     .fields = fields,
                                     .field_count = definition->field_count,
                                     .is_unique = definition->is_unique};
    for (uint32_t i = 0; i < index.field_count; i++) {
        fields[i].path = definition->fields[i].path;
        (void)collection_type_parse(definition->fields[i].type, &fields[i].type,
                                    &fields[i].is_array);
        index.allows_loose_times |= fields[i].type == COLLECTION_TYPE_TIME;
        if (fields[i].is_array || fields[i].type == COLLECTION_TYPE_INT64) {
            draft.schema.format = COLLECTION_FORMAT_EXTENDED;
        }
    }
    draft.indexes[draft.schema.index_count++] = index;
    *out = draft_finish(&draft);
    return STATUS_OK;
}

struct collection_schema *collection_schema_complete(const struct collection_schema *self,
                                                     uint64_t id) {
    struct draft draft;
    draft_init(&draft, self);
    draft.indexes[position_of(self, id)].is_ready = true;
    return draft_finish(&draft);
}

struct collection_schema *collection_schema_drop(const struct collection_schema *self,
                                                 uint64_t id) {
    struct draft draft;
    draft_init(&draft, self);
    draft.schema.index_count--;
    for (uint32_t i = position_of(self, id); i < draft.schema.index_count; i++) {
        draft.indexes[i] = self->indexes[i + 1];
    }
    draft.dropped[draft.schema.dropped_count++] = id;
    return draft_finish(&draft);
}

struct collection_schema *collection_schema_forget(const struct collection_schema *self,
                                                   const uint64_t *ids, uint32_t count) {
    const struct collection_schema forgotten = {.dropped = ids, .dropped_count = count};
    struct draft draft;
    draft_init(&draft, self);
    draft.schema.dropped_count = 0;
    for (uint32_t i = 0; i < self->dropped_count; i++) {
        if (!collection_schema_is_dropped(&forgotten, self->dropped[i])) {
            draft.dropped[draft.schema.dropped_count++] = self->dropped[i];
        }
    }
    return draft_finish(&draft);
}

struct collection_schema *collection_schema_raise(const struct collection_schema *self) {
    struct draft draft;
    draft_init(&draft, self);
    draft.schema.format = COLLECTION_FORMAT_EXTENDED;
    return draft_finish(&draft);
}

// --- Checking the step of a client

// Allows the index to become ready, and to lose its mark.
static bool continues(const struct collection_index *old, const struct collection_index *new) {
    bool is_same = slice_equal(old->name, new->name) && old->is_unique == new->is_unique &&
                   old->field_count == new->field_count && (new->is_ready || !old->is_ready) &&
                   (old->allows_loose_times || !new->allows_loose_times);
    for (uint32_t i = 0; is_same && i < old->field_count; i++) {
        is_same = slice_equal(old->fields[i].path, new->fields[i].path) &&
                  old->fields[i].type == new->fields[i].type &&
                  old->fields[i].is_array == new->fields[i].is_array;
    }
    return is_same;
}

static bool may_be_added(const struct collection_schema *old, const struct collection_index *new) {
    bool fits = new->field_count <= COLLECTION_FIELDS_MAX &&new->name.size <=
                COLLECTION_INDEX_NAME_SIZE_MAX;
    for (uint32_t i = 0; fits && i < new->field_count; i++) {
        fits = new->fields[i].path.size <= COLLECTION_PATH_SIZE_MAX;
    }
    return fits && new->id == old->next_id &&
           !new->is_ready &&collection_schema_named(old, new->name) == NULL;
}

// Returns false if there already is a step.
static bool note(struct collection_step *step, enum collection_step_kind kind, uint64_t id) {
    const bool is_first = step->kind == COLLECTION_STEP_NONE;
    step->kind = kind;
    step->index_id = id;
    return is_first;
}

static bool compare_indexes(const struct collection_schema *old,
                            const struct collection_schema *new, struct collection_step *step) {
    bool is_legal = true;
    for (uint32_t i = 0; is_legal && i < old->index_count; i++) {
        const struct collection_index *before = &old->indexes[i];
        const struct collection_index *after = collection_schema_index(new, before->id);
        if (after == NULL) {
            is_legal = note(step, COLLECTION_STEP_DROP, before->id);
        } else {
            is_legal =
                continues(before, after) && (before->is_ready == after->is_ready ||
                                             note(step, COLLECTION_STEP_COMPLETE, after->id));
        }
    }
    for (uint32_t i = 0; is_legal && i < new->index_count; i++) {
        const struct collection_index *after = &new->indexes[i];
        if (collection_schema_index(old, after->id) == NULL) {
            is_legal = may_be_added(old, after) && note(step, COLLECTION_STEP_ADD, after->id);
        }
    }
    return is_legal && new->next_id == old->next_id + (step->kind == COLLECTION_STEP_ADD);
}

static bool compare_dropped(const struct collection_schema *old,
                            const struct collection_schema *new, struct collection_step *step) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < old->dropped_count; i++) {
        kept += kept < new->dropped_count &&new->dropped[kept] == old->dropped[i];
    }
    if (kept < old->dropped_count && !note(step, COLLECTION_STEP_FORGET, 0)) { return false; }
    if (step->kind != COLLECTION_STEP_DROP) { return kept == new->dropped_count; }
    return kept + 1 == new->dropped_count &&new->dropped[kept] == step->index_id;
}

static bool compare_formats(const struct collection_schema *old,
                            const struct collection_schema *new, struct collection_step *step) {
    if (new->format <= old->format) { return new->format == old->format; }
    return step->kind == COLLECTION_STEP_ADD || note(step, COLLECTION_STEP_RAISE, 0);
}

// Consumes `new`.
static struct collection_schema *restore_marks(const struct collection_schema *old,
                                               struct collection_schema *new) {
    struct draft draft;
    draft_init(&draft, new);
    bool has_lost = false;
    for (uint32_t i = 0; i < new->index_count; i++) {
        const struct collection_index *before = collection_schema_index(old, new->indexes[i].id);
        if (before != NULL && before->allows_loose_times && !new->indexes[i].allows_loose_times) {
            draft.indexes[i].allows_loose_times = has_lost = true;
        }
    }
    if (!has_lost) {
        mem_free(draft.dropped);
        return new;
    }
    struct collection_schema *restored = draft_finish(&draft);
    collection_schema_unref(new);
    return restored;
}

enum status collection_schema_check_step(const struct collection_schema *self, struct slice text,
                                         struct collection_step *out,
                                         struct collection_rejection *why) {
    struct collection_schema *new = NULL;
    struct collection_step step = {.kind = COLLECTION_STEP_NONE};
    if (collection_schema_parse(self->root, text, &new) != STATUS_OK ||
        !compare_indexes(self, new, &step) || !compare_dropped(self, new, &step) ||
        !compare_formats(self, new, &step)) {
        collection_schema_unref(new);
        return collection_reject(why, "", SLICE_EMPTY,
                                 "this key holds the index definitions of collection %s; change "
                                 "them with create_index and drop_index",
                                 collection_show_root(self->root).text);
    }
    step.after = restore_marks(self, new);
    *out = step;
    return STATUS_OK;
}
