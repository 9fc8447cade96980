// SPDX-License-Identifier: Apache-2.0
// Written from "Stored format" in docs/internals/protocols/collections.md. Jansson parses the JSON.
#include "tests/sim/collection_model.h"

#include "dataplane/base/assert.h"

#include <jansson.h>

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PACKED_STRING = 0x02, PACKED_ZERO = 0x14 };

const struct model_definition model_definitions[MODEL_INDEX_COUNT] = {
    {"u", true}, {"p", false}, {"pn", false}, {"pu", true}, {"t", false}};

const char *model_field_type(char field) {
    if (field == 't') { return "string[]"; }
    return field == 'u' ? "string" : "integer";
}

// --- Keys

static void add_byte(struct model_key *self, uint32_t byte) {
    ASSERT(self->size < MODEL_KEY_SIZE);
    self->bytes[self->size++] = (uint8_t)byte;
}

static void add_string(struct model_key *self, const char *text) {
    add_byte(self, PACKED_STRING);
    for (size_t i = 0; i <= strlen(text); i++) {
        add_byte(self, (uint8_t)text[i]);
    }
}

static void add_integer(struct model_key *self, uint32_t value) {
    ASSERT(value <= UINT16_MAX);
    add_byte(self, PACKED_ZERO + (uint32_t)(value > 0) + (uint32_t)(value > UINT8_MAX));
    if (value > UINT8_MAX) { add_byte(self, value >> 8); }
    if (value > 0) { add_byte(self, value); }
}

static struct model_key key_of(const char *part, uint32_t number) {
    struct model_key key = model_root();
    add_string(&key, part);
    if (number != 0) { add_integer(&key, number); }
    return key;
}

struct model_key model_root(void) {
    struct model_key key = {0};
    add_string(&key, "c");
    return key;
}

struct model_key model_schema_key(void) {
    return key_of("schema", 0);
}

struct model_key model_document_key(uint32_t number) {
    return key_of("doc", number);
}

struct model_key model_index_key(uint32_t id) {
    return key_of("index", id);
}

struct model_key model_primary(uint32_t number) {
    struct model_key key = {0};
    add_integer(&key, number);
    return key;
}

uint32_t model_number(struct slice primary) {
    const bool fits = primary.size == 2 && primary.data[0] == PACKED_ZERO + 1 &&
                      primary.data[1] <= MODEL_DOCUMENTS;
    return fits ? primary.data[1] : 0;
}

// --- Entries

static int32_t value_of(const struct model_document *document, char field, int32_t tag) {
    switch (field) {
    case 'u':
        return document->u;
    case 'p':
        return document->p;
    case 'n':
        return document->n;
    default:
        return tag;
    }
}

static void add_entry(struct model_entries *self, struct model_entry entry, const char *fields,
                      const struct model_document *document, uint32_t number) {
    for (const char *field = fields; *field != 0; field++) {
        const int32_t value = value_of(document, *field, entry.first);
        char text[16];
        if (value == MODEL_WRONG_TYPE) {
            self->has_wrong_type = true;
            return;
        }
        (void)snprintf(text, sizeof(text), "%c%02d", *field, value);
        if (value == 0 && *field != 'n') {
            add_byte(&entry.key, 0);
            entry.is_unique = false;
        } else if (*field == 'u' || *field == 't') {
            add_string(&entry.key, text);
        } else {
            add_integer(&entry.key, (uint32_t)value);
        }
    }
    if (!entry.is_unique) { add_integer(&entry.key, number); }
    self->items[self->count++] = entry;
}

struct model_entries model_derive(const struct model_schema *schema, enum model_index index,
                                  const struct model_document *document, uint32_t number) {
    struct model_entries entries = {0};
    if (schema->ids[index] == 0 || !document->exists) { return entries; }
    const struct model_definition *definition = &model_definitions[index];
    struct model_entry entry = {model_index_key(schema->ids[index]),
                                value_of(document, definition->name[0], 0), definition->is_unique};
    if (index != MODEL_T || document->tags == 0) {
        add_entry(&entries, entry, definition->name, document, number);
        return entries;
    }
    for (entry.first = 1; entry.first <= MODEL_TAGS; entry.first++) {
        if ((document->tags >> (entry.first - 1) & 1) == 0) { continue; }
        add_entry(&entries, entry, definition->name, document, number);
    }
    return entries;
}

// --- Writing JSON

void model_text_add(struct model_text *self, const char *format, ...) {
    const size_t size = strlen(self->bytes);
    va_list arguments;
    va_start(arguments, format);
    const int added = vsnprintf(self->bytes + size, sizeof(self->bytes) - size, format, arguments);
    va_end(arguments);
    ASSERT(added >= 0 && (size_t)added < sizeof(self->bytes) - size);
}

void model_text_value(struct model_text *self, char field, int32_t value) {
    if (value == 0) {
        model_text_add(self, "null");
    } else if (value == MODEL_WRONG_TYPE) {
        model_text_add(self, "\"wrong\"");
    } else if (field == 'u' || field == 't') {
        model_text_add(self, "\"%c%02d\"", field, value);
    } else {
        model_text_add(self, "%d", value);
    }
}

// They are in descending order, so that the node has to sort them.
void model_text_tags(struct model_text *self, uint32_t tags) {
    model_text_add(self, "[");
    for (int32_t tag = MODEL_TAGS; tag > 0; tag--) {
        if ((tags >> (tag - 1) & 1) == 0) { continue; }
        if (tags >> tag != 0) { model_text_add(self, ","); }
        model_text_value(self, 't', tag);
    }
    model_text_add(self, "]");
}

struct model_text model_document_text(const struct model_document *document) {
    struct model_text text = {""};
    model_text_add(&text, "{\"op\":%u,\"n\":%d,\"p\":", document->op, document->n);
    model_text_value(&text, 'p', document->p);
    if (document->u != 0) {
        model_text_add(&text, ",\"u\":");
        model_text_value(&text, 'u', document->u);
    }
    model_text_add(&text, ",\"t\":");
    model_text_tags(&text, document->tags);
    model_text_add(&text, "}");
    return text;
}

static void add_definition(struct model_text *text, const struct model_schema *schema,
                           uint32_t index) {
    const struct model_definition *definition = &model_definitions[index];
    model_text_add(text, "{\"id\":%u,\"name\":\"%s\",\"fields\":[", schema->ids[index],
                   definition->name);
    for (const char *field = definition->name; *field != 0; field++) {
        model_text_add(text, "[\"%c\",\"%s\"]%s", *field, model_field_type(*field),
                       field[1] != 0 ? "," : "");
    }
    model_text_add(text, "],\"unique\":%s,\"ready\":%s}", definition->is_unique ? "true" : "false",
                   schema->is_ready[index] ? "true" : "false");
}

struct model_text model_schema_text(const struct model_schema *schema) {
    struct model_text text = {""};
    const char *comma = "";
    model_text_add(&text, "{\"format\":%u,\"next\":%u,\"indexes\":[", schema->format,
                   schema->next_id);
    for (uint32_t id = 1; id < schema->next_id; id++) {
        for (uint32_t index = 0; index < MODEL_INDEX_COUNT; index++) {
            if (schema->ids[index] != id) { continue; }
            model_text_add(&text, "%s", comma);
            add_definition(&text, schema, index);
            comma = ",";
        }
    }
    model_text_add(&text, "],\"dropped\":[");
    for (uint32_t i = 0; i < schema->dropped_count; i++) {
        model_text_add(&text, "%s%u", i > 0 ? "," : "", schema->dropped[i]);
    }
    model_text_add(&text, "]}");
    return text;
}

// --- Parsing JSON

static json_t *load(struct slice text) {
    return json_loadb((const char *)text.data, text.size, JSON_REJECT_DUPLICATES, NULL);
}

// Returns the number in a string such as "u03", or 0.
static int32_t number_in(const json_t *string) {
    const char *text = json_string_value(string);
    return text != NULL && text[0] != 0 ? (int32_t)strtol(text + 1, NULL, 10) : 0;
}

bool model_document_parse(struct slice text, struct model_document *out) {
    *out = (struct model_document){0};
    if (text.size == 0) { return true; }
    json_t *root = load(text);
    json_t *u = NULL;
    json_t *p = NULL;
    json_t *tags = NULL;
    int op = 0;
    out->exists = root != NULL && json_unpack(root, "{s:i,s:i,s?o,s?o,s:o!}", "op", &op, "n",
                                              &out->n, "u", &u, "p", &p, "t", &tags) == 0;
    out->op = (uint32_t)op;
    out->u = number_in(u);
    out->p = json_is_string(p) ? MODEL_WRONG_TYPE : (int32_t)json_integer_value(p);
    for (size_t i = 0; i < json_array_size(tags); i++) {
        const int32_t tag = number_in(json_array_get(tags, i));
        if (tag >= 1 && tag <= MODEL_TAGS) { out->tags |= 1U << (tag - 1); }
    }
    json_decref(root);
    return out->exists;
}

static bool parse_definition(json_t *definition, struct model_schema *out) {
    const char *name = NULL;
    int id = 0;
    int is_ready = 0;
    if (json_unpack(definition, "{s:s,s:i,s:b}", "name", &name, "id", &id, "ready", &is_ready) !=
        0) {
        return false;
    }
    for (uint32_t index = 0; index < MODEL_INDEX_COUNT; index++) {
        if (strcmp(name, model_definitions[index].name) != 0 || out->ids[index] != 0) { continue; }
        out->ids[index] = (uint32_t)id;
        out->is_ready[index] = is_ready != 0;
        return id > 0 && (uint32_t)id < out->next_id;
    }
    return false;
}

bool model_schema_parse(struct slice text, struct model_schema *out) {
    *out = (struct model_schema){.format = 1, .next_id = 1};
    if (text.size == 0) { return true; }
    json_t *root = load(text);
    json_t *indexes = NULL;
    json_t *dropped = NULL;
    bool is_valid = root != NULL &&
                    json_unpack(root, "{s:i,s:i,s:o,s:o}", "format", &out->format, "next",
                                &out->next_id, "indexes", &indexes, "dropped", &dropped) == 0 &&
                    out->next_id <= MODEL_IDS_MAX;
    for (size_t i = 0; is_valid && i < json_array_size(indexes); i++) {
        is_valid = parse_definition(json_array_get(indexes, i), out);
    }
    for (size_t i = 0; is_valid && i < json_array_size(dropped); i++) {
        const json_int_t id = json_integer_value(json_array_get(dropped, i));
        is_valid = id > 0 && id < out->next_id && i < MODEL_IDS_MAX;
        if (is_valid) { out->dropped[out->dropped_count++] = (uint8_t)id; }
    }
    json_decref(root);
    return is_valid;
}

bool model_document_equal(const struct model_document *a, const struct model_document *b) {
    if (!a->exists || !b->exists) { return a->exists == b->exists; }
    return a->op == b->op && a->n == b->n && a->u == b->u && a->p == b->p && a->tags == b->tags &&
           a->expires == b->expires;
}
