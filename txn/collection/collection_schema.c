// SPDX-License-Identifier: Apache-2.0
// Parses schemas. The steps in collection_step.c print their result and parse it again, so that
// this is the only way to make one.
#include "txn/collection/collection_schema.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/json_number.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_key.h"

#include <stdarg.h>
#include <stdio.h>

enum { KEY_SUFFIX_SIZE_MAX = 32 };  // after the root of a schema key or an index's prefix

struct holder {
    struct collection_schema schema;  // first, so that its address is the holder's
    atomic_uint refs;                 // as in struct bytes
    struct buf strings;               // reserved in advance, so it never moves
    struct collection_index *indexes;
    struct collection_field *fields;
    size_t field_count;
    uint64_t *dropped;
};

enum { AT_FORMAT, AT_NEXT, AT_INDEXES, AT_DROPPED, SCHEMA_MEMBERS };
enum { AT_ID, AT_NAME, AT_FIELDS, AT_UNIQUE, AT_READY, AT_LOOSE_TIMES, INDEX_MEMBERS };

static bool find_members(struct slice text, struct json_lookup *members, size_t count) {
    struct json_scan scan = {.lookups = members, .lookup_count = count};
    return json_scan(&scan, text) == STATUS_OK && json_kind_of(scan.value) == JSON_KIND_OBJECT;
}

static size_t count_elements(struct slice array) {
    if (json_kind_of(array) != JSON_KIND_ARRAY) { return 0; }
    size_t count = 0;
    for (struct slice it; json_next_element(&array, &it);) {
        count++;
    }
    return count;
}

// Returns 0 unless the value is a positive integer that leaves room to count on.
static uint64_t to_id(struct slice value) {
    int64_t id = 0;
    const bool is_valid = json_kind_of(value) == JSON_KIND_NUMBER &&
                          json_number_to_int64(value, &id) && id > 0 && id < INT64_MAX;
    return is_valid ? (uint64_t)id : 0;
}

static bool to_boolean(struct slice value, bool *out) {
    *out = json_kind_of(value) == JSON_KIND_TRUE;
    return *out || json_kind_of(value) == JSON_KIND_FALSE;
}

static struct slice kept_since(const struct holder *self, size_t start, enum status st) {
    ASSERT(st == STATUS_OK);
    return slice_make(self->strings.data + start, self->strings.size - start);
}

static bool keep_string(struct holder *self, struct slice value, struct slice *out) {
    const size_t start = self->strings.size;
    if (json_kind_of(value) != JSON_KIND_STRING ||
        json_unquote(&self->strings, value) != STATUS_OK) {
        return false;
    }
    *out = kept_since(self, start, STATUS_OK);
    return true;
}

bool collection_path_is_valid(struct slice path) {
    uint8_t previous = '.';
    for (size_t i = 0; i < path.size; previous = path.data[i++]) {
        if (previous == '.' && path.data[i] == '.') { return false; }
    }
    return previous != '.';
}

static bool parse_field(struct holder *self, struct slice pair, struct collection_index *index) {
    struct collection_field field = {0};
    struct slice path;
    struct slice type;
    if (count_elements(pair) != 2 || !json_next_element(&pair, &path) ||
        !json_next_element(&pair, &type) || !keep_string(self, path, &field.path) ||
        !keep_string(self, type, &type) || !collection_path_is_valid(field.path) ||
        !collection_type_parse(type, &field.type, &field.is_array)) {
        return false;
    }
    if (field.is_array && (index->has_array || field.path.size > COLLECTION_PATH_SIZE_MAX)) {
        return false;
    }
    index->has_array |= field.is_array;
    index->field_count++;
    self->fields[self->field_count++] = field;
    return self->schema.format == COLLECTION_FORMAT_EXTENDED ||
           (!field.is_array && field.type != COLLECTION_TYPE_INT64);
}

static bool parse_index(struct holder *self, struct slice text, struct collection_index *index) {
    struct json_lookup members[INDEX_MEMBERS] = {
        [AT_ID] = {.path = SLICE_LITERAL("id")},
        [AT_NAME] = {.path = SLICE_LITERAL("name")},
        [AT_FIELDS] = {.path = SLICE_LITERAL("fields")},
        [AT_UNIQUE] = {.path = SLICE_LITERAL("unique")},
        [AT_READY] = {.path = SLICE_LITERAL("ready")},
        [AT_LOOSE_TIMES] = {.path = SLICE_LITERAL("loose_times")},
    };
    if (!find_members(text, members, INDEX_MEMBERS)) { return false; }
    index->id = to_id(members[AT_ID].value);
    index->fields = self->fields + self->field_count;
    (void)to_boolean(members[AT_LOOSE_TIMES].value, &index->allows_loose_times);
    struct slice fields = members[AT_FIELDS].value;
    if (!keep_string(self, members[AT_NAME].value, &index->name) ||
        !to_boolean(members[AT_UNIQUE].value, &index->is_unique) ||
        !to_boolean(members[AT_READY].value, &index->is_ready) || count_elements(fields) == 0) {
        return false;
    }
    for (struct slice pair; json_next_element(&fields, &pair);) {
        if (!parse_field(self, pair, index)) { return false; }
    }
    return true;
}

static bool parse_lists(struct holder *self, struct slice root, struct slice indexes,
                        struct slice dropped) {
    struct collection_schema *schema = &self->schema;
    uint64_t previous = 0;
    for (struct slice it; json_next_element(&indexes, &it);) {
        struct collection_index *index = &self->indexes[schema->index_count++];
        if (!parse_index(self, it, index) || index->id <= previous ||
            index->id >= schema->next_id) {
            return false;
        }
        previous = index->id;
        const size_t start = self->strings.size;
        index->prefix =
            kept_since(self, start, collection_key_index(&self->strings, root, index->id));
    }
    for (struct slice it; json_next_element(&dropped, &it);) {
        const uint64_t id = to_id(it);
        if (id == 0 || id >= schema->next_id || collection_schema_index(schema, id) != NULL) {
            return false;
        }
        self->dropped[schema->dropped_count++] = id;
    }
    return true;
}

static struct holder *holder_create(struct slice root, struct slice text, struct slice indexes,
                                    struct slice dropped) {
    const size_t index_count = count_elements(indexes);
    const size_t dropped_count = count_elements(dropped);
    const size_t strings_size =
        text.size + indexes.size + (index_count + 1) * (root.size + KEY_SUFFIX_SIZE_MAX);
    size_t field_count = 0;
    for (struct slice it; json_next_element(&indexes, &it);) {
        field_count += count_elements(json_find(it, SLICE_LITERAL("fields")));
    }
    const size_t size = sizeof(struct holder) + index_count * sizeof(struct collection_index) +
                        field_count * sizeof(struct collection_field) +
                        dropped_count * sizeof(uint64_t);
    struct holder *self = mem_alloc_array(1, size);
    atomic_init(&self->refs, 1);
    self->indexes = (void *)(self + 1);
    self->fields = (void *)(self->indexes + index_count);
    self->dropped = (void *)(self->fields + field_count);
    buf_init(&self->strings, strings_size);
    if (buf_reserve(&self->strings, strings_size) != STATUS_OK) { FATAL("out of memory"); }
    struct collection_schema *schema = &self->schema;
    schema->key = kept_since(self, 0, collection_key_schema(&self->strings, root));
    schema->root = slice_make(schema->key.data, root.size);
    schema->text = kept_since(self, schema->key.size, buf_append(&self->strings, text));
    schema->indexes = self->indexes;
    schema->dropped = self->dropped;
    schema->memory_size = size + strings_size;
    return self;
}

enum status collection_schema_parse(struct slice root, struct slice text,
                                    struct collection_schema **out) {
    struct json_lookup members[SCHEMA_MEMBERS] = {
        [AT_FORMAT] = {.path = SLICE_LITERAL("format")},
        [AT_NEXT] = {.path = SLICE_LITERAL("next")},
        [AT_INDEXES] = {.path = SLICE_LITERAL("indexes")},
        [AT_DROPPED] = {.path = SLICE_LITERAL("dropped")},
    };
    if (!find_members(text, members, SCHEMA_MEMBERS)) { return STATUS_CORRUPT; }
    const uint64_t format = to_id(members[AT_FORMAT].value);
    const uint64_t next_id = to_id(members[AT_NEXT].value);
    const struct slice indexes = members[AT_INDEXES].value;
    const struct slice dropped = members[AT_DROPPED].value;
    if (format == 0 || next_id == 0 || json_kind_of(indexes) != JSON_KIND_ARRAY ||
        json_kind_of(dropped) != JSON_KIND_ARRAY) {
        return STATUS_CORRUPT;
    }
    if (format > COLLECTION_FORMAT_EXTENDED) { return STATUS_NOT_SUPPORTED; }
    if (count_elements(indexes) > COLLECTION_INDEXES_MAX) { return STATUS_CORRUPT; }
    struct holder *self = holder_create(root, text, indexes, dropped);
    self->schema.format = (uint32_t)format;
    self->schema.next_id = next_id;
    if (!parse_lists(self, root, indexes, dropped)) {
        collection_schema_unref(&self->schema);
        return STATUS_CORRUPT;
    }
    *out = &self->schema;
    return STATUS_OK;
}

struct collection_schema *collection_schema_empty(struct slice root) {
    struct holder *self = holder_create(root, SLICE_EMPTY, SLICE_EMPTY, SLICE_EMPTY);
    self->schema.format = COLLECTION_FORMAT_BASIC;
    self->schema.next_id = 1;
    return &self->schema;
}

struct collection_schema *collection_schema_ref(struct collection_schema *self) {
    atomic_fetch_add_explicit(&((struct holder *)self)->refs, 1, memory_order_relaxed);
    return self;
}

void collection_schema_unref(struct collection_schema *self) {
    struct holder *holder = (struct holder *)self;
    if (self == NULL || atomic_fetch_sub_explicit(&holder->refs, 1, memory_order_acq_rel) > 1) {
        return;
    }
    buf_deinit(&holder->strings);
    mem_free(holder);
}

const struct collection_index *collection_schema_named(const struct collection_schema *self,
                                                       struct slice name) {
    for (uint32_t i = 0; i < self->index_count; i++) {
        if (slice_equal(self->indexes[i].name, name)) { return &self->indexes[i]; }
    }
    return NULL;
}

const struct collection_index *collection_schema_index(const struct collection_schema *self,
                                                       uint64_t id) {
    for (uint32_t i = 0; i < self->index_count; i++) {
        if (self->indexes[i].id == id) { return &self->indexes[i]; }
    }
    return NULL;
}

bool collection_schema_is_dropped(const struct collection_schema *self, uint64_t id) {
    for (uint32_t i = 0; i < self->dropped_count; i++) {
        if (self->dropped[i] == id) { return true; }
    }
    return false;
}

// --- Rejections

enum status collection_index_reject(struct collection_rejection *why,
                                    const struct collection_index *index, const char *reason,
                                    const char *format, ...) {
    if (why == NULL) { return STATUS_INVALID_ARGUMENT; }
    char text[COLLECTION_MESSAGE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    return collection_reject(why, reason, index->name, "index \"%s\" of collection %s: %s",
                             collection_show(index->name).text,
                             collection_show_root(collection_key_classify(index->prefix).root).text,
                             text);
}

static const char *expectation(enum collection_type type, struct slice json) {
    static const char *const EXPECTED[COLLECTION_TYPE_COUNT] = {
        [COLLECTION_TYPE_STRING] = "a Unicode string",
        [COLLECTION_TYPE_INTEGER] = "an integer within ±(2^53 - 1)",
        [COLLECTION_TYPE_INT64] = "a signed 64-bit integer",
        [COLLECTION_TYPE_NUMBER] = "a number",
        [COLLECTION_TYPE_BOOLEAN] = "a boolean",
        [COLLECTION_TYPE_TIME] = "an RFC 3339 time with a zone",
    };
    const bool is_infinite =
        type == COLLECTION_TYPE_NUMBER && json_kind_of(json) == JSON_KIND_NUMBER;
    return is_infinite ? "within the range of a 64-bit float" : EXPECTED[type];
}

static const char *remedy(const struct collection_misfit *misfit) {
    int64_t integer = 0;
    if (misfit->fit == COLLECTION_FIT_LOOSE_TIME) {
        return "; this index takes only times such as 2026-01-02T03:04:05+01:00, so create a new "
               "index to accept other spellings";
    }
    if (json_kind_of(misfit->json) == JSON_KIND_ARRAY && !misfit->field->is_array &&
        misfit->primary != NULL) {
        return "; to index the elements of an array, use a type such as string[]";
    }
    if (misfit->field->type == COLLECTION_TYPE_INTEGER &&
        json_kind_of(misfit->json) == JSON_KIND_NUMBER &&
        json_number_to_int64(misfit->json, &integer)) {
        return "; use an int64 index";
    }
    return "";
}

enum status collection_index_reject_misfit(struct collection_rejection *why,
                                           const struct collection_index *index,
                                           const struct collection_misfit *misfit) {
    if (why == NULL) { return STATUS_INVALID_ARGUMENT; }
    char subject[COLLECTION_MESSAGE_SIZE / 2];
    (void)snprintf(subject, sizeof(subject), "\"%s\"%s%s",
                   collection_show(misfit->field->path).text,
                   misfit->primary != NULL ? " of document " : "",
                   misfit->primary != NULL ? collection_show_tuple(*misfit->primary).text : "");
    if (misfit->fit == COLLECTION_FIT_ROUNDED) {
        return collection_index_reject(
            why, index, "INEXACT_NUMBER",
            "%s is %s, which a number index would round; use an int64 index, or store it as a "
            "string",
            subject, collection_show(misfit->json).text);
    }
    return collection_index_reject(why, index, "WRONG_TYPE", "%s must be %s, not %s%s", subject,
                                   expectation(misfit->field->type, misfit->json),
                                   collection_show(misfit->json).text, remedy(misfit));
}
