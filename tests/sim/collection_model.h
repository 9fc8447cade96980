// SPDX-License-Identifier: Apache-2.0
// collection_model.h - the documents, schemas and index entries of the simulator's collection "c".
// Invariants: it shares no code with txn/collection, the tuple codec or the JSON scanner. Keys lack
//             the keyspace prefix.
// Ownership:  values.
// Thread:     pure.
// See:        tests/sim/collections.md
#pragma once

#include "dataplane/base/bytes.h"

enum {
    MODEL_DOCUMENTS = 12,  // numbered from 1
    MODEL_TAGS = 4,
    MODEL_IDS_MAX = 255,
    MODEL_TEXT_SIZE = 1024,
    MODEL_WRONG_TYPE = -1,
    MODEL_KEY_SIZE = 40,
};

// As JSON: {"op":17,"n":5,"u":"u03","p":2,"t":["t1","t4"]}.
struct model_document {
    bool exists;
    uint32_t op;    // the number of the operation that wrote it, from 1
    int32_t n;      // what updates add to
    int32_t u;      // 0 = missing
    int32_t p;      // 0 = missing; MODEL_WRONG_TYPE = a string
    uint32_t tags;  // bit i stands for tag i + 1
    uint64_t version;
    uint64_t expires;  // 0 = never
};

// A name always has the same definition.
enum model_index { MODEL_U, MODEL_P, MODEL_PN, MODEL_PU, MODEL_T, MODEL_INDEX_COUNT };

struct model_definition {
    const char *name;  // its letters are the fields
    bool is_unique;
};
extern const struct model_definition model_definitions[MODEL_INDEX_COUNT];
const char *model_field_type(char field);

struct model_schema {
    uint32_t format;
    uint32_t next_id;
    uint32_t ids[MODEL_INDEX_COUNT];  // 0 = there is no such index
    bool is_ready[MODEL_INDEX_COUNT];
    uint8_t dropped[MODEL_IDS_MAX];  // IDs, in their stored order
    uint32_t dropped_count;
};

struct model_key {
    uint8_t bytes[MODEL_KEY_SIZE];
    uint32_t size;
};

static inline struct slice model_key_slice(const struct model_key *self) {
    return slice_make(self->bytes, self->size);
}

// The keys (c), (c, "schema"), (c, "doc", number) and (c, "index", id). 0 omits the last element.
struct model_key model_root(void);
struct model_key model_schema_key(void);
struct model_key model_document_key(uint32_t number);
struct model_key model_index_key(uint32_t id);
// The packed number of a document.
struct model_key model_primary(uint32_t number);
// Returns the number of a packed primary, or 0.
uint32_t model_number(struct slice primary);

struct model_entry {
    struct model_key key;
    int32_t first;   // the value of the index's first field; 0 = null
    bool is_unique;  // the key does not end with the primary
};

struct model_entries {
    struct model_entry items[MODEL_TAGS];  // in key order
    uint32_t count;
    bool has_wrong_type;
};

// There are none if the index or the document does not exist.
struct model_entries model_derive(const struct model_schema *schema, enum model_index index,
                                  const struct model_document *document, uint32_t number);

struct model_text {
    char bytes[MODEL_TEXT_SIZE];
};
void model_text_add(struct model_text *self, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// Appends a field's value as JSON: null for 0, and for "t" one tag.
void model_text_value(struct model_text *self, char field, int32_t value);
// Appends the JSON array of these tags.
void model_text_tags(struct model_text *self, uint32_t tags);
struct model_text model_document_text(const struct model_document *document);
struct model_text model_schema_text(const struct model_schema *schema);

// Both return false for any text that the workload cannot have produced. Empty text means absent.
bool model_document_parse(struct slice text, struct model_document *out);
bool model_schema_parse(struct slice text, struct model_schema *out);
// Ignores the version.
bool model_document_equal(const struct model_document *a, const struct model_document *b);
