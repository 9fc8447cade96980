// SPDX-License-Identifier: Apache-2.0
// format_kit.h - shorthands for tests of the stored format, with collection "c" in keyspace 1.
// Thread:     one.
#pragma once

#include "tests/lib/test.h"
#include "txn/collection/collection_schema.h"

#include <string.h>

#define ROOT SLICE_LITERAL("\0\0\0\1\2c\0")
#define S    slice_from_string
#define L    SLICE_LITERAL

// JSON written with single quotes, valid until the end of the block.
#define J(literal) kit_json(&(struct kit_text){{0}}, literal)
struct kit_text {
    char data[500];
};
static inline struct slice kit_json(struct kit_text *to, const char *text) {
    size_t size = 0;
    for (; text[size] != '\0'; size++) {
        to->data[size] = (char)(text[size] == '\'' ? '"' : text[size]);
    }
    return slice_make(to->data, size);
}

static inline void expect_bytes(struct slice actual, struct slice expected) {
    assert_int_equal(actual.size, expected.size);
    if (actual.size > 0) { assert_memory_equal(actual.data, expected.data, actual.size); }
}

static inline void expect_rejection(const struct collection_rejection *why, const char *reason,
                                    const char *part) {
    assert_string_equal(why->reason, reason);
    if (strstr(why->message, part) == NULL) { fail_msg("no \"%s\" in: %s", part, why->message); }
}

// Returns a schema with one index, "i". The arguments are paths and types, and then NULL.
static inline struct collection_schema *kit_schema(bool is_unique, ...) {
    struct collection_field_text fields[4];
    struct collection_definition definition = {S("i"), fields, 0, is_unique};
    va_list arguments;
    va_start(arguments, is_unique);
    for (const char *path; (path = va_arg(arguments, const char *)) != NULL;) {
        fields[definition.field_count++] =
            (struct collection_field_text){S(path), S(va_arg(arguments, const char *))};
    }
    va_end(arguments);
    struct collection_schema *empty = collection_schema_empty(ROOT);
    struct collection_schema *schema = NULL;
    assert_int_equal(collection_schema_add(empty, &definition, &schema, NULL), STATUS_OK);
    collection_schema_unref(empty);
    return schema;
}
