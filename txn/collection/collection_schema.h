// SPDX-License-Identifier: Apache-2.0
// collection_schema.h - the index definitions of a collection, and the steps that change them.
// Invariants: a schema never changes; each step returns a new one. IDs are never reused.
// Ownership:  schemas are reference counted, and own all that they point to. Each `out` schema has
//             one reference, which is the caller's. Every `why` may be NULL.
// Thread:     any.
// See:        docs/internals/protocols/collections.md
#pragma once

#include "txn/collection/collection_rejection.h"
#include "txn/collection/collection_value.h"

enum {
    COLLECTION_INDEXES_MAX = 32,
    COLLECTION_FIELDS_MAX = 64,       // in a new index
    COLLECTION_PATH_SIZE_MAX = 1024,  // in a new index
    COLLECTION_FORMAT_BASIC = 1,
    COLLECTION_FORMAT_EXTENDED = 2,  // int64, arrays or loose times; release 0.5 refuses it
};

struct collection_field {
    struct slice path;
    enum collection_type type;
    bool is_array;
};

struct collection_index {
    uint64_t id;
    struct slice name;
    const struct collection_field *fields;
    uint32_t field_count;
    bool is_unique;
    bool is_ready;
    bool has_array;
    bool allows_loose_times;  // stored as "loose_times":true
    struct slice prefix;      // the stored key (C, "index", ID)
};

// Read-only.
struct collection_schema {
    struct slice root;  // see collection_key.h
    struct slice key;   // the stored key (C, "schema")
    struct slice text;  // the value of that key; empty if there is none
    uint32_t format;
    uint64_t next_id;
    const struct collection_index *indexes;  // in the order of their IDs
    uint32_t index_count;
    const uint64_t *dropped;  // the IDs of dropped indexes that may still have entries
    uint32_t dropped_count;
    size_t memory_size;  // in bytes, for a cache's budget
};

// Returns the schema of a collection whose schema key is absent.
struct collection_schema *collection_schema_empty(struct slice root);
// Parses the value of a schema key. CORRUPT: it is not a schema, so the name is not a collection's.
// NOT_SUPPORTED: it looks like a schema of a later format.
NODISCARD enum status collection_schema_parse(struct slice root, struct slice text,
                                              struct collection_schema **out);
struct collection_schema *collection_schema_ref(struct collection_schema *self);
// NULL is allowed.
void collection_schema_unref(struct collection_schema *self);

// Both return NULL if there is no such index.
const struct collection_index *collection_schema_named(const struct collection_schema *self,
                                                       struct slice name);
const struct collection_index *collection_schema_index(const struct collection_schema *self,
                                                       uint64_t id);
bool collection_schema_is_dropped(const struct collection_schema *self, uint64_t id);

// Like collection_reject, with the prefix `index "NAME" of collection "NAME": `.
enum status collection_index_reject(struct collection_rejection *why,
                                    const struct collection_index *index, const char *reason,
                                    const char *format, ...) __attribute__((format(printf, 4, 5)));

// A value that a field does not accept.
struct collection_misfit {
    const struct collection_field *field;
    struct slice json;
    enum collection_fit fit;
    const struct slice *primary;  // of its document; NULL in a find
};
// Sets WRONG_TYPE or INEXACT_NUMBER, with any remedy, and returns INVALID_ARGUMENT.
enum status collection_index_reject_misfit(struct collection_rejection *why,
                                           const struct collection_index *index,
                                           const struct collection_misfit *misfit);

// --- Definitions

// Whether a path has one or more member names, none of them empty.
bool collection_path_is_valid(struct slice path);

// An IndexField.
struct collection_field_text {
    struct slice path;
    struct slice type;
};

// An IndexDefinition.
struct collection_definition {
    struct slice name;
    const struct collection_field_text *fields;
    uint32_t field_count;
    bool is_unique;
};

// INVALID_ARGUMENT unless a new index may have this definition.
NODISCARD enum status collection_definition_check(const struct collection_definition *definition,
                                                  struct collection_rejection *why);
// Compares the fields and uniqueness.
bool collection_definition_matches(const struct collection_definition *definition,
                                   const struct collection_index *index);

// --- Steps. Store the `text` of the result.

// Adds an incomplete index with the ID `next_id`, as the last one. Its time fields allow loose
// spellings, and int64 or an array raises the format. INVALID_ARGUMENT: see above. ALREADY_EXISTS:
// the name is taken. FAILED_PRECONDITION: there are too many indexes.
NODISCARD enum status collection_schema_add(const struct collection_schema *self,
                                            const struct collection_definition *definition,
                                            struct collection_schema **out,
                                            struct collection_rejection *why);
// For both, the index must exist.
struct collection_schema *collection_schema_complete(const struct collection_schema *self,
                                                     uint64_t id);
struct collection_schema *collection_schema_drop(const struct collection_schema *self, uint64_t id);
// Removes these IDs from `dropped`, once their entries are gone. Ignores those that are not there.
struct collection_schema *collection_schema_forget(const struct collection_schema *self,
                                                   const uint64_t *ids, uint32_t count);
// Raises the format to EXTENDED.
struct collection_schema *collection_schema_raise(const struct collection_schema *self);

enum collection_step_kind {
    COLLECTION_STEP_NONE,  // the same definitions, perhaps spelled differently
    COLLECTION_STEP_ADD,
    COLLECTION_STEP_COMPLETE,
    COLLECTION_STEP_DROP,
    COLLECTION_STEP_FORGET,
    COLLECTION_STEP_RAISE,
};

struct collection_step {
    enum collection_step_kind kind;
    uint64_t index_id;  // ADD, COMPLETE and DROP
    // The schema to store. Its text is the client's, unless that has lost an index's "loose_times",
    // as happens with the Go client of release 0.5. The caller must release it.
    struct collection_schema *after;
};

// Checks that a raw write of `text` to the schema key is at most one step. INVALID_ARGUMENT if not.
NODISCARD enum status collection_schema_check_step(const struct collection_schema *self,
                                                   struct slice text, struct collection_step *out,
                                                   struct collection_rejection *why);
