// SPDX-License-Identifier: Apache-2.0
// key_template.h - builds the key of an imported row from its fields: order/{id}, ["order", {id}].
// Invariants: a field never changes the structure of a tuple, and its type is never guessed.
// Ownership:  a template borrows its text. Results are appended to the caller's buffer.
// Thread:     pure.
// See:        docs/how-to/import-export.md "Keys"; tests/cluster/cli/key_template_test.py
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

enum { KEY_TEMPLATE_FIELDS_MAX = 16 };

struct key_template {
    const char *text;  // NULL = no template
    bool is_tuple;
    size_t count;
    struct key_template_field {
        struct slice before;  // the text since the previous field
        struct slice name;
        bool quoted;  // it is inside a string of the tuple
    } fields[KEY_TEMPLATE_FIELDS_MAX];
    struct slice rest;
};

struct key_template_value {
    struct slice text;
    // The element that it becomes in a tuple, unless the template quotes it.
    enum { KEY_TEMPLATE_INTEGER, KEY_TEMPLATE_STRING } type;
};

// INVALID_ARGUMENT. The syntax of a tuple is checked only when a key is built.
NODISCARD enum status key_template_parse(const char *text, struct key_template *out,
                                         struct err *err);
// Takes one value for each field. INVALID_ARGUMENT.
NODISCARD enum status key_template_build(const struct key_template *self,
                                         const struct key_template_value *values,
                                         struct buf *out_key, struct err *err);
// Appends the bytes that all keys start with, which may be none.
void key_template_prefix(const struct key_template *self, struct buf *out);
